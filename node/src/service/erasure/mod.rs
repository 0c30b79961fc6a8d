//! Erases a user, and reports the progress of the erasure on every node of the domain.
//!
//! The report of an erasure names no user. The row is stored under a hash of its id, and holds a hash of id and user
//! together. So a reader must be the user and have the id, or name the user at the desk. Neither disk nor log reveals
//! the id.
//!
//! The id is a keyed hash of the user and the time of the request. So a request that a router sends twice gets
//! one id.

mod deadlines;
mod from_abroad;
mod merged_users;
mod slices;
mod status;

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, Jurisdiction, NodeId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::DAY_MS;
use bailiwick_net::{Mesh, rpc};
use bailiwick_node_cluster::replication::IncarnationStore;
use bailiwick_node_users as users;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::event_buffer::EventBuffer;
use bailiwick_node_users::read::{RecordReader, StoredCase, read_cases};
use bailiwick_node_users::schema::ORDER_HASH_DAYS_MIN;
use bailiwick_node_users::training::may_train_on;
use bailiwick_node_users::{CommandTime, ErasureProgress, UserErasure, UserReadError};
use bailiwick_proto::failure::{CodedFailure, Failure, FailureCode};
use bailiwick_proto::peer::{ErasureAnswer, ErasureRequest};
use bailiwick_proto::store::CaseChange;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;
use data_encoding::HEXLOWER;
use futures::FutureExt as _;

use super::caller::VerifiedCaller;
use super::cluster::STATUS_TIMEOUT;
use super::desk::CaseKind;
use super::remote_domain::FORMAT;
use super::user::access::LocalUser;
use super::user_controls::time_to_rfc3339;
use super::{EventService, RevisionTracker, ServiceContext, UserAccess, UserShard};
use crate::join::join_all;
use crate::learning::FederatedLearning;
use crate::upkeep::{UpkeepStatus, count_trace_days};
pub(super) use from_abroad::ErasureTarget;
pub(super) use merged_users::LocatedErasure;
use status::{KeptDays, MARK_DAYS, is_member_done, stores_to_proto};

/// The id of an erasure receipt.
pub(super) struct ErasureReceiptId(pub(super) [u8; 16]);

impl ErasureReceiptId {
    /// Returns the hash under which the receipt's row is stored.
    pub(super) fn hash(&self) -> [u8; 32] {
        sha256_of(&self.0)
    }

    /// Returns the hash of id and user. It proves that a caller who has the id is the erased user.
    fn holder_hash(&self, user: &UserKey) -> [u8; 32] {
        sha256_of(&[&self.0, user.as_bytes().as_slice()].concat())
    }
}

impl std::fmt::Display for ErasureReceiptId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        HEXLOWER.encode_write(&self.0, f)
    }
}

/// Returns whether anything was stored. A former home that had the user, or gave no answer, leaves a "no" open.
fn tell_found(erasure: &ErasureProgress) -> Option<bool> {
    erasure.found.filter(|found| *found || erasure.former_homes.is_empty())
}

/// `unavailable` would promise that nothing was erased.
fn mark_uncertain(failure: Failure) -> Failure {
    Failure { kind: ErrorKind::Uncertain, ..failure }
}

/// The progress of an erasure on one node of the domain.
struct MemberStatus {
    node: NodeId,
    role: &'static str,
    /// `None` if the node does not answer.
    answer: Option<ErasureAnswer>,
}

fn have_all_erased(members: &[MemberStatus], erasure: &ErasureProgress) -> bool {
    members
        .iter()
        .all(|member| member.answer.as_ref().is_some_and(|it| is_member_done(erasure, it)))
}

/// Erases users, and reports the progress of each erasure on every node of the domain.
pub struct ErasureService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) users: Arc<UserAccess>,
    /// Takes the late events of the outbox.
    pub(crate) events: Arc<EventService>,
    pub(crate) revisions: Arc<RevisionTracker>,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) learning: Arc<FederatedLearning>,
    pub(crate) buffer: Arc<EventBuffer>,
    pub(crate) upkeep: Arc<UpkeepStatus>,
    pub(crate) incarnations: Arc<IncarnationStore>,
}

impl ErasureService {
    /// Erases all stored data of the caller, and returns the receipt. `due_ms` is the deadline of the desk's case.
    pub(super) async fn erase_user(
        &self,
        caller: &VerifiedCaller,
        is_known: bool,
        due_ms: Option<i64>,
    ) -> Result<v1::ErasureReceipt, Failure> {
        let user = self.users.require_stored_user(caller).await?;
        // The group would lower a later time, and the id could not be derived from the tombstone.
        let latest = self.context.now().plus_ms(limits::CLOCK_SKEW_MS_MAX);
        let asked = if caller.requested_at.0 == 0 {
            self.context.now()
        } else {
            caller.requested_at.min(latest)
        };
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let law = self.context.resolve_policy(caller.home(), &caller.location);
        let deadline_days = law.policy.limits.get(LimitKind::ErasureDays);
        let (id, mut erase) = self.prepare_erasure(&user, asked, deadline_days).await?;
        // No directory names a user's former homes, so all domains are asked that the user's law reaches.
        let mut reached = self.users.list_reached_domains(caller.home());
        erase.is_unknown = !is_known;
        erase.due_ms = due_ms;
        erase.delivery.name = Some(self.users.encrypt_user_id(caller)?);
        erase.delivery.former_homes = reached.iter().map(DomainId::to_string).collect();
        // The lowered time can seem older than the stored choice. Another node, or a later try, must then get its chance.
        let map_clock_skew = |refusal: CodedFailure| {
            if refusal.code == FailureCode::LaterChoice && asked < caller.requested_at {
                Failure::unavailable("this node's clock is behind the router's; ask again")
            } else {
                refusal.failure
            }
        };
        let receipt = erase.receipt_hash;
        let log_index =
            self.erase_person(&user, erase, asked).boxed().await.map_err(map_clock_skew)?;
        // The log of release 0.1 can't note a former home that has yet to answer.
        if user.shard.group.require_log_version(LogVersion::FORMER_HOMES).is_err() {
            reached.clear();
        }
        let group = user.shard.group.id();
        let erasure = user.shard.read_erasure(&receipt).await.map_err(mark_uncertain)?;
        let receipt = v1::ErasureReceipt {
            not_asked: self.list_not_asked(erasure.as_ref(), &reached).await,
            id: id.to_string(),
            asked_at: time_to_rfc3339(asked).unwrap_or_default(),
            found: erasure.as_ref().and_then(tell_found),
            ..v1::ErasureReceipt::default()
        };
        let signature =
            self.context.keys.receipt_signer().sign_erasure(&receipt, self.context.now());
        // The real cluster still has the user.
        let signature = signature.filter(|_| self.context.find_copy_kind().is_none());
        Ok(v1::ErasureReceipt {
            signature,
            revision: self.revisions.mint(group, log_index),
            ..receipt
        })
    }

    /// Returns the domains that an erasure does not reach.
    async fn list_not_asked(
        &self,
        erasure: Option<&ErasureProgress>,
        reached: &[DomainId],
    ) -> Vec<String> {
        let mut domains = self.users.remote_domains.list_other_domains(self.context.domain());
        domains.retain(|domain| !reached.contains(domain));
        if let Some(erasure) = erasure {
            domains.retain(|domain| erasure.slices.iter().all(|(known, _)| known != domain));
            // Release 0.3 has merged guests without keeping their ids.
            let linked = self.list_linked(erasure).await.unwrap_or_default();
            for guest in linked.into_iter().filter(|it| it.progress.name.is_none()) {
                let open = guest.progress.slices.into_iter().filter(|(_, erased)| erased.is_none());
                domains.extend(open.map(|(domain, _)| domain));
            }
        }
        domains.iter().map(DomainId::to_string).collect()
    }

    /// Erases the rows of one user, and waits until this replica has applied that. Returns the log index of the erasure.
    async fn erase_rows(
        &self,
        user: &LocalUser,
        erase: &UserErasure,
        asked: UnixMillis,
    ) -> Result<u64, CodedFailure> {
        let shard = &user.shard;
        let build = || {
            shard.builder.erase_user(
                &user.key,
                erase,
                CommandTime { requested_at: asked, proposed_at: self.context.now() },
            )
        };
        let (committed, _) = self.users.propose_with_retry(shard, &build).await?;
        shard
            .group
            .wait_applied(committed.log_index, self.context.time_limits.write_timeout)
            .await
            .map_err(Failure::from)?;
        if let Err(failure) = self.close_complaints(user, asked).await {
            tracing::debug!(%failure, "an erased user's complaint stays open, until staff close it");
        }
        Ok(committed.log_index)
    }

    /// Closes the complaints whose text an erasure has taken. Their answers would have no reader.
    async fn close_complaints(&self, user: &LocalUser, erased: UnixMillis) -> Result<(), Failure> {
        for StoredCase { id, mut row, .. } in
            read_cases(user.shard.group.reader(), Some(&user.key))?
        {
            let is_open = row.kind == CaseKind::Complaint.as_str() && row.answered_ms.is_none();
            if is_open && row.received_ms <= erased.0 {
                row.answered_ms = Some(self.context.now().0);
                let change = CaseChange {
                    row_key: user.key.as_bytes().into(),
                    id: id.into(),
                    row: Some(row),
                };
                self.users.commit_plain(&user.shard, Change::DeskCase(change)).await?;
            }
        }
        Ok(())
    }

    /// Returns true if the sums of a training run may contain the user's data. The next model must then not lack this
    /// user alone. If a pack limits the privacy budget of the sums, it is unknown whether the user was in one.
    pub(super) fn is_trainable(&self, user: &LocalUser) -> Result<bool, Failure> {
        let shard = &user.shard;
        let reader = shard.group.reader();
        let profile = match users::read::read_training_profile(reader, &shard.cipher, &user.key) {
            Ok(Some(profile)) => profile,
            Err(error @ UserReadError::Store(_)) => return Err(error.into()),
            // A user who can't be read can still be erased.
            Ok(None) | Err(_) => return Ok(false),
        };
        let profile = self.context.open_local(&profile)?;
        let place = &profile.facts.home;
        let law = self.context.resolve_policy(place, place);
        Ok(may_train_on(&law, profile, &self.context.local_domain, None))
    }

    /// Reports the progress of an erasure.
    pub(super) async fn report_erasure(
        &self,
        caller: &VerifiedCaller,
        request: &v1::GetErasureRequest,
    ) -> Result<v1::Erasure, Failure> {
        let id = ErasureReceiptId(validate::parse_erasure_id(&request.id)?);
        let user = self.users.require_stored_user(caller).await?;
        let erasure = self.find_erasure(&user, &id).await?;
        self.describe_erasure(caller, &user, &id, erasure).await
    }

    async fn describe_erasure(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        id: &ErasureReceiptId,
        mut erasure: ErasureProgress,
    ) -> Result<v1::Erasure, Failure> {
        erasure.log_index = erasure
            .log_index
            .max(users::read::read_refused_index(user.shard.group.reader(), &user.key)?);
        let linked = self.list_linked(&erasure).await?;
        let own =
            LocatedErasure { shard: user.shard.clone(), receipt: id.hash(), progress: erasure };
        let (members, are_linked_done, slices) = futures::join!(
            self.ask_members(&user.shard, &own.progress),
            self.are_all_done(&linked),
            self.report_slices(caller, user, &own, &linked),
        );
        let members_done = are_linked_done
            && !own.progress.awaits_guests
            && have_all_erased(&members, &own.progress);
        let members = self.describe_members(members, &own.progress, caller.home());
        let found = tell_found(&own.progress);
        let erasure = own.progress;
        let report = v1::Erasure {
            id: id.to_string(),
            asked_at: time_to_rfc3339(erasure.requested_at).unwrap_or_default(),
            erased_at: time_to_rfc3339(erasure.erased_at).unwrap_or_default(),
            done: members_done && slices.iter().all(|slice| slice.clean),
            members,
            slices,
            due_at: time_to_rfc3339(erasure.due_at),
            signature: None,
            found,
        };
        let signature =
            self.context.keys.receipt_signer().sign_erasure(&report, self.context.now());
        let signature = signature.filter(|_| self.context.find_copy_kind().is_none());
        Ok(v1::Erasure { signature, ..report })
    }

    /// Reports the last erasure that a user asked for. It stands for the earlier ones, whose open parts it has taken over.
    pub(super) async fn report_last_erasure(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<Option<v1::Erasure>, Failure> {
        let Some(asked) = users::read::read_erased_at(user.shard.group.reader(), &user.key)? else {
            return Ok(None);
        };
        let id = ErasureReceiptId(self.users.shards.erasure_id(&user.key, asked));
        let mut erasure = match self.find_erasure(user, &id).await {
            // An erasure from another home has that home's id.
            Err(failure) if failure.kind == ErrorKind::NotFound => return Ok(None),
            found => found?,
        };
        erasure.found = erasure.found.map(|found| found || erasure.found_earlier);
        self.describe_erasure(caller, user, &id, erasure).await.map(Some)
    }

    /// Returns the erasure with this id, if it belongs to this user.
    async fn find_erasure(
        &self,
        user: &LocalUser,
        id: &ErasureReceiptId,
    ) -> Result<ErasureProgress, Failure> {
        // The user may have received the id just now. A replica that is behind must not answer
        // that it does not exist.
        user.shard.group.read_barrier(self.context.time_limits.read_timeout).await?;
        let found = user.shard.read_erasure(&id.hash()).await?;
        let missing = || Failure::new(ErrorKind::NotFound, "this person has no such erasure");
        found.filter(|found| found.holder_hash == id.holder_hash(&user.key)).ok_or_else(missing)
    }

    fn describe_members(
        &self,
        members: Vec<MemberStatus>,
        erasure: &ErasureProgress,
        home: &Jurisdiction,
    ) -> Vec<v1::MemberErasure> {
        let context = &self.context;
        let now = self.context.now();
        let decisions_max = context.policy.find_longest_days(LimitKind::LogDays, now);
        let days = KeptDays {
            tombstone: count_trace_days(&context.policy, now),
            decisions: context
                .policy
                .find_days(home, LimitKind::LogDays, now)
                .unwrap_or(decisions_max),
            orders: context
                .policy
                .find_longest_days(LimitKind::EventsDays, now)
                .max(ORDER_HASH_DAYS_MIN)
                + 1,
        };
        let to_proto = |MemberStatus { node, role, answer }| v1::MemberErasure {
            node: node.name.to_string(),
            role: role.to_owned(),
            reachable: answer.is_some(),
            stores: stores_to_proto(erasure, answer.as_ref(), &days),
        };
        members.into_iter().map(to_proto).collect()
    }

    async fn are_all_done(&self, erasures: &[LocatedErasure]) -> bool {
        if erasures.iter().any(|it| it.progress.awaits_guests) {
            return false;
        }
        let checks = erasures.iter().map(|own| self.are_members_done(&own.shard, &own.progress));
        join_all(checks).await.into_iter().all(|is_done| is_done)
    }

    async fn are_members_done(&self, shard: &UserShard, erasure: &ErasureProgress) -> bool {
        have_all_erased(&self.ask_members(shard, erasure).await, erasure)
    }

    async fn ask_members(&self, shard: &UserShard, erasure: &ErasureProgress) -> Vec<MemberStatus> {
        let request = &ErasureRequest {
            format: FORMAT,
            group: shard.group.id().to_string(),
            log_index: erasure.log_index,
            erased_ms: erasure.erased_at.0,
        };
        // Any node may have buffered events, lists, or old segments of the group's log.
        let mut roles: BTreeMap<_, _> = self
            .users
            .remote_domains
            .domain_nodes(self.context.domain())
            .into_iter()
            .map(|node| (node, "other"))
            .collect();
        roles.extend(shard.group.list_members().await);
        let members = roles.into_iter().map(|(node, role)| async move {
            let answer = self.fetch_erasure_status(&node, request).await;
            MemberStatus { node, role, answer }
        });
        let mut members = join_all(members).await;
        // The receivers are asked last, because a release that is on its way counts for its sender.
        let ErasureProgress { log_index, erased_at, .. } = *erasure;
        let mut answers = members.iter().filter_map(|member| member.answer.as_ref());
        if answers.any(|answer| answer.lists >= Some(log_index))
            && self.learning.is_shared_abroad(&request.group, log_index, erased_at).await
        {
            for answer in members.iter_mut().filter_map(|member| member.answer.as_mut()) {
                answer.lists = Some(0);
            }
        }
        members
    }

    /// Fetches the progress of an erasure on a member; `None` if it does not answer.
    async fn fetch_erasure_status(
        &self,
        node: &NodeId,
        request: &ErasureRequest,
    ) -> Option<ErasureAnswer> {
        if *node == self.context.identity.node_id() {
            return self.local_erasure_status(request).ok();
        }
        self.mesh.call::<rpc::ErasureStatus>(node, request, STATUS_TIMEOUT).await.ok()
    }

    /// Returns the progress of an erasure on this member.
    pub(super) fn local_erasure_status(
        &self,
        request: &ErasureRequest,
    ) -> Result<ErasureAnswer, Failure> {
        let shard = request.group.parse().ok().and_then(|id| self.users.shards.find(&id));
        let shard = shard
            .ok_or_else(|| Failure::new(ErrorKind::NotFound, "this domain has no such group"))?;
        let id = shard.group.id();
        let erased = UnixMillis(request.erased_ms);
        let rows = self
            .users
            .shards
            .groups
            .get(id)
            .map(|group| RecordReader::from(group.reader().clone()));
        Ok(ErasureAnswer {
            applied: rows.as_ref().map_or(u64::MAX, RecordReader::applied_index),
            // Lists that this node has yet to get may be from before the erasure.
            lists: Some(
                self.learning
                    .find_counted_positions()
                    .and_then(|mut positions| positions.remove(&request.group))
                    .unwrap_or_default(),
            ),
            waits: self.buffer.oldest_received_at().is_some_and(|oldest| oldest <= erased),
            // Before their time, the hashes would tell whether anybody else in the group has acted.
            unmarked: self.context.now() >= erased.plus_ms(i64::from(MARK_DAYS + 1) * DAY_MS)
                && rows
                    .as_ref()
                    .map_or(Ok(true), |rows| users::read::are_dedup_hashes_expired(rows, erased))?,
            epoch: shard.cipher.oldest_epoch(),
            clean_index: self.upkeep.clean_index(id, self.incarnations.last_incarnation(id).number),
            rewritten_by_ms: Some(self.upkeep.next_rewrite_end(self.context.now()).0),
            // Only the holders of a group look at its backup.
            backed_up_until_ms: if rows.is_some() {
                self.upkeep
                    .backed_up_until(id, request.log_index, erased, self.context.now())
                    .map(|at| at.0)
            } else {
                None
            },
        })
    }
}
