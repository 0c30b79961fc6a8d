//! The erasure of users that were merged: an account and its guests are one person.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{
    has_records, has_traces, read_erased_at, read_erasure, read_last_erasure,
};
use bailiwick_node_users::{CommandRefusal, ErasureProgress, UserErasure, UserProfile};
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::store::{GuestsErasure, LinkedErasure};
use futures::FutureExt as _;

use super::{ErasureReceiptId, ErasureService, mark_uncertain};
use crate::join::join_all;
use crate::service::UserShard;
use crate::service::outbox::parse_user_key;
use crate::service::user::access::LocalUser;
use crate::service::user::person::CONCURRENT_GUESTS;

/// The erasure of one id, with the group that has its row.
pub(in crate::service) struct LocatedErasure {
    pub(in crate::service) shard: UserShard,
    pub(in crate::service) receipt: [u8; 32],
    pub(in crate::service) progress: ErasureProgress,
}

impl ErasureService {
    /// Returns the erasure of a user at a time, with the id of its receipt.
    pub(super) async fn prepare_erasure(
        &self,
        user: &LocalUser,
        asked: UnixMillis,
        deadline_days: u32,
    ) -> Result<(ErasureReceiptId, UserErasure), Failure> {
        let derive_id = |asked| ErasureReceiptId(self.users.shards.erasure_id(&user.key, asked));
        // An erasure from another home has that home's id, so the last one that the user asked for stands in.
        let find_earlier = |rows: &_| -> Result<_, Failure> {
            let times = [read_last_erasure(rows, &user.key)?, read_erased_at(rows, &user.key)?];
            for receipt in times.into_iter().flatten().map(|at| derive_id(at).hash()) {
                if read_erasure(rows, &receipt)?.is_some() {
                    return Ok(Some(receipt));
                }
            }
            Ok(None)
        };
        let id = derive_id(asked);
        let erase = UserErasure {
            receipt_hash: id.hash(),
            holder_hash: id.holder_hash(&user.key),
            is_trainable: self.is_trainable(user)?,
            deadline_days,
            earlier_receipt: user.shard.group.read(find_earlier).await?,
            ..UserErasure::default()
        };
        Ok((id, erase))
    }

    /// Erases a user with all who were merged with it, and returns the log index. A guest's account comes first, so a
    /// second try still finds it. A move ends only the user's guests and renamed ids, since no later erasure would find them.
    pub(super) async fn erase_person(
        &self,
        user: &LocalUser,
        mut erase: UserErasure,
        asked: UnixMillis,
    ) -> Result<u64, CodedFailure> {
        let links = self.users.read_merged(user).await?;
        // An erasure that is older than the user's last choice takes no id. One that was applied before is only repeated.
        let now = self.context.now();
        if !erase.delivery.is_binding
            && self.users.read_known(user).is_ok_and(|known| known.has_chosen_after(asked, now))
        {
            if user.shard.read_erasure(&erase.receipt_hash).await?.is_none() {
                return Err(CommandRefusal::superseded().into());
            }
            return self.erase_rows(user, &erase, asked).await;
        }
        let named = if erase.is_move && !links.is_renamed { None } else { links.account };
        if let Some((account, mut guests)) = self.users.find_account(user, named).await? {
            guests.retain(|key| *key != user.key);
            let (_, mut of_account) =
                self.prepare_erasure(&account, asked, erase.deadline_days).await?;
            of_account.due_ms = erase.due_ms;
            if erase.is_move {
                of_account.is_move = true;
                of_account.is_given_up = true;
                of_account.delivery.home_domain.clone_from(&erase.delivery.home_domain);
            }
            let group = account.shard.group.id().to_string();
            erase.linked.push(LinkedErasure { group, receipt: of_account.receipt_hash.into() });
            self.erase_with_guests(&account, &guests, of_account, asked).boxed().await?;
        }
        self.erase_with_guests(user, &links.guests, erase, asked).boxed().await
    }

    /// Erases a user, and makes the first attempt for the guests and for other domains.
    async fn erase_with_guests(
        &self,
        user: &LocalUser,
        guests: &[UserKey],
        mut erase: UserErasure,
        asked: UnixMillis,
    ) -> Result<u64, CodedFailure> {
        let guests = guests.iter().map(|key| key.as_bytes().to_vec()).collect();
        if user.shard.has_outbox() {
            erase.delivery.guests = guests;
            let log_index = self.erase_rows(user, &erase, asked).await?;
            self.send_waiting(user).await.map_err(mark_uncertain)?;
            return Ok(log_index);
        }
        // Without an outbox, only the account remembers its guests. So it comes last.
        let UserErasure { deadline_days, is_move, .. } = erase;
        let of_guests = GuestsErasure {
            receipt: Vec::new(),
            asked_ms: asked.0,
            deadline_days,
            due_ms: erase.due_ms,
            is_move,
            guests,
        };
        erase.linked.extend(self.erase_guests(user.key, &of_guests).await?);
        if erase.delivery.home_domain.is_some() {
            return self.erase_rows(user, &erase, asked).await;
        }
        self.keep_name(user, &erase, asked).await?;
        let log_index = self.erase_rows(user, &erase, asked).await?;
        self.send_without_outbox(user, &erase).await.map_err(mark_uncertain)?;
        Ok(log_index)
    }

    /// Erases the guests of an account, and returns the erasures for which its report waits. A group without a quorum
    /// keeps no other from erasing.
    pub(in crate::service) async fn erase_guests(
        &self,
        account: UserKey,
        erasure: &GuestsErasure,
    ) -> Result<Vec<LinkedErasure>, Failure> {
        let mut attempts = Vec::new();
        for keys in erasure.guests.chunks(CONCURRENT_GUESTS) {
            attempts.extend(
                join_all(keys.iter().map(|key| self.erase_guest(key, account, erasure))).await,
            );
        }
        let erased: Vec<_> = attempts.into_iter().collect::<Result<_, _>>()?;
        Ok(choose_awaited(erased.into_iter().flatten().collect()))
    }

    /// A guest without rows is erased again. Its merge may have broken off, and its slices must not be forgotten.
    async fn erase_guest(
        &self,
        key: &[u8],
        account: UserKey,
        erasure: &GuestsErasure,
    ) -> Result<Option<LocatedErasure>, Failure> {
        let asked = UnixMillis(erasure.asked_ms);
        let guest = self.users.locate_key(parse_user_key(key)?).await?;
        let is_linked = self.users.is_guest_of(&guest, account).await?;
        let (_, mut erase) = self.prepare_erasure(&guest, asked, erasure.deadline_days).await?;
        let rows = guest.shard.group.reader();
        let is_bare = has_traces(rows, &guest.key)? && !has_records(rows, &guest.key)?;
        let is_due = (is_bare || is_linked) && read_last_erasure(rows, &guest.key)? <= Some(asked);
        if is_due && guest.shard.read_erasure(&erase.receipt_hash).await?.is_none() {
            erase.is_move = erasure.is_move;
            erase.is_given_up =
                self.users.read_record(&guest).is_ok_and(|it| it.profile != UserProfile::default());
            erase.due_ms = erasure.due_ms;
            erase.delivery.is_binding = true;
            self.erase_rows(&guest, &erase, asked).await?;
        }
        self.locate_erasure(guest.shard, erase.receipt_hash).await
    }

    pub(in crate::service) async fn locate_erasure(
        &self,
        shard: UserShard,
        receipt: [u8; 32],
    ) -> Result<Option<LocatedErasure>, Failure> {
        let progress = shard.read_erasure(&receipt).await?;
        Ok(progress.map(|progress| LocatedErasure { shard, receipt, progress }))
    }

    /// Looks for an erasure in all groups.
    pub(super) async fn search_erasure(
        &self,
        receipt: [u8; 32],
    ) -> Result<Option<LocatedErasure>, Failure> {
        for shard in self.users.shards.list_confirmed(self.context.time_limits.read_timeout).await?
        {
            if let Some(erasure) = self.locate_erasure(shard, receipt).await? {
                return Ok(Some(erasure));
            }
        }
        Ok(None)
    }

    /// Reads the erasures of the person's other ids. One whose row has expired was done long ago.
    pub(super) async fn list_linked(
        &self,
        erasure: &ErasureProgress,
    ) -> Result<Vec<LocatedErasure>, Failure> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut unread = erasure.linked.clone();
        while let Some(LinkedErasure { group, receipt }) = unread.pop() {
            if !seen.insert(receipt.clone()) {
                continue;
            }
            let shard = group.parse().ok().and_then(|id| self.users.shards.find(&id));
            let (Some(shard), Ok(receipt)) = (shard, receipt.as_slice().try_into()) else {
                continue;
            };
            shard.group.read_barrier(self.context.time_limits.read_timeout).await?;
            let ledger = self.context.policy.read_ledger();
            let was_divided = !ledger.list_former_groups(self.context.domain()).is_empty();
            let located = match self.locate_erasure(shard, receipt).await? {
                None if was_divided => self.search_erasure(receipt).await?,
                located => located,
            };
            unread.extend(located.iter().flat_map(|it| it.progress.linked.clone()));
            found.extend(located);
        }
        Ok(found)
    }

    /// Erases a guest whose history has joined an account.
    pub(in crate::service) async fn erase_merged_guest(
        &self,
        guest: &LocalUser,
        account: UserKey,
        seen_record: Option<[u8; 32]>,
        asked: UnixMillis,
    ) -> Result<(), Failure> {
        let (_, erase) = self.prepare_erasure(guest, asked, 0).await?;
        let erase = UserErasure { is_move: true, merged_into: Some(account), seen_record, ..erase };
        self.erase_rows(guest, &erase, asked).await?;
        Ok(())
    }

    /// Erases the guest that a full account is about to forget. No later erasure or refusal would find it.
    pub(in crate::service) async fn erase_dropped_guest(
        &self,
        account: &LocalUser,
        guest: UserKey,
        asked: UnixMillis,
    ) -> Result<(), Failure> {
        let erasure = GuestsErasure { asked_ms: asked.0, ..GuestsErasure::default() };
        self.erase_guest(guest.as_bytes(), account.key, &erasure).await?;
        Ok(())
    }
}

/// Returns the erasures with slices, and the last one of each group. Members finish erasures in the order of the log.
fn choose_awaited(mut erased: Vec<LocatedErasure>) -> Vec<LinkedErasure> {
    erased.sort_by_key(|erasure| std::cmp::Reverse(erasure.progress.log_index));
    let mut awaited = Vec::new();
    let mut last_indexes = BTreeMap::new();
    for LocatedErasure { shard, receipt, progress } in erased {
        let group = shard.group.id().to_string();
        let is_last =
            *last_indexes.entry(group.clone()).or_insert(progress.log_index) == progress.log_index;
        if is_last || !progress.slices.is_empty() {
            awaited.push(LinkedErasure { group, receipt: receipt.into() });
        }
    }
    awaited
}
