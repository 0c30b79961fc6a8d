//! The facts that a caller knows better than the file shows them.

use std::fs::File;
use std::sync::Arc;

use encoding_rs::Encoding;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::{AttributeChoice, ColumnChoice, ColumnRole, DateOrder, ReadProgress, RemoteFile};

/// The options for files of events and of items. By default the file decides.
#[derive(Debug, Clone, Default)]
pub struct ReadOptions {
    /// The columns that the caller names.
    pub columns: Vec<ColumnChoice>,
    /// The columns of a file of items that become attributes.
    pub attributes: Vec<AttributeChoice>,
    /// Whether the first row of a table is data for certain.
    pub has_no_header: bool,
    /// The sheet of a workbook.
    pub sheet: Option<String>,
    /// The encoding of a text without a byte order mark.
    pub encoding: Option<&'static Encoding>,
    /// The order of day and month.
    pub date_order: Option<DateOrder>,
    /// The zone of times that name none. The default is UTC.
    pub time_zone: Option<TimeZone>,
    /// The time at which a sale must hold. The default is the present.
    pub now: Option<Timestamp>,
    /// The copy of a feed. It is read in place of the path.
    pub download: Option<Arc<File>>,
    /// The file of an upload. It is read in place of the path.
    pub remote: Option<RemoteFile>,
    /// The counter that shows how far the reader is.
    pub progress: ReadProgress,
}

impl ReadOptions {
    /// Returns whether the caller named the column of a role, or said that it has none.
    pub(crate) fn is_chosen(&self, role: ColumnRole) -> bool {
        self.columns.iter().any(|choice| choice.role == role)
    }
}
