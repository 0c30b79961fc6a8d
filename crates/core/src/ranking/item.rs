//! The item data that ranking reads.

use std::sync::Arc;

use super::AttributeValue;
use crate::ids::{ItemId, Jurisdiction, UnixMillis};

/// The position of an item in one node's catalog. Indices are dense, so they address arrays and bitmaps.
///
/// An item's index differs between nodes and can change at a restart. Use its [`ItemId`] in anything that is stored
/// or sent.
pub type ItemIndex = u32;

/// The attributes of an item that filters, constraints and explanations read.
///
/// A catalog has millions of these. So their lists have no spare room, and items share the names that they have in common.
#[derive(Debug, Clone, PartialEq)]
pub struct ItemMetadata {
    /// The item's id.
    pub id: ItemId,
    /// The title that users see.
    pub title: Box<str>,
    /// A text about the item, which may be empty.
    pub description: Box<str>,
    /// The attributes, sorted by name.
    pub attributes: Box<[(Arc<str>, AttributeValue)]>,
    /// The attributes in which the item's SKUs in stock differ, each with the value of every such SKU.
    pub sku_attributes: Box<[(String, Vec<Option<AttributeValue>>)]>,
    /// The categories, as the catalog spells them.
    pub category: Arc<[String]>,
    /// The categories with the starts and levels of their paths. It is empty if none is a path.
    pub expanded_categories: Arc<[String]>,
    /// The language, if known.
    pub language: Option<Arc<str>>,
    /// The creator, if known.
    pub creator: Option<Arc<str>>,
    /// The jurisdiction that the item comes from, such as `US` or `EU-FR`.
    pub origin: Option<Arc<str>>,
    /// The time of publication, if known.
    pub published: Option<UnixMillis>,
    /// The time at which the item first came into the catalog, if known.
    pub added: Option<UnixMillis>,
    /// The time from which the item is never shown.
    pub expires: Option<UnixMillis>,
    /// The youngest age at which a user may see the item, in years.
    pub min_age: u8,
    /// Jurisdictions where the item may not be shown. Each includes its parts: `EU` includes `EU-DE`.
    pub barred_in: Vec<Jurisdiction>,
    /// Whether the item is in stock and not hidden.
    pub available: bool,
    /// The position in the editors' list, from 1.
    pub editorial_rank: Option<u32>,
    /// Whether an interest in the item reveals a sensitive attribute.
    pub is_sensitive: bool,
    /// The item's place in a series.
    pub episode: Option<Box<Episode>>,
}

/// The place of an item in a series.
#[derive(Debug, Clone, PartialEq)]
pub struct Episode {
    /// The name of the series.
    pub series: String,
    /// The number that gives the sequence. It is finite, and not negative.
    pub number: Option<f64>,
}

impl ItemMetadata {
    /// The time of publication of a draft: the first moment of the year 9999.
    pub const DRAFT_DATE: UnixMillis = UnixMillis(253_370_764_800_000);

    /// Returns an available item without any other attributes.
    pub fn new(id: ItemId) -> Self {
        Self {
            id,
            title: Box::default(),
            description: Box::default(),
            attributes: Box::default(),
            sku_attributes: Box::default(),
            category: Arc::default(),
            expanded_categories: Arc::default(),
            language: None,
            creator: None,
            origin: None,
            published: None,
            added: None,
            expires: None,
            min_age: 0,
            barred_in: Vec::new(),
            available: true,
            editorial_rank: None,
            is_sensitive: false,
            episode: None,
        }
    }

    /// Returns the categories that the item is in. An item of `Men > Shoes` is in `Men` too.
    pub fn list_categories(&self) -> &[String] {
        if self.expanded_categories.is_empty() { &self.category } else { &self.expanded_categories }
    }

    /// Returns the time of publication, if the item is open: available, and without a limit of age, place or expiry.
    pub fn open_since(&self) -> Option<UnixMillis> {
        let has_limit = self.min_age > 0 || self.expires.is_some() || !self.barred_in.is_empty();
        (self.available && !has_limit).then_some(self.published.unwrap_or(UnixMillis(i64::MIN)))
    }
}

/// The catalog, as ranking reads it.
pub trait ItemLookup {
    /// Returns the attributes of an item, or `None` if it was deleted.
    fn metadata(&self, index: ItemIndex) -> Option<&ItemMetadata>;

    /// Returns [`ItemMetadata::open_since`] of an item. A catalog keeps that in a column, which stays in the processor's
    /// cache while the attributes don't.
    fn open_since(&self, index: ItemIndex) -> Option<UnixMillis> {
        self.metadata(index)?.open_since()
    }

    /// Returns an upper bound of the number of items from a place, including its parts.
    fn origin_items_max(&self, _place: &str) -> usize {
        usize::MAX
    }

    /// Returns the number of a creator's items.
    fn count_creator_items(&self, _creator: &str) -> usize {
        usize::MAX
    }

    /// Returns the unit vector of an item, if it has one.
    fn vector(&self, index: ItemIndex) -> Option<&[f32]>;

    /// Returns the unit vector that measures how similar items are. It is the item's own vector, unless a model has a
    /// better one.
    fn embedding(&self, index: ItemIndex) -> Option<&[f32]> {
        self.vector(index)
    }
}
