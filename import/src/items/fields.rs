//! Reads the fields of an item from its row.
//!
//! A field that limits who sees the item must be understood, or the row is reported. Other fields are left out with a
//! remark.

use csv::StringRecord;

use super::categories::split_categories;
use super::variants::RowFacts;
use super::{ItemLayout, ItemRow};
use crate::ColumnRole::{self, *};
use crate::RowReport;
use crate::formats::LIST_SEPARATOR;
use crate::values::date_survey::TimeRules;
use crate::values::id::unwrap_id;
use crate::values::number::{is_positive_count, parse_number};
use crate::values::text::{fold_text, has_word, present_value, to_plain_text};
use crate::values::time::{parse_time, parse_year};
use crate::values::words::{parse_availability, parse_flag, parse_language};

/// The start of the names of columns that become attributes.
pub(super) const ATTRIBUTE_PREFIX: &str = "attributes.";

impl ItemLayout {
    fn read_values<'a>(
        &self,
        cells: &'a StringRecord,
        role: ColumnRole,
    ) -> impl Iterator<Item = &'a str> {
        self.columns
            .read_cells(cells, role)
            .flat_map(|cell| cell.split(LIST_SEPARATOR))
            .filter_map(present_value)
    }

    /// Returns the values of a role, each with the name of its column.
    fn read_named_values<'a>(
        &'a self,
        cells: &'a StringRecord,
        role: ColumnRole,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.columns.columns_of(role).iter().filter_map(|column| {
            Some((present_value(cells.get(*column)?)?, self.table.column_name(*column)))
        })
    }

    pub(super) fn read_facts(&self, number: u64, cells: &StringRecord) -> Result<RowFacts, String> {
        let has_title = self.columns.read_cells(cells, Title).next().is_some();
        let id = self.ids.parse_id(self.columns.read_value(cells, Item))?;
        if !has_title && crate::values::words::is_sum_label(id) {
            return Err("a sum, not an item".to_owned());
        }
        let parent = self
            .columns
            .read_value(cells, Parent)
            .and_then(unwrap_id)
            .filter(|parent| ![id, "0"].contains(parent));
        let has_backorders = self.read_values(cells, Backorder).any(|text| {
            parse_flag(text) == Some(true) || has_word("continue notify", &fold_text(text))
        });
        let has_pieces = |text| is_positive_count(text).or_else(|| parse_availability(text));
        let is_in_stock = self
            .read_values(cells, Stock)
            .filter_map(has_pieces)
            .max()
            .map(|has_pieces| has_pieces || has_backorders);
        let is_in_stock = if parent.is_some() {
            Some(self.is_on_offer(cells)? && is_in_stock != Some(false))
        } else {
            is_in_stock
        };
        let skus = self.read_values(cells, Sku).filter_map(unwrap_id).map(str::to_owned).collect();
        Ok(RowFacts {
            number,
            id: id.to_owned(),
            parent: parent.map(str::to_owned),
            skus,
            has_title,
            is_in_stock,
        })
    }

    fn is_on_offer(&self, cells: &StringRecord) -> Result<bool, String> {
        let problem = |name: &str| format!("`{name}` is not understood; write true or false");
        let mut is_on_offer = true;
        for (text, name) in self.read_named_values(cells, Available) {
            // Magento writes 2 for a product that is switched off.
            let is_off = text == "2" && has_word("productonline status", &fold_text(name));
            is_on_offer &= parse_availability(text).ok_or_else(|| problem(name))? && !is_off;
        }
        for (text, name) in self.read_named_values(cells, Hidden) {
            is_on_offer &= !parse_flag(text).ok_or_else(|| problem(name))?;
        }
        Ok(is_on_offer)
    }

    fn parse_field<T>(
        &self,
        cells: &StringRecord,
        role: ColumnRole,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let field = self.read_named_values(cells, role).next();
        field
            .map(|(text, name)| {
                parse(text)
                    .ok_or_else(|| format!("`{name}` is not understood as {}", role.as_str()))
            })
            .transpose()
    }

    pub(super) fn read_item(
        &self,
        line: u64,
        item: String,
        cells: &StringRecord,
        times: &TimeRules,
        remarks: &mut RowReport,
    ) -> Result<ItemRow, String> {
        let parse_instant = |text: &str| {
            Some(times.resolve_time(parse_year(text).or_else(|| parse_time(text))?)?.to_string())
        };
        let parse_whole = |text: &str| {
            parse_number(text.trim_start_matches(char::is_alphabetic).trim_end_matches('+'))
                .filter(|number| *number >= 0.0 && number.fract() == 0.0)
                .map(|number| number as u32)
        };
        let mut or_remark = |field: Result<Option<String>, String>| {
            field
                .inspect_err(|reason| remarks.add_row(line, &format!("{reason}, and is left out")))
                .unwrap_or_default()
        };
        let adult_age =
            if self.parse_field(cells, Adult, parse_flag)? == Some(true) { 18 } else { 0 };
        let mut categories = self
            .read_named_values(cells, Category)
            .map(|(text, name)| split_categories(text, name));
        let attributes = self.table.names.iter().zip(cells).filter(|(_, cell)| !cell.is_empty());
        let attributes = attributes.filter_map(|(name, cell)| {
            Some((
                name.strip_prefix(ATTRIBUTE_PREFIX)?.to_owned(),
                cell.replace(LIST_SEPARATOR, ", "),
            ))
        });
        let title = self
            .columns
            .read_cells(cells, Title)
            .next()
            .and_then(|cell| cell.split(LIST_SEPARATOR).next());
        Ok(ItemRow {
            line,
            item,
            title: title.map(to_plain_text).unwrap_or_default(),
            category: categories.find(|list| !list.is_empty()).unwrap_or_default(),
            available: self.is_on_offer(cells)?,
            min_age: self.parse_field(cells, MinAge, parse_whole)?.unwrap_or(0).max(adult_age),
            expires_at: self.parse_field(cells, ExpiresAt, parse_instant)?,
            sensitive: self
                .read_values(cells, Sensitive)
                .flat_map(split_list)
                .filter(|text| !is_denial(text))
                .map(str::to_owned)
                .collect(),
            barred_in: self
                .read_values(cells, BarredIn)
                .flat_map(split_list)
                .map(str::to_owned)
                .collect(),
            vector: self.parse_field(cells, Vector, parse_vector)?.unwrap_or_default(),
            editorial_rank: self.parse_field(cells, EditorialRank, parse_whole)?,
            creator: self
                .read_values(cells, Creator)
                .map(to_plain_text)
                .find(|name| !name.is_empty()),
            language: or_remark(self.parse_field(cells, Language, parse_language)),
            origin: self.read_values(cells, Origin).next().map(str::to_owned),
            published_at: or_remark(self.parse_field(cells, PublishedAt, parse_instant)),
            attributes: attributes.collect(),
        })
    }
}

fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split([LIST_SEPARATOR, ',', ';', '|', '[', ']', '"', '\''])
        .map(str::trim)
        .filter(|part| !part.is_empty())
}

fn parse_vector(text: &str) -> Option<Vec<f32>> {
    split_list(text)
        .flat_map(str::split_whitespace)
        .map(|part| part.parse().ok().filter(|number: &f32| number.is_finite()))
        .collect()
}

/// Returns whether a cell says that its list is empty.
fn is_denial(text: &str) -> bool {
    ["no", "none", "false", "0"].iter().any(|word| text.eq_ignore_ascii_case(word))
}
