//! Lets the values decide where the names in a file of events allow several readings.

use std::collections::BTreeMap;

use super::ColumnRole::{self, *};
use super::names::ColumnName;
use super::vocabulary::{EVENT_NAMES, NamePattern};
use super::{ColumnMap, FileContent, VAGUE_TOTALS, fold_name};
use crate::formats::{ColumnNaming, Table};
use crate::values::kind::parse_action;
use crate::values::text::{fold_text, has_word, present_value};
use crate::{ReadError, ReadOptions};

/// Parts of the names of ids that stand for a browser or a company as often as for a person.
const WEAK_PEOPLE: &str = "visitor client profile contact account distinct token external";
/// Parts of the names of ids that stand for the buyer.
const BUYERS: &str = "cust buyer shopper kunde klant";

/// The names of an analytics tool's own ids of people, each with those of the ids that it got from the app.
const TOOL_IDS: [(&str, &str); 3] = [
    ("person personid personuuid", "distinctid"),
    ("profileid", "externalid profileexternalid"),
    ("userid", "externaluserid"),
];

/// Returns the column with the app's ids of people, if the column `name` has those of a tool.
fn find_app_ids(table: &Table, name: &str) -> Option<usize> {
    let (_, app_names) = TOOL_IDS.iter().find(|(own, _)| has_word(own, &fold_text(name)))?;
    (0..table.names.len()).find(|column| {
        ColumnName::new(table.column_name(*column), FileContent::Events).is_one_of(app_names)
            && table.sample_values(*column).next().is_some()
    })
}

/// Returns the values of two columns in the first rows.
fn list_pairs(
    table: &Table,
    one: usize,
    other: usize,
) -> impl Iterator<Item = (Option<&str>, Option<&str>)> {
    table.sample.iter().map(move |cells| {
        (cells.get(one).and_then(present_value), cells.get(other).and_then(present_value))
    })
}

/// Returns how often a value of `key` repeats, or `None` if one has several values of `column`.
pub(super) fn count_agreeing_repeats(table: &Table, key: usize, column: usize) -> Option<usize> {
    let mut values = BTreeMap::new();
    let mut rows = 0;
    for (key, value) in list_pairs(table, key, column).filter_map(|(key, value)| key.zip(value)) {
        rows += 1;
        if *values.entry(key).or_insert(value) != value {
            return None;
        }
    }
    Some(rows - values.len())
}

/// Returns the names of a role in files of events.
pub(super) fn find_patterns(role: ColumnRole) -> &'static [NamePattern] {
    EVENT_NAMES.iter().find(|(own, _)| *own == role).map_or(&[], |(_, patterns)| patterns)
}

pub(super) fn has_part(parts: &str, name: &str) -> bool {
    let name = fold_text(name);
    parts.split(' ').any(|part| name.contains(part))
}

impl ColumnMap {
    /// Lets the app's ids name the people in place of a tool's own. Returns the column of the tool's ids.
    pub(crate) fn replace_tool_ids(
        &mut self,
        table: &Table,
        options: &ReadOptions,
        notes: &mut Vec<String>,
    ) -> Option<usize> {
        let tool_ids = *self.columns_of(Person).first().filter(|_| !options.is_chosen(Person))?;
        let name = table.column_name(tool_ids);
        let app_ids = find_app_ids(table, name)?;
        notes.push(format!(
            "`{name}` is the exporting tool's own id, so `{}` names the person. Events that release 0.4 has imported stay under `{name}`.",
            table.column_name(app_ids)
        ));
        self.reassign_column(app_ids, Person);
        Some(tool_ids)
    }

    /// Checks the column of people against its rivals. In a shop's orders, `user_id` can be the cashier.
    pub(crate) fn settle_person(
        &mut self,
        table: &Table,
        options: &ReadOptions,
        notes: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        if options.is_chosen(Person) {
            return Ok(());
        }
        let Some(&first) = self.columns_of(Person).first() else { return Ok(()) };
        let name = table.column_name(first);
        let rivals = self.list_rival_people(table);
        let buyer = rivals.iter().copied().find(|rival| {
            let own = table.column_name(*rival);
            has_part(BUYERS, own) && has_part("id no nr num code", own) && has_part("userid", name)
        });
        let is_shopify =
            name == "user_id" && table.names.iter().any(|own| own.starts_with("line_items."));
        let is_empty = table.has_whole_sample()
            && table.sample.iter().all(|cells| self.read_value(cells, Person).is_none());
        let better = match buyer {
            Some(buyer)
                if is_empty || (is_shopify && table.column_name(buyer) == "customer.id") =>
            {
                Some(buyer)
            }
            Some(buyer)
                if count_agreeing_repeats(table, first, buyer).is_none()
                    || list_pairs(table, first, buyer)
                        .any(|pair| matches!(pair, (None, Some(_)))) =>
            {
                let other = table.column_name(buyer).to_owned();
                return Err(ReadError::AmbiguousPerson { one: name.to_owned(), other });
            }
            _ if is_empty => rivals.first().copied(),
            _ => None,
        };
        if let Some(better) = better {
            let reason = if is_empty { "is empty" } else { "names the shop's staff" };
            notes.push(format!(
                "`{name}` {reason}, so `{}` names the person.",
                table.column_name(better)
            ));
            self.reassign_column(better, Person);
        }
        Ok(())
    }

    /// Returns the free columns that have values and a name for people, the most usual name first.
    fn list_rival_people(&self, table: &Table) -> Vec<usize> {
        let patterns = find_patterns(Person);
        let rank = |(column, name): (usize, &str)| {
            let rank = ColumnName::new(name, FileContent::Events).find_rank(patterns)?;
            let is_free = !self.is_used(column) && !has_part(WEAK_PEOPLE, name);
            (is_free && table.sample_values(column).next().is_some()).then_some((rank, column))
        };
        let mut rivals: Vec<_> = table.names.iter().enumerate().filter_map(rank).collect();
        rivals.sort_unstable();
        rivals.into_iter().map(|(_, column)| column).collect()
    }

    /// Drops a vague column of kinds that describes items or people. A film can be called "Click".
    pub(crate) fn settle_kind(
        &mut self,
        table: &Table,
        options: &ReadOptions,
        notes: &mut Vec<String>,
    ) {
        let Some(&column) = self.columns_of(Kind).first() else { return };
        let name = table.column_name(column);
        if options.is_chosen(Kind) || !has_word("name type typ tipo art", &fold_name(name)) {
            return;
        }
        let kinds = table.sample_values(column).filter(|value| parse_action(value).is_some());
        if kinds.count() * 2 > table.sample_values(column).count() {
            return;
        }
        // A log with many unknown actions still holds kinds. There, one item meets several values.
        let is_name = fold_name(name) == "name";
        let describes = |role| {
            let repeats = self
                .columns_of(role)
                .first()
                .and_then(|key| count_agreeing_repeats(table, *key, column));
            repeats.is_some_and(|repeats| repeats > 0 || is_name || self.has_role(Rating))
        };
        if describes(Item) || (is_name && describes(Person)) {
            notes.push(format!(
                "Few values of `{name}` are kinds, so it is not read. If it holds kinds, add --column 'kind={name}'."
            ));
            self.remove_role(Kind);
        }
    }

    /// Keeps one column of prices, and tells the total of a line from that of its order.
    pub(crate) fn settle_amounts(&mut self, table: &Table, options: &ReadOptions) {
        if let Some(&price) = self.columns_of(Price).first()
            && !options.is_chosen(Price)
        {
            // Amazon's `item-price` is that of all pieces.
            let is_total =
                table.column_name(price) == "item-price" && !options.is_chosen(LineTotal);
            self.reassign_column(price, if is_total { LineTotal } else { Price });
            if options.is_chosen(LineTotal) || is_total {
                self.remove_role(Price);
            }
        }
        let Some(&total) = self.columns_of(LineTotal).first() else { return };
        let name = table.column_name(total);
        let is_vague = ColumnName::new(name, FileContent::Events).is_one_of(VAGUE_TOTALS);
        let is_of_order = match (table.naming, self.columns_of(Order).first()) {
            (ColumnNaming::Paths, _) => {
                let parent =
                    |path: &str| path.rsplit_once('.').map(|(parent, _)| parent.to_owned());
                parent(name) != parent(self.name_of(table, Item))
            }
            (_, Some(&order)) => {
                count_agreeing_repeats(table, order, total).is_some()
                    && count_agreeing_repeats(table, order, order) > Some(0)
            }
            (_, None) => false,
        };
        if is_vague && is_of_order && !options.is_chosen(LineTotal) {
            self.remove_role(LineTotal);
        }
    }
}
