//! Looks for a user's former homes. Only one bit crosses the border, and only where the user's law lets data go.

use std::time::Duration;

use bailiwick_core::ids::DomainId;
use bailiwick_net::{VerifiedPeer, rpc};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{FormerHomeAnswer, FormerHomeRequest};
use bailiwick_proto::v1;

use crate::join::join_all;
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;

const CALL_TIMEOUT: Duration = Duration::from_millis(800);

/// The answers of the other domains.
#[derive(Default)]
pub(in crate::service) struct FormerHomes {
    pub(in crate::service) found: Vec<v1::OtherHome>,
    pub(in crate::service) not_asked: Vec<String>,
    pub(in crate::service) unreachable: Vec<String>,
}

impl UserService {
    /// Asks the domains that the user's law reaches, and the `known` ones, which have the user's id already.
    pub(in crate::service) async fn find_former_homes(
        &self,
        caller: &VerifiedCaller,
        known: &[String],
    ) -> FormerHomes {
        let law = self.context.resolve_policy(caller.home(), caller.home());
        let may_ask = |domain: &DomainId| {
            law.home.reach.contains(domain) || known.contains(&domain.to_string())
        };
        let client = self.users.remote_domains.with_timeout(CALL_TIMEOUT);
        let (domains, barred): (Vec<_>, Vec<_>) =
            client.list_other_domains(self.context.domain()).into_iter().partition(may_ask);
        let request = FormerHomeRequest { token: caller.token.clone().unwrap_or_default() };
        let calls: Vec<_> = domains
            .iter()
            .map(|domain| client.call_domain::<rpc::FormerHome>(domain, &request))
            .collect();
        let not_asked = barred.iter().map(DomainId::to_string).collect();
        let mut homes = FormerHomes { not_asked, ..FormerHomes::default() };
        for (domain, answer) in domains.iter().zip(join_all(calls).await) {
            let domain = domain.to_string();
            match answer {
                Ok(FormerHomeAnswer { has_user: true, is_erasable }) => {
                    homes.found.push(v1::OtherHome { domain, is_erasable });
                }
                Ok(_) => {}
                Err(_) => homes.unreachable.push(domain),
            }
        }
        homes
    }

    /// Staff can name any id. So they learn of a user who has not moved to them only if the user's data may go there.
    pub(in crate::service) async fn tell_former_home(
        &self,
        from: &VerifiedPeer,
        request: FormerHomeRequest,
    ) -> Result<FormerHomeAnswer, Failure> {
        let caller = self.users.verify_home_peer(from, &request.token, None)?;
        let token = caller.require_token()?;
        let user = self.users.locate_resident(&token.issuer, token.user_subject()).await?;
        let Some(former) = self.read_former_user(&user).await? else {
            return Ok(FormerHomeAnswer::default());
        };
        let is_erasable = self.users.locate_former(token).await?.is_some();
        let has_user = is_erasable || former.reach.contains(from.domain());
        Ok(FormerHomeAnswer { has_user, is_erasable })
    }
}
