//! The erasure of users that were merged: an account and its guests are one person.

use std::collections::BTreeMap;

use bailiwick_auth::{TokenUser, VerifiedToken};
use bailiwick_core::ids::{DomainId, GroupId, UnixMillis};
use bailiwick_node_users::crypto::{SealContext, UserKey};
use bailiwick_node_users::read::{
    has_rows, has_traces, read_erased_at, read_erasure, read_last_erasure,
};
use bailiwick_node_users::{ErasureProgress, GUESTS_MAX, UserErasure};
use bailiwick_proto::failure::{CodedFailure, Failure};
use bailiwick_proto::store::{LinkedErasure, Sealed, UserName};
use prost::Message as _;

use super::{ErasureReceiptId, ErasureService};
use crate::join::join_all;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;
use crate::service::user::person::CONCURRENT_GUESTS;
use crate::service::{UserAccess, UserShard};

/// The erasure of one id, with the group that has its row.
pub(super) struct LocatedErasure {
    pub(super) shard: UserShard,
    pub(super) receipt: [u8; 32],
    pub(super) progress: ErasureProgress,
}

/// The outcome of erasing a person's other ids.
#[derive(Default)]
pub(super) struct LinkedErasures {
    /// Those with slices, and the last one of each group. Members finish erasures in the order of the log.
    pub(super) awaited: Vec<LinkedErasure>,
    /// The domains with slices of a user that an earlier release has merged, without keeping its id.
    pub(super) unreached: Vec<DomainId>,
}

fn name_context() -> SealContext {
    SealContext::new(&GroupId::Control, "name", &[])
}

impl UserAccess {
    /// Seals the id of a token's user, for the user's row of links.
    pub(in crate::service) fn seal_name(&self, token: &VerifiedToken) -> Result<Sealed, Failure> {
        let name = UserName {
            issuer: token.issuer.to_string(),
            subject: token.user_subject().as_str().to_owned(),
            home: token.home.to_string(),
        };
        let key = self.shards.secret.name_key();
        let entropy = self.context.entropy.as_ref();
        let sealed = key.seal_body(entropy, &name_context(), &name.encode_to_vec());
        sealed.map_err(Failure::from)
    }
}

/// Returns true if a user has no rows, since an erasure at `asked` or earlier has taken them.
fn was_erased_by(user: &LocalUser, asked: UnixMillis) -> Result<bool, Failure> {
    let rows = user.shard.group.reader();
    let was_erased = has_traces(rows, &user.key)? && !has_rows(rows, &user.key)?;
    Ok(was_erased && read_last_erasure(rows, &user.key)? <= Some(asked))
}

impl ErasureService {
    /// Mints the token with which other domains find the slices of a merged user.
    pub(super) fn mint_for_name(&self, erasure: &ErasureProgress) -> Option<String> {
        let key = self.users.shards.secret.name_key();
        let plain = key.open_body(&name_context(), erasure.name.as_ref()?).ok()?;
        let UserName { issuer, subject, home } = UserName::decode(plain.as_slice()).ok()?;
        let user = TokenUser {
            issuer: &issuer.parse().ok()?,
            subject: &subject.parse().ok()?,
            home: &home.parse().ok()?,
        };
        Some(self.context.mint_own_token(user, "person"))
    }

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

    /// Erases all who were merged with a user. The account comes last, so a second try still finds the rest. A move ends
    /// only the user's guests, since no later erasure would find them.
    pub(super) async fn erase_merged_users(
        &self,
        user: &LocalUser,
        erase: &UserErasure,
        asked: UnixMillis,
    ) -> Result<LinkedErasures, CodedFailure> {
        // The group refuses an erasure that is older than the user's last choice. It must not take the others either.
        if self.users.read_known(user).is_ok_and(|known| asked < known.choices.asked_at) {
            return Ok(LinkedErasures::default());
        }
        let links = self.users.read_merged(user).await?;
        let named = if erase.is_move { None } else { links.account };
        let (account, mut guests) =
            self.users.find_account(user, named).await?.unwrap_or((user.clone(), links.guests));
        guests.retain(|key| *key != user.key);
        let mut erased = Vec::new();
        for keys in guests.chunks(CONCURRENT_GUESTS) {
            let calls = keys.iter().map(|key| self.erase_guest(*key, account.key, erase, asked));
            for erasure in join_all(calls).await {
                erased.extend(erasure?);
            }
        }
        if account.key != user.key {
            erased.extend(self.erase_other_id(&account, erase, asked).await?);
        }
        Ok(summarize_erasures(erased))
    }

    /// A guest without rows is erased again. An earlier try may have broken off, and its slices must not be forgotten.
    async fn erase_guest(
        &self,
        key: UserKey,
        account: UserKey,
        erase: &UserErasure,
        asked: UnixMillis,
    ) -> Result<Option<LocatedErasure>, CodedFailure> {
        let guest = self.users.locate_key(key).await?;
        let links = self.users.read_merged(&guest).await?;
        if links.account != Some(account) && !was_erased_by(&guest, asked)? {
            return Ok(None);
        }
        self.erase_other_id(&guest, erase, asked).await
    }

    async fn erase_other_id(
        &self,
        other: &LocalUser,
        erase: &UserErasure,
        asked: UnixMillis,
    ) -> Result<Option<LocatedErasure>, CodedFailure> {
        let (_, own) = self.prepare_erasure(other, asked, erase.deadline_days).await?;
        let own = UserErasure { is_move: erase.is_move, ..own };
        self.erase_rows(other, &own, asked).await?;
        let erasure = self.locate_erasure(other.shard.clone(), own.receipt_hash).await?;
        erasure.iter().for_each(|erasure| self.queue_slice_erasures(erasure, None));
        Ok(erasure)
    }

    pub(super) async fn locate_erasure(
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
        for LinkedErasure { group, receipt } in &erasure.linked {
            let shard = group.parse().ok().and_then(|id| self.users.shards.find(&id));
            let (Some(shard), Ok(receipt)) = (shard, receipt.as_slice().try_into()) else {
                continue;
            };
            shard.group.read_barrier(self.context.time_limits.read_timeout).await?;
            let ledger = self.context.policy.read_ledger();
            let was_divided = !ledger.list_former_groups(self.context.domain()).is_empty();
            match self.locate_erasure(shard, receipt).await? {
                None if was_divided => found.extend(self.search_erasure(receipt).await?),
                located => found.extend(located),
            }
        }
        Ok(found)
    }

    /// Erases a guest whose history has joined an account, also in the domains that it has visited.
    pub(in crate::service) async fn erase_merged_guest(
        &self,
        caller: &VerifiedCaller,
        guest: &LocalUser,
        account: UserKey,
        asked: UnixMillis,
    ) -> Result<(), Failure> {
        let (_, erase) = self.prepare_erasure(guest, asked, 0).await?;
        let erase = UserErasure { is_move: true, merged_into: Some(account), ..erase };
        self.erase_rows(guest, &erase, asked).await?;
        if let Some(erasure) = self.locate_erasure(guest.shard.clone(), erase.receipt_hash).await? {
            self.queue_slice_erasures(&erasure, caller.token.as_ref());
        }
        Ok(())
    }

    /// Erases the guest that a full account is about to forget. No later erasure or refusal would find it.
    pub(in crate::service) async fn make_room_for_guest(
        &self,
        account: &LocalUser,
        guest: UserKey,
        asked: UnixMillis,
    ) -> Result<(), Failure> {
        let guests = self.users.read_merged(account).await?.guests;
        let is_full = guests.len() >= GUESTS_MAX && !guests.contains(&guest);
        if !is_full {
            return Ok(());
        }
        let Some(oldest) = guests.first() else { return Ok(()) };
        self.erase_guest(*oldest, account.key, &UserErasure::default(), asked).await?;
        Ok(())
    }
}

fn summarize_erasures(mut erased: Vec<LocatedErasure>) -> LinkedErasures {
    erased.sort_by_key(|erasure| std::cmp::Reverse(erasure.progress.log_index));
    let mut summary = LinkedErasures::default();
    let mut last_indexes = BTreeMap::new();
    for LocatedErasure { shard, receipt, progress } in erased {
        let group = shard.group.id().to_string();
        let is_last =
            *last_indexes.entry(group.clone()).or_insert(progress.log_index) == progress.log_index;
        if is_last || !progress.slices.is_empty() {
            summary.awaited.push(LinkedErasure { group, receipt: receipt.into() });
        }
        if progress.name.is_none() {
            let open = progress.slices.into_iter().filter(|(_, erased)| erased.is_none());
            summary.unreached.extend(open.map(|(domain, _)| domain));
        }
    }
    summary
}
