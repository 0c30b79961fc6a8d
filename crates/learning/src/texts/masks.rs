//! A bit for each of the first 64 common features. A similarity then reads one word of an item, and not its features.

use super::features::TextFeature;

/// The features with a bit, and the bits of each item. A feature keeps its bit when it becomes rare.
#[derive(Debug, Clone, Default)]
pub(super) struct FeatureMasks {
    pub(super) features: Vec<TextFeature>,
    pub(super) masks: Vec<u64>,
}

impl FeatureMasks {
    /// Returns the mask of one feature. It is empty if the feature has no bit.
    pub(super) fn feature_to_mask(&self, feature: TextFeature) -> u64 {
        self.features.iter().position(|own| *own == feature).map_or(0, |place| 1 << place)
    }

    #[inline]
    pub(super) fn item_to_mask(&self, item: u32) -> u64 {
        self.masks.get(item as usize).copied().unwrap_or_default()
    }

    pub(super) fn set_item(&mut self, item: u32, features: impl Iterator<Item = TextFeature>) {
        let mask = features.fold(0, |mask, feature| mask | self.feature_to_mask(feature));
        self.masks.resize(self.masks.len().max(item as usize + 1), 0);
        if let Some(own) = self.masks.get_mut(item as usize) {
            *own = mask;
        }
    }

    /// Gives a bit to the feature of these items, if one is left.
    pub(super) fn add_feature(&mut self, feature: TextFeature, items: &[u32]) {
        if self.features.len() == u64::BITS as usize || self.features.contains(&feature) {
            return;
        }
        for item in items {
            if let Some(mask) = self.masks.get_mut(*item as usize) {
                *mask |= 1 << self.features.len();
            }
        }
        self.features.push(feature);
    }
}
