//! Reads events and items from the files that other programs write.
//!
//! [`EventFile`] and [`ItemFile`] read a file to its end before they give out a row. So a damaged or ambiguous file is
//! refused before anything is stored. Each assumption is in the [`Interpretation`], each lost row in the
//! [`ReadSummary`].
//!
//! | module | job |
//! |---|---|
//! | [`text`] | compression, encodings, line ends, quotes |
//! | `feed` | the bounded copy of a download |
//! | `formats` | CSV, JSON, XML, spreadsheets and Parquet as one kind of table |
//! | `columns` | the meaning of each column |
//! | `values` | ids, times, kinds, numbers and flags |
//! | `events`, `items` | rows as events and items |

mod columns;
mod error;
mod events;
mod feed;
mod formats;
mod items;
mod options;
mod people;
mod progress;
mod report;
pub mod text;
mod values;

pub use columns::{ColumnChoice, ColumnRole, FileContent, Interpretation};
pub use error::ReadError;
pub use events::{EventFile, EventInput, EventOptions, EventRow, FormerIdentity, RatingScale};
pub use feed::{FeedError, FeedLimits};
pub use formats::{FilePreview, RemoteFile, SmallTable};
pub use items::{
    AttributeChoice, ItemFile, ItemRow, ItemValue, REGULAR_PRICE, SkuRow, VariantIndex,
};
pub use options::ReadOptions;
pub use people::PeopleFile;
pub use progress::ReadProgress;
pub use report::{ReadSummary, RowGroup, RowReport};
pub use values::currency::parse_currency;
pub use values::fee::FeeDetector;
pub use values::kind::KindChoice;
pub use values::time::DateOrder;
pub use values::words::parse_age_band;

#[cfg(test)]
mod tests;
