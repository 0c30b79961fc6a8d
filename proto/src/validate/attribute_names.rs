//! The names of private and public attributes.

use std::collections::BTreeSet;

use super::{ValidationResult, validate_labels};
use crate::failure::Failure;
use crate::v1;

/// The fields of an item that could be mistaken for attributes. They are always public.
pub const PUBLIC_FIELDS: [&str; 8] =
    ["item", "title", "description", "category", "creator", "language", "origin", "skus"];
/// The most names in one list of a change. Many of them may be public already.
const CHANGED_NAMES_MAX: usize = 5000;

/// Returns whether a list has an attribute's name. Case doesn't count, because files and people write names either way.
pub fn has_attribute_name(names: impl IntoIterator<Item: AsRef<str>>, name: &str) -> bool {
    names.into_iter().any(|own| {
        let own = own.as_ref();
        if own.is_ascii() && name.is_ascii() {
            own.eq_ignore_ascii_case(name)
        } else {
            own.to_lowercase() == name.to_lowercase()
        }
    })
}

/// A checked change of who sees attributes.
#[derive(Debug)]
pub struct AttributeChange {
    /// The attributes that an import is about to store.
    pub private_if_new: BTreeSet<String>,
    /// The attributes that become public.
    pub publish: BTreeSet<String>,
}

/// Checks a change of who sees attributes.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_attribute_change(
    request: &v1::ChangeAttributesRequest,
) -> ValidationResult<AttributeChange> {
    let private_if_new =
        validate_labels("private_if_new", &request.private_if_new, CHANGED_NAMES_MAX)?;
    let publish = validate_labels("publish", &request.publish, CHANGED_NAMES_MAX)?;
    if let Some(name) = publish.iter().find(|name| has_attribute_name(&private_if_new, name)) {
        let message = format!("publish and private_if_new both have `{name}`; remove it from one");
        return Err(Failure::invalid_field("publish", message));
    }
    Ok(AttributeChange { private_if_new, publish })
}
