//! Shows every format as one table: named columns, and rows of text.

mod cells;
mod delimited;
mod encoding;
mod feed_fields;
mod header;
mod input;
mod json;
mod json_splitter;
mod namespaces;
mod nested;
#[cfg(feature = "parquet")]
mod parquet;
mod preview;
mod remote;
mod small_table;
mod workbook;
mod xml;

use std::ops::ControlFlow;
use std::path::Path;

use csv::StringRecord;

pub(crate) use self::cells::{CellKind, RowCells};
use self::input::InputFile;
use self::nested::open_nested;
pub use self::preview::FilePreview;
pub use self::remote::RemoteFile;
pub use self::small_table::SmallTable;
use crate::columns::FileContent;
use crate::text::Container;
use crate::{ReadError, ReadOptions, ReadProgress};

/// The character between the values of a cell that holds a list.
pub(crate) const LIST_SEPARATOR: char = '\u{1f}';
/// The column with the whole JSON of an item as `GET /v1/items` writes it.
pub(crate) const LISTING_COLUMN: &str = "$json";
/// The column that says which of a list of attributes a shop shows, as in `false:Margin`.
pub(crate) const MARKS_COLUMN: &str = "attributes.$marks";
/// The column with the whole JSON of a line of `bailiwick export events`.
pub(crate) const EXPORT_COLUMN: &str = "$export";
/// The column of the restrictions of Media RSS that are not understood.
pub(crate) const UNREAD_RESTRICTION: &str = "media:restriction";
const NO_ITEMS: &str = "a list of users or orders, and not of items: export the items";
/// The number of rows whose values help to recognise the columns.
const SAMPLE_ROWS: usize = 1000;
const SAMPLE_BYTES_MAX: usize = 16 << 20;

/// A function that takes the line of a row, and its cells or the reason why it has none.
pub(crate) type RowVisitor<'a> =
    &'a mut dyn FnMut(u64, Result<&RowCells<'_>, &str>) -> ControlFlow<()>;

/// A format that can pass over its rows any number of times.
trait RowSource: Send {
    /// Returns the first line that was read as Windows-1252.
    fn scan_rows(&self, visit: RowVisitor<'_>) -> Result<Option<u64>, ReadError>;
}

/// The origin of the names of columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnNaming {
    Header,
    /// The file has no header. The names are `1`, `2` and so on.
    Numbers,
    /// The names are paths into nested records, such as `properties.sku`.
    Paths,
}

/// An open file of any format.
pub(crate) struct Table {
    /// The description of the format.
    pub(crate) format: String,
    pub(crate) names: StringRecord,
    pub(crate) naming: ColumnNaming,
    /// The first rows.
    pub(crate) sample: Vec<StringRecord>,
    source: Box<dyn RowSource>,
    progress: ReadProgress,
}

impl Table {
    fn new(
        format: String,
        names: StringRecord,
        naming: ColumnNaming,
        source: impl RowSource + 'static,
    ) -> Self {
        Self {
            format,
            names,
            naming,
            sample: Vec::new(),
            source: Box::new(source),
            progress: ReadProgress::default(),
        }
    }

    pub(crate) fn open(
        path: &Path,
        content: FileContent,
        options: &ReadOptions,
    ) -> Result<Self, ReadError> {
        let (input, container) = InputFile::open(path, options)?;
        let table = match container {
            Container::Text => open_text(input, content, options)?,
            Container::Workbook => workbook::open_sheet(&input, content, options)?,
            #[cfg(feature = "parquet")]
            Container::Parquet => open_nested(parquet::ParquetRecords(input), content, options)?,
            #[cfg(not(feature = "parquet"))]
            Container::Parquet => {
                return Err(ReadError::UnsupportedFormat(
                    "Parquet, which this build does not read: build with `--features parquet`, or export CSV",
                ));
            }
        };
        Ok(Self { sample: table.read_sample()?, progress: options.progress.clone(), ..table })
    }

    /// Passes over the rows. Returns a note if the encoding was a guess.
    pub(crate) fn scan_rows(&self, visit: RowVisitor<'_>) -> Result<Option<String>, ReadError> {
        let mut rows = 0;
        let legacy_line = self.source.scan_rows(&mut |line, cells| {
            rows += 1;
            self.progress.set_row_count(rows);
            let is_header = self.naming == ColumnNaming::Header
                && cells.is_ok_and(|cells| cells.iter().map(str::trim).eq(&self.names));
            visit(line, if is_header { Err("the header again") } else { cells })
        })?;
        Ok(legacy_line.map(|line| format!("Line {line} is not UTF-8. Such text is read as Windows-1252; --encoding names another encoding.")))
    }

    fn read_sample(&self) -> Result<Vec<StringRecord>, ReadError> {
        let mut sample = Vec::new();
        let mut bytes = 0;
        let mut has_rows = false;
        self.scan_rows(&mut |_, cells| {
            has_rows = true;
            bytes +=
                cells.map_or(0, |cells| cells.as_slice().len() + cells.len() * size_of::<usize>());
            sample.extend(cells.map(|cells| cells.iter().collect::<StringRecord>()));
            continue_if(sample.len() < SAMPLE_ROWS && bytes < SAMPLE_BYTES_MAX)
        })?;
        if has_rows { Ok(sample) } else { Err(ReadError::NoRows) }
    }

    /// Returns the values of a column in the first rows, without the missing ones.
    pub(crate) fn sample_values(&self, column: usize) -> impl Iterator<Item = &str> {
        self.sample
            .iter()
            .filter_map(move |cells| crate::values::text::present_value(cells.get(column)?))
    }

    pub(crate) fn has_whole_sample(&self) -> bool {
        self.sample.len() < SAMPLE_ROWS
    }

    pub(crate) fn column_name(&self, column: usize) -> &str {
        self.names.get(column).unwrap_or_default()
    }

    /// Lists the columns for an error message.
    pub(crate) fn list_columns(&self) -> String {
        match self.naming {
            ColumnNaming::Numbers => format!("no header, columns 1 to {}", self.names.len()),
            _ => list_names(self.names.iter(), 60),
        }
    }
}

/// Joins up to `count_max` names, and counts the rest.
pub(crate) fn list_names<'a>(names: impl Iterator<Item = &'a str>, count_max: usize) -> String {
    let mut names = names.filter(|name| !name.is_empty());
    let shorten = |name: &str| name.chars().filter(|c| !c.is_control()).take(60).collect();
    let shown: Vec<String> = names.by_ref().take(count_max).map(shorten).collect();
    match names.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

fn continue_if(condition: bool) -> ControlFlow<()> {
    if condition { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
}

fn open_text(
    input: InputFile,
    content: FileContent,
    options: &ReadOptions,
) -> Result<Table, ReadError> {
    let head = input.read_head()?;
    let first = head.first().ok_or(ReadError::NoRows)?.text.trim_start();
    let start = || head.iter().flat_map(|line| line.text.chars()).take(1000);
    if start().filter(|c| c.is_ascii_control() && !matches!(c, '\t' | '\0' | '\u{1b}')).count() * 20
        > start().count()
    {
        return Err(ReadError::UnsupportedFormat("no text: export the data as CSV or JSON"));
    }
    encoding::check_encoding(&input, &head, content)?;
    if first.starts_with('<') {
        open_nested(xml::XmlRecords::open(input, content)?, content, options)
    } else if json::is_json(&head) {
        open_nested(json::JsonRecords::open(input, &head, content)?, content, options)
    } else {
        delimited::open_delimited(input, &head, content, options)
    }
}
