//! The values of cells as text.

use std::borrow::Cow;
use std::ops::Range;

use calamine::{Cell, Data, DataRef};

use crate::formats::CellKind;
use crate::values::number::float_to_text;

/// A rectangle of cells with one text. Only ods has blocks of more than one cell. Rows and columns count from 0.
pub(super) struct CellBlock<'a> {
    pub(super) rows: Range<u32>,
    pub(super) columns: Range<u32>,
    pub(super) text: Cow<'a, str>,
    pub(super) kind: CellKind,
}

impl<'a> CellBlock<'a> {
    fn new(row: u32, column: u32, text: Cow<'a, str>, kind: CellKind) -> Self {
        Self {
            rows: row..row.saturating_add(1),
            columns: column..column.saturating_add(1),
            text,
            kind,
        }
    }

    pub(super) fn from_value(row: u32, column: u32, value: &Data) -> Self {
        let is_number = matches!(value, Data::Float(_) | Data::Int(_));
        let kind = if is_number { CellKind::Number } else { CellKind::Text };
        Self::new(row, column, value_to_text(value).into(), kind)
    }

    pub(super) fn from_cell(cell: &Cell<DataRef<'a>>) -> Self {
        let (row, column) = cell.get_position();
        match cell.get_value() {
            DataRef::SharedString(text) => {
                Self::new(row, column, Cow::Borrowed(*text), CellKind::Text)
            }
            other => Self::from_value(row, column, &other.clone().into()),
        }
    }

    pub(super) fn to_borrowed(&self) -> CellBlock<'_> {
        let text = Cow::Borrowed(self.text.as_ref());
        CellBlock { rows: self.rows.clone(), columns: self.columns.clone(), text, kind: self.kind }
    }
}

fn value_to_text(value: &Data) -> String {
    match value {
        Data::Error(_) => String::new(),
        Data::Float(number) => float_to_text(*number),
        Data::DateTime(time) if time.is_duration() || time.as_f64() < 1.0 => {
            seconds_to_clock(time.as_f64() * 86_400.0)
        }
        Data::DateTime(time) => {
            let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
            format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}")
        }
        other => other.to_string(),
    }
}

/// Writes a time of day or a duration, such as `14:30:00.000` or `36:00:00.000`.
pub(super) fn seconds_to_clock(seconds: f64) -> String {
    let sign = if seconds < 0.0 { "-" } else { "" };
    let millis = (seconds.abs() * 1e3).round() as u64;
    let hour = millis / 3_600_000;
    let minute = millis / 60_000 % 60;
    let second = millis / 1000 % 60;
    format!("{sign}{hour:02}:{minute:02}:{second:02}.{:03}", millis % 1000)
}
