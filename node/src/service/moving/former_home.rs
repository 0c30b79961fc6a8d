//! The part of a former home in a move: it hands over, and then erases. It writes nothing about a user that it lacks.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::{DomainSet, JurisdictionRules};
use bailiwick_net::{RpcReply, VerifiedPeer};
use bailiwick_proto::export::MovingHistory;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{
    FormerErasureAnswer, FormerErasureRequest, Handover, HandoverRequest, HistoryPage, Instruction,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;

use crate::blobs::sha256_of;
use crate::service::UserService;
use crate::service::user::access::LocalUser;
use crate::users::{BlockedItem, ConsentState, DeclaredInterests, UserClaim, UserRecord, read};

/// A user whose home this domain was.
struct FormerUser {
    record: UserRecord,
    /// The domains that the user's history may go to.
    reach: DomainSet,
}

impl UserService {
    pub(in crate::service) async fn hand_over(
        &self,
        from: &VerifiedPeer,
        request: HandoverRequest,
    ) -> Result<RpcReply, Failure> {
        let user = self.users.locate_for_home(from, &request.token).await?;
        if request.has_moved && self.read_former_user(&user).await?.is_some() {
            let now = self.context.now();
            self.users.merge_choices(&user, UserClaim::Departure(now), now).await?;
        }
        Ok(RpcReply::exported(&self.build_handover(&user, from.domain()).await?))
    }

    pub(in crate::service) async fn send_history(
        &self,
        from: &VerifiedPeer,
        request: HandoverRequest,
    ) -> Result<RpcReply, Failure> {
        let user = self.users.locate_for_home(from, &request.token).await?;
        let refused =
            || Failure::new(ErrorKind::Refused, "no history may go to the sender's domain");
        let FormerUser { record, reach } =
            self.read_former_user(&user).await?.ok_or_else(refused)?;
        let page = self.read_history_page(&user, record.interests, request.after).await?;
        Ok(RpcReply::exported(
            &MovingHistory::new(page, &reach, from.domain()).ok_or_else(refused)?,
        ))
    }

    /// Reads the events after a position. The first page also has the interests.
    pub(super) async fn read_history_page(
        &self,
        user: &LocalUser,
        interests: DeclaredInterests,
        after: Vec<u8>,
    ) -> Result<HistoryPage, Failure> {
        let mut page =
            if after.is_empty() { interests_to_page(interests) } else { HistoryPage::default() };
        let rows = self.scan_events(user, move |events| events.read_by_row(&after)).await?;
        let rows = self.context.open_local(&rows)?;
        page.events = rows.events.iter().map(|event| event.to_row().encode_to_vec()).collect();
        page.next.clone_from(&rows.next);
        Ok(page)
    }

    pub(in crate::service) async fn erase_former_user(
        &self,
        from: &VerifiedPeer,
        request: FormerErasureRequest,
    ) -> Result<RpcReply, Failure> {
        let erasure = request.erasure.unwrap_or_default();
        let user = self.users.locate_for_home(from, &erasure.token).await?;
        let had_user = self.read_newest_record(&user).await?.is_some();
        if had_user {
            if let Some(seen) = &request.fingerprint
                && *seen != self.build_handover(&user, from.domain()).await?.fingerprint
            {
                return Err(Failure::new(ErrorKind::Stale, "the data changed during the move"));
            }
            self.erasures.erase_for_home(&user, &erasure, request.fingerprint.is_some()).await?;
        }
        Ok(RpcReply::exported(&FormerErasureAnswer { had_user }))
    }

    pub(super) async fn build_handover(
        &self,
        user: &LocalUser,
        new_home: &DomainId,
    ) -> Result<Handover, Failure> {
        let former = self.read_former_user(user).await?;
        let erased_ms =
            read::read_erased_at(user.shard.group.reader(), &user.key)?.map_or(0, |at| at.0);
        let Some(FormerUser { record, reach }) = former else {
            return Ok(Handover { erased_ms, ..Handover::default() });
        };
        let signals = self.scan_events(user, |events| events.count_signals()).await?;
        let hash = |parts: &[&[u8]]| {
            sha256_of(&[user.key.as_bytes().as_slice(), &parts.concat()].concat())
        };
        // A block keeps its id in each attempt. So a repeated move does not undo an unblock at the new home.
        let to_instruction = |BlockedItem { item, at }: &BlockedItem| Instruction {
            id: format!(
                "moved-{}",
                URL_SAFE_NO_PAD.encode(hash(&[&at.0.to_le_bytes(), item.as_str().as_bytes()]))
            ),
            item: item.to_string(),
            blocked_ms: at.0,
            ..Instruction::default()
        };
        let handover = Handover {
            fingerprint: Vec::new(),
            consent: record.consent.consent.to_string(),
            sensitive: record.consent.sensitive.to_string(),
            toggle: record.consent.toggle.to_string(),
            asked_ms: record.consent.asked_at.0,
            answered_ms: record.consent.answered_at.map(|at| at.0).into(),
            erased_ms,
            blocks: record.blocked_items.iter().map(to_instruction).collect(),
            slices: record.slices.iter().map(DomainId::to_string).collect(),
            has_history: signals > 0 || record.interests != DeclaredInterests::default(),
            is_in_reach: reach.contains(new_home),
        };
        let interests = interests_to_page(record.interests).encode_to_vec();
        let fingerprint = hash(&[&signals.to_le_bytes(), &handover.encode_to_vec(), &interests]);
        Ok(Handover { fingerprint: fingerprint.to_vec(), ..handover })
    }

    /// Returns `None` for an unknown user, and for a visitor's slice, which stays where it is.
    async fn read_former_user(&self, user: &LocalUser) -> Result<Option<FormerUser>, Failure> {
        let Some(record) = self.read_newest_record(user).await? else { return Ok(None) };
        let facts = record.facts.as_ref();
        let law = facts.map(|facts| self.context.resolve_law(&facts.home, &facts.location));
        // Only a home stores these.
        let has_choices = record.consent != ConsentState::default()
            || record.interests != DeclaredInterests::default();
        let here = self.context.domain();
        let is_here = |rules: &JurisdictionRules| rules.domain.as_ref() == Some(here);
        let reach = match law {
            Some(law) if is_here(&law.home) => law.home.reach.clone(),
            Some(law) if is_here(&law.location) && !has_choices => return Ok(None),
            // Without any pack of this domain, the history goes nowhere.
            _ => self.find_common_reach(here).unwrap_or(DomainSet::none()),
        };
        Ok(Some(FormerUser { record, reach }))
    }
}

fn interests_to_page(interests: DeclaredInterests) -> HistoryPage {
    let DeclaredInterests { categories, creators, languages } = interests;
    HistoryPage { categories, creators, languages, ..HistoryPage::default() }
}
