//! The part of a former home in a move: it hands over, and then erases. Of a user that it lacks, it keeps at most a
//! forwarding address.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, Jurisdiction, Subject, UnixMillis};
use bailiwick_core::policy::{DomainSet, JurisdictionRules};
use bailiwick_net::VerifiedPeer;
use bailiwick_node_users::{
    BlockedItem, DeclaredInterests, StoredRequestFacts, UserClaim, UserPrivacyState, UserProfile,
    UserRecord, read,
};
use bailiwick_proto::export::MovingHistory;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{
    FormerErasureAnswer, FormerErasureRequest, Handover, HandoverRequest, HistoryPage, Instruction,
    SliceErasureRequest,
};
use bailiwick_proto::v1;
use bailiwick_raft::types::LogVersion;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;

use super::arrival::require_key;
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;
use crate::service::erasure::ErasureTarget;
use crate::service::user::access::LocalUser;
use crate::service::user::releases::ForeignPerson;

/// A user whose home this domain was.
pub(super) struct FormerUser {
    record: UserRecord,
    /// The domains that the user's history may go to.
    pub(super) reach: DomainSet,
}

impl UserService {
    /// Lets the API keys of the user's new home fetch and erase the rows here. A key alone proves nothing about a
    /// user of another domain.
    pub(super) async fn release_user(
        &self,
        caller: &VerifiedCaller,
        to: &Jurisdiction,
        new_id: Option<Subject>,
    ) -> Result<v1::MoveResponse, Failure> {
        let user = self.users.require_stored_user(caller).await?;
        let message =
            "to is in no other domain of the cluster; within a domain, just name the new home";
        let new_home =
            self.users.remote_home(to).ok_or_else(|| Failure::invalid_field("to", message))?;
        user.shard.group.require_log_version(LogVersion::PERSONS)?;
        let token = caller.require_token()?;
        if new_id.is_some() {
            require_key(token, "new_id")?;
            // The catalog's group spans all domains. One of release 0.6 would take the new id for the former one.
            if let Some(group) = &self.events.catalog_service.group {
                group.require_log_version(LogVersion::CHECKED_MOVES)?;
            }
        }
        let subject = new_id.as_ref().unwrap_or(token.user_subject());
        let person = ForeignPerson { issuer: &token.issuer, subject, domain: &new_home };
        Box::pin(self.users.release_as(&user, person, self.users.seal_name(token)?)).await?;
        self.users.note_token_of_change(caller, &user).await;
        let consent =
            self.consent_to_proto(caller, &user, self.users.read_known(&user)?.to_consent(), None);
        Ok(v1::MoveResponse { consent: Some(consent), ..v1::MoveResponse::default() })
    }

    pub(in crate::service) async fn hand_over(
        &self,
        from: &VerifiedPeer,
        request: HandoverRequest,
    ) -> Result<Handover, Failure> {
        let Some(user) = self.users.locate_for_new_home(from, &request.token).await? else {
            return Ok(Handover::default());
        };
        let token = self.context.verify_token(&request.token, self.context.now())?;
        if request.has_moved && self.read_former_user(&user).await?.is_some() {
            self.users.begin_forwarding(&user, &token, request.address).await?;
            let now = self.context.now();
            for id in [&self.users.find_newest_id(&user).await?, &user] {
                self.users.merge_choices(id, UserClaim::Departure(now), now).await?;
            }
            let reset = Handover { forgotten_ms: request.forgotten_ms, ..Handover::default() };
            let new_home = UserPrivacyState::from_handover(&reset)?;
            self.users.merge_choices(&user, UserClaim::OtherHome(&new_home), now).await?;
            self.users.announce_new_home(&user, from, &request.token).await?;
            self.users.share_choices(&user).await?;
            if user.shard.group.require_log_version(LogVersion::PERSONS).is_ok() {
                let person = ForeignPerson::from_token(&token, from.domain());
                Box::pin(self.users.record_new_home(&user, person)).await?;
            }
        } else if request.has_moved && !token.names_only_some_users() {
            // A key could name any id, and so collect the refusals of a stranger who comes here later.
            self.users.begin_forwarding(&user, &token, request.address).await?;
        }
        let mut migration = self.build_migration(&user, from.domain()).await?;
        let notes = self.users.read_move_notes(&user).await?;
        // Release 0.6 noted no time. If such a user has not left yet, this is the first move.
        let is_first = notes.new_home.is_some() && !self.users.read_known(&user)?.has_left();
        migration.released_ms = notes.released_ms.or(is_first.then(|| self.context.now().0));
        migration.former_selves = notes.former_selves;
        if let Some(name) = self.users.seal_name_of(&token, &user)? {
            let subject = self.users.open_name(&name)?.subject;
            migration.former_id =
                (subject != *token.user_subject()).then(|| subject.as_str().to_owned());
        }
        Ok(migration)
    }

    pub(in crate::service) async fn send_history(
        &self,
        from: &VerifiedPeer,
        request: HandoverRequest,
    ) -> Result<MovingHistory, Failure> {
        let refused =
            || Failure::new(ErrorKind::Refused, "no history may go to the sender's domain");
        let user =
            self.users.locate_for_new_home(from, &request.token).await?.ok_or_else(refused)?;
        let FormerUser { record, reach } =
            self.read_former_user(&user).await?.ok_or_else(refused)?;
        let page = self.read_history_page(&user, record.interests, request.after).await?;
        MovingHistory::new(page, &reach, from.domain()).ok_or_else(refused)
    }

    /// Reads the events after a position. The first page also has the interests and the profile.
    pub(super) async fn read_history_page(
        &self,
        user: &LocalUser,
        interests: DeclaredInterests,
        after: Vec<u8>,
    ) -> Result<HistoryPage, Failure> {
        let mut page = HistoryPage::default();
        if after.is_empty() {
            let LocalUser { key, shard } = user;
            let profile = shard
                .group
                .read(|rows| read::read_moving_profile(rows, &shard.cipher, key))
                .await?;
            page = interests_to_page(interests);
            page.profile = self.context.open_local(&profile)?.encode_to_vec();
        }
        let rows = self.scan_events(user, move |events| events.read_by_row(&after)).await?;
        let rows = self.context.open_local(&rows)?;
        page.events = rows.events.iter().map(|event| event.to_record().encode_to_vec()).collect();
        page.next.clone_from(&rows.next);
        Ok(page)
    }

    pub(in crate::service) async fn erase_former_user(
        &self,
        from: &VerifiedPeer,
        request: FormerErasureRequest,
    ) -> Result<FormerErasureAnswer, Failure> {
        let erasure = request.erasure.unwrap_or_default();
        let Some(seen) = request.fingerprint else {
            let target = Box::pin(self.choose_target(from, &erasure)).await?;
            let had_user = self.erasures.receive_erasure(from, &erasure, target).await?;
            return Ok(FormerErasureAnswer { had_user });
        };
        let Some(user) = self.users.locate_for_new_home(from, &erasure.token).await? else {
            return Ok(FormerErasureAnswer::default());
        };
        let had_user = self.read_newest_record(&user).await?.is_some();
        if had_user {
            let token = self.context.verify_token(&erasure.token, self.context.now())?;
            self.users.begin_forwarding(&user, &token, request.address).await?;
            self.users.announce_new_home(&user, from, &erasure.token).await?;
            let seen_record = read::hash_head(user.shard.group.reader(), &user.key)?;
            let migration = self.build_migration(&user, from.domain()).await?;
            if seen != migration.fingerprint {
                return Err(Failure::new(ErrorKind::Stale, "the data changed during the move"));
            }
            let is_given_up = migration.has_history && !migration.is_in_reach;
            self.erasures
                .erase_moved_user(from.domain(), &user, &erasure, seen_record, is_given_up)
                .await?;
        }
        Ok(FormerErasureAnswer { had_user })
    }

    /// Looks whether a user without rows has asked for lists while this was their home.
    async fn choose_target(
        &self,
        from: &VerifiedPeer,
        erasure: &SliceErasureRequest,
    ) -> Result<ErasureTarget, Failure> {
        let requested_at = Some(UnixMillis(erasure.asked_ms));
        let caller = self.users.verify_home_peer(from, &erasure.token, requested_at)?;
        if let Some(user) = self.users.locate_former(caller.require_token()?).await?
            && !read::has_traces(user.shard.group.reader(), &user.key)?
            && self.has_decisions(&caller, &user).await?
        {
            return Ok(ErasureTarget::Decisions);
        }
        Ok(ErasureTarget::FormerHome)
    }

    pub(super) async fn build_migration(
        &self,
        user: &LocalUser,
        new_home: &DomainId,
    ) -> Result<Handover, Failure> {
        let former = self.read_former_user(user).await?;
        let known = self.users.read_known(user)?;
        let handover = known.to_handover(former.is_some());
        let child = known.facts().and_then(StoredRequestFacts::to_child_age);
        let Some(FormerUser { record, reach }) = former else {
            // The tombstone of an erased child has the age.
            return Ok(Handover { child: child.filter(|_| !known.has_records()), ..handover });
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
        let migration = Handover {
            blocks: record.blocked_items.iter().map(to_instruction).collect(),
            slices: record.slices.iter().map(DomainId::to_string).collect(),
            has_history: signals > 0 || has_preferences(&record),
            is_in_reach: reach.contains(new_home),
            has_guest_history: self.has_guest_history(user, &record).await?,
            has_open_complaint: self.has_open_complaint(user).await?,
            ..handover
        };
        let interests = interests_to_page(record.interests).encode_to_vec();
        let fingerprint = hash(&[&signals.to_le_bytes(), &migration.encode_to_vec(), &interests]);
        let is_account =
            known.is_account() || !self.users.read_merged(user).await?.guests.is_empty();
        let has_undos =
            !migration.has_history && self.scan_events(user, |events| events.has_undos()).await?;
        Ok(Handover {
            fingerprint: fingerprint.to_vec(),
            has_undos,
            child,
            is_account,
            ..migration
        })
    }

    /// Returns whether a guest has something that the handover of its account lacks.
    async fn has_guest_history(
        &self,
        account: &LocalUser,
        own: &UserRecord,
    ) -> Result<bool, Failure> {
        for guest in self.users.list_other_ids(account).await? {
            if self.has_own_history(&guest, own)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether an erasure of this guest would lose something that its account lacks.
    pub(super) fn has_own_history(
        &self,
        guest: &LocalUser,
        account: &UserRecord,
    ) -> Result<bool, Failure> {
        let record = guest.shard.read_user(&guest.key)?;
        let record = self.context.open_local(&record)?;
        let is_missing =
            |block: &BlockedItem| account.blocked_items.iter().all(|it| it.item != block.item);
        Ok(has_preferences(record)
            || !record.slices.is_empty()
            || record.blocked_items.iter().any(is_missing))
    }

    async fn has_open_complaint(&self, account: &LocalUser) -> Result<bool, Failure> {
        for user in self.users.list_other_ids(account).await?.iter().chain([account]) {
            if self.list_complaints(user).await?.iter().any(|it| it.answer.is_none()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns `None` for an unknown user, and for a visitor's slice, which stays where it is.
    pub(super) async fn read_former_user(
        &self,
        user: &LocalUser,
    ) -> Result<Option<FormerUser>, Failure> {
        let Some(record) = self.read_newest_record(user).await? else { return Ok(None) };
        let facts = record.known.facts();
        let law = facts.map(|facts| self.context.resolve_policy(&facts.home, &facts.location));
        // Only a home stores these.
        let has_choices =
            record.known.has_chosen() || record.interests != DeclaredInterests::default();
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

fn has_preferences(record: &UserRecord) -> bool {
    record.profile != UserProfile::default() || record.interests != DeclaredInterests::default()
}

fn interests_to_page(interests: DeclaredInterests) -> HistoryPage {
    let DeclaredInterests { categories, creators, languages } = interests;
    HistoryPage { categories, creators, languages, ..HistoryPage::default() }
}
