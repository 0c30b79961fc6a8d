//! The decisions about a file of events that its header and its first rows allow.

use std::collections::BTreeSet;
use std::path::Path;

use bailiwick_core::ids::Subject;
use csv::StringRecord;

use super::EventOptions;
use super::doubts::{PersonDoubt, add_home_columns, drop_refusal_time, is_located};
use super::implied_kind::{ImpliedKind, imply_kind};
use super::plays::{PlayUnits, settle_plays};
use super::returns::settle_order_lines;
use crate::ColumnRole::{self, *};
use crate::columns::{ColumnMap, FileContent, fold_name, has_fitting_values, name_to_english};
use crate::formats::{ColumnNaming, Table};
use crate::values::id::{IdParser, strip_zero_fraction, unwrap_id};
use crate::values::kind::{RowAction, parse_action};
use crate::values::text::{fold_text, has_word, present_value};
use crate::values::time::{WrittenTime, parse_time};
use crate::values::words::parse_flag;
use crate::{ColumnChoice, ReadError, ReadOptions};

const ITEM_ADVICE: &str = "name it with --column item=NAME, or take an export with one row for each ordered or viewed product, such as order lines or e-commerce actions";
const PERSON_ADVICE: &str = "name it with --column person=NAME, give --person if all rows are of one person, or use `import items` for a catalog";
/// Parts of names that mark the time of something else than the event.
const OTHER_TIMES: &str = "birth geb dob naiss naci ship deliver liefer cancel regist signup join releas publi expir first since due";

/// The columns of a file of events, and the way to read them.
pub(super) struct EventLayout {
    pub(super) columns: ColumnMap,
    /// The columns as release 0.4 read them, if its order or time differs.
    pub(super) former_columns: Option<ColumnMap>,
    /// Whether an earlier import may have seen an order before it had the number of its payment or invoice.
    pub(super) has_late_numbers: bool,
    /// PostHog's flag that tells a user from a browser.
    identified_column: Option<usize>,
    /// The column with an analytics tool's own ids of people, which release 0.4 read.
    tool_id_column: Option<usize>,
    pub(super) doubts: Vec<PersonDoubt>,
    pub(super) options: EventOptions,
    pub(super) person_ids: IdParser,
    pub(super) item_ids: IdParser,
    /// The kind of all rows if no column has kinds.
    default_kind: &'static str,
    /// Whether the file has the cluster's own fields. Then its event ids stay.
    pub(super) is_native: bool,
    pub(super) has_skus: bool,
    /// Whether the person `0` is a guest, as in the orders of shops.
    pub(super) has_guest_zero: bool,
    pub(super) plays: PlayUnits,
}

impl EventLayout {
    pub(super) fn new(
        path: &Path,
        table: &Table,
        read: &ReadOptions,
        options: EventOptions,
        notes: &mut Vec<String>,
    ) -> Result<Self, ReadError> {
        let mut choices = read.columns.clone();
        // In a file for this program, `value` is the rating, whatever its cells hold.
        if options.is_literal && table.names.iter().any(|name| fold_text(name) == "value") {
            choices.push(ColumnChoice { role: Rating, column: "value".to_owned() });
        }
        let mut columns = ColumnMap::recognize(table, FileContent::Events, &choices)?;
        let mut former = columns.clone();
        columns.add_translated_roles(table, read);
        columns.require_role(table, Item, ITEM_ADVICE)?;
        if options.person.is_none() {
            columns.require_role(table, Person, PERSON_ADVICE)?;
        }
        let tool_id_column =
            if options.is_literal { None } else { columns.replace_tool_ids(table, read, notes) };
        if !options.is_literal && tool_id_column.is_none() {
            columns.settle_person(table, read, notes)?;
        }
        if options.kinds.iter().all(|choice| choice.name.is_none()) {
            columns.settle_kind(table, read, notes);
        }
        columns.settle_order(table, read);
        columns.settle_amounts(table, read);
        let is_native = columns.name_of(table, Item) == "item"
            && columns.name_of(table, Kind) == "kind"
            && table.naming == ColumnNaming::Paths;
        add_unnamed_roles(table, is_native, &mut columns);
        add_unnamed_roles(table, is_native, &mut former);
        let is_changed = |role| former.columns_of(role) != columns.columns_of(role);
        let has_former = former.has_role(Item) && (is_changed(Order) || is_changed(Time));
        settle_shop(table, read, &options, &mut columns, notes);
        settle_order_lines(table, read, &mut columns);
        add_home_columns(table, read, &mut columns);
        drop_refusal_time(table, read, &mut columns);
        let ImpliedKind { kind: implied_kind, cause, rival } = imply_kind(path, table, &columns);
        remove_false_roles(table, read, &options, implied_kind, &mut columns);
        remove_located_home(table, read, &mut columns, notes);
        settle_plays(table, read, implied_kind, &mut columns);
        let has_kinds = options.has_common_kind() || columns.has_role(Kind);
        if !columns.has_role(Kind) && options.kinds.iter().any(|choice| choice.name.is_some()) {
            columns.require_role(table, Kind, "name it with --column kind=NAME")?;
        }
        let orders = table.sample.iter().filter_map(|cells| columns.read_value(cells, Order));
        if !has_kinds
            && !options.is_literal
            && !columns.has_role(Quantity)
            && !columns.has_role(Rating)
            && (1..table.sample.len() / 2).contains(&orders.count())
        {
            columns.require_role(
                table,
                Kind,
                "only some rows have an order, so give --column kind=NAME, or --kind for all rows",
            )?;
        }
        if !has_kinds {
            if let Some(rival) = rival.filter(|_| !options.is_literal) {
                return Err(ReadError::AmbiguousKind { kind: implied_kind, cause, rival });
            }
            let rows =
                if columns.has_role(Rating) { "A row without a rating" } else { "Every row" };
            notes.push(format!(
                "{rows} is a `{implied_kind}`, because {cause}. --kind names another kind."
            ));
        }
        columns.propose_columns(table, FileContent::Events, notes);
        let doubts = if options.leaves_doubtful_out {
            PersonDoubt::find_all(table, read, &columns, options.home.as_deref())?
        } else {
            Vec::new()
        };
        let parser = |role: ColumnRole| IdParser::new(table, &columns, role, options.is_literal);
        let person_ids = parser(Person);
        let item_ids = parser(Item);
        notes.extend([person_ids, item_ids].into_iter().filter_map(IdParser::to_note));
        let has_skus = fold_text(&name_to_english(columns.name_of(table, Item))).contains("sku");
        let has_guest_zero = implied_kind == "purchase"
            && fold_text(&name_to_english(columns.name_of(table, Person))).contains("customer");
        Ok(Self {
            plays: PlayUnits::new(table, &columns, notes),
            has_late_numbers: columns.has_role(Status)
                && !columns.has_role(Kind)
                && (former.has_late_numbers(table) || columns.has_late_numbers(table)),
            former_columns: has_former.then_some(former),
            identified_column: table
                .names
                .iter()
                .position(|name| name.ends_with("$is_identified"))
                .filter(|_| !read.is_chosen(Person)),
            tool_id_column,
            doubts,
            columns,
            options,
            person_ids,
            item_ids,
            default_kind: implied_kind,
            is_native,
            has_skus,
            has_guest_zero,
        })
    }

    /// Returns whether a row's person is a browser that has not logged in.
    pub(super) fn is_unidentified(&self, cells: &StringRecord) -> bool {
        self.identified_column.and_then(|column| parse_flag(cells.get(column)?)) == Some(false)
    }

    /// Returns the tool's own id of a row's person, if the cluster can have stored it.
    pub(super) fn read_former_person<'a>(&self, cells: &'a StringRecord) -> Option<&'a str> {
        let id = present_value(cells.get(self.tool_id_column?)?).and_then(unwrap_id)?;
        let id = strip_zero_fraction(id).unwrap_or(id);
        id.parse::<Subject>().is_ok().then_some(id)
    }

    /// Returns a row's action, or `None` if it is unknown.
    pub(super) fn read_action(&self, cells: &StringRecord) -> Option<RowAction> {
        let name = self.columns.read_value(cells, Kind);
        let find_choice =
            |name: Option<String>| self.options.kinds.iter().find(|choice| choice.name == name);
        if let Some(choice) = find_choice(name.map(str::to_lowercase)).or_else(|| find_choice(None))
        {
            return Some(choice.action);
        }
        match name {
            Some(name) => parse_action(name),
            None if self.columns.read_cells(cells, Rating).next().is_some() => {
                Some(RowAction::Event("rate"))
            }
            None => (!self.columns.has_role(Kind)).then_some(RowAction::Event(self.default_kind)),
        }
    }

    pub(super) fn parse_row_time(&self, text: &str, cells: &StringRecord) -> Option<WrittenTime> {
        let as_seconds = || {
            if !self.options.is_literal {
                return None;
            }
            jiff::Timestamp::from_second(text.parse().ok()?).ok()
        };
        let time = parse_time(text).or_else(|| as_seconds().map(WrittenTime::Instant))?;
        self.columns.read_value(cells, Clock).map_or(Some(time), |clock| time.with_clock(clock))
    }
}

/// Warns of a column of shops. It is read only on request, since it changes the number of each order.
fn settle_shop(
    table: &Table,
    read: &ReadOptions,
    options: &EventOptions,
    columns: &mut ColumnMap,
    notes: &mut Vec<String>,
) {
    if options.shop.is_some() && !columns.has_role(Order) {
        notes.push("No column has an order's number, so --shop has no effect.".to_owned());
    }
    if read.is_chosen(Shop) {
        return;
    }
    let shops: BTreeSet<_> =
        table.sample.iter().filter_map(|cells| columns.read_value(cells, Shop)).collect();
    let has_unnamed_shops = shops.len() > usize::from(options.shop.is_some());
    if has_unnamed_shops && columns.has_role(Order) {
        let name = columns.name_of(table, Shop);
        notes.push(format!(
            "`{name}` names a shop. If two shops use the same order number, the second order is taken for the first. Give each further shop's files a name with --shop, or add --column 'shop={name}'."
        ));
    }
    columns.remove_role(Shop);
}

/// Adds the roles that a name alone does not tell.
fn add_unnamed_roles(table: &Table, is_native: bool, columns: &mut ColumnMap) {
    if table.naming == ColumnNaming::Numbers {
        return;
    }
    let is_shopify = table.names.iter().any(|name| fold_text(name) == "lineitemname");
    for (column, name) in table.names.iter().map(fold_text).enumerate() {
        if name == "name" && is_shopify {
            columns.assign_if_free(Order, column);
        } else if name == "id" && is_native {
            columns.assign_if_free(EventId, column);
        } else if !has_any_part(&name, OTHER_TIMES)
            && (has_any_part(&name, "time date stamp")
                || table.sample_values(column).any(is_like_date))
            && has_fitting_values(table, column, Time)
        {
            columns.assign_if_free(Time, column);
        } else if table.naming == ColumnNaming::Header
            && !columns.has_role(Order)
            && !columns.has_role(Rating)
            && table.sample_values(column).all(|value| parse_action(value).is_some())
            && has_fitting_values(table, column, Kind)
        {
            columns.assign_if_free(Kind, column);
        }
    }
}

/// Returns whether a name contains one of `parts`, which are joined by blanks.
fn has_any_part(name: &str, parts: &str) -> bool {
    parts.split(' ').any(|part| name.contains(part))
}

fn is_like_date(value: &str) -> bool {
    value.len() >= 8 && value.matches(['-', '/', '.', ' ']).count() >= 2
}

/// Removes the roles that the other columns or the options contradict.
fn remove_false_roles(
    table: &Table,
    read: &ReadOptions,
    options: &EventOptions,
    implied_kind: &str,
    columns: &mut ColumnMap,
) {
    let wants_ratings = options.scale.is_some()
        || options.is_literal
        || options.kinds.iter().any(|choice| choice.action == RowAction::Event("rate"))
        || read.columns.iter().any(|choice| choice.role == Rating);
    // In a list of orders, `value` is an amount of money.
    let is_amount = implied_kind == "purchase"
        && !columns.has_role(Kind)
        && has_word("value rate", &fold_name(columns.name_of(table, Rating)));
    if !wants_ratings && (is_amount || options.has_common_kind()) {
        columns.remove_role(Rating);
    }
    // Beside the text of a review, `title` is the reviewer's own headline.
    let has_reviews = table.names.iter().any(|name| {
        has_word("text body content review reviewtext reviewbody comment", &fold_name(name))
    });
    let is_chosen = options.is_literal || read.columns.iter().any(|choice| choice.role == Title);
    if has_reviews && !is_chosen && fold_name(columns.name_of(table, Title)) == "title" {
        columns.remove_role(Title);
    }
    if !columns.has_role(Home) {
        columns.remove_role(Region);
    }
}

/// Removes a country that an analytics tool found from the visitor's address. It tells where a trip led, and no home.
fn remove_located_home(
    table: &Table,
    read: &ReadOptions,
    columns: &mut ColumnMap,
    notes: &mut Vec<String>,
) {
    let name = columns.name_of(table, Home);
    if is_located(table)
        && has_word("country countrycode", &fold_text(name))
        && read.columns.iter().all(|choice| choice.role != Home)
    {
        notes.push(format!(
            "`{name}` is where a visit came from, and is not read as a home. If it is one, add --column home={name}."
        ));
        columns.remove_role(Home);
        columns.remove_role(Region);
    }
}
