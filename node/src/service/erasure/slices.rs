//! Tells other domains to erase their slices of a user. Each domain has its own key for the user, and home knows only
//! the domains' names. So home shows them the user's token, which it holds in memory until they confirm or the token
//! expires, after an hour at most. Reading the erasure report starts the rest again.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, GroupId, UnixMillis};
use bailiwick_core::time::DAY_MS;
use bailiwick_net::{VerifiedPeer, rpc};
use bailiwick_node_users::UserErasure;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{SliceErasureRequest, SliceFilesAnswer, SliceFilesRequest};
use bailiwick_proto::v1;
use parking_lot::Mutex;

use super::merged_users::LocatedErasure;
use crate::join::join_all;
use crate::service::ErasureService;
use crate::service::remote_domain::FORMAT;
use crate::service::user::access::LocalUser;
use crate::service::user_controls::time_to_rfc3339;

/// The most erasures in the queue of this node. Any other erasure continues when its receipt is read.
const PENDING_ERASURES_MAX: usize = 1024;
/// The time limit for a domain to erase a slice. After it, the domain is asked again.
const ERASURE_TIMEOUT: Duration = Duration::from_secs(3);

/// The time that a report waits for the state of another domain's files.
const FILES_TIMEOUT: Duration = Duration::from_millis(800);
/// No domain forgets an erasure earlier. After this time, a missing row no longer tells of a restore.
const REMEMBERED_MS_MIN: i64 = 180 * DAY_MS;

fn parse_receipt_hash(hash: &[u8]) -> Result<[u8; 32], Failure> {
    hash.try_into().map_err(|_| Failure::invalid_field("receipt", "a receipt's hash has 32 bytes"))
}

/// An erasure that other domains have not confirmed yet.
#[derive(Clone)]
struct PendingSliceErasure {
    token: String,
    /// The group that has the erasure's row.
    group: GroupId,
    asked: UnixMillis,
    domains: Vec<DomainId>,
    former_homes: Vec<DomainId>,
}

/// The erasures that other domains have not confirmed yet, by the hash of the receipt.
#[derive(Default)]
pub struct SliceErasureQueue(Mutex<BTreeMap<[u8; 32], PendingSliceErasure>>);

impl SliceErasureQueue {
    fn add(&self, receipt: [u8; 32], pending: PendingSliceErasure) {
        let mut queue = self.0.lock();
        if queue.len() < PENDING_ERASURES_MAX || queue.contains_key(&receipt) {
            queue.insert(receipt, pending);
        } else {
            tracing::warn!("too many slices are being erased: one waits until its receipt is read");
        }
    }

    /// Records the domains that are left after a round with `token`. An entry that got a newer token meanwhile stays as
    /// it is, since the old token may have expired.
    fn record_round(&self, receipt: [u8; 32], token: &str, left: Vec<DomainId>) {
        if let Entry::Occupied(mut entry) = self.0.lock().entry(receipt)
            && entry.get().token == token
        {
            if left.is_empty() { drop(entry.remove()) } else { entry.get_mut().domains = left }
        }
    }
}

impl ErasureService {
    /// Returns what other domains need for an erasure. Without the user's own token, that takes a stored name.
    fn prepare_slices(
        &self,
        erasure: &LocatedErasure,
        token: Option<&String>,
    ) -> Option<PendingSliceErasure> {
        let LocatedErasure { shard, progress, .. } = erasure;
        let open = progress.slices.iter().filter(|(_, erased)| erased.is_none());
        Some(PendingSliceErasure {
            token: token.cloned().or_else(|| self.mint_for_name(progress))?,
            group: shard.group.id().clone(),
            asked: progress.asked_at,
            domains: open.map(|(domain, _)| domain.clone()).collect(),
            former_homes: progress.former_homes.clone(),
        })
    }

    /// Queues an erasure for the domains that hold a slice and have not confirmed that they erased it.
    pub(super) fn queue_slice_erasures(&self, erasure: &LocatedErasure, token: Option<&String>) {
        if let Some(pending) =
            self.prepare_slices(erasure, token).filter(|it| !it.domains.is_empty())
        {
            self.slice_erasures.add(erasure.receipt, pending);
        }
    }

    /// Asks every domain in the queue once to erase its slice.
    pub async fn run_slice_erasures(&self) {
        let queued = self.slice_erasures.0.lock().clone();
        for (receipt, pending) in queued {
            let mut left = Vec::new();
            for domain in &pending.domains {
                if let Err(failure) = self.erase_remote_slice(&receipt, &pending, domain).await {
                    tracing::debug!(%domain, %failure, "a slice is not erased yet");
                    left.push(domain.clone());
                }
            }
            let expired =
                self.context.token_verifier.verify(&pending.token, self.context.now()).is_err();
            if expired {
                left.clear();
            }
            self.slice_erasures.record_round(receipt, &pending.token, left);
        }
    }

    /// Returns whether the domain had the user; `None` if it did not confirm the erasure.
    async fn send_erasure(
        &self,
        receipt: &[u8; 32],
        pending: &PendingSliceErasure,
        domain: &DomainId,
        within: Duration,
    ) -> Option<bool> {
        let request = SliceErasureRequest {
            format: FORMAT,
            token: pending.token.clone(),
            receipt: receipt.to_vec(),
            asked_ms: pending.asked.0,
        };
        let client = self.users.remote_domains.with_timeout(within);
        if pending.former_homes.contains(domain) {
            client.erase_former_home(domain, request, None).await
        } else {
            client.erase_slice(domain, &request).await.then_some(true)
        }
    }

    async fn erase_remote_slice(
        &self,
        receipt: &[u8; 32],
        pending: &PendingSliceErasure,
        domain: &DomainId,
    ) -> Result<(), Failure> {
        let confirmed = self.send_erasure(receipt, pending, domain, ERASURE_TIMEOUT).await;
        let shard = confirmed.and_then(|_| self.users.shards.find(&pending.group));
        let shard = shard
            .ok_or_else(|| Failure::new(ErrorKind::Unavailable, "the domain did not confirm it"))?;
        let now = self.context.now();
        let build = || Ok(shard.builder.record_slice_erasure(receipt, domain, now));
        self.users.propose_with_retry(&shard, &build).await?;
        Ok(())
    }

    /// Starts the open parts of a person's erasures again. Returns the least progress of each other domain.
    pub(super) async fn report_slices(
        &self,
        own: &LocatedErasure,
        own_token: Option<&String>,
        linked: &[LocatedErasure],
    ) -> Vec<v1::SliceErasure> {
        let mut reports = Vec::new();
        for (erasure, token) in
            std::iter::once((own, own_token)).chain(linked.iter().map(|it| (it, None)))
        {
            self.queue_slice_erasures(erasure, token);
            for (domain, erased_at) in &erasure.progress.slices {
                reports.push(self.report_slice(erasure, token, domain, *erased_at));
            }
        }
        let mut reports = join_all(reports).await;
        reports.sort_by_key(|slice| (slice.domain.clone(), slice.done, slice.clean));
        reports.dedup_by(|next, first| next.domain == first.domain);
        reports
    }

    /// Returns the status of another domain's slice. A domain that does not answer proves nothing.
    async fn report_slice(
        &self,
        erasure: &LocatedErasure,
        token: Option<&String>,
        domain: &DomainId,
        mut erased_at: Option<UnixMillis>,
    ) -> v1::SliceErasure {
        let client = self.users.remote_domains.with_timeout(FILES_TIMEOUT);
        let request = SliceFilesRequest { receipt: erasure.receipt.into() };
        let pending = match erased_at {
            None => Some("that domain has yet to confirm it"),
            Some(at) => match client.call_domain::<rpc::SliceFiles>(domain, &request).await {
                Ok(SliceFilesAnswer { is_clean: true, .. }) => None,
                Ok(SliceFilesAnswer { is_unknown: true, .. }) => {
                    let is_old = at.plus_ms(REMEMBERED_MS_MIN) < self.context.now();
                    let is_clean =
                        is_old || self.repeat_erasure(erasure, token, domain).await == Some(false);
                    if !is_clean {
                        erased_at = None;
                    }
                    (!is_clean).then_some("that domain has lost the erasure, as after a restore")
                }
                Ok(_) => Some("that domain's next daily rewrite, and the end of its older backups"),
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

    /// Sends an erasure again that a domain has confirmed, and does not know. Returns whether it had the user.
    async fn repeat_erasure(
        &self,
        erasure: &LocatedErasure,
        token: Option<&String>,
        domain: &DomainId,
    ) -> Option<bool> {
        let pending = self.prepare_slices(erasure, token)?;
        self.send_erasure(&erasure.receipt, &pending, domain, FILES_TIMEOUT).await
    }

    /// Tells a user's home whether this domain's files are rid of the slice.
    pub(in crate::service) async fn check_slice_files(
        &self,
        request: &SliceFilesRequest,
    ) -> Result<SliceFilesAnswer, Failure> {
        let Some(erasure) = self.search_erasure(parse_receipt_hash(&request.receipt)?).await?
        else {
            return Ok(SliceFilesAnswer { is_clean: false, is_unknown: true });
        };
        let mut all = self.list_linked(&erasure.progress).await?;
        all.push(erasure);
        Ok(SliceFilesAnswer { is_clean: self.are_all_done(&all).await, is_unknown: false })
    }

    /// Erases this domain's slice of the token's user, on request of the user's home.
    pub(in crate::service) async fn erase_slice(
        &self,
        from: &VerifiedPeer,
        request: &SliceErasureRequest,
    ) -> Result<(), Failure> {
        let visitor = self.users.locate_for_home(from, &request.token).await?;
        self.erase_for_home(&visitor, request, false).await
    }

    /// Erases a user whose home is another domain.
    pub(in crate::service) async fn erase_for_home(
        &self,
        user: &LocalUser,
        request: &SliceErasureRequest,
        is_move: bool,
    ) -> Result<(), Failure> {
        // No user reads a receipt here. Its row only records that the slice was erased.
        let erase = UserErasure {
            receipt_hash: parse_receipt_hash(&request.receipt)?,
            is_trainable: self.is_trainable(user)?,
            is_move,
            ..UserErasure::default()
        };
        let asked = UnixMillis(request.asked_ms);
        let linked = self.erase_merged_users(user, &erase, asked).await?.awaited;
        self.erase_rows(user, &UserErasure { linked, ..erase }, asked).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(token: &str, domains: &[&str]) -> PendingSliceErasure {
        PendingSliceErasure {
            token: token.to_owned(),
            group: "users-eu-0".parse().unwrap(),
            asked: UnixMillis(5),
            former_homes: Vec::new(),
            domains: domains.iter().map(|domain| domain.parse().unwrap()).collect(),
        }
    }

    /// The user reads the report with a new token while domains are asked with the old one.
    #[test]
    fn a_newer_token_stays_in_the_queue() {
        let queue = SliceErasureQueue::default();
        let entry = |receipt: u8| {
            let queue = queue.0.lock();
            queue.get(&[receipt; 32]).map(|found| (found.token.clone(), found.domains.len()))
        };
        for receipt in [1, 2] {
            queue.add([receipt; 32], pending("old", &["us", "in"]));
        }
        queue.add([1; 32], pending("new", &["us", "in"]));
        for receipt in [1, 2] {
            queue.record_round([receipt; 32], "old", vec!["us".parse().unwrap()]);
        }
        assert_eq!([entry(1), entry(2)], [Some(("new".into(), 2)), Some(("old".into(), 1))]);
        for receipt in [1, 2] {
            queue.record_round([receipt; 32], "old", Vec::new());
        }
        assert_eq!([entry(1), entry(2)], [Some(("new".into(), 2)), None]);
    }
}
