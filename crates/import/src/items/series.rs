//! Passes the limits of a series' own record on to its episodes.

use std::collections::{BTreeMap, BTreeSet};

use csv::StringRecord;

use super::ItemLayout;
use super::variants::ProductGroups;
use crate::ColumnRole::Title;
use crate::values::id::unwrap_id;
use crate::values::text::present_value;

/// The episodes of a file, and the records that they can name.
#[derive(Default)]
pub(super) struct SeriesIndex {
    /// Each episode with the id or the title of its series.
    episodes: BTreeSet<(String, String)>,
    /// The ids of the other records by their titles.
    titles: BTreeMap<String, Vec<String>>,
}

impl SeriesIndex {
    pub(super) fn add_row(&mut self, layout: &ItemLayout, id: &str, cells: &StringRecord) {
        if layout.series_columns.is_empty() {
            return;
        }
        let title = layout.columns.read_value(cells, Title);
        let names = layout.series_columns.iter().filter_map(|it| present_value(cells.get(*it)?));
        let mut names = names.filter_map(unwrap_id).peekable();
        // A series' record can name itself.
        if let Some(title) = title
            && names.peek().is_none_or(|name| [id, title].contains(name))
        {
            self.titles.entry(title.to_owned()).or_default().push(id.to_owned());
        }
        self.episodes.extend(names.map(|name| (id.to_owned(), name.to_owned())));
    }

    /// Gives each episode the limits of its series. Returns the number of episodes that this limits further.
    pub(super) fn pass_limits(
        &self,
        groups: &mut ProductGroups,
        restricted_ids: &mut BTreeSet<String>,
    ) -> usize {
        let mut changed = BTreeSet::new();
        for (episode, name) in &self.episodes {
            for series in self.titles.get(name).into_iter().flatten().chain([name]) {
                let has_new_limits = groups.inherit_limits(episode, series);
                let is_newly_restricted =
                    restricted_ids.contains(series) && restricted_ids.insert(episode.clone());
                if has_new_limits || is_newly_restricted {
                    changed.insert(episode);
                }
            }
        }
        changed.len()
    }
}
