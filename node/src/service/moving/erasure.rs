//! Carries an erasure to former homes. Home does not know them, so it asks all domains that the user's law reaches.

use std::time::Duration;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_net::rpc;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{FormerErasureRequest, SliceErasureRequest};
use bailiwick_raft::types::LogVersion;

use crate::join::join_all;
use crate::service::caller::VerifiedCaller;
use crate::service::remote_domain::FORMAT;
use crate::service::user::access::LocalUser;
use crate::service::{ErasureService, RemoteDomainClient};

/// The user waits this long for other domains. Slower ones are asked again in the background.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1500);

impl RemoteDomainClient {
    /// Returns whether the domain had the user; `None` if it did not confirm the erasure.
    pub(in crate::service) async fn erase_former_home(
        &self,
        domain: &DomainId,
        erasure: SliceErasureRequest,
        fingerprint: Option<Vec<u8>>,
    ) -> Option<bool> {
        let request = FormerErasureRequest { erasure: Some(erasure), fingerprint };
        let answer = self.call_domain::<rpc::FormerErasure>(domain, &request).await.ok()?;
        Some(answer.had_user)
    }
}

impl ErasureService {
    /// Asks other domains to erase the user, and adds those to the report that had the user or did not answer. Returns
    /// the domains that the erasure does not reach.
    pub(in crate::service) async fn erase_former_homes(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        receipt: &[u8; 32],
        asked: UnixMillis,
    ) -> Result<Vec<String>, Failure> {
        let shard = &user.shard;
        let law = self.context.resolve_law(caller.home(), caller.home());
        let slices = shard.read_erasure(receipt).await?.map(|erasure| erasure.slices);
        let is_known =
            |domain: &DomainId| slices.iter().flatten().any(|(known, _)| known == domain);
        let client = self.users.remote_domains.with_timeout(FIRST_ATTEMPT_TIMEOUT);
        let (domains, mut not_asked): (Vec<_>, Vec<_>) = client
            .list_other_domains(self.context.domain())
            .into_iter()
            .partition(|domain| is_known(domain) || law.home.reach.contains(domain));
        let request = SliceErasureRequest {
            format: FORMAT,
            token: caller.token.clone().unwrap_or_default(),
            receipt: receipt.to_vec(),
            asked_ms: asked.0,
        };
        let calls = Vec::from_iter(
            domains.iter().map(|domain| client.erase_former_home(domain, request.clone(), None)),
        );
        for (domain, had_user) in domains.iter().zip(join_all(calls).await) {
            if is_known(domain) || had_user == Some(false) {
                continue;
            }
            if shard.group.require_log_version(LogVersion::FORMER_HOMES).is_err() {
                not_asked.extend(had_user.is_none().then(|| domain.clone()));
                continue;
            }
            let build = || Ok(shard.builder.await_former_home(receipt, domain, self.context.now()));
            let (committed, _) = self.users.propose_with_retry(shard, &build).await?;
            shard
                .group
                .wait_applied(committed.log_index, self.context.time_limits.write_timeout)
                .await?;
        }
        Ok(not_asked.iter().map(DomainId::to_string).collect())
    }
}
