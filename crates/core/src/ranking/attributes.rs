//! The attributes of items, and the filter on them. Category, creator and language count as attributes here.

use std::borrow::Cow;

use super::{CandidateFilter, ItemIndex, ItemMetadata, is_in_language_range};

/// The value of an attribute.
#[derive(Debug, Clone, PartialEq)]
pub enum AttributeValue {
    Text(String),
    /// A finite number.
    Number(f64),
    /// A list of texts.
    Texts(Vec<String>),
}

/// The value of an attribute or of a field, as a filter reads it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum AttributeRef<'a> {
    Text(&'a str),
    /// A finite number.
    Number(f64),
    /// A list of texts.
    Texts(&'a [String]),
}

impl AttributeValue {
    /// Borrows the value.
    pub fn borrowed(&self) -> AttributeRef<'_> {
        match self {
            Self::Text(text) => AttributeRef::Text(text),
            Self::Number(number) => AttributeRef::Number(*number),
            Self::Texts(texts) => AttributeRef::Texts(texts),
        }
    }
}

impl<'a> AttributeRef<'a> {
    /// Returns the number that ranges compare. The text `19.90` has one, and `19,90 €` has none. A list has its lowest.
    pub fn to_number(self) -> Option<f64> {
        match self {
            Self::Text(text) => text.trim().parse().ok().filter(|number: &f64| number.is_finite()),
            Self::Number(number) => Some(number),
            Self::Texts(texts) => {
                texts.iter().filter_map(|text| Self::Text(text).to_number()).min_by(f64::total_cmp)
            }
        }
    }

    /// Returns the texts that `any`, `all` and `not` compare. The number 42 has the text `42`.
    pub fn texts(self) -> impl Iterator<Item = Cow<'a, str>> {
        let (texts, single) = match self {
            Self::Text(text) => (&[][..], Some(Cow::Borrowed(text))),
            Self::Number(number) => (&[][..], Some(number.to_string().into())),
            Self::Texts(texts) => (texts, None),
        };
        texts.iter().map(|text| Cow::Borrowed(text.as_str())).chain(single)
    }
}

impl ItemMetadata {
    /// The fields that filters read like attributes.
    pub const FIELD_NAMES: [&'static str; 3] = ["category", "creator", "language"];

    /// Returns the value that a filter reads under a name.
    pub fn find_filtered_value(&self, name: &str) -> Option<AttributeRef<'_>> {
        match name {
            "category" => Some(AttributeRef::Texts(self.list_categories())),
            _ => self.find_value(name),
        }
    }

    /// Returns the value under a name. A field comes before an attribute of its name.
    pub fn find_value(&self, name: &str) -> Option<AttributeRef<'_>> {
        match name {
            "category" => Some(AttributeRef::Texts(&self.category)),
            "creator" => self.creator.as_deref().map(AttributeRef::Text),
            "language" => self.language.as_deref().map(AttributeRef::Text),
            _ => self.find_attribute(name),
        }
    }

    /// Returns the value of an attribute.
    pub fn find_attribute(&self, name: &str) -> Option<AttributeRef<'_>> {
        let place = self.attributes.binary_search_by(|(own, _)| (**own).cmp(name)).ok()?;
        self.attributes.get(place).map(|(_, value)| value.borrowed())
    }

    /// Returns all values that filters read, each with its name.
    pub fn list_values(&self) -> impl Iterator<Item = (&str, AttributeRef<'_>)> {
        let names = self.attributes.iter().map(|(name, _)| &**name);
        let names = names.filter(|name| !Self::FIELD_NAMES.contains(name)).chain(Self::FIELD_NAMES);
        names.filter_map(|name| Some((name, self.find_filtered_value(name)?)))
    }
}

/// The condition on one attribute. An item without the attribute passes only `not`.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AttributeCondition {
    /// The attribute.
    pub name: String,
    /// The least and the greatest number that pass.
    pub range: Option<[f64; 2]>,
    /// Texts of which the item needs one, unless there are none.
    pub any: Vec<String>,
    /// Texts of which the item needs each.
    pub all: Vec<String>,
    /// Texts of which the item may have none.
    pub not: Vec<String>,
}

impl AttributeCondition {
    /// Creates the condition that an attribute has one of these texts.
    pub fn from_any(name: &str, any: Vec<String>) -> Self {
        Self { name: name.to_owned(), any, ..Self::default() }
    }

    /// Returns whether one SKU must meet the condition. `all` and `not` are about the whole item.
    pub fn is_about_sku(&self) -> bool {
        self.range.is_some() || !self.any.is_empty()
    }

    /// Returns whether only equal texts match. A language also matches its regional forms.
    pub fn is_exact(&self) -> bool {
        self.name != "language"
    }

    /// Returns whether an item's text matches one of the condition's.
    pub fn is_match(&self, own: &str, wanted: &str) -> bool {
        if self.is_exact() { own == wanted } else { is_in_language_range(own, wanted) }
    }

    /// Returns whether an item passes as its SKU with this number.
    fn accepts(&self, item: &ItemMetadata, sku: usize) -> bool {
        let whole = item.find_filtered_value(&self.name);
        let varying = item.sku_attributes.iter().find(|(name, _)| *name == self.name);
        let own = varying.map_or(whole, |(_, values)| Some(values.get(sku)?.as_ref()?.borrowed()));
        let has = |value: Option<AttributeRef<'_>>, text: &String| {
            value.is_some_and(|value| value.texts().any(|own| self.is_match(&own, text)))
        };
        let is_within = |[min, max]: [f64; 2]| {
            own.and_then(AttributeRef::to_number).is_some_and(|own| (min..=max).contains(&own))
        };
        self.range.is_none_or(is_within)
            && (self.any.is_empty() || self.any.iter().any(|text| has(own, text)))
            && self.all.iter().all(|text| has(whole, text))
            && !self.not.iter().any(|text| has(whole, text))
    }
}

/// Keeps the items of which one SKU meets all conditions.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AttributeFilter {
    pub conditions: Vec<AttributeCondition>,
}

impl CandidateFilter for AttributeFilter {
    fn name(&self) -> &'static str {
        "wanted"
    }

    fn is_allowed(&self, _: ItemIndex, item: &ItemMetadata) -> bool {
        let sku_count = item.sku_attributes.first().map_or(1, |(_, values)| values.len());
        (0..sku_count)
            .any(|sku| self.conditions.iter().all(|condition| condition.accepts(item, sku)))
    }
}
