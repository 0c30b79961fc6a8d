//! Lets each line of an order count once, on whichever day and by whichever way it comes.
//!
//! The deduplication hashes have no user, so they stand in the domain's first group, apart from the events. A line is
//! marked only after its event is stored. A request that breaks off in between loses nothing, and its repeat is known
//! by the event's id.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_core::ids::EventId;
use bailiwick_core::limits;
use bailiwick_core::policy::Decision;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::read::read_line_states;
use bailiwick_node_users::schema::UsersRowKind;
use bailiwick_node_users::{EventKind, UserEvent, decode_anonymous_outcome, retry_time};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{JointBuyers, MarkedLine, OrdersChange};
use bailiwick_raft::types::LogVersion;
use tokio::time::timeout;

use super::from_abroad::error_to_failure;
use super::store::StoredEvents;
use super::{EventService, PendingEvents, RecordError};

/// The lines of one user's purchases and refunds by their events, each in the state that it had before.
pub(super) type OrderLines = BTreeMap<EventId, MarkedLine>;

/// Returns an order's number without what platforms add to it: `#1001` and `1001.0` are `1001`.
fn trim_number(order: &str) -> &str {
    let order = order.trim().trim_start_matches('#');
    order.strip_suffix(".0").unwrap_or(order)
}

impl EventService {
    /// Names the lines among the events of several users. An item that the catalog lacks is not counted, so it has none.
    fn name_lines(&self, users: &[Vec<&UserEvent>]) -> Vec<OrderLines> {
        let catalog = self.item_catalog.view();
        let mut repeats = BTreeMap::<_, u32>::new();
        let mut all = Vec::new();
        for events in users {
            let mut lines = OrderLines::new();
            for event in events {
                let kind = event.undo.as_ref().map_or(event.kind, |target| target.kind);
                let is_line = kind == EventKind::Purchase
                    && catalog.find_row(&event.item).is_some()
                    && !lines.contains_key(&event.id);
                if !is_line {
                    continue;
                }
                let Some(order) = event.order.as_ref() else { continue };
                let order = trim_number(order.as_str());
                let item = event.item.as_str();
                let repeat = repeats.entry((order, item)).or_default();
                let hash = self.users.shards.secret.order_line(order, item, *repeat).into();
                *repeat += 1;
                let day = u32::try_from(event.at.0 / DAY_MS).unwrap_or_default();
                lines.insert(event.id.clone(), MarkedLine { hash, day, ..MarkedLine::default() });
            }
            all.push(lines);
        }
        all
    }

    /// Returns the lines of each user. A domain that is not upgraded yet keeps none.
    pub(super) async fn read_orders(
        &self,
        users: &[Vec<&UserEvent>],
    ) -> Result<Vec<OrderLines>, Failure> {
        let mut all = self.name_lines(users);
        let lines = Vec::from_iter(all.iter().flat_map(BTreeMap::values));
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
        lines.zip(states).for_each(|(line, state)| line.set_state(state));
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
        let (items, pairs): (Vec<_>, Vec<_>) = buyers
            .into_iter()
            .partition(|count| UsersRowKind::from_key(&count.key) == Some(UsersRowKind::Counter));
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
        for (lines, buyers) in Vec::from_iter(lines.chain(buyers)) {
            let shard = self.users.shards.first();
            shard.group.open().await?;
            if shard.group.require_log_version(LogVersion::SALES).is_ok() {
                let change = Change::Orders(OrdersChange { lines, buyers });
                self.users.commit_plain(&shard, change).await?;
            }
        }
        Ok(())
    }

    /// Stores the events of an app. They don't wait for the group with the deduplication hashes: while it is down, a
    /// repeated order is known only by its events' ids.
    pub(super) async fn store_once(
        &self,
        pending: &PendingEvents,
        decision: &Decision,
    ) -> Result<StoredEvents, RecordError> {
        let events = [Vec::from_iter(&pending.events)];
        let lines = self.read_orders(&events).await.ok().and_then(|mut all| all.pop());
        let stored = self.store_as_decided(pending, decision, &lines.unwrap_or_default()).await?;
        let marked = timeout(pending.timeout, self.mark_orders(&stored.lines, &[])).await;
        if !matches!(marked, Ok(Ok(()))) {
            tracing::warn!("an order is not marked, so an import may count it again");
        }
        Ok(stored)
    }
}
