//! The check of a text with which a shop replaces a built-in one.

use crate::Language;
use crate::placeholders::list_placeholders;
use crate::plural::strip_category;

/// The fault of a shop's own text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplacementError {
    /// No built-in text has the key.
    #[error("no text has this key; take one from /assets/texts/en.json, such as row.ask")]
    UnknownKey,
    /// The text has a placeholder that would never get a value.
    #[error("the text may have only the placeholders of \"{original}\"")]
    UnknownPlaceholder {
        /// The built-in English text.
        original: &'static str,
    },
}

/// Checks that a key exists, and that the text has only placeholders of the built-in one.
pub fn check_replacement(key: &str, text: &str) -> Result<(), ReplacementError> {
    let key = strip_category(key).map_or_else(|| key.into(), |stem| format!("{stem}_other"));
    let original = Language::ENGLISH.find_text(&key).ok_or(ReplacementError::UnknownKey)?;
    if list_placeholders(text).all(|name| list_placeholders(original).any(|own| own == name)) {
        Ok(())
    } else {
        Err(ReplacementError::UnknownPlaceholder { original })
    }
}
