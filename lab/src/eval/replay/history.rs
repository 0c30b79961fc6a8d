//! A history to replay: numbered users and items, and their events in the order of time.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::path::Path;

use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_import::{EventFile, EventOptions, ItemFile, ReadOptions};
use bailiwick_proto::v1;
use bailiwick_proto::validate::{RATING_MAX, RATING_MIN};

use crate::eval::EvalError;

/// A longer history is compressed into this time, because the law drops older events.
const SPAN_MAX_MS: i64 = 170 * DAY_MS;

/// One event.
#[derive(Clone, Copy)]
pub(super) struct ReplayEvent {
    pub(super) user: u32,
    pub(super) item: u32,
    pub(super) at: i64,
    pub(super) kind: &'static str,
    pub(super) value: Option<f64>,
}

impl ReplayEvent {
    pub(super) fn view(user: u32, item: u32, at: i64) -> Self {
        Self { user, item, at, kind: "view", value: None }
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
        say: &mut impl FnMut(&str),
    ) -> Result<Self, EvalError> {
        let read = ReadOptions::default();
        let mut options = EventOptions::default();
        let items_file = items_file.map(|file| ItemFile::open(file, &read)).transpose()?;
        items_file.iter().for_each(|file| file.update_variants(&mut options.variants));
        let mut users = HashMap::new();
        let mut numbers = HashMap::new();
        let mut items = Vec::new();
        let mut events = Vec::new();
        let file = EventFile::open(events_file, &read, options)?;
        let summary = file.read_events(|row| {
            let Some(at) = row.at.and_then(|at| at.parse::<jiff::Timestamp>().ok()) else {
                return ControlFlow::Continue(());
            };
            let next_user = users.len() as u32;
            let user = *users.entry(row.person).or_insert(next_user);
            let item = *numbers.entry(row.item).or_insert_with(|| {
                items
                    .push(v1::Item { title: row.title.unwrap_or_default(), ..v1::Item::default() });
                items.len() as u32 - 1
            });
            events.push(ReplayEvent {
                user,
                item,
                at: at.as_millisecond(),
                kind: row.kind,
                value: row.value,
            });
            ControlFlow::Continue(())
        })?;
        let untimed = summary.events - events.len() as u64;
        say(&format!(
            "{} rows gave {} events; {untimed} more have no time",
            file.row_count(),
            events.len()
        ));
        if let Some(file) = items_file {
            file.read_items(|row| {
                if let Some(item) =
                    numbers.get(&row.item).and_then(|number| items.get_mut(*number as usize))
                {
                    let title = row.title;
                    let category = row.category;
                    let creator = row.creator;
                    let language = row.language;
                    let vector = row.vector;
                    *item = v1::Item {
                        title,
                        category,
                        creator,
                        language,
                        vector,
                        ..v1::Item::default()
                    };
                }
                ControlFlow::Continue(())
            })?;
        }
        Ok(Self { items, user_count: users.len(), events, time_scale: 1.0 })
    }

    /// Sorts the events, and moves them so that the last one is at `end_ms`.
    pub(super) fn ending_at(mut self, end_ms: i64) -> Result<Self, EvalError> {
        // Files are sorted by item. Chance orders the events of one moment, or the file's order could be learned.
        let draw =
            |event: &ReplayEvent| CounterRng::new(event.user.into()).draw_u64(event.item.into());
        self.events.sort_by_cached_key(|event| (event.at, draw(event)));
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

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<ReplayHistory, EvalError> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("orders.csv"), text).unwrap();
        ReplayHistory::read(&dir.path().join("orders.csv"), None, &mut |_| ())?.ending_at(0)
    }

    #[test]
    fn years_are_compressed_into_the_days_that_the_law_keeps() {
        let history = read("user,item,kind,time\nann,a,view,2020-01-01T00:00:00Z\nann,b,view,2010-01-01T00:00:00Z\n").unwrap();
        let found = Vec::from_iter(
            history.events.iter().map(|event| (event.item, (event.at - 1) / DAY_MS)),
        );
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
