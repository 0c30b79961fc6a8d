//! The export of a user's data. The first page has everything but the later events.

mod bulk;
mod decisions;
mod guests;
mod indexing;
mod log_copy;
mod log_recovery;
mod scan_queue;
mod sealing;

use std::sync::Arc;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::{Consent, ReasonCode, RequestFacts, decide_with};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};
use prost::Message as _;

pub(crate) use self::decisions::DecisionFinder;
pub(super) use self::log_copy::PART_BYTES;
pub(super) use self::log_recovery::{RECOVERED_FILE, parse_recovered};
pub(crate) use self::scan_queue::ScanQueue;
pub(super) use self::sealing::describe_head;
use bailiwick_node_users::read::{EventReader, TimePosition, has_records};
use bailiwick_node_users::{
    DataDisposition, DataOrigin, DataSource, StoredRequestFacts, UserEvent, UserProfile,
    UserReadError,
};

use super::UserService;
use super::caller::VerifiedCaller;
use super::grpc::MESSAGE_BYTES_MAX;
use super::user::access::LocalUser;
use super::user::context::UserContext;
use super::user_controls::{interests_to_proto, time_to_rfc3339};

/// The bytes of a page's events. The rest of a message is for blocks and decisions.
const PAGE_BYTES_MAX: usize = 12 << 20;

impl UserService {
    /// Exports what the caller's home has. It also names the visitor slices that an erasure has not reached yet.
    pub(super) async fn export_home_data(
        &self,
        caller: &VerifiedCaller,
        request: &v1::ExportRequest,
    ) -> Result<v1::ExportResponse, Failure> {
        let user = self.users.require_stored_user(caller).await?;
        let mut export = self.export_user_data(caller, &user, None, request).await?;
        if !request.page().is_empty() {
            return Ok(export);
        }

        let unerased = self.erasures.list_unerased_slices(&user).await?;
        export.visitor_slices.extend(unerased.iter().map(DomainId::to_string));
        export.visitor_slices.sort();
        export.visitor_slices.dedup();
        export.consent_obstacle = self.find_consent_obstacle(caller, &user)?;
        Ok(export)
    }

    /// Returns the reason why the caller's own consent would change nothing at home. The decision that it tries reads
    /// no profile, so it is not logged.
    fn find_consent_obstacle(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<Option<String>, Failure> {
        let stored = UserContext::from_home(&self.users.read_known(user)?);
        let facts = stored.request_facts(caller, self.context.anonymous_service);
        let law = self.context.resolve_policy(caller.home(), caller.home());
        let decision = decide_with(&law, &RequestFacts { consent: Consent::Granted, ..facts });

        let mut obstacles = [ReasonCode::ParentalRequired, ReasonCode::ConsentNoEffect].into_iter();
        Ok(obstacles.find(|code| decision.reasons.contains(*code)).map(|code| code.to_string()))
    }

    /// Exports what this domain has of the caller, wherever the caller's home is. Rows that a move has left behind come
    /// first, if the token may open them. A slice then stands among the guests.
    pub(super) async fn export_local_data(
        &self,
        caller: &VerifiedCaller,
        request: &v1::ExportRequest,
    ) -> Result<v1::ExportResponse, Failure> {
        let users = &self.users;
        let token = caller.require_token()?;
        let user = users.locate_confirmed_user(caller).await?;
        if users.find_owner(&token.home) != *self.context.domain()
            && let Some(former) = users.locate_former(token).await?
            && former.key != user.key
            && (users.is_linked_to_home(token, &former).await?
                || users.is_forwarded(token, &former)?)
            && has_records(former.shard.group.reader(), &former.key)?
            && (!token.names_only_some_users()
                || users.read_new_home(&former)?.is_none()
                    && users.can_open_rows(token, &former)?)
        {
            users.confirm_absence(&user).await?;
            let slice = has_records(user.shard.group.reader(), &user.key)?.then_some(user);
            return self.export_user_data(caller, &former, slice, request).await;
        }
        self.export_user_data(caller, &user, None, request).await
    }

    pub(super) async fn export_user_data(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        slice: Option<LocalUser>,
        request: &v1::ExportRequest,
    ) -> Result<v1::ExportResponse, Failure> {
        let shard = &user.shard;
        let before = validate::parse_decisions_before(request)?;
        let start = PageStart::parse(request.page())?;
        if shard.group.read_barrier(self.context.time_limits.read_timeout).await.is_err() {
            self.users.ensure_fresh(user).await?;
        }
        let mut guests = self.users.list_other_ids(user).await?;
        guests.extend(slice);
        // The size of an event is estimated, at less than three times the truth.
        let bytes_max = if request.page.is_some() { PAGE_BYTES_MAX } else { 3 * MESSAGE_BYTES_MAX };
        let owner = start.guest.map_or(Some(user), |number| guests.get(number));
        let Some(owner) = owner else { return Ok(v1::ExportResponse::default()) };
        let is_guest = start.guest.is_some();
        let (events, after) = self.read_event_page(owner, is_guest, start.after, bytes_max).await?;
        let guest_events = match start.guest {
            Some(_) => None,
            None => self.read_guest_events(&guests).await?,
        };
        let next_guest = start.guest.map_or(0, |number| number + 1);
        let next = match after {
            Some(after) => Some(PageStart { guest: start.guest, after: Some(after) }),
            None => (guest_events.is_none() && next_guest < guests.len())
                .then_some(PageStart { guest: Some(next_guest), after: None }),
        };
        let next_page = next.as_ref().map(PageStart::to_text);
        let mut export = v1::ExportResponse { events, next_page, ..Default::default() };
        if !request.page().is_empty() {
            return Ok(export);
        }
        export.guests = self.export_guests(&guests, guest_events.unwrap_or_default())?;
        let record = shard.read_user(&user.key)?;
        let record = self.context.open_local(&record)?;
        let consent = record.known.to_dated_consent();
        export.consent = Some(self.consent_to_proto(caller, user, consent, None));
        export.interests = Some(interests_to_proto(record.interests.clone(), None));
        export.blocked = record.blocked_items.iter().map(|block| block.item.to_string()).collect();
        export.visitor_slices = record.slices.iter().map(DomainId::to_string).collect();
        export.profile = profile_to_proto(&record.profile);
        export.facts = record.known.facts().map(facts_to_proto);
        let token = caller.require_token()?;
        self.decisions.add_decisions(token, user, &guests, before, &mut export).await?;
        let reader = shard.group.reader();
        export.found = Some(has_records(reader, &user.key)? || !export.decisions.is_empty());
        export.complaints = self.list_explained_complaints(user).await?;
        for (guest, part) in guests.iter().zip(&mut export.guests) {
            // A merge has moved the earlier ones to the account.
            let later = DataOrigin { at: UnixMillis(i64::MAX), source: DataSource::AccountExport };
            if self.users.read_known(guest)?.check_access(later).disposition
                == DataDisposition::Kept
            {
                part.complaints = self.list_explained_complaints(guest).await?;
            }
        }
        if request.page.is_none()
            && (export.next_page.is_some() || export.encoded_len() > MESSAGE_BYTES_MAX)
        {
            let message =
                "the export is too long for one message; send an empty `page` for its first page";
            return Err(Failure::invalid_field("page", message));
        }
        Ok(export)
    }

    /// Reads a user's next events by time. Also returns the position of the last one, if more follow.
    async fn read_event_page(
        &self,
        user: &LocalUser,
        is_guest: bool,
        after: Option<TimePosition>,
        bytes_max: usize,
    ) -> Result<(Vec<v1::Event>, Option<TimePosition>), Failure> {
        let page = self
            .scan_events(user, move |events| events.read_by_time(after.as_ref(), bytes_max))
            .await?;
        let page = self.context.open_local(&page)?;
        let known = self.users.read_known(user)?;
        let shown: Vec<_> = page
            .events
            .iter()
            .filter(|event| {
                let datum = DataOrigin { at: event.at, source: DataSource::AccountExport };
                !is_guest || known.check_access(datum).disposition != DataDisposition::Hidden
            })
            .map(event_to_proto)
            .collect();
        // All later events are hidden too, and a position would name one.
        let next = page.next.clone().filter(|_| shown.len() == page.events.len());
        Ok((shown, next))
    }

    /// Returns whether the domain has rows or decisions of a user, or a former home that an erasure reaches has rows.
    pub(super) async fn is_known(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<bool, Failure> {
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        if has_records(user.shard.group.reader(), &user.key)?
            || self.has_decisions(caller, user).await?
        {
            return Ok(true);
        }
        Ok(self.find_former_homes(caller, &[]).await.found.iter().any(|home| home.is_erasable))
    }

    pub(super) async fn has_decisions(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<bool, Failure> {
        let mut export = v1::ExportResponse::default();
        self.decisions.add_decisions(caller.require_token()?, user, &[], None, &mut export).await?;
        Ok(!export.decisions.is_empty())
    }

    /// Runs a read that may go through all events of a user.
    pub(super) async fn scan_events<T: Send + 'static>(
        &self,
        user: &LocalUser,
        scan: impl FnOnce(EventReader<'_>) -> Result<T, UserReadError> + Clone + Send + 'static,
    ) -> Result<T, Failure> {
        let run = |rows| {
            let scan = scan.clone();
            let cipher = Arc::clone(&user.shard.cipher);
            let key = user.key;
            self.event_scans.try_scan(move || scan(EventReader::open(&rows, &cipher, &key)?))
        };
        user.shard.group.scan(run).await
    }
}

/// The start of a page of events. As text it is `<time>:<id>`, and `<guest>/` before it for a guest's events.
#[derive(Debug, Default, PartialEq)]
struct PageStart {
    guest: Option<usize>,
    after: Option<TimePosition>,
}

impl PageStart {
    fn parse(page: &str) -> Result<Self, Failure> {
        let numbered =
            page.split_once('/').and_then(|(guest, rest)| Some((guest.parse().ok()?, rest)));
        let (guest, position) = numbered.map_or((None, page), |(guest, rest)| (Some(guest), rest));
        match position.split_once(':').map(|(at, id)| (at.parse(), id)) {
            Some((Ok(at), id)) => Ok(Self { guest, after: Some((at, id.to_owned())) }),
            _ if position.is_empty() => Ok(Self { guest, after: None }),
            _ => Err(Failure::invalid_field(
                "page",
                "page must be empty, or the `next_page` of an answer",
            )),
        }
    }

    fn to_text(&self) -> String {
        let guest = self.guest.map(|number| format!("{number}/"));
        let after = self.after.as_ref().map(|(at, id)| format!("{at}:{id}"));
        guest.into_iter().chain(after).collect()
    }
}

fn facts_to_proto(facts: &StoredRequestFacts) -> v1::AppFacts {
    v1::AppFacts {
        home: facts.home.to_string(),
        service: facts.service.to_string(),
        age_band: facts.age_band.to_string(),
        age_assurance: facts.age_assurance.to_string(),
        gpc: facts.gpc == bailiwick_core::policy::GlobalPrivacyControl::Sent,
    }
}

fn profile_to_proto(profile: &UserProfile) -> Vec<v1::ProfileItem> {
    let mut entries: Vec<_> = profile.entries().collect();
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.at));
    let listed = entries.iter().map(|entry| v1::ProfileItem {
        item: entry.item.to_string(),
        kind: Some(entry.kind.clone()),
        at: time_to_rfc3339(entry.at),
        progress: entry.progress,
    });
    listed
        .chain(
            profile
                .older_items
                .iter()
                .map(|item| v1::ProfileItem { item: item.to_string(), ..Default::default() }),
        )
        .collect()
}

fn event_to_proto(event: &UserEvent) -> v1::Event {
    v1::Event {
        id: event.id.as_str().to_owned(),
        item: event.item.to_string(),
        kind: event.kind.as_str().to_owned(),
        value: event.value,
        progress: event.progress,
        at: time_to_rfc3339(event.at),
        log_id: event.log_id.clone(),
        position: event.position,
        order: None,
        reason: event.reason.as_ref().map(|reason| reason.key.as_str().to_owned()),
        reason_item: event.reason_item().map(ToString::to_string),
        price: event.sale.as_ref().map(|sale| sale.price),
        quantity: event.sale.as_ref().map(|sale| sale.quantity),
        currency: event.sale.as_ref().map(|sale| sale.currency.clone()),
        of: event.undo.as_ref().map(|target| target.kind.as_str().to_owned()),
        event: event
            .undo
            .as_ref()
            .and_then(|target| Some(target.event.as_ref()?.as_str().to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_id_with_a_slash_names_no_guest() {
        for guest in [None, Some(3)] {
            for after in [None, Some((17, "4/2:1".to_owned()))] {
                let start = PageStart { guest, after };
                assert_eq!(PageStart::parse(&start.to_text()), Ok(start));
            }
        }
    }
}
