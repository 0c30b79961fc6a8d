//! The export of many users, as lines that an import reads. A domain knows its users only by keyed hashes, so the caller
//! names them.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_auth::{TokenScope, VerifiedToken};
use bailiwick_core::ids::{Subject, UnixMillis};
use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, LimitKind, decide_with};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::{DataOrigin, EventKind, UserPrivacyState};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::exports_server::Exports;
use bailiwick_proto::{v1, validate};
use prost::Message as _;
use tokio::time::Instant;
use tonic::{Request, Response};

use super::PageStart;
use crate::service::UserService;
use crate::service::grpc::RpcResult;
use crate::service::grpc_service::grpc_service;
use crate::service::log_decision::DecisionSubject;
use crate::service::user::access::LocalUser;
use crate::service::user_controls::time_to_rfc3339;

/// A page ends once it has this many bytes. Its last user can add as many again, and blocks.
const PAGE_BYTES: usize = 1 << 20;
/// It also ends after this time, well before the route's timeout.
const PAGE_TIME: Duration = Duration::from_secs(5);

/// Some lines of one user.
#[derive(Default)]
struct UserPage {
    lines: Vec<v1::ImportedEvent>,
    next: Option<PageStart>,
}

grpc_service!(
    /// Answers `/v1/export`.
    impl Exports for UserService {
        async fn events(
            &self,
            request: Request<v1::ExportEventsRequest>,
        ) -> RpcResult<v1::ExportEventsResponse> {
            let (caller, request) = self.context.accept(request)?;
            let grant = caller.describe_grant(TokenScope::Export)?;
            let answer = self.export_page(caller.require_token()?, &request).await?;
            let lines = answer.events.len();
            tracing::info!(grant, users = request.users.len(), lines, "events were exported");
            Ok(Response::new(answer))
        }
    }
);

impl UserService {
    /// A page's name is the position of its first user, a comma, and the place in that user's events.
    async fn export_page(
        &self,
        token: &VerifiedToken,
        request: &v1::ExportEventsRequest,
    ) -> Result<v1::ExportEventsResponse, Failure> {
        let subjects = validate::validate_exported_users(request)?;
        let (mut position, mut start) = match request.page().split_once(',') {
            Some((position, rest)) if let Ok(position) = position.parse() => {
                (position, PageStart::parse(rest)?)
            }
            _ => (0, PageStart::parse(request.page())?),
        };
        self.context.require_policy_lease()?;

        let deadline = Instant::now() + PAGE_TIME;
        let mut answer = v1::ExportEventsResponse::default();
        let mut bytes = 0;
        while let Some(subject) = subjects.get(position) {
            if bytes >= PAGE_BYTES || Instant::now() >= deadline {
                answer.next_page = Some(format!("{position},{}", start.to_text()));
                break;
            }
            let UserPage { lines, next } = self.export_resident(token, subject, start).await?;
            bytes += lines.iter().map(|line| line.encoded_len()).sum::<usize>();
            answer.events.extend(lines);
            position += usize::from(next.is_none());
            start = next.unwrap_or_default();
        }
        Ok(answer)
    }

    /// Reads the next events of a user, or of one of the user's guests.
    async fn export_resident(
        &self,
        token: &VerifiedToken,
        subject: &Subject,
        start: PageStart,
    ) -> Result<UserPage, Failure> {
        let user = self.users.locate_subject(token, subject).await?;
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let guests = self.users.list_other_ids(&user).await?;
        let Some(owner) = start.guest.map_or(Some(&user), |number| guests.get(number)) else {
            return Ok(UserPage::default());
        };
        let is_first_page = start == PageStart::default();
        let is_owner_s_first_page = start.after.is_none();
        let (mut events, after) =
            self.read_event_page(owner, start.guest.is_some(), start.after, PAGE_BYTES).await?;
        if is_owner_s_first_page {
            self.add_lasting_blocks(owner, &mut events)?;
        }

        // The choices are read last, so they are never older than the events.
        let known = self.users.read_known(&user)?;
        let home = known.facts().map_or(&token.home, |facts| &facts.home);
        let is_resident = !known.has_left()
            && self.users.remote_home(home).is_none()
            && self.users.find_visitor_home(&user).is_none();
        if !is_resident
            || !token.may_speak_for(home)
            || !(known.has_records() || known.has_refusal())
        {
            return Ok(UserPage::default());
        }
        let choices = describe_user(subject, home.to_string(), &known);
        if !known.has_records() {
            return Ok(UserPage { lines: vec![choices], next: None });
        }

        // The daily scan may not have reached an expired event yet.
        let law = self.context.resolve_policy(home, home);
        let days = i64::from(law.policy.limits.get(LimitKind::EventsDays));
        let oldest = self.context.now().plus_ms(-days * DAY_MS);
        events.retain(|event| is_instruction(event) || read_time(event) >= Some(oldest));
        // An undo has done its work. In another cluster it could take back other events.
        events.retain(|event| event.of.is_none());
        if is_first_page && let Some(facts) = known.facts() {
            let facts =
                facts.to_request_facts(known.check_access(DataOrigin::from_request(None)).choices);
            let logged =
                DecisionSubject { operation: "export", user: Some(&user), home, location: home };
            self.users.log_user_decision(logged, &facts, &decide_with(&law, &facts))?;
        }

        let mut lines = Vec::from_iter(is_first_page.then(|| choices.clone()));
        lines.extend(events.into_iter().map(|event| event_to_line(event, choices.clone())));
        let next_guest = start.guest.map_or(0, |number| number + 1);
        let next = match after {
            Some(_) => Some(PageStart { guest: start.guest, after }),
            None => (next_guest < guests.len())
                .then_some(PageStart { guest: Some(next_guest), after: None }),
        };
        Ok(UserPage { lines, next })
    }

    /// Adds an event for each block that has none, as after a reset or a move.
    fn add_lasting_blocks(
        &self,
        user: &LocalUser,
        events: &mut Vec<v1::Event>,
    ) -> Result<(), Failure> {
        let blocks = self.users.read_record(user)?.trim_for_account().blocked_items;
        let mut blocks: BTreeMap<_, _> =
            blocks.into_iter().map(|block| (block.item.to_string(), block)).collect();
        for event in events.iter() {
            if matches!(event.kind.parse(), Ok(EventKind::Block | EventKind::Dislike))
                && blocks.get(&event.item).is_some_and(|block| read_time(event) >= Some(block.at))
            {
                blocks.remove(&event.item);
            }
        }
        events.extend(blocks.into_iter().map(|(item, block)| v1::Event {
            id: format!("block-{:016x}", block.item.stable_hash()),
            item,
            kind: EventKind::Block.as_str().to_owned(),
            at: time_to_rfc3339(block.at),
            ..v1::Event::default()
        }));
        Ok(())
    }
}

fn is_instruction(event: &v1::Event) -> bool {
    event.kind.parse().is_ok_and(EventKind::is_instruction)
}

fn read_time(event: &v1::Event) -> Option<UnixMillis> {
    Some(UnixMillis(event.at().parse::<jiff::Timestamp>().ok()?.as_millisecond()))
}

/// Returns the line without an event. An importer tells the lines of an export by their `age_assurance`.
fn describe_user(subject: &Subject, home: String, known: &UserPrivacyState) -> v1::ImportedEvent {
    let v1::Consent { consent, sensitive, toggle, purposes, answered_at, .. } =
        known.to_dated_consent();
    let facts = known.facts();
    v1::ImportedEvent {
        person: subject.as_str().to_owned(),
        home: Some(home),
        age_band: Some(facts.map_or(AgeBand::Unknown, |it| it.age_band).to_string()),
        age_assurance: Some(facts.map_or(AgeAssurance::None, |it| it.age_assurance).to_string()),
        gpc: facts.is_some_and(|it| it.gpc == GlobalPrivacyControl::Sent).then_some(true),
        consent: Some(consent),
        sensitive: Some(sensitive).filter(|answer| answer != "unset"),
        toggle: Some(toggle).filter(|answer| answer != "unset"),
        purposes,
        answered_at,
        ..v1::ImportedEvent::default()
    }
}

fn event_to_line(event: v1::Event, user: v1::ImportedEvent) -> v1::ImportedEvent {
    v1::ImportedEvent {
        id: event.id,
        item: event.item,
        kind: event.kind,
        value: event.value,
        at: event.at,
        price: event.price,
        quantity: event.quantity,
        currency: event.currency,
        progress: event.progress,
        log_id: event.log_id,
        position: event.position,
        reason: event.reason,
        reason_item: event.reason_item,
        ..user
    }
}
