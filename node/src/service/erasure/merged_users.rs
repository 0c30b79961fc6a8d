//! The erasure of users that were merged: an account and its guests are one person.

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_proto::failure::Failure;

use super::{ErasureReceiptId, ErasureService};

use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;
use crate::users::read::{MergedUsers, RowReader, read_erased_at, read_merged_users};
use crate::users::{UserErasure, UserReadError};

impl UserAccess {
    /// Reads with whom a user was merged, as the group's leader has it. A user who can't be read can still be erased.
    pub(in crate::service) async fn read_merged(
        &self,
        user: &LocalUser,
    ) -> Result<MergedUsers, Failure> {
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let read = |rows: &RowReader| match read_merged_users(rows, &user.shard.cipher, &user.key) {
            Err(error @ UserReadError::Store(_)) => Err(error),
            read => Ok(read.unwrap_or_default()),
        };
        user.shard.group.read(read).await
    }
}

impl ErasureService {
    /// Returns the erasure of a user at a time, with the id of its receipt.
    pub(super) fn prepare_erasure(
        &self,
        user: &LocalUser,
        asked: UnixMillis,
        deadline_days: u32,
    ) -> Result<(ErasureReceiptId, UserErasure), Failure> {
        let derive_id = |asked| ErasureReceiptId(self.users.shards.erasure_id(&user.key, asked));
        let (id, erased_at) =
            (derive_id(asked), read_erased_at(user.shard.group.reader(), &user.key)?);
        let erase = UserErasure {
            receipt_hash: id.hash(),
            holder_hash: id.holder_hash(&user.key),
            is_trainable: self.is_trainable(user)?,
            is_move: false,
            deadline_days,
            is_unknown: false,
            earlier_receipt: erased_at.map(|at| derive_id(at).hash()),
        };
        Ok((id, erase))
    }

    /// Erases all who were merged with a user. The account comes last, so a second try still finds the rest. A move ends
    /// only the user's guests, since no later erasure would find them. Returns the domains with slices of those users.
    pub(super) async fn erase_merged_users(
        &self,
        user: &LocalUser,
        erase: &UserErasure,
        asked: UnixMillis,
    ) -> Result<Vec<DomainId>, Failure> {
        let (mut account, MergedUsers { account: named, mut guests }) =
            (user.key, self.users.read_merged(user).await?);
        // A link counts only if both have it. One of them may have expired, and its id may be another person's by now.
        if let Some(named) = named.filter(|_| !erase.is_move) {
            let listed = self.users.read_merged(&self.users.locate_key(named).await?).await?.guests;
            if listed.contains(&user.key) {
                (account, guests) = (named, listed);
            }
        }
        let mut slices = Vec::new();
        for key in guests.into_iter().chain([account]).filter(|key| *key != user.key) {
            let other = self.users.locate_key(key).await?;
            if key == account || self.users.read_merged(&other).await?.account == Some(account) {
                let (_, own) = self.prepare_erasure(&other, asked, erase.deadline_days)?;
                self.erase_rows(&other, &own, asked).await?;
                let erasure = other.shard.read_erasure(&own.receipt_hash).await?;
                slices
                    .extend(erasure.into_iter().flat_map(|it| it.slices).map(|(domain, _)| domain));
            }
        }
        Ok(slices)
    }

    /// Erases a guest whose history has joined an account, also in the domains that it has visited.
    pub(in crate::service) async fn erase_merged_guest(
        &self,
        caller: &VerifiedCaller,
        guest: &LocalUser,
        asked: UnixMillis,
    ) -> Result<(), Failure> {
        let erase = UserErasure { is_move: true, ..self.prepare_erasure(guest, asked, 0)?.1 };
        self.erase_rows(guest, &erase, asked).await?;
        if let Some(erasure) = guest.shard.read_erasure(&erase.receipt_hash).await? {
            self.queue_slice_erasures(
                guest.key,
                erase.receipt_hash,
                &erasure,
                caller.token.as_ref(),
            );
        }
        Ok(())
    }
}
