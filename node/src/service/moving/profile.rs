//! Brings the profile along, after the events. Its entries are decided as the events that made them.

use std::collections::BTreeSet;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::policy::LimitKind;
use bailiwick_node_users::{CommandTime, CountingPolicy, EventKind, UserProfile};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ChangeOrigin, MovingProfile};
use bailiwick_raft::types::LogVersion;

use super::history::{HistoryTerms, MovedHistory, NOT_LINKED, TOO_OLD};
use super::{UserMove, unreadable_answer};
use crate::service::user::access::LocalUser;

const NOT_UPGRADED: &str = "the older part of the profile needs `cluster finalize-upgrade` first";

impl UserMove<'_> {
    /// Stores the entries that may come, and notes in `moved` why others stay.
    pub(super) async fn add_profile(
        &self,
        mut profile: MovingProfile,
        terms: HistoryTerms<'_>,
        moved: &mut MovedHistory,
    ) -> Result<(), Failure> {
        let record = self.read_record().await?;
        let blocked: BTreeSet<_> = record.blocked_items.iter().map(|block| &block.item).collect();
        let oldest = self.find_oldest(LimitKind::ProfileDays, terms.receiver);
        let oldest_event = self.find_oldest(LimitKind::EventsDays, terms.receiver);
        let mut items = BTreeSet::new();
        for part in profile.parts_mut() {
            for mut entry in std::mem::take(part) {
                let item: ItemId = entry.item.parse().map_err(unreadable_answer)?;
                let kind: EventKind = entry.kind.parse().map_err(unreadable_answer)?;
                let is_lifted = kind == EventKind::Dislike && !blocked.contains(&item);
                if is_lifted || !self.is_wanted(UnixMillis(entry.at_ms)) {
                    continue;
                }
                if !self.is_linked(terms, &item, kind) {
                    moved.left_behind.insert(NOT_LINKED);
                } else if entry.at_ms < oldest.0 && kind != EventKind::Follow {
                    moved.left_behind.insert(TOO_OLD);
                } else {
                    entry.earlier_bought_ms.retain(|at_ms| *at_ms >= oldest_event.0);
                    part.push(entry);
                    items.insert(item);
                }
            }
        }
        if items.is_empty() {
            return Ok(());
        }
        let LocalUser { key, shard } = &self.user.with_origin(ChangeOrigin::Transfer);
        if shard.group.require_log_version(LogVersion::CHOICE_RECORD).is_err() {
            moved
                .left_behind
                .extend((!has_arrived(&profile, &record.profile)).then_some(NOT_UPGRADED));
            return Ok(());
        }
        if CountingPolicy::from_decision(terms.receiver) == CountingPolicy::Counted {
            let catalog = self.service.events.catalog.view();
            let listed = items.iter().filter(|item| catalog.find_index(item).is_some());
            profile.counted_items = listed.map(ItemId::to_string).collect();
        }
        let when = CommandTime {
            requested_at: self.caller.requested_at,
            proposed_at: self.service.context.now(),
        };
        let build = || shard.builder.add_profile(shard.group.reader(), key, profile.clone(), when);
        self.service.users.propose_with_retry(shard, &build).await?;
        Ok(())
    }
}

/// Returns whether the events alone have brought each item of a profile, with its kind.
fn has_arrived(moving: &MovingProfile, own: &UserProfile) -> bool {
    let is_among = |items: &[ItemId], item: &str| items.iter().any(|it| it.as_str() == item);
    let has_entries = moving.entries.iter().chain(&moving.older).all(|entry| {
        let mut same = own.entries().filter(|it| it.item.as_str() == entry.item);
        same.any(|it| {
            it.kind == entry.kind
                || entry.kind.parse().is_ok_and(|kind| it.other_kinds.contains(kind))
        }) || is_among(&own.older_items, &entry.item)
    });
    has_entries && moving.follows.iter().all(|follow| is_among(&own.follows, &follow.item))
}
