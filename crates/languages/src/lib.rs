//! The texts that shoppers read: the row, its reasons, *My data*, the letter and the certificate.
//!
//! Each language has one flat JSON file in `texts/`. A key is `section.name`, and a placeholder is `{name}`. A text
//! with a count has one key for each plural category of its language, as in i18next: `data.more_one`, `data.more_other`.
//!
//! | module | job |
//! |---|---|
//! | `language` | the table of languages, and the choice of one for a reader |
//! | `catalog` | the texts of one language, with the shop's replacements |
//! | `plural`, `placeholders` | the two parts of a text that vary |
//! | `replacement` | the check of a shop's own text |

mod catalog;
mod language;
mod placeholders;
mod plural;
mod replacement;
#[cfg(test)]
mod tests;

pub use catalog::{TextCatalog, is_reason_key, is_reason_with_title};
pub use language::Language;
pub use placeholders::fill_placeholders;
pub use replacement::{ReplacementError, check_replacement};
