//! The part of an erasure's report that is about other domains.

use std::time::Duration;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_net::rpc;
use bailiwick_node_users::read::read_erased_at;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{SliceFilesAnswer, SliceFilesRequest};
use bailiwick_proto::store::OutboxOutcome;
use bailiwick_proto::v1;

use super::ErasureReceiptId;
use super::merged_users::LocatedErasure;
use crate::join::join_all;
use crate::service::ErasureService;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;
use crate::service::user_controls::time_to_rfc3339;

/// The time that a report waits for the state of another domain's files.
const FILES_TIMEOUT: Duration = Duration::from_millis(800);
/// No domain forgets an erasure earlier. After this time, a missing row no longer tells of a restore.
const REMEMBERED_MS_MIN: i64 = 180 * DAY_MS;

impl ErasureService {
    /// Returns the domains that have a visitor slice of the user, and have yet to confirm the user's last erasure.
    pub(in crate::service) async fn list_unerased_slices(
        &self,
        user: &LocalUser,
    ) -> Result<Vec<DomainId>, Failure> {
        let Some(asked) = read_erased_at(user.shard.group.reader(), &user.key)? else {
            return Ok(Vec::new());
        };
        let receipt = ErasureReceiptId(self.users.shards.erasure_id(&user.key, asked)).hash();
        let Some(own) = user.shard.read_erasure(&receipt).await? else { return Ok(Vec::new()) };
        let linked = self.list_linked(&own).await?;

        let mut domains = Vec::new();
        for erasure in linked.iter().map(|erasure| &erasure.progress).chain([&own]) {
            for (domain, erased_at) in &erasure.slices {
                // A domain that is only asked whether it was the user's home is not known to have anything.
                if erased_at.is_none()
                    && !erasure.former_homes.contains(domain)
                    && !self.context.policy.is_closed(domain)
                {
                    domains.push(domain.clone());
                }
            }
        }
        Ok(domains)
    }

    /// Returns the least progress of each other domain with a person's erasures.
    pub(super) async fn report_slices(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        own: &LocatedErasure,
        linked: &[LocatedErasure],
    ) -> Vec<v1::SliceErasure> {
        let mut of_own = Vec::new();
        for (domain, erased_at) in &own.progress.slices {
            of_own.push(async move {
                let report = self.report_slice(own, domain, *erased_at).await;
                // An erasure from before the outbox has lacked the id until now.
                if !report.done
                    && let Ok(name) = self.users.encrypt_user_id(caller)
                    && let Ok(Some(OutboxOutcome::NotYours)) =
                        self.resume_erasure(user, &name, own, domain).await
                {
                    return None;
                }
                Some(report)
            });
        }
        let mut of_linked = Vec::new();
        for erasure in linked {
            for (domain, erased_at) in &erasure.progress.slices {
                of_linked.push(self.report_slice(erasure, domain, *erased_at));
            }
        }
        let (of_own, mut reports) = futures::join!(join_all(of_own), join_all(of_linked));
        reports.extend(of_own.into_iter().flatten());
        reports.retain(|slice| {
            !slice.domain.parse().is_ok_and(|it| self.context.policy.is_closed(&it))
        });
        reports.sort_by_key(|slice| (slice.domain.clone(), slice.done, slice.clean));
        reports.dedup_by(|next, first| next.domain == first.domain);
        reports
    }

    /// Returns the status of another domain's slice. A domain that does not answer proves nothing.
    async fn report_slice(
        &self,
        erasure: &LocatedErasure,
        domain: &DomainId,
        mut erased_at: Option<UnixMillis>,
    ) -> v1::SliceErasure {
        let client = self.users.remote_domains.with_timeout(FILES_TIMEOUT);
        let request = SliceFilesRequest { receipt: erasure.receipt.into() };
        let pending = match erased_at {
            None => Some("that domain has yet to confirm it"),
            Some(at) => match client.call_domain::<rpc::SliceFiles>(domain, &request).await {
                Ok(SliceFilesAnswer { is_clean: true, .. }) => None,
                Ok(SliceFilesAnswer { is_unknown: false, .. }) => {
                    Some("that domain's next daily rewrite, and the end of its older backups")
                }
                Ok(_) if at.plus_ms(REMEMBERED_MS_MIN) < self.context.now() => None,
                Ok(_) => {
                    erased_at = None;
                    Some("that domain has lost the erasure, as after a restore")
                }
                Err(_) => Some("that domain answers"),
            },
        };
        v1::SliceErasure {
            domain: domain.to_string(),
            done: erased_at.is_some(),
            at: erased_at.and_then(time_to_rfc3339),
            clean: pending.is_none(),
            pending: pending.map(str::to_owned),
        }
    }
}
