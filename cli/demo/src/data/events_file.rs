//! Any file of events, read as `bailiwick import events` reads it.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;

use bailiwick_core::ids::{ItemId, Subject};
use bailiwick_core::limits;
use bailiwick_import::{
    ColumnChoice, ColumnRole, EventFile, EventOptions, EventRow, RatingScale, ReadError,
    ReadOptions,
};
use bailiwick_proto::v1;

use super::table::is_same_name;
use super::title::replace_control_chars;
use super::{DataError, Dataset};
use crate::data::synthetic_users::SyntheticUserRule;

/// The largest number of rows in a file.
const ROWS_MAX: usize = 10_000_000;
const EDITORIAL_LENGTH: usize = 60;

pub(super) fn load(path: &Path) -> Result<Dataset, DataError> {
    let file = path.display().to_string();
    let read_error = |source| DataError::Unreadable { file: file.clone(), source };
    let mut notes = Vec::new();
    let events = open_file(path, &mut notes).map_err(read_error)?;
    if events.row_count() > ROWS_MAX as u64 {
        return Err(DataError::TooManyRows { file, max: ROWS_MAX });
    }
    let mut builder =
        DatasetBuilder::new(&path.file_name().unwrap_or(path.as_os_str()).to_string_lossy())?;
    let mut invalid = bailiwick_import::RowReport::default();
    let summary = events.read_events(|row| {
        let line = row.line;
        if let Err(error) = builder.add_row(row) {
            invalid.add_row(line, &error.to_string());
        }
        ControlFlow::Continue(())
    });
    let mut summary = summary.map_err(read_error)?;
    summary.reported.add_report(invalid);
    let reported = summary.reported.to_sentences();
    if builder.dataset.events.is_empty() {
        let reason = reported.into_iter().chain(summary.notes).next().unwrap_or_default();
        return Err(DataError::NoEvents { file, reason });
    }
    let interpretation = events.interpretation();
    let columns: Vec<_> = interpretation
        .columns
        .iter()
        .map(|(role, name)| format!("{} is `{name}`", role.as_str()))
        .collect();
    notes.push(columns.join(", "));
    // The advice after an assumption names flags that only `import` has.
    notes.extend(
        interpretation.notes.iter().filter_map(|note| note.split(" --").next()).map(str::to_owned),
    );
    notes.extend(summary.notes);
    notes.extend(reported.iter().map(|rows| format!("left out, {rows}")));
    builder.dataset.read_notes = notes.iter().map(|note| format!("{file}: {note}")).collect();
    builder.dataset.fill_editorial_by_popularity(EDITORIAL_LENGTH);
    Ok(builder.dataset)
}

/// Opens a file. One with the columns `user` and `item` is taken literally, and loads despite a doubtful further column.
fn open_file(path: &Path, notes: &mut Vec<String>) -> Result<EventFile, ReadError> {
    let choose = |role, column: &str| ColumnChoice { role, column: column.to_owned() };
    let made_up =
        [ColumnRole::Home, ColumnRole::Age, ColumnRole::Consent].map(|role| choose(role, ""));
    let recognized = ReadOptions { columns: made_up.into(), ..ReadOptions::default() };
    let mut read = recognized.clone();
    let mut options = EventOptions { is_literal: true, ..EventOptions::default() };
    read.columns.extend([choose(ColumnRole::Person, "user"), choose(ColumnRole::Item, "item")]);
    loop {
        let (role, column) = match EventFile::open(path, &read, options.clone()) {
            // Each of the two doubtful columns is dropped once at most.
            Err(error) if notes.len() >= 2 => return Err(error),
            Err(ReadError::UnknownColumn { .. }) => {
                return EventFile::open(path, &recognized, EventOptions::default());
            }
            Err(ReadError::UnknownScale { column, .. }) if !is_same_name(&column, "value") => {
                (ColumnRole::Rating, column)
            }
            Err(ReadError::UnknownScale { is_mostly_stars: true, .. }) => {
                options.scale = Some(RatingScale::STARS);
                continue;
            }
            Err(ReadError::AmbiguousDates { column, .. }) => (ColumnRole::Time, column),
            result => return result,
        };
        notes.push(format!(
            "`{column}` can be read in several ways; `bailiwick import events` lets you choose"
        ));
        read.columns.push(choose(role, ""));
    }
}

/// A data set that is built row by row.
struct DatasetBuilder {
    rule: SyntheticUserRule,
    dataset: Dataset,
    user_indices: BTreeMap<String, usize>,
    item_indices: BTreeMap<String, usize>,
    last_line: u64,
}

impl DatasetBuilder {
    fn new(name: &str) -> Result<Self, DataError> {
        let dataset = Dataset {
            name: format!("events of {name}"),
            credit: "",
            synthetic_notes: vec![
                "Homes, ages, consents and switches of the people are made up. `bailiwick import events` takes real ones.",
                "The editorial list is made up: it has the items that most people took.",
            ],
            ..Dataset::default()
        };
        let user_indices = BTreeMap::new();
        let item_indices = BTreeMap::new();
        Ok(Self {
            rule: SyntheticUserRule::read()?,
            dataset,
            user_indices,
            item_indices,
            last_line: 0,
        })
    }

    /// Adds an event, with its user and item if they are new. A row with an error adds nothing.
    fn add_row(&mut self, row: EventRow) -> Result<(), Box<dyn std::error::Error>> {
        let EventRow { line, person, item, kind, value, at, title, .. } = row;
        ItemId::new(item.as_str())?;
        let user = match self.user_indices.get(&person) {
            Some(index) => *index,
            None => {
                self.dataset.users.push(self.rule.generate_user(
                    &person,
                    Subject::new(person.clone())?,
                    None,
                )?);
                *self.user_indices.entry(person).or_insert(self.dataset.users.len() - 1)
            }
        };
        self.upsert_item(&item, title.as_deref().unwrap_or_default());
        // The line makes the id unique, since a user may do the same thing to the same item twice.
        let id = if std::mem::replace(&mut self.last_line, line) == line {
            format!("line-{line}-{}", self.dataset.events.len())
        } else {
            format!("line-{line}")
        };
        self.dataset.events.push((
            user,
            v1::Event { id, item, kind: kind.to_owned(), value, at, ..v1::Event::default() },
        ));
        Ok(())
    }

    /// Adds an item, or gives a known one the new title. An item without a title shows its id.
    fn upsert_item(&mut self, id: &str, title: &str) {
        let items = &mut self.dataset.items;
        let index = *self.item_indices.entry(id.to_owned()).or_insert_with(|| {
            items.push(v1::Item {
                item: id.to_owned(),
                title: id.to_owned(),
                ..v1::Item::default()
            });
            items.len() - 1
        });
        let mut title = replace_control_chars(title);
        title.truncate(title.floor_char_boundary(limits::TITLE_BYTES_MAX));
        if let Some(item) = items.get_mut(index)
            && !title.is_empty()
        {
            item.title = title;
        }
    }
}
