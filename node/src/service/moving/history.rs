//! Fetches a user's events and interests from a former home or a guest, and stores those that the new law links.

use std::collections::BTreeSet;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{Decision, EventPlacement, LimitKind, Signal, SignalSet, decide_with};
use bailiwick_core::time::DAY_MS;
use bailiwick_net::rpc;
use bailiwick_node_users::read::{EventReader, RowReader};
use bailiwick_node_users::{
    CommandTime, DeclaredInterests, EventKind, UserClaim, UserEvent, UserRecord,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::HistoryPage;
use bailiwick_proto::store::EventRow;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;

use super::{UserMove, unfinished_move, unreadable_answer};
use crate::service::log_decision::DecisionSubject;
use crate::service::user::access::LocalUser;

const NOT_LINKED: &str =
    "the new home may not store some events or interests with your present choices";
const TOO_OLD: &str = "some events are older than the law of the new home keeps them";
const ERASED: &str =
    "some events or interests are from before an erasure, or a move away from the new home";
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

impl UserMove<'_> {
    /// Returns the next page. Of a guest's, it has only what the guest's own law and choices link.
    async fn fetch_page(
        &self,
        source: HistorySource<'_>,
        after: Vec<u8>,
        moved: &mut MovedHistory,
    ) -> Result<HistoryPage, Failure> {
        let (guest, interests, decision) = match source {
            HistorySource::FormerHome(domain) => {
                let request = self.build_request(after);
                let page = self.client.call_domain::<rpc::UserHistory>(domain, &request).await;
                return page.map_err(|_| unfinished_move(domain));
            }
            HistorySource::Guest(guest, interests, decision) => (guest, interests, decision),
        };
        let may_keep = decision.trace.storable_signals.contains(Signal::Explicit);
        let kept = if may_keep { interests.clone() } else { DeclaredInterests::default() };
        moved.left_behind.extend((kept != *interests).then_some(NOT_LINKED));
        let mut page = self.service.read_history_page(guest, kept, after).await?;
        for row in std::mem::take(&mut page.events) {
            let event = decode_event(&row)?;
            match self.service.events.place_event(decision, &event) {
                EventPlacement::Linked(_) => page.events.push(row),
                _ => moved.left_behind.extend((!event.kind.is_instruction()).then_some(NOT_LINKED)),
            }
        }
        Ok(page)
    }

    /// `chosen_at` is the time of the user's last choice at the former home. Interests have no time of their own.
    pub(super) async fn fetch_history(
        &self,
        source: HistorySource<'_>,
        chosen_at: UnixMillis,
    ) -> Result<MovedHistory, Failure> {
        let mut moved = MovedHistory::default();
        let mut next = Some(Vec::new());
        let mut logged = None;
        while let Some(after) = next {
            // Each page is decided anew, since the user may withdraw during a long move.
            let record = self.read_record().await?;
            let stated = self.caller.facts_at_home(self.service.context.anonymous_service);
            let known =
                self.service.users.read_known(&self.user)?.merge(UserClaim::Token(&stated))?;
            let stored = known.facts.unwrap_or(stated);
            let facts = stored.to_request_facts(&record.consent);
            let law = self.service.context.require_law(&stored.home, &stored.home)?;
            let decision = decide_with(&law, &facts);
            if logged.replace(facts) != Some(facts) {
                self.service.users.log_user_decision(
                    DecisionSubject {
                        operation: if matches!(source, HistorySource::Guest(..)) {
                            "merge"
                        } else {
                            "move"
                        },
                        user: Some(&self.user),
                        home: &stored.home,
                        location: &stored.home,
                    },
                    &facts,
                    &decision,
                )?;
            }
            if decision.trace.storable_signals.intersection(SignalSet::STORED).is_empty() {
                moved.left_behind.insert(NOT_LINKED);
                break;
            }
            let page = self.fetch_page(source, after, &mut moved).await?;
            let has_interests = [&page.categories, &page.creators, &page.languages]
                .iter()
                .any(|own| !own.is_empty());
            moved.left_behind.extend(if has_interests && Some(chosen_at) < self.erased_at {
                Some(ERASED)
            } else {
                self.add_interests(&page, &record, &decision).await?
            });
            let select = |rows| {
                let mut found = MovedHistory::default();
                let selected = self.select_events(&rows, &page, &record, &decision, &mut found);
                std::future::ready(selected.map(|events| (events, found)))
            };
            let (events, found) = self.user.shard.group.scan(select).await?;
            moved.events += found.events;
            moved.left_behind.extend(found.left_behind);
            let outcome =
                self.service.events.store_moved_events(self.caller, &events, &decision).await?;
            moved.events += outcome.accepted + outcome.duplicates;
            moved.left_behind.extend((outcome.erased > 0).then_some(ERASED));
            next = page.next;
        }
        Ok(moved)
    }

    /// Returns the events to store. Those of an earlier attempt need no command, so each attempt gets further.
    fn select_events(
        &self,
        rows: &RowReader,
        page: &HistoryPage,
        record: &UserRecord,
        decision: &Decision,
        moved: &mut MovedHistory,
    ) -> Result<Vec<UserEvent>, Failure> {
        // The source is erased afterwards, so a shorter time counts only once it may delete.
        let context = &self.service.context;
        let kind = LimitKind::EventsDays;
        let confirmed = context.policy.find_days(self.caller.home(), kind, context.now());
        let days = i64::from(confirmed.unwrap_or(decision.policy.limits.get(kind)));
        let shard = &self.user.shard;
        let oldest = self.service.context.now().plus_ms(-days * DAY_MS);
        let stored = EventReader::open(rows, &shard.cipher, &self.user.key)?;
        let blocked: BTreeSet<_> = record.blocked_items.iter().map(|block| &block.item).collect();
        let mut selected = Vec::new();
        for row in &page.events {
            let mut event = decode_event(row)?;
            let is_linked = matches!(
                self.service.events.place_event(decision, &event),
                EventPlacement::Linked(_)
            );
            let obstacle = ((Some(event.at) <= self.erased_at).then_some(ERASED))
                .or((!is_linked).then_some(NOT_LINKED))
                .or((event.at < oldest).then_some(TOO_OLD));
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
        decision: &Decision,
    ) -> Result<Option<&'static str>, Failure> {
        let mut joined = record.interests.clone();
        for (own, former) in [
            (&mut joined.categories, &page.categories),
            (&mut joined.creators, &page.creators),
            (&mut joined.languages, &page.languages),
        ] {
            let new = Vec::from_iter(former.iter().filter(|text| !own.contains(text)).cloned());
            own.extend(new);
            if own.len() > limits::CATEGORIES_MAX {
                return Ok(Some(TOO_MANY));
            }
        }
        if joined == record.interests {
            return Ok(None);
        }
        if !decision.trace.storable_signals.contains(Signal::Explicit) {
            return Ok(Some(NOT_LINKED));
        }
        let shard = &self.user.shard;
        let when =
            CommandTime { asked_at: self.caller.asked_at, proposed_at: self.service.context.now() };
        let build =
            || shard.builder.put_interests(shard.group.reader(), &self.user.key, &joined, when);
        self.service.users.propose_with_retry(shard, &build).await?;
        Ok(None)
    }
}

fn decode_event(row: &[u8]) -> Result<UserEvent, Failure> {
    Ok(UserEvent::from_row(&EventRow::decode(row).map_err(unreadable_answer)?)?)
}
