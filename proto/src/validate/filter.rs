//! Checks of filters.

use std::collections::BTreeSet;

use bailiwick_core::limits;
use bailiwick_core::ranking::{AttributeCondition, spell_category};

use super::text::{normalize_text, validate_label, validate_optional_text};
use super::{ValidationResult, check_len, validate_labels};
use crate::failure::Failure;
use crate::v1;

/// A filter for items. An item passes if it has at least one value of each set that is not empty, and meets all
/// conditions.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ItemFilter {
    /// The accepted categories.
    pub category: BTreeSet<String>,
    /// The accepted languages.
    pub language: BTreeSet<String>,
    /// The accepted creators.
    pub creator: BTreeSet<String>,
    /// The conditions on attributes.
    pub attributes: Vec<AttributeCondition>,
}

impl ItemFilter {
    /// Returns the whole filter as conditions.
    pub fn conditions(&self) -> impl Iterator<Item = AttributeCondition> {
        let sets = [
            ("category", &self.category),
            ("language", &self.language),
            ("creator", &self.creator),
        ];
        let sets = sets.into_iter().filter(|(_, set)| !set.is_empty());
        let sets = sets
            .map(|(name, set)| AttributeCondition::from_any(name, set.iter().cloned().collect()));
        sets.chain(self.attributes.iter().cloned())
    }
}

pub(super) fn validate_filter(path: &str, found: &v1::Filter) -> ValidationResult<ItemFilter> {
    let values = |field: &str, list: &[String]| match list {
        [] => Ok(BTreeSet::new()),
        _ => validate_labels(&format!("{path}.{field}"), list, limits::FILTER_VALUES_MAX),
    };
    let path = format!("{path}.attributes");
    check_len(&path, found.attributes.len(), limits::FILTER_ATTRIBUTES_MAX)?;
    let mut attributes = Vec::new();
    // A form whose fields are all blank sends a condition without operators.
    for (name, condition) in found.attributes.iter().filter(|(_, own)| **own != Default::default())
    {
        let name = validate_label(&path, name.clone())?;
        attributes.push(validate_condition(&format!("{path}.{name}"), name, condition)?);
    }
    Ok(ItemFilter {
        category: values("category", &found.category)?.into_iter().map(spell_category).collect(),
        language: values("language", &found.language)?,
        creator: values("creator", &found.creator)?,
        attributes,
    })
}

fn validate_condition(
    path: &str,
    name: String,
    found: &v1::AttributeCondition,
) -> ValidationResult<AttributeCondition> {
    let is_category = name == "category";
    let texts = |operator: &str, list: &[String]| {
        let path = format!("{path}.{operator}");
        check_len(&path, list.len(), limits::FILTER_VALUES_MAX)?;
        let check = |text: &String| {
            let text = normalize_text(text.clone());
            let text = if is_category { spell_category(text) } else { text };
            validate_optional_text(&path, text, limits::ATTRIBUTE_BYTES_MAX)
        };
        list.iter().map(check).collect::<ValidationResult<Vec<_>>>()
    };
    let min = found.min.unwrap_or(f64::MIN);
    let max = found.max.unwrap_or(f64::MAX);
    if min > max || min.is_nan() || max.is_nan() {
        let message = format!("{path} has min {min:?} and max {max:?}; min must not be above max");
        return Err(Failure::invalid_field(format!("{path}.min"), message));
    }
    Ok(AttributeCondition {
        name,
        range: found.min.or(found.max).map(|_| [min, max]),
        any: texts("any", &found.any)?,
        all: texts("all", &found.all)?,
        not: texts("not", &found.not)?,
    })
}
