//! Tells other domains to erase their slices of a user. Each domain has its own key for the user, and home knows only
//! the domains' names. So home shows them the user's token, which it holds in memory until they confirm or the token
//! expires, after an hour at most. Reading the erasure report starts the rest again.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_net::{RpcMethod, VerifiedPeer};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{SliceErasureRequest, SliceFilesAnswer, SliceFilesRequest};
use bailiwick_proto::v1;
use parking_lot::Mutex;

use crate::crypto::UserKey;
use crate::service::ErasureService;
use crate::service::remote_domain::FORMAT;
use crate::service::user::access::LocalUser;
use crate::service::user_controls::time_to_rfc3339;

use crate::users::{ErasureProgress, UserErasure};

/// The most erasures in the queue of this node. Any other erasure continues when its receipt is read.
const PENDING_ERASURES_MAX: usize = 1024;
/// The time limit for a domain to erase a slice. After it, the domain is asked again.
const ERASURE_TIMEOUT: Duration = Duration::from_secs(3);

/// The time that a report waits for the state of another domain's files.
const FILES_TIMEOUT: Duration = Duration::from_millis(800);

fn parse_receipt_hash(hash: &[u8]) -> Result<[u8; 32], Failure> {
    hash.try_into().map_err(|_| Failure::invalid_field("receipt", "a receipt's hash has 32 bytes"))
}

/// An erasure that other domains have not confirmed yet.
#[derive(Clone)]
struct PendingSliceErasure {
    token: String,
    user: UserKey,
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
            match left.is_empty() {
                true => drop(entry.remove()),
                false => entry.get_mut().domains = left,
            }
        }
    }
}

impl ErasureService {
    /// Queues an erasure for the domains that hold a slice and have not confirmed that they erased it.
    pub(super) fn queue_slice_erasures(
        &self,
        user: UserKey,
        receipt: [u8; 32],
        erasure: &ErasureProgress,
        token: Option<&String>,
    ) {
        let pending = erasure.slices.iter().filter(|(_, erased)| erased.is_none());
        let domains: Vec<DomainId> = pending.map(|(domain, _)| domain.clone()).collect();
        if let (Some(token), false) = (token, domains.is_empty()) {
            let (token, asked) = (token.clone(), erasure.asked_at);
            let former_homes = erasure.former_homes.clone();
            self.slice_erasures
                .add(receipt, PendingSliceErasure { token, user, asked, domains, former_homes });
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

    async fn erase_remote_slice(
        &self,
        receipt: &[u8; 32],
        pending: &PendingSliceErasure,
        domain: &DomainId,
    ) -> Result<(), Failure> {
        let request = SliceErasureRequest {
            format: FORMAT,
            token: pending.token.clone(),
            receipt: receipt.to_vec(),
            asked_ms: pending.asked.0,
        };
        let client = self.users.remote_domains.with_timeout(ERASURE_TIMEOUT);
        let is_confirmed = match pending.former_homes.contains(domain) {
            true => client.erase_former_home(domain, request, None).await.is_some(),
            false => client.erase_slice(domain, &request).await,
        };
        if !is_confirmed {
            return Err(Failure::new(ErrorKind::Unavailable, "the domain did not confirm it"));
        }
        let (shard, now) = (&self.users.shards.shard_of(&pending.user), self.context.now());
        let build = || Ok(shard.builder.record_slice_erasure(receipt, domain, now));
        self.users.propose_with_retry(shard, build).await.map(|_| ())
    }

    /// Returns the status of another domain's slice. A domain that does not answer proves nothing.
    pub(super) async fn report_slice(
        &self,
        receipt: [u8; 32],
        (domain, erased_at): &(DomainId, Option<UnixMillis>),
    ) -> v1::SliceErasure {
        let (client, request) = (
            self.users.remote_domains.with_timeout(FILES_TIMEOUT),
            SliceFilesRequest { receipt: receipt.into() },
        );
        let pending = match erased_at {
            None => Some("that domain has yet to confirm it"),
            Some(_) => match client.ask_domain(domain, RpcMethod::SliceFiles, &request).await {
                Some(SliceFilesAnswer { is_clean: true }) => None,
                Some(_) => {
                    Some("that domain's next daily rewrite, and the end of its older backups")
                }
                None => Some("that domain answers"),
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

    /// Tells a user's home whether this domain's files are rid of the slice. Without a row, there was none.
    pub(in crate::service) async fn check_slice_files(
        &self,
        request: &SliceFilesRequest,
    ) -> Result<SliceFilesAnswer, Failure> {
        let receipt = parse_receipt_hash(&request.receipt)?;
        for shard in
            &self.users.shards.list_confirmed(self.context.time_limits.read_timeout).await?
        {
            if let Some(erasure) = shard.read_erasure(&receipt).await? {
                return Ok(SliceFilesAnswer {
                    is_clean: self.are_members_done(shard, &erasure).await,
                });
            }
        }
        Ok(SliceFilesAnswer { is_clean: true })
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
            holder_hash: [0; 32],
            is_trainable: self.is_trainable(user)?,
            is_move,
            earlier_receipt: None,
            deadline_days: 0,
            is_unknown: false,
        };
        let asked = UnixMillis(request.asked_ms);
        self.erase_merged_users(user, &erase, asked).await?;
        self.erase_rows(user, &erase, asked).await.map(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(token: &str, domains: &[&str]) -> PendingSliceErasure {
        PendingSliceErasure {
            token: token.to_owned(),
            user: UserKey::from_bytes([1; 32]),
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
