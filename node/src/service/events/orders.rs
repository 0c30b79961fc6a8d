//! Lets each line of an order count once, on whichever day and by whichever way it comes.
//!
//! The marks have no user, so they stand in the domain's first group, apart from the events. A line is marked only after
//! its event is stored. A request that breaks off in between loses nothing, and the user's own group knows its repeat.
//!
//! INVARIANT: only the shop reads marks. A browser leaves a claim, which says that the line has added its weight.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::EventId;
use bailiwick_core::limits;
use bailiwick_core::policy::Decision;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::read::read_line_states;
use bailiwick_node_users::schema::UsersRecordKind;
use bailiwick_node_users::{EventKind, UserEvent, decode_anonymous_outcome, retry_time};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{JointBuyers, LineOutcome, LineState, MarkedLine, OrdersChange};
use bailiwick_raft::types::LogVersion;
use tokio::time::timeout;

use super::cross_domain::error_to_failure;
use super::store::StoredEvents;
use super::{EventSender, EventService, PendingEvents, RecordError};

/// The lines of one user's purchases and refunds by their events, each in the state that it had before.
pub(super) type OrderLines = BTreeMap<EventId, MarkedLine>;

/// Returns an order's number without what platforms add to it: `#1001` and `1001.0` are `1001`.
fn trim_number(order: &str) -> &str {
    let order = order.trim().trim_start_matches('#');
    order.strip_suffix(".0").unwrap_or(order)
}

/// The identity of a line.
struct LineName<'a> {
    order: &'a str,
    item: &'a str,
    /// The number of earlier lines of the order with this item.
    repeat: u32,
}

/// The number of lines so far, by order and item.
#[derive(Default)]
struct LineCounter<'a>(BTreeMap<[&'a str; 2], u32>);

impl<'a> LineCounter<'a> {
    /// Names the purchases and refunds of one user that have an order.
    fn name_lines(
        &mut self,
        events: impl IntoIterator<Item = &'a UserEvent>,
    ) -> Vec<(&'a UserEvent, LineName<'a>)> {
        let mut ids = BTreeSet::new();
        let mut names = Vec::new();
        for event in events {
            if let Some(order) = &event.order
                && event.target_kind() == EventKind::Purchase
                && ids.insert(&event.id)
            {
                let order = trim_number(order.as_str());
                let item = event.item.as_str();
                let count = self.0.entry([order, item]).or_default();
                names.push((event, LineName { order, item, repeat: *count }));
                *count += 1;
            }
        }
        names
    }
}

/// Returns the `order_line` of each of one user's events that has one.
pub(super) fn hash_lines(events: &[UserEvent]) -> BTreeMap<&EventId, u64> {
    let mut hashes = BTreeMap::new();
    for (event, LineName { order, item, repeat }) in LineCounter::default().name_lines(events) {
        let hash = sha256_of(format!("{order}\0{item}\0{repeat}").as_bytes());
        hashes.insert(&event.id, hash.first_chunk().copied().map_or(0, u64::from_le_bytes));
    }
    hashes
}

impl EventService {
    /// Returns the marks for the events of several users. An item that the catalog lacks is not counted, so it has none.
    pub(super) fn name_marks(&self, users: &[Vec<&UserEvent>]) -> Vec<OrderLines> {
        let catalog = self.catalog.view();
        let mut counter = LineCounter::default();
        let mut all = Vec::new();
        for events in users {
            let mut lines = OrderLines::new();
            for (event, LineName { order, item, repeat }) in
                counter.name_lines(events.iter().copied())
            {
                if catalog.find_index(&event.item).is_some() {
                    let hash = self.users.shards.secret.order_line(order, item, repeat).into();
                    let day = u32::try_from(event.at.0 / DAY_MS).unwrap_or_default();
                    lines.insert(
                        event.id.clone(),
                        MarkedLine { hash, day, ..MarkedLine::default() },
                    );
                }
            }
            all.push(lines);
        }
        all
    }

    /// Returns the claims of a browser's new purchases. A user weighs once for an item, and so claims it in one order.
    /// Otherwise one guest could take the weight from a thousand orders.
    fn list_claims(&self, stored: &StoredEvents) -> Vec<MarkedLine> {
        let purchases = stored.linked_purchases.iter().chain(&stored.counted_purchases);
        let first = purchases.clone().filter(|it| stored.find_line(it) == Some(LineOutcome::First));
        let first: BTreeSet<_> = first.map(|it| (&it.order, &it.item)).collect();
        let claimed = purchases.filter(|it| first.contains(&(&it.order, &it.item))).collect();
        let lines = self.name_marks(&[claimed]).into_iter().flat_map(BTreeMap::into_values);
        let state = LineState::Claimed.into();
        lines.map(|line| MarkedLine { state, day: self.today(), ..line }).collect()
    }

    /// Returns the lines of each user. A domain that is not upgraded yet keeps none.
    pub(super) async fn read_orders(
        &self,
        users: &[Vec<&UserEvent>],
    ) -> Result<Vec<OrderLines>, Failure> {
        let mut all = self.name_marks(users);
        let lines: Vec<_> = all.iter().flat_map(BTreeMap::values).collect();
        if lines.is_empty() {
            return Ok(all);
        }
        let group = self.users.shards.first().group;
        group.read_barrier(self.context.time_limits.read_timeout).await?;
        if group.require_log_version(LogVersion::SALES).is_err() {
            return Ok(vec![OrderLines::new(); users.len()]);
        }
        let states = group.read(|rows| read_line_states(rows, &lines)).await?;
        let lines = all.iter_mut().flat_map(BTreeMap::values_mut);
        for (line, state) in lines.zip(states) {
            line.set_state(state);
        }
        Ok(all)
    }

    /// Stores an import's buyers of pairs, sealed. Returns the other counts, for [`Self::mark_orders`].
    pub(super) async fn seal_joint_pairs(
        &self,
        buyers: Vec<JointBuyers>,
        within: Duration,
    ) -> Result<Vec<JointBuyers>, Failure> {
        if buyers.is_empty() {
            return Ok(buyers);
        }
        let shard = &self.users.shards.first();
        shard.group.open().await?;
        if shard.group.require_log_version(LogVersion::BASKETS).is_err() {
            return Ok(buyers);
        }
        let (items, pairs): (Vec<_>, Vec<_>) = buyers.into_iter().partition(|count| {
            UsersRecordKind::from_key(&count.key) == Some(UsersRecordKind::Counter)
        });
        for part in pairs.chunks(limits::EVENTS_MAX) {
            let now = self.clock_monitor.now()?;
            let build = |attempt| {
                shard.builder.record_joint_buyers(
                    shard.group.reader(),
                    part,
                    retry_time(now, attempt),
                )
            };
            let proposed = self
                .propose_events_with_retry(shard, within, build, decode_anonymous_outcome)
                .await;
            proposed.map_err(error_to_failure)?;
        }
        Ok(items)
    }

    /// Stores the new states of lines, and the buyers of an import.
    pub(super) async fn mark_orders(
        &self,
        lines: &[MarkedLine],
        buyers: &[JointBuyers],
    ) -> Result<(), Failure> {
        let lines = lines.chunks(limits::EVENTS_MAX).map(|part| (part.to_vec(), Vec::new()));
        let buyers = buyers.chunks(limits::EVENTS_MAX).map(|part| (Vec::new(), part.to_vec()));
        for (lines, buyers) in lines.chain(buyers).collect::<Vec<_>>() {
            let shard = self.users.shards.first();
            shard.group.open().await?;
            let has_claims = lines.iter().any(|line| line.state() == LineState::Claimed);
            let version = if has_claims { LogVersion::ORDER_CLAIMS } else { LogVersion::SALES };
            if shard.group.require_log_version(version).is_ok() {
                let change = Change::Orders(OrdersChange { lines, buyers });
                self.users.commit_plain(&shard, change).await?;
            }
        }
        Ok(())
    }

    /// Stores the events of an app. They don't wait for the group with the marks: while it is down, only the user's
    /// own group knows a repeated order.
    pub(super) async fn store_once(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
    ) -> Result<StoredEvents, RecordError> {
        // Before log version 14, only the marks keep an import from storing a page's order again.
        let is_claim = pending.sender == EventSender::Browser && pending.supports_order_dedup();
        let lines = if is_claim {
            None
        } else {
            let events = [pending.events.iter().collect::<Vec<_>>()];
            self.read_orders(&events).await.ok().and_then(|mut all| all.pop())
        };
        let mut stored =
            self.store_as_decided(pending, decision, &lines.unwrap_or_default()).await?;
        if is_claim {
            stored.lines = self.list_claims(&stored);
        }
        let marked = timeout(pending.timeout, self.mark_orders(&stored.lines, &[])).await;
        if !matches!(marked, Ok(Ok(()))) {
            tracing::warn!("an order is not marked, so an import may count it again");
        }
        Ok(stored)
    }
}
