//! The erasures that a user's home sends to this domain. They may come twice, and months late.

use bailiwick_auth::VerifiedToken;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_net::VerifiedPeer;
use bailiwick_node_users::read::has_traces;
use bailiwick_node_users::{UserClaim, UserErasure};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{SliceErasureRequest, SliceFilesAnswer, SliceFilesRequest};
use bailiwick_proto::store::{ErasureDelivery, LinkedErasure};
use futures::FutureExt as _;

use super::{ErasureReceiptId, ErasureService};
use crate::service::user::access::LocalUser;

/// The rows that the sender of an erasure expects here.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::service) enum ErasureTarget {
    /// The sender knows of rows. Even without any, a tombstone keeps late events out.
    Slice,
    /// The sender only guesses. Nothing is written about an unknown user.
    FormerHome,
    /// The sender only guesses, and this domain has logged decisions about the user. A tombstone hides them.
    Decisions,
}

fn parse_receipt_hash(hash: &[u8]) -> Result<[u8; 32], Failure> {
    hash.try_into().map_err(|_| Failure::invalid_field("receipt", "a receipt's hash has 32 bytes"))
}

impl ErasureService {
    /// Erases the token's user, on request of the user's home. Returns whether the sender must wait for the files here.
    pub(in crate::service) async fn receive_erasure(
        &self,
        from: &VerifiedPeer,
        request: &SliceErasureRequest,
        target: ErasureTarget,
    ) -> Result<bool, Failure> {
        let users = &self.users;
        let home = from.domain();
        let asked = UnixMillis(request.asked_ms);
        let receipt = parse_receipt_hash(&request.receipt)?;
        let caller = users.verify_home_peer(from, &request.token, Some(asked))?;
        let token = caller.require_token()?;
        let rows = users.locate_foreign_rows(token).await?;
        let mut found = Vec::new();
        for user in rows.iter() {
            if user.shard.read_erasure(&receipt).await?.is_some() {
                return Ok(true);
            }
            // After an earlier erasure or a move, the files may still hold the user.
            let is_expected = match target {
                ErasureTarget::Slice => user.key == rows.slice.key,
                ErasureTarget::FormerHome => false,
                ErasureTarget::Decisions => {
                    rows.former.as_ref().is_none_or(|it| it.key == user.key)
                }
            };
            if is_expected || has_traces(user.shard.group.reader(), &user.key)? {
                found.push(user);
            } else {
                users.end_forwarding(user).await?;
            }
        }
        if found.is_empty() {
            return Ok(false);
        }
        let mut due = Vec::new();
        for user in found {
            let is_known_slice =
                target == ErasureTarget::Slice && users.find_visitor_home(user).is_some();
            let now = self.context.now();
            let claim = UserClaim::Erasure { requested_at: asked, is_known_slice, now };
            // A user who can't be read can still be erased.
            if users.read_known(user).is_ok_and(|known| known.merge(claim).is_err()) {
                // The user's later life stays.
                users.receive_reset(token, user, asked).boxed().await?;
            } else {
                due.push(user.clone());
            }
        }
        // The sender asks about the files by one receipt. If no rows are due, a stand-in takes it.
        let last = match due.pop() {
            Some(user) => user,
            None => {
                users
                    .locate_key(users.shards.secret.stand_in_key(&rows.slice.key, &receipt))
                    .await?
            }
        };
        let mut erase = self.prepare_for_home(home, &last, receipt, Some(token))?;
        for user in due {
            let own = ErasureReceiptId(users.shards.erasure_id(&user.key, asked)).hash();
            self.erase_person(&user, self.prepare_for_home(home, &user, own, Some(token))?, asked)
                .boxed()
                .await?;
            let group = user.shard.group.id().to_string();
            erase.linked.push(LinkedErasure { group, receipt: own.into() });
        }
        self.erase_person(&last, erase, asked).boxed().await?;
        Ok(true)
    }

    /// Returns the erasure of a user from another home. With a token, it goes on to the slices that are known here.
    fn prepare_for_home(
        &self,
        home: &DomainId,
        user: &LocalUser,
        receipt_hash: [u8; 32],
        token: Option<&VerifiedToken>,
    ) -> Result<UserErasure, Failure> {
        let delivery = ErasureDelivery {
            name: token.map(|token| self.users.seal_name_of(token, user)).transpose()?.flatten(),
            home_domain: Some(home.to_string()),
            is_binding: self.users.read_known(user).is_ok_and(|it| it.has_left()),
            ..ErasureDelivery::default()
        };
        // No user reads a receipt here, so it has no holder.
        Ok(UserErasure {
            receipt_hash,
            is_trainable: self.is_trainable(user)?,
            delivery,
            ..UserErasure::default()
        })
    }

    /// Erases rows of a user from another home, for which no report waits.
    pub(in crate::service) async fn erase_unreported(
        &self,
        home: &DomainId,
        user: &LocalUser,
        asked: UnixMillis,
    ) -> Result<(), Failure> {
        let id = ErasureReceiptId(self.users.shards.erasure_id(&user.key, asked));
        let erase = self.prepare_for_home(home, user, id.hash(), None)?;
        self.erase_person(user, erase, asked).boxed().await?;
        Ok(())
    }

    /// Erases a user whose rows the new home has fetched.
    pub(in crate::service) async fn erase_moved_user(
        &self,
        new_home: &DomainId,
        user: &LocalUser,
        request: &SliceErasureRequest,
        seen_record: Option<[u8; 32]>,
        is_given_up: bool,
    ) -> Result<(), Failure> {
        let mut erase =
            self.prepare_for_home(new_home, user, parse_receipt_hash(&request.receipt)?, None)?;
        erase.is_move = true;
        erase.seen_record = seen_record;
        erase.is_given_up = is_given_up;
        // A choice since the handover must not be lost.
        erase.delivery.is_binding = false;
        self.erase_person(user, erase, UnixMillis(request.asked_ms)).boxed().await?;
        Ok(())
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
}
