//! The episodes of each series, in their order.

use std::collections::{BTreeMap, HashMap};

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::ranking::{ItemIndex, ItemMetadata};

/// The place of an episode in its series. Episodes with one number, or with none, come in the order of publication.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EpisodePlace {
    /// The bits of the number. They sort as the number does, since it is not negative.
    number: u64,
    published: Option<UnixMillis>,
    id: ItemId,
}

impl EpisodePlace {
    /// Returns the place of an item, if it is an episode.
    pub(crate) fn from_item(item: &ItemMetadata) -> Option<Self> {
        let number = item.episode.as_ref()?.number.unwrap_or(f64::INFINITY).to_bits();
        Some(Self { number, published: item.published, id: item.id.clone() })
    }
}

/// The indices of all episodes, by series.
#[derive(Default)]
pub(crate) struct SeriesIndex(HashMap<String, BTreeMap<EpisodePlace, ItemIndex>>);

impl SeriesIndex {
    pub(super) fn add_item(&mut self, index: ItemIndex, item: &ItemMetadata) {
        if let Some((episode, place)) = item.episode.as_ref().zip(EpisodePlace::from_item(item)) {
            self.0.entry(episode.series.clone()).or_default().insert(place, index);
        }
    }

    pub(super) fn remove_item(&mut self, item: &ItemMetadata) {
        if let Some((episode, place)) = item.episode.as_ref().zip(EpisodePlace::from_item(item))
            && let Some(episodes) = self.0.get_mut(&episode.series)
        {
            episodes.remove(&place);
            if episodes.is_empty() {
                self.0.remove(&episode.series);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the episodes of a series from a place on, or all of them.
    pub(crate) fn list_episodes(
        &self,
        series: &str,
        from: Option<EpisodePlace>,
    ) -> impl Iterator<Item = ItemIndex> + use<'_> {
        let episodes =
            self.0.get(series).map(|all| from.map_or(all.range(..), |from| all.range(from..)));
        episodes.into_iter().flatten().map(|(_, index)| *index)
    }
}
