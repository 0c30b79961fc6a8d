//! Checks of texts.

use bailiwick_core::limits;
use unicode_normalization::{UnicodeNormalization as _, is_nfc};

use super::ValidationResult;
use crate::failure::Failure;

/// The longest revision or log id, in bytes.
const OPAQUE_BYTES_MAX: usize = 512;
/// The longest receipt, in bytes. A receipt contains the user's blocked items, at most [`limits::BLOCKED_ITEMS_MAX`].
pub(super) const RECEIPT_BYTES_MAX: usize = limits::BODY_BYTES_MAX / 2;
/// The longest token of a page, in bytes. It takes 8 for each item of the earlier pages.
pub(super) const PAGE_BYTES_MAX: usize = 8 * limits::PAGED_ITEMS_MAX + 100;
const SHOWN_CHARS: usize = 40;

/// Checks a category, language, creator or key.
pub(super) fn validate_label(path: &str, text: String) -> ValidationResult<String> {
    validate_text(path, normalize_text(text), limits::CATEGORY_BYTES_MAX)
}

/// Checks a value that only its issuer can read, such as a revision.
pub(super) fn validate_opaque(path: &str, text: String) -> ValidationResult<String> {
    validate_text(path, text, OPAQUE_BYTES_MAX)
}

/// Checks a text. It must not be empty, must have at most `max` bytes, and no control characters.
pub(super) fn validate_text(path: &str, text: String, max: usize) -> ValidationResult<String> {
    if text.is_empty() {
        return Err(Failure::invalid_field(path, format!("{path} is empty")));
    }
    validate_optional_text(path, text, max)
}

/// Checks a text as [`validate_text`] does, but accepts an empty one.
pub(super) fn validate_optional_text(
    path: &str,
    text: String,
    max: usize,
) -> ValidationResult<String> {
    if text.len() > max {
        let message = format!("{path} has {} bytes, at most {max} are allowed", text.len());
        return Err(Failure::invalid_field(path, message));
    }
    match text.char_indices().find(|(_, c)| c.is_control()) {
        Some((at, _)) => Err(Failure::invalid_field(
            path,
            format!("{path} has a control character at byte {at}"),
        )),
        None => Ok(text),
    }
}

/// Checks a text that may have several lines.
pub(super) fn validate_prose(path: &str, text: String, max: usize) -> ValidationResult<String> {
    validate_optional_text(path, text.replace(['\n', '\r', '\t'], " "), max).map(|_| text)
}

/// Returns a text in the composed normal form. Some systems write `é` as `e` and an accent, and both must be equal.
#[must_use]
pub fn normalize_text(text: String) -> String {
    if text.is_ascii() || is_nfc(&text) { text } else { text.nfc().collect() }
}

/// Returns the start of a text, escaped for an error message.
pub(super) fn shorten_for_message(text: &str) -> String {
    text.chars().take(SHOWN_CHARS).flat_map(char::escape_debug).collect()
}
