//! The export of a user's data. The first page has everything but the later events.

mod decisions;
mod handover;
mod scan_queue;
mod sealing;

use std::sync::Arc;

use bailiwick_core::ids::DomainId;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::{v1, validate};
use prost::Message as _;

pub(crate) use self::decisions::DecisionFinder;
pub(super) use self::handover::PART_BYTES;
pub(crate) use self::scan_queue::ScanQueue;
pub(super) use self::sealing::describe_head;
use super::UserService;
use super::caller::VerifiedCaller;
use super::grpc::MESSAGE_BYTES_MAX;
use super::user::access::LocalUser;
use super::user_controls::{interests_to_proto, time_to_rfc3339};
use crate::users::read::{EventReader, TimePosition, has_rows, read_complaints};
use crate::users::{StoredRequestFacts, UserEvent, UserProfile, UserReadError};

/// The bytes of a page's events. The rest of a message is for blocks and decisions.
const PAGE_BYTES_MAX: usize = 12 << 20;

impl UserService {
    pub(super) async fn export_user_data(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        request: &v1::ExportRequest,
    ) -> Result<v1::ExportResponse, Failure> {
        let (shard, before) = (&user.shard, validate::parse_decisions_before(request)?);
        let after = parse_page(request.page())?;
        if shard.group.read_barrier(self.context.time_limits.read_timeout).await.is_err() {
            self.users.ensure_fresh(user).await?;
        }
        // The size of an event is estimated, at less than three times the truth.
        let bytes_max = if request.page.is_some() { PAGE_BYTES_MAX } else { 3 * MESSAGE_BYTES_MAX };
        let page = self
            .scan_events(user, move |events| events.read_by_time(after.as_ref(), bytes_max))
            .await?;
        let mut export = self.context.open_local(&page).map(|page| v1::ExportResponse {
            events: page.events.iter().map(event_to_proto).collect(),
            next_page: page.next.as_ref().map(|(at, id)| format!("{at}:{id}")),
            ..v1::ExportResponse::default()
        })?;
        drop(page);
        if !request.page().is_empty() {
            return Ok(export);
        }
        let record = shard.read_user(&user.key)?;
        let record = self.context.open_local(&record)?;
        export.consent = Some(self.consent_to_proto(caller, user, &record.consent, None));
        export.interests = Some(interests_to_proto(record.interests.clone(), None));
        export.blocked = record.blocked_items.iter().map(|block| block.item.to_string()).collect();
        export.visitor_slices = record.slices.iter().map(DomainId::to_string).collect();
        export.profile = profile_to_proto(&record.profile);
        export.facts = record.facts.as_ref().map(facts_to_proto);
        self.decisions
            .add_decisions(caller.require_token()?, &user.key, before, &mut export)
            .await?;
        let reader = shard.group.reader();
        export.found = Some(has_rows(reader, &user.key)? || !export.decisions.is_empty());
        let complaints =
            shard.group.read(|rows| read_complaints(rows, &shard.cipher, &user.key)).await?;
        export.complaints.clone_from(self.context.open_local(&complaints)?);
        if request.page.is_none()
            && (export.next_page.is_some() || export.encoded_len() > MESSAGE_BYTES_MAX)
        {
            let words =
                "the export is too long for one message; send an empty `page` for its first page";
            return Err(Failure::invalid_field("page", words));
        }
        Ok(export)
    }

    /// Returns whether the domain has rows or decisions of a user.
    pub(super) async fn is_known(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<bool, Failure> {
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        if has_rows(user.shard.group.reader(), &user.key)? {
            return Ok(true);
        }
        let mut export = v1::ExportResponse::default();
        self.decisions.add_decisions(caller.require_token()?, &user.key, None, &mut export).await?;
        Ok(!export.decisions.is_empty())
    }

    /// Runs a read that may go through all events of a user.
    pub(super) async fn scan_events<T: Send + 'static>(
        &self,
        user: &LocalUser,
        scan: impl FnOnce(EventReader<'_>) -> Result<T, UserReadError> + Clone + Send + 'static,
    ) -> Result<T, Failure> {
        let run = |rows| {
            let (scan, cipher, key) = (scan.clone(), Arc::clone(&user.shard.cipher), user.key);
            self.event_scans.try_scan(move || scan(EventReader::open(&rows, &cipher, &key)?))
        };
        user.shard.group.scan(run).await
    }
}

fn parse_page(page: &str) -> Result<Option<TimePosition>, Failure> {
    match page.split_once(':').map(|(at, id)| (at.parse(), id)) {
        Some((Ok(at), id)) => Ok(Some((at, id.to_owned()))),
        _ if page.is_empty() => Ok(None),
        _ => Err(Failure::invalid_field(
            "page",
            "page must be empty, or the `next_page` of an answer",
        )),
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
    let mut entries = Vec::from_iter(profile.explicit.iter().chain(&profile.behavior));
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.at));
    let listed = entries.iter().map(|entry| v1::ProfileItem {
        item: entry.item.to_string(),
        kind: Some(entry.kind.clone()),
        at: time_to_rfc3339(entry.at),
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
        at: time_to_rfc3339(event.at),
        log_id: event.log_id.clone(),
        position: event.position,
        order: None,
        of: event.undo.as_ref().map(|target| target.kind.as_str().to_owned()),
        event: event
            .undo
            .as_ref()
            .and_then(|target| Some(target.event.as_ref()?.as_str().to_owned())),
    }
}
