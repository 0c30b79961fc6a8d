//! A history to replay: numbered users and items, and their events in the order of time.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::ops::ControlFlow;
use std::path::Path;

use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_import::{EventFile, EventOptions, ItemFile, ItemRow, ReadOptions, RowReport};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{RATING_MAX, RATING_MIN};

use crate::eval::EvalError;

/// A longer history is compressed into this time, because the law drops older events.
pub(super) const SPAN_MAX_MS: i64 = 170 * DAY_MS;
/// The user of all orders that name no customer.
pub(super) const NO_CUSTOMER: u32 = u32::MAX;

/// The events of a file that a history keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EventChoice {
    /// All events of users. Only their items exist.
    All,
    /// The purchases, with their orders. A file of items is the whole catalog, so postage and fees stay out.
    Purchases,
}

/// One event.
#[derive(Clone, Copy)]
pub(super) struct ReplayEvent {
    pub(super) user: u32,
    pub(super) item: u32,
    pub(super) at: i64,
    pub(super) kind: &'static str,
    pub(super) value: Option<f64>,
    pub(super) order: Option<u32>,
}

impl ReplayEvent {
    pub(super) fn view(user: u32, item: u32, at: i64) -> Self {
        Self { user, item, at, kind: "view", value: None, order: None }
    }

    /// Returns whether the user took the item.
    pub(super) fn is_positive(&self) -> bool {
        let is_low = self.value.is_some_and(|stars| stars <= f64::midpoint(RATING_MIN, RATING_MAX));
        !is_low && !matches!(self.kind, "impression" | "dislike" | "block" | "unblock")
    }
}

/// The items and events of a replay. An item's id is its number, so the cluster meets no id of the file.
pub(super) struct ReplayHistory {
    pub(super) items: Vec<v1::Item>,
    pub(super) user_count: usize,
    pub(super) events: Vec<ReplayEvent>,
    /// The factor by which time was compressed.
    pub(super) time_scale: f64,
}

impl ReplayHistory {
    /// Reads the files. `say` is told of rows that are left out.
    pub(super) fn read(
        events_file: &Path,
        items_file: Option<&Path>,
        choice: EventChoice,
        say: &mut impl FnMut(&str),
    ) -> Result<Self, EvalError> {
        let read = ReadOptions::default();
        let mut options = EventOptions { gives_unowned: true, ..EventOptions::default() };
        let items_file = items_file.map(|file| ItemFile::open(file, &read)).transpose()?;
        if let Some(file) = &items_file {
            file.update_variants(&mut options.variants);
        }
        let wants_orders = choice == EventChoice::Purchases;
        let is_catalog_whole = wants_orders && items_file.is_some();
        let mut numbers = HashMap::new();
        let mut described = HashMap::new();
        if let Some(file) = items_file {
            file.read_items(|row| {
                if is_catalog_whole {
                    number_id(&mut numbers, row.item.clone());
                }
                described.insert(row.item.clone(), row_to_item(row));
                ControlFlow::Continue(())
            })?;
        }
        let mut users = HashMap::new();
        let mut orders = HashMap::new();
        let mut events = Vec::new();
        let mut left_out = RowReport::default();
        let file = EventFile::open(events_file, &read, options)?;
        let summary = file.read_events(|row| {
            let has_person = !row.person.is_empty();
            let mut leave_out = |reason: &str| left_out.add_row(row.line, reason);
            match row.at.and_then(|at| at.parse::<jiff::Timestamp>().ok()) {
                None => leave_out("no time"),
                _ if !wants_orders && !has_person => leave_out("no person id"),
                _ if wants_orders && row.kind != "purchase" => leave_out("no purchase"),
                _ if is_catalog_whole && !numbers.contains_key(&row.item) => {
                    leave_out("--items lacks the item")
                }
                Some(at) => {
                    let title = row.title.unwrap_or_default();
                    described
                        .entry(row.item.clone())
                        .or_insert_with(|| v1::Item { title, ..v1::Item::default() });
                    let user =
                        if has_person { number_id(&mut users, row.person) } else { NO_CUSTOMER };
                    // Without a number, a customer's purchases of one moment are one order.
                    let order = row.order.unwrap_or_else(|| at.to_string());
                    events.push(ReplayEvent {
                        user,
                        item: number_id(&mut numbers, row.item),
                        at: at.as_millisecond(),
                        kind: row.kind,
                        value: row.value,
                        order: wants_orders.then(|| number_id(&mut orders, (user, order))),
                    });
                }
            }
            ControlFlow::Continue(())
        })?;
        say(&format!("{} rows gave {} events", file.row_count(), events.len()));
        left_out.add_report(summary.reported);
        for group in left_out.groups() {
            say(&format!("left out: {group}"));
        }
        let ids: BTreeMap<_, _> = numbers.into_iter().map(|(id, number)| (number, id)).collect();
        let items = ids.values().map(|id| described.remove(id).unwrap_or_default()).collect();
        Ok(Self { items, user_count: users.len(), events, time_scale: 1.0 })
    }

    /// Lets chance order the events of one moment. Files are sorted by item, and that order could be learned.
    pub(super) fn shuffle_ties(mut self) -> Self {
        let draw =
            |event: &ReplayEvent| CounterRng::new(event.user.into()).draw_u64(event.item.into());
        self.events.sort_by_cached_key(|event| (event.at, draw(event)));
        self
    }

    /// Sorts the events, and moves them so that the last one is at `end_ms`.
    pub(super) fn ending_at(mut self, end_ms: i64) -> Result<Self, EvalError> {
        self.events.sort_by_key(|event| event.at);
        let (first, last) = self.span();
        if first == last {
            return Err(EvalError::NoTimes);
        }
        self.time_scale = (SPAN_MAX_MS as f64 / (last - first) as f64).min(1.0);
        let mut latest = vec![i64::MIN; self.user_count];
        for event in &mut self.events {
            event.at = end_ms - ((last - event.at) as f64 * self.time_scale) as i64;
            // The cluster must see the order that the baselines see.
            if let Some(latest) = latest.get_mut(event.user as usize) {
                *latest = event.at.max(*latest + 1);
                event.at = *latest;
            }
        }
        self.events.sort_by_key(|event| event.at);
        Ok(self)
    }

    /// Returns the times of the first and the last event.
    pub(super) fn span(&self) -> (i64, i64) {
        self.events
            .first()
            .zip(self.events.last())
            .map_or((0, 0), |(first, last)| (first.at, last.at))
    }

    /// Returns the events from `from` on and before `to`.
    pub(super) fn events_between(&self, from: i64, to: i64) -> &[ReplayEvent] {
        let [from, to] =
            [from, to].map(|time| self.events.partition_point(|event| event.at < time));
        self.events.get(from..to).unwrap_or_default()
    }
}

/// Returns the number of an id. A new id gets the next one.
fn number_id<T: Eq + Hash>(numbers: &mut HashMap<T, u32>, id: T) -> u32 {
    let next = numbers.len() as u32;
    *numbers.entry(id).or_insert(next)
}

/// Keeps the fields that describe an item. Today's stock and dates did not hold in the past.
fn row_to_item(row: ItemRow) -> v1::Item {
    let ItemRow { title, description, category, creator, language, vector, .. } = row;
    v1::Item { title, description, category, creator, language, vector, ..v1::Item::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<ReplayHistory, EvalError> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("orders.csv"), text).unwrap();
        ReplayHistory::read(&dir.path().join("orders.csv"), None, EventChoice::All, &mut |_| ())?
            .ending_at(0)
    }

    #[test]
    fn years_are_compressed_into_the_days_that_the_law_keeps() {
        let history = read("user,item,kind,time\nann,a,view,2020-01-01T00:00:00Z\nann,b,view,2010-01-01T00:00:00Z\n").unwrap();
        let found: Vec<_> =
            history.events.iter().map(|event| (event.item, (event.at - 1) / DAY_MS)).collect();
        assert_eq!(found, [(1, -170), (0, 0)]);
    }

    #[test]
    fn a_history_without_order_is_refused() {
        let at_once = "user,item,kind,time\nann,a,view,2020-01-01T00:00:00Z\nben,b,view,2020-01-01T00:00:00Z\n";
        for text in [at_once, "user,item,kind\nann,a,view\nben,b,view\n"] {
            assert!(matches!(read(text), Err(EvalError::NoTimes)));
        }
    }
}
