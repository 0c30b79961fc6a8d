//! The erasures that a user's home sends to this domain. They may come twice, and months late.

use bailiwick_auth::VerifiedToken;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_net::VerifiedPeer;
use bailiwick_node_users::UserErasure;
use bailiwick_node_users::read::{has_rows, has_traces, read_last_erasure};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{SliceErasureRequest, SliceFilesAnswer, SliceFilesRequest};
use bailiwick_proto::store::ErasureDelivery;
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
        let mut user = users.locate_for_domain(home, token).await?;
        if user.shard.read_erasure(&receipt).await?.is_some() {
            return Ok(true);
        }
        // The sender's keys may have stored a slice while the id was barred to them.
        let stand_in = users.locate_stand_in(&user, home.as_str().as_bytes()).await?;
        if has_rows(stand_in.shard.group.reader(), &stand_in.key)?
            && !self.is_overtaken(&stand_in, asked, target)?
        {
            self.erase_unreported(home, &stand_in, asked).await?;
        }
        // After an earlier erasure or a move, the files may still hold the user.
        if target == ErasureTarget::FormerHome && !has_traces(user.shard.group.reader(), &user.key)?
        {
            users.end_forwarding(&user).await?;
            return Ok(false);
        }
        if self.is_overtaken(&user, asked, target)? {
            // The user's later life stays. A stand-in takes the receipt by which the sender asks about the files.
            users.receive_reset(token, &user, asked).boxed().await?;
            user = users.locate_stand_in(&user, &receipt).await?;
        }
        let erase = self.prepare_for_home(home, &user, receipt, Some(token))?;
        self.erase_person(&user, erase, asked).boxed().await?;
        Ok(true)
    }

    /// Returns whether the user has chosen, settled or been erased here since the request.
    fn is_overtaken(
        &self,
        user: &LocalUser,
        asked: UnixMillis,
        target: ErasureTarget,
    ) -> Result<bool, Failure> {
        if read_last_erasure(user.shard.group.reader(), &user.key)? > Some(asked) {
            return Ok(true);
        }
        // A user who can't be read can still be erased.
        let Ok(known) = self.users.read_known(user) else { return Ok(false) };
        if let Some(left_at) = known.choices.left_at {
            return Ok(left_at > asked.plus_ms(limits::CLOCK_SKEW_MS_MAX));
        }
        let is_known_slice =
            target == ErasureTarget::Slice && self.users.find_visitor_home(user).is_some();
        let has_settled = !is_known_slice && known.facts.is_some_and(|it| it.stated_at > asked);
        Ok(has_settled || known.choices.asked_at > asked)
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
            name: token.map(|token| self.users.seal_name(token)).transpose()?,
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
    ) -> Result<(), Failure> {
        let mut erase =
            self.prepare_for_home(new_home, user, parse_receipt_hash(&request.receipt)?, None)?;
        erase.is_move = true;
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
