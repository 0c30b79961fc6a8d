//! Fetches a user's events, profile and interests from a former home or a guest, and stores what the new law links.

use std::collections::BTreeSet;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, ItemId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{
    Consent, Decision, EventPlacement, LimitKind, Signal, SignalSet, decide_with,
};
use bailiwick_core::time::DAY_MS;
use bailiwick_net::rpc;
use bailiwick_node_users::read::{EventReader, RecordReader};
use bailiwick_node_users::{
    CommandTime, DataDisposition, DataOrigin, DataSource, DeclaredInterests, EventKind, UserClaim,
    UserEvent, UserRecord,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{Handover, HistoryPage};
use bailiwick_proto::store::{EventRecord, MovingProfile};
use bailiwick_raft::types::LogVersion;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;

use super::{UserMove, unfinished_move, unreadable_answer};
use crate::service::log_decision::DecisionSubject;
use crate::service::user::access::LocalUser;

pub(super) const NOT_LINKED: &str =
    "the new home may not store some events or interests with your present choices";
pub(super) const TOO_OLD: &str = "some events are older than the retention period of the new home";
const ERASED: &str = "some events or interests are from before an erasure, a reset, or a move away from the new home";
const TOO_MANY: &str = "the interests of both homes are too many for one list";

/// The part of a history that came along, and the reasons for the rest.
#[derive(Default)]
pub(super) struct MovedHistory {
    pub(super) events: u32,
    pub(super) left_behind: BTreeSet<&'static str>,
}

/// The place from which a history comes.
#[derive(Clone, Copy)]
pub(super) enum HistorySource<'a> {
    FormerHome(&'a DomainId),
    /// Another user of this domain, with the interests and the decision of that user.
    Guest(&'a LocalUser, &'a DeclaredInterests, &'a Decision),
}

/// The decisions that must both allow a part of a history.
#[derive(Clone, Copy)]
pub(super) struct HistoryTerms<'a> {
    pub(super) receiver: &'a Decision,
    guest: Option<&'a Decision>,
}

impl<'a> HistoryTerms<'a> {
    fn list_decisions(self) -> impl Iterator<Item = &'a Decision> {
        self.guest.into_iter().chain([self.receiver])
    }
}

impl UserMove<'_> {
    async fn fetch_page(
        &self,
        source: HistorySource<'_>,
        after: Vec<u8>,
    ) -> Result<HistoryPage, Failure> {
        match source {
            HistorySource::FormerHome(domain) => {
                let request = self.build_request(after);
                let page = self.client.call_domain::<rpc::UserHistory>(domain, &request).await;
                page.map_err(|_| unfinished_move(domain))
            }
            HistorySource::Guest(guest, interests, _) => {
                self.service.read_history_page(guest, interests.clone(), after).await
            }
        }
    }

    pub(super) fn is_linked(
        &self,
        terms: HistoryTerms<'_>,
        item: &ItemId,
        kind: EventKind,
    ) -> bool {
        let place = |decision| self.service.events.place_item(decision, item, kind);
        terms.list_decisions().all(|decision| matches!(place(decision), EventPlacement::Linked(_)))
    }

    /// Returns whether data of this time may come along. Those that are forgotten don't count as left behind either.
    pub(super) fn is_wanted(&self, at: UnixMillis) -> bool {
        let datum = DataOrigin { at, source: DataSource::Transfer };
        self.known_user.check_access(datum).disposition != DataDisposition::Forgotten
    }

    /// Returns the oldest time that the new home keeps. A shorter limit counts only once it may delete.
    pub(super) fn find_oldest(&self, kind: LimitKind, decision: &Decision) -> UnixMillis {
        let context = &self.service.context;
        let confirmed = context.policy.find_days(self.caller.home(), kind, context.now());
        let days = i64::from(confirmed.unwrap_or(decision.policy.limits.get(kind)));
        context.now().plus_ms(-days * DAY_MS)
    }

    pub(super) async fn fetch_history(
        &self,
        source: HistorySource<'_>,
        migration: &Handover,
    ) -> Result<MovedHistory, Failure> {
        let mut moved = MovedHistory::default();
        let mut profile = MovingProfile::default();
        let guest = match source {
            HistorySource::Guest(_, _, decision) => Some(decision),
            HistorySource::FormerHome(_) => None,
        };
        let mut next = (migration.has_history || migration.has_undos).then(Vec::new);
        let mut logged = None;
        let mut has_early_profile = false;
        while let Some(after) = next {
            // Each page is decided anew, since the user may withdraw during a long move.
            let record = self.read_record().await?;
            let stated = self.caller.facts_at_home(self.service.context.anonymous_service);
            let known =
                self.service.users.read_known(&self.user)?.merge(UserClaim::Token(&stated))?;
            let stored = known.facts().unwrap_or(&stated);
            let verdict = known.check_access(DataOrigin::from_request(self.caller.issued_at_max()));
            let facts = stored.to_request_facts(verdict.choices);
            let law = self.service.context.require_policy(&stored.home, &stored.home)?;
            let decision = decide_with(&law, &facts);
            if logged.replace(facts) != Some(facts) {
                self.service.users.log_user_decision(
                    DecisionSubject {
                        operation: if guest.is_some() { "merge" } else { "move" },
                        user: Some(&self.user),
                        home: &stored.home,
                        location: &stored.home,
                    },
                    &facts,
                    &decision,
                )?;
            }
            if decision.trace.storable_signals.intersection(SignalSet::STORED).is_empty() {
                moved.left_behind.extend(migration.has_history.then_some(NOT_LINKED));
                break;
            }
            let terms = HistoryTerms { receiver: &decision, guest };
            let page = self.fetch_page(source, after).await?;
            profile.merge(page.profile.as_slice()).map_err(unreadable_answer)?;
            moved.left_behind.extend(match profile.interests_ms {
                Some(at_ms) if !self.is_wanted(UnixMillis(at_ms)) => None,
                None if self.may_be_forgotten(&page, migration) => Some(ERASED),
                _ => self.add_interests(&page, &record, terms).await?,
            });
            let select = |rows| {
                let mut found = MovedHistory::default();
                let selected = self.select_events(&rows, &page, &record, terms, &mut found);
                std::future::ready(selected.map(|events| (events, found)))
            };
            let (events, found) = self.user.shard.group.scan(select).await?;
            moved.events += found.events;
            moved.left_behind.extend(found.left_behind);
            // A reason keeps its item only if the profile has that item by then.
            if !has_early_profile && events.iter().any(|event| event.reason_item().is_some()) {
                self.add_profile(profile.clone(), terms, &mut MovedHistory::default()).await?;
                has_early_profile = true;
            }
            let outcome =
                self.service.events.store_moved_events(self.caller, &events, &decision).await?;
            moved.events += (outcome.accepted + outcome.duplicates)
                .saturating_sub(outcome.undone + outcome.unmatched);
            moved.left_behind.extend((outcome.erased > 0).then_some(ERASED));
            next = page.next;
            if next.is_none() {
                self.add_profile(std::mem::take(&mut profile), terms, &mut moved).await?;
            }
        }
        Ok(moved)
    }

    /// Returns whether a page has interests that may be forgotten. Releases up to 0.4 gave them no time, so that of the
    /// source's last choice or erasure stands in.
    fn may_be_forgotten(&self, page: &HistoryPage, migration: &Handover) -> bool {
        let known_ms = migration.asked_ms.max(migration.erased_ms).max(migration.forgotten_ms());
        // Like a line of an import, they have no time that could be trusted.
        let datum =
            DataOrigin { at: UnixMillis(known_ms + 1), source: DataSource::Import(Consent::None) };
        [&page.categories, &page.creators, &page.languages].iter().any(|own| !own.is_empty())
            && self.known_user.check_access(datum).disposition == DataDisposition::Forgotten
    }

    /// Returns the events to store. Those of an earlier attempt need no command, so each attempt gets further.
    fn select_events(
        &self,
        rows: &RecordReader,
        page: &HistoryPage,
        record: &UserRecord,
        terms: HistoryTerms<'_>,
        moved: &mut MovedHistory,
    ) -> Result<Vec<UserEvent>, Failure> {
        let shard = &self.user.shard;
        let oldest = self.find_oldest(LimitKind::EventsDays, terms.receiver);
        let takes_undos = shard.group.require_log_version(LogVersion::CHOICE_RECORD).is_ok();
        let stored = EventReader::open(rows, &shard.cipher, &self.user.key)?;
        let blocked: BTreeSet<_> = record.blocked_items.iter().map(|block| &block.item).collect();
        let mut selected = Vec::new();
        for row in &page.events {
            let mut event = decode_event(row)?;
            if !self.is_wanted(event.at) {
                continue;
            }
            let is_linked = self.is_linked(terms, &event.item, event.target_kind());
            let obstacle =
                (!is_linked).then_some(NOT_LINKED).or((event.at < oldest).then_some(TOO_OLD));
            if event.is_undone() && takes_undos && obstacle.is_none() {
                selected.push(event);
                continue;
            }
            // The blocks have come already. A dislike that still holds is a rating as well.
            let is_rating = event.kind == EventKind::Dislike
                && blocked.contains(&event.item)
                && obstacle.is_none();
            if event.kind.is_instruction() && !is_rating {
                continue;
            }
            // An app may have used the same id for another event at the new home.
            if stored.has_other_event(&event)? {
                event.id = format!("moved-{}", URL_SAFE_NO_PAD.encode(sha256_of(row)))
                    .parse()
                    .map_err(unreadable_answer)?;
            }
            match obstacle {
                _ if stored.has_event(&event)? => moved.events += 1,
                Some(reason) => _ = moved.left_behind.insert(reason),
                None => selected.push(event),
            }
        }
        Ok(selected)
    }

    /// Adds the page's interests to those at the new home. Returns the reason if they stay behind.
    async fn add_interests(
        &self,
        page: &HistoryPage,
        record: &UserRecord,
        terms: HistoryTerms<'_>,
    ) -> Result<Option<&'static str>, Failure> {
        let mut joined = record.interests.clone();
        for (own, former) in [
            (&mut joined.categories, &page.categories),
            (&mut joined.creators, &page.creators),
            (&mut joined.languages, &page.languages),
        ] {
            let new: Vec<_> = former.iter().filter(|text| !own.contains(text)).cloned().collect();
            own.extend(new);
            if own.len() > limits::CATEGORIES_MAX {
                return Ok(Some(TOO_MANY));
            }
        }
        if joined == record.interests {
            return Ok(None);
        }
        if !terms.list_decisions().all(|it| it.trace.storable_signals.contains(Signal::Explicit)) {
            return Ok(Some(NOT_LINKED));
        }
        let shard = &self.user.shard;
        let when = CommandTime {
            requested_at: self.caller.requested_at,
            proposed_at: self.service.context.now(),
        };
        let build =
            || shard.builder.put_interests(shard.group.reader(), &self.user.key, &joined, when);
        self.service.users.propose_with_retry(shard, &build).await?;
        Ok(None)
    }
}

fn decode_event(row: &[u8]) -> Result<UserEvent, Failure> {
    Ok(UserEvent::from_record(&EventRecord::decode(row).map_err(unreadable_answer)?)?)
}
