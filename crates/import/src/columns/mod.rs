//! Decides which column means what: by the caller's choice, by name, and by values.

mod headerless;
mod lookalikes;
mod names;
mod order_number;
mod rivals;
mod role;
mod translated_roles;
mod translation;
mod unread;
mod vocabulary;

pub(crate) use lookalikes::{DoubtfulColumn, is_like_limit};
pub(crate) use names::{
    count_known_names, fold_name, is_list_of_events, is_other_sort, translate_leaf,
};
pub use role::{ColumnChoice, ColumnRole, FileContent};
pub(crate) use translation::{
    name_to_english, translate_availability, translate_item_name, translate_name,
};
pub(crate) use unread::{UnreadColumn, has_name_word, split_words};
pub(crate) use vocabulary::{
    ADDRESSES, AGE_LIMITS, COLORS, COUNTRIES, PLAY_HINTS, PURCHASE_HINTS, SALE_PRICES, SIZES,
    VAGUE_TOTALS,
};

use std::collections::BTreeMap;

use csv::StringRecord;

use self::names::{ColumnName, select_vocabulary};
use self::vocabulary::{AGE_LABELS, NamePattern, VAGUE_NAMES};
use crate::ReadError;
use crate::formats::{ColumnNaming, Table, list_names};
use crate::values::text::{fold_text, present_value};
use crate::values::{age_limit, kind, number, time, words};

pub(crate) const UNREAD_NOTE: &str = "These columns are not read";

/// The roles whose absence makes recommendations or their cards worse.
const PROPOSED_ROLES: &[ColumnRole] = {
    use ColumnRole::*;
    &[
        Title,
        Category,
        Creator,
        Language,
        Description,
        Price,
        Image,
        Link,
        PublishedAt,
        ExpiresAt,
        Time,
        Rating,
    ]
};

/// The names that are proposed as the end of an item. Most are too vague to be read as one unasked.
const END_NAMES: &[NamePattern] =
    &[NamePattern::Exact("expiresat expirationdate expirydate end ends endsat enddate endtime")];

/// The way in which a file is read, for the user to check.
#[derive(Debug, Clone)]
pub struct Interpretation {
    /// The description of the format.
    pub format: String,
    /// Each role with the names of its columns.
    pub columns: Vec<(ColumnRole, String)>,
    /// One sentence for each assumption.
    pub notes: Vec<String>,
}

/// The columns of each role. Of several, the first with a value counts.
#[derive(Debug, Clone, Default)]
pub(crate) struct ColumnMap(BTreeMap<ColumnRole, Vec<usize>>);

impl ColumnMap {
    pub(crate) fn recognize(
        table: &Table,
        content: FileContent,
        choices: &[ColumnChoice],
    ) -> Result<Self, ReadError> {
        let mut map = Self::default();
        for ColumnChoice { role, column } in choices {
            let column = (!column.is_empty()).then(|| find_column(table, column)).transpose()?;
            map.0.entry(*role).or_default().extend(column);
        }
        if table.naming == ColumnNaming::Numbers {
            headerless::guess_columns(table, content, &mut map);
            return Ok(map);
        }
        let names: Vec<_> = table.names.iter().map(|name| ColumnName::new(name, content)).collect();
        for (role, patterns) in select_vocabulary(content) {
            let columns = map.select_columns(table, content, &names, *role, patterns);
            if !columns.is_empty() {
                map.0.entry(*role).or_insert(columns);
            }
        }
        Ok(map)
    }

    fn select_columns(
        &self,
        table: &Table,
        content: FileContent,
        names: &[ColumnName],
        role: ColumnRole,
        patterns: &[NamePattern],
    ) -> Vec<usize> {
        use ColumnRole::*;
        let is_nested = table.naming == ColumnNaming::Paths;
        let is_catalog = content == FileContent::Items;
        let mut candidates = Vec::new();
        for (column, name) in names.iter().enumerate().filter(|(column, _)| !self.is_used(*column))
        {
            let rank = if is_catalog && role != Item {
                name.find_english_rank(patterns)
            } else {
                name.find_rank(patterns)
            };
            let Some(rank) = rank else { continue };
            if has_unclear_limits(table, column, name, role) {
                continue;
            }
            let is_fit = has_fitting_values(table, column, role);
            let is_empty = table.sample_values(column).next().is_none();
            // A sparse column of ratings can start far below the sample.
            let is_vague =
                name.is_one_of(VAGUE_NAMES) && !(is_empty && name.is_one_of("value score status"));
            let needs_fit =
                is_vague || matches!(role, Clock | Clicked | Progress | Episode | TestOrder);
            let text = table.column_name(column);
            // The `id` of an order's line is not that of its product.
            let is_line_id = role == Item && text.ends_with("items.id");
            if is_fit || !needs_fit {
                // Ids of another column would be other people or items, so gaps at the start don't count against them.
                let is_doubtful = match role {
                    Person => false,
                    Item => is_line_id || (is_empty && !is_nested && table.has_whole_sample()),
                    _ => !is_fit,
                };
                // An event is about its innermost part. The parts of an item have ids and names of their own.
                let depth = text.matches('.').count() as isize;
                let closeness = (if is_catalog { depth } else { -depth }, !text.starts_with("g:"));
                candidates.push((is_doubtful, rank, closeness, column));
            }
        }
        candidates.sort_unstable();
        if is_nested {
            // The text of an XML element comes before its attributes, as `category` before `category.term`.
            let columns: Vec<_> = candidates.iter().map(|(.., column)| *column).collect();
            candidates.sort_by_cached_key(|(.., column)| is_below_text(table, *column, &columns));
        }
        let Some(&(_, best_rank, _, best)) = candidates.first() else { return Vec::new() };
        let takes_all = matches!(
            role,
            Available
                | Hidden
                | Restricted
                | MinAge
                | Adult
                | Sku
                | Status
                | Cancelled
                | Returned
                | Home
                | Region
                | Category
                | Price
                | Image
                | Description
        ) || role == Creator && is_nested;
        // In nested records one field can stand in several places, such as `sku` and `products.sku`.
        let is_twin = |rank: names::NameRank| match role {
            // The first two words for an id are `id` and `ids`.
            Item => (rank.0, rank.1) == (best_rank.0, best_rank.1) && rank.2 <= best_rank.2.max(1),
            // The first three patterns are titles. The others, such as `description`, have roles of their own.
            Title if is_catalog => rank == best_rank || rank.0 < 3,
            _ => rank == best_rank || matches!(role, Title | Quantity),
        };
        candidates.retain(|&(_, rank, _, column)| {
            takes_all || column == best || (is_nested && is_twin(rank))
        });
        candidates.into_iter().map(|(.., column)| column).collect()
    }

    /// Gives a column a role, unless one of both is decided already.
    pub(crate) fn assign_if_free(&mut self, role: ColumnRole, column: usize) {
        if !self.is_used(column) {
            self.0.entry(role).or_insert_with(|| vec![column]);
        }
    }

    /// Makes a column the only one of a role, and takes its other role away.
    pub(crate) fn reassign_column(&mut self, column: usize, role: ColumnRole) {
        for columns in self.0.values_mut() {
            columns.retain(|own| *own != column);
        }
        self.0.insert(role, vec![column]);
    }

    /// Adds a free column to a role, for the rows in which its other columns are blank.
    pub(crate) fn add_fallback(&mut self, role: ColumnRole, column: usize) {
        if !self.is_used(column) {
            self.0.entry(role).or_default().push(column);
        }
    }

    pub(crate) fn remove_role(&mut self, role: ColumnRole) {
        self.0.remove(&role);
    }

    pub(crate) fn is_used(&self, column: usize) -> bool {
        self.0.values().any(|columns| columns.contains(&column))
    }

    pub(crate) fn has_role(&self, role: ColumnRole) -> bool {
        !self.columns_of(role).is_empty()
    }

    pub(crate) fn columns_of(&self, role: ColumnRole) -> &[usize] {
        self.0.get(&role).map_or(&[], Vec::as_slice)
    }

    /// Returns the name of a role's first column, or an empty text.
    pub(crate) fn name_of<'a>(&self, table: &'a Table, role: ColumnRole) -> &'a str {
        self.columns_of(role).first().map_or("", |column| table.column_name(*column))
    }

    /// Returns the cells of a role that are not blank.
    pub(crate) fn read_cells<'a>(
        &self,
        cells: &'a StringRecord,
        role: ColumnRole,
    ) -> impl Iterator<Item = &'a str> {
        self.columns_of(role)
            .iter()
            .filter_map(|column| cells.get(*column))
            .map(str::trim)
            .filter(|cell| !cell.is_empty())
    }

    /// Returns the first value of a role. Words such as `NULL` are no values.
    pub(crate) fn read_value<'a>(
        &self,
        cells: &'a StringRecord,
        role: ColumnRole,
    ) -> Option<&'a str> {
        self.read_cells(cells, role).find_map(present_value)
    }

    pub(crate) fn require_role(
        &self,
        table: &Table,
        role: ColumnRole,
        advice: &'static str,
    ) -> Result<(), ReadError> {
        if self.has_role(role) {
            Ok(())
        } else {
            Err(ReadError::MissingColumn {
                role: role.as_str(),
                found: table.list_columns(),
                advice,
            })
        }
    }

    /// Proposes nested columns for the roles that have none, such as `category.label` or `media.cover.image`.
    pub(crate) fn propose_columns(
        &self,
        table: &Table,
        content: FileContent,
        notes: &mut Vec<String>,
    ) {
        let nested = table.names.iter().enumerate().filter(|(column, name)| {
            table.naming == ColumnNaming::Paths && name.contains('.') && !self.is_used(*column)
        });
        let nested: Vec<_> =
            nested.map(|(column, name)| (column, ColumnName::from_leaf(name, content))).collect();
        for (role, patterns) in select_vocabulary(content) {
            // An empty choice is in the map too.
            if self.0.contains_key(role) || !PROPOSED_ROLES.contains(role) {
                continue;
            }
            let patterns = if *role == ColumnRole::ExpiresAt { END_NAMES } else { patterns };
            let fitting =
                nested.iter().filter(|(column, _)| has_fitting_values(table, *column, *role));
            let ranked = fitting.filter_map(|(column, name)| {
                let is_id = table.column_name(*column).ends_with(".id");
                let has_numbers =
                    table.sample_values(*column).all(|it| number::parse_number(it).is_some());
                Some((is_id && has_numbers, name.find_english_rank(patterns)?, *column))
            });
            if let Some((.., column)) = ranked.min() {
                let role = role.as_str();
                let name = list_names([table.column_name(column)].into_iter(), 1);
                notes.push(format!(
                    "No column has the role `{role}`. If `{name}` has it, add --column '{role}={name}'."
                ));
            }
        }
    }

    /// Describes the map. `is_read_too` accepts the names of columns that are read without a role.
    pub(crate) fn to_interpretation(
        &self,
        table: &Table,
        mut notes: Vec<String>,
        is_read_too: impl Fn(&str) -> bool,
    ) -> Interpretation {
        if table.naming == ColumnNaming::Numbers {
            notes.push(
                "The file has no header, so check the columns. --column ROLE=NUMBER corrects one."
                    .to_owned(),
            );
        }
        let unread = table
            .names
            .iter()
            .enumerate()
            .filter(|(column, name)| !self.is_used(*column) && !is_read_too(name));
        let unread = list_names(unread.map(|(_, name)| name), 20);
        notes.extend((!unread.is_empty()).then(|| format!("{UNREAD_NOTE}: {unread}")));
        let used = self.0.iter().filter(|(_, columns)| !columns.is_empty());
        let columns = used.map(|(role, columns)| {
            (*role, list_names(columns.iter().map(|column| table.column_name(*column)), 6))
        });
        Interpretation { format: table.format.clone(), columns: columns.collect(), notes }
    }
}

/// Returns whether a column is a part of one of `others` that has a text of its own.
fn is_below_text(table: &Table, column: usize, others: &[usize]) -> bool {
    let parent = table.column_name(column).rsplit_once('.').map(|(parent, _)| parent);
    others.iter().any(|other| {
        Some(table.column_name(*other)) == parent && table.sample_values(*other).next().is_some()
    })
}

/// Returns the roles that files with this content know.
pub(crate) fn list_roles(content: FileContent) -> Vec<ColumnRole> {
    let is_known =
        |role: &ColumnRole| select_vocabulary(content).iter().any(|(own, _)| own == role);
    ColumnRole::ALL.iter().copied().filter(is_known).collect()
}

/// Returns whether the values leave open what a status or an age means. The import then asks.
fn has_unclear_limits(table: &Table, column: usize, name: &ColumnName, role: ColumnRole) -> bool {
    let values = || table.sample_values(column);
    match role {
        ColumnRole::Available => {
            name.is_one_of("status productstatus itemstatus publicationstatus")
                && values().filter_map(number::parse_number).any(|code| code > 2.0)
                || name.is_one_of("privacy access")
                    && values().any(|text| {
                        words::parse_flag(text).is_some() || number::parse_number(text).is_some()
                    })
        }
        ColumnRole::MinAge if name.is_one_of(AGE_LABELS) => {
            values().filter(|text| age_limit::is_age_label(text)).count() * 2 <= values().count()
        }
        ColumnRole::MinAge if name.is_one_of(AGE_LIMITS) => false,
        ColumnRole::MinAge if values().next().is_none() => table.has_whole_sample(),
        ColumnRole::MinAge => {
            !has_fitting_values(table, column, role)
                || values().all(|text| words::parse_flag(text).is_some())
        }
        _ => false,
    }
}

pub(crate) fn find_column(table: &Table, name: &str) -> Result<usize, ReadError> {
    let find = |is_same: &dyn Fn(&str) -> bool| table.names.iter().position(is_same);
    let folded = fold_text(name);
    let by_number =
        name.parse::<usize>().ok().filter(|number| (1..=table.names.len()).contains(number));
    by_number
        .map(|number| number - 1)
        .or_else(|| find(&|found| found == name))
        .or_else(|| find(&|found| fold_text(found) == folded || fold_name(found) == folded))
        .or_else(|| find(&|found| found.rsplit('.').next() == Some(name)))
        .ok_or_else(|| ReadError::UnknownColumn {
            name: name.to_owned(),
            found: table.list_columns(),
        })
}

/// Returns whether the first values of a column can have a role. A few bad values don't count against it.
pub(crate) fn has_fitting_values(table: &Table, column: usize, role: ColumnRole) -> bool {
    let is_fit = |value: &&str| match role {
        ColumnRole::Kind => kind::parse_action(value).is_some(),
        ColumnRole::Rating => number::parse_rating(value).is_some(),
        ColumnRole::Time | ColumnRole::ExpiresAt => time::is_time(value),
        ColumnRole::PublishedAt => time::is_time(value) || time::parse_year(value).is_some(),
        ColumnRole::MinAge => age_limit::parse_age_limit(value)
            .is_some_and(|years| years <= age_limit::USUAL_YEARS_MAX),
        ColumnRole::Progress => number::parse_number(value.trim_end_matches('%')).is_some(),
        ColumnRole::Episode => {
            number::parse_number(value.trim_start_matches(char::is_alphabetic)).is_some()
        }
        ColumnRole::Clock => time::is_clock(value),
        ColumnRole::Clicked | ColumnRole::TestOrder => words::parse_flag(value).is_some(),
        ColumnRole::Available => words::parse_availability(value).is_some(),
        _ => true,
    };
    let fitting = table.sample_values(column).filter(is_fit).count();
    fitting > 0 && (role == ColumnRole::Kind || fitting * 2 >= table.sample_values(column).count())
}
