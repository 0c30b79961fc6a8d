//! Files of items.

mod categories;
mod fields;
mod variants;

pub use variants::VariantIndex;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;

use csv::StringRecord;
use serde::Serialize;

use self::variants::ProductGroups;
use crate::ColumnRole::*;
use crate::columns::{ColumnMap, FileContent, fold_name};
use crate::formats::{ColumnNaming, Table};
use crate::values::date_survey::{DateSurvey, TimeRules};
use crate::values::id::IdParser;
use crate::values::time::parse_time;
use crate::{Interpretation, ReadError, ReadOptions, ReadSummary, RowReport};

/// One item, with the fields of `PUT /v1/items`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ItemRow {
    /// The first line of its row, from 1.
    pub line: u64,
    /// The id.
    pub item: String,
    /// The title as plain text.
    pub title: String,
    /// The categories.
    pub category: Vec<String>,
    /// False for a draft, and for an item that is hidden or sold out.
    pub available: bool,
    /// The lowest age, in years.
    pub min_age: u32,
    /// The author or the brand.
    pub creator: Option<String>,
    /// The code of the language.
    pub language: Option<String>,
    /// The country of origin, as it is written.
    pub origin: Option<String>,
    /// The time of publication in RFC 3339.
    pub published_at: Option<String>,
    /// The end of the offer in RFC 3339.
    pub expires_at: Option<String>,
    /// The places where the item may not be shown, as they are written.
    pub barred_in: Vec<String>,
    /// The sensitive attributes that an interest in the item reveals.
    pub sensitive: Vec<String>,
    /// The vector.
    pub vector: Vec<f32>,
    /// The fields below `attributes`.
    pub attributes: BTreeMap<String, String>,
    /// The position in the editorial list.
    pub editorial_rank: Option<u32>,
}

/// A table of items with the meanings of its columns.
struct ItemLayout {
    table: Table,
    columns: ColumnMap,
    ids: IdParser,
}

/// A file of items that was checked to its end.
pub struct ItemFile {
    layout: ItemLayout,
    groups: ProductGroups,
    times: TimeRules,
    row_count: u64,
    notes: Vec<String>,
}

impl ItemLayout {
    fn open(path: &Path, options: &ReadOptions) -> Result<Self, ReadError> {
        let table = Table::open(path, FileContent::Items, options)?;
        let mut columns = ColumnMap::recognize(&table, FileContent::Items, &options.columns)?;
        columns.require_role(&table, Item, "name it with --column item=NAME")?;
        // An upload replaces items. The wrong file would wipe their titles and categories.
        let is_chosen = |role| options.columns.iter().any(|choice| choice.role == role);
        let as_events = ColumnMap::recognize(&table, FileContent::Events, &[])?;
        if table.naming != ColumnNaming::Numbers
            && as_events.has_role(Person)
            && as_events.has_role(Item)
            && !is_chosen(Item)
        {
            return Err(ReadError::EventsAsItems {
                column: as_events.name_of(&table, Person).to_owned(),
            });
        }
        if !(is_chosen(Title) || columns.has_role(Category) || columns.has_role(Vector)) {
            columns.require_role(&table, Title, "name it with --column title=NAME, or store items without titles with --column title=")?;
        }
        // A product with variants has no pieces of its own, so the shop's verdict beats the count.
        let is_verdict = |column: &usize| {
            ["instock", "isinstock", "stockstatus"]
                .contains(&fold_name(table.column_name(*column)).as_str())
        };
        if !is_chosen(Stock) && columns.columns_of(Available).iter().any(is_verdict) {
            columns.remove_role(Stock);
        }
        Ok(Self { ids: IdParser::new(&table, &columns, Item, false), table, columns })
    }
}

impl ItemFile {
    /// Opens a file, and reads it once to join variants with their products. The path `-` is standard input.
    ///
    /// # Errors
    /// [`ReadError`] if the file is damaged, holds no items, or can be read in two ways.
    pub fn open(path: &Path, options: &ReadOptions) -> Result<Self, ReadError> {
        let layout = ItemLayout::open(path, options)?;
        let (mut groups, mut dates, mut row_count) =
            (ProductGroups::default(), DateSurvey::default(), 0);
        let mut notes = Vec::from_iter(layout.ids.to_note());
        notes.extend(layout.table.scan_rows(&mut |line, cells| {
            row_count += 1;
            if let Ok(cells) = cells
                && let Ok(facts) = layout.read_facts(row_count, cells)
            {
                groups.add_row(facts);
                let texts =
                    [PublishedAt, ExpiresAt].map(|role| layout.columns.read_value(cells, role));
                texts
                    .into_iter()
                    .flatten()
                    .filter_map(parse_time)
                    .for_each(|time| dates.add_time(line, time));
            }
            ControlFlow::Continue(())
        })?);
        groups.join_variants();
        if !layout.columns.has_role(Title) {
            notes.push("No column has a title, so the items get none.".to_owned());
        }
        let date_role = if layout.columns.has_role(PublishedAt) { PublishedAt } else { ExpiresAt };
        let times = dates.decide_rules(
            layout.columns.name_of(&layout.table, date_role),
            options,
            &mut notes,
        )?;
        Ok(Self { layout, groups, times, row_count, notes })
    }

    /// Returns the way in which the file is read.
    #[must_use]
    pub fn interpretation(&self) -> Interpretation {
        self.layout.columns.to_interpretation(&self.layout.table, self.notes.clone(), |name| {
            name.starts_with(fields::ATTRIBUTE_PREFIX)
        })
    }

    /// Returns the number of rows, good and bad.
    #[must_use]
    pub fn row_count(&self) -> u64 {
        self.row_count
    }

    /// Adds the file's SKUs to `index`. They replace those of earlier files.
    pub fn update_variants(&self, index: &mut VariantIndex) {
        self.groups.update_index(index);
    }

    /// Calls `visit` with each item, in the order of the file, until it breaks.
    ///
    /// # Errors
    /// [`ReadError`] if the file can no longer be read.
    pub fn read_items(
        &self,
        mut visit: impl FnMut(ItemRow) -> ControlFlow<()>,
    ) -> Result<ReadSummary, ReadError> {
        let (mut summary, mut remarks, mut number) =
            (ReadSummary::default(), RowReport::default(), 0);
        self.layout.table.scan_rows(&mut |line, cells| {
            number += 1;
            match cells
                .map_err(str::to_owned)
                .and_then(|cells| self.convert_row(number, line, cells, &mut remarks))
            {
                Ok(Some(item)) => {
                    summary.items += 1;
                    return visit(item);
                }
                Ok(None) => {
                    remarks.add_row(line, "a variant or a picture, joined with its product")
                }
                Err(reason) => summary.reported.add_row(line, &reason),
            }
            ControlFlow::Continue(())
        })?;
        Ok(ReadSummary { notes: remarks.to_sentences(), ..summary })
    }

    /// Returns `None` for a variant.
    fn convert_row(
        &self,
        number: u64,
        line: u64,
        cells: &StringRecord,
        remarks: &mut RowReport,
    ) -> Result<Option<ItemRow>, String> {
        let facts = self.layout.read_facts(number, cells)?;
        if let Some(parent) = &facts.parent {
            self.groups.find_parent(parent).ok_or(
                "a variant whose product is not in the file; export both, or add --column parent=",
            )?;
            return Ok(None);
        }
        let group =
            self.groups.find_group(&facts.id).ok_or("the file changed while it was read")?;
        if group.main_row != number {
            let is_variant =
                !facts.skus.is_empty() || (!facts.has_title && self.layout.columns.has_role(Title));
            return if is_variant {
                Ok(None)
            } else {
                Err("an earlier row has the same item id, and that one counts".to_owned())
            };
        }
        let item = self.layout.read_item(line, facts.id, cells, &self.times, remarks)?;
        let available = item.available && group.is_in_stock != Some(false);
        if !available {
            remarks.add_row(line, "a draft, hidden or sold out, so it is not recommended");
        }
        Ok(Some(ItemRow { available, ..item }))
    }
}
