//! Finds the lines of orders that are no purchases: those of which no piece is left, tests, and parts of other lines.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use csv::StringRecord;

use super::EventFile;
use super::convert::EventConverter;
use crate::ColumnRole::{self, *};
use crate::columns::ColumnMap;
use crate::formats::Table;
use crate::values::id::unwrap_id;
use crate::values::number::parse_number;
use crate::values::text::{fold_text, present_value};
use crate::values::words::parse_flag;
use crate::{ReadError, ReadOptions};

/// The state of a line of which no piece is left, while its order may stand.
pub(super) const RETURNED_LINE: &str = "returned";

/// Removes the roles of orders from the columns that only have such a name.
pub(super) fn settle_order_lines(table: &Table, read: &ReadOptions, columns: &mut ColumnMap) {
    let has_orders = columns.has_role(Order);
    // `current_quantity` can also be the stock.
    let is_rest = table.sample.iter().all(|cells| {
        let [remaining, ordered] = [Remaining, Quantity].map(|it| read_count(columns, cells, it));
        remaining.is_none_or(|remaining| Some(remaining) <= ordered)
    });
    let names_lines = has_orders && has_parent_lines(table, columns);
    for (role, is_plausible) in
        [(Remaining, is_rest), (TestOrder, has_orders), (Parent, names_lines)]
    {
        if !is_plausible && !read.is_chosen(role) {
            columns.remove_role(role);
        }
    }
}

/// Returns whether `parent_item_id` names the lines' own `item_id`. It could also name the product of a variant.
fn has_parent_lines(table: &Table, columns: &ColumnMap) -> bool {
    let id_name = fold_text(columns.name_of(table, Parent)).replacen("parent", "", 1);
    let Some(ids) = table.names.iter().position(|name| fold_text(name) == id_name) else {
        return false;
    };
    let to_line = |cells: &'_ StringRecord, id: &str| {
        (columns.read_value(cells, Order).map(str::to_owned), id.to_owned())
    };
    let mut lines = BTreeSet::new();
    let mut parents = Vec::new();
    for cells in &table.sample {
        lines.extend(cells.get(ids).and_then(present_value).map(|id| to_line(cells, id)));
        parents.extend(read_parent_line(columns, cells).map(|id| to_line(cells, id)));
    }
    2 * parents.iter().filter(|parent| lines.contains(parent)).count() > parents.len()
}

pub(super) fn read_parent_line<'a>(
    columns: &ColumnMap,
    cells: &'a StringRecord,
) -> Option<&'a str> {
    columns.read_value(cells, Parent).and_then(unwrap_id).filter(|id| parse_number(id) != Some(0.0))
}

pub(super) fn is_test_order(columns: &ColumnMap, cells: &StringRecord) -> bool {
    columns.read_value(cells, TestOrder).and_then(parse_flag) == Some(true)
}

fn read_count(columns: &ColumnMap, cells: &StringRecord, role: ColumnRole) -> Option<f64> {
    columns.read_value(cells, role).and_then(parse_number)
}

/// Returns the pieces of a line after the returns that the line itself tells. It is negative for a line that is a return.
pub(super) fn count_kept_pieces(columns: &ColumnMap, cells: &StringRecord) -> f64 {
    let ordered = read_count(columns, cells, Quantity).unwrap_or(1.0);
    if ordered < 0.0 {
        return ordered;
    }
    let returned = columns.read_cells(cells, Returned).filter_map(parse_number).map(f64::abs);
    read_count(columns, cells, Remaining).unwrap_or(ordered - returned.sum::<f64>()).max(0.0)
}

/// One line of an order, or of a credit note.
pub(super) struct OrderLine {
    /// The customer or else the order, and the item as it is written.
    pub(super) key: [String; 2],
    pub(super) order: String,
    pub(super) at: Option<jiff::Timestamp>,
    pub(super) pieces: f64,
}

/// The pieces of one item in one order. They are one event, even if several rows have them.
struct ItemPurchase {
    line: OrderLine,
    rows: Vec<u64>,
}

impl EventFile {
    /// Returns the numbers of the rows that other rows with a negative quantity take back whole.
    pub(super) fn find_returned_rows(&self) -> Result<BTreeSet<u64>, ReadError> {
        let mut returns = BTreeMap::<_, Vec<_>>::new();
        self.scan_order_lines(|row, line| {
            if line.pieces < 0.0 {
                returns.entry(line.key.clone()).or_default().push((row, line));
            }
        })?;

        let mut purchases = BTreeMap::<_, Vec<ItemPurchase>>::new();
        self.scan_order_lines(|row, line| {
            if line.pieces <= 0.0 || !returns.contains_key(&line.key) {
                return;
            }
            let own = purchases.entry(line.key.clone()).or_default();
            match own.last_mut().filter(|it| it.line.order == line.order && it.line.at == line.at) {
                Some(same) => {
                    same.line.pieces += line.pieces;
                    same.rows.push(row);
                }
                None => own.push(ItemPurchase { line, rows: vec![row] }),
            }
        })?;

        let mut returned_rows = BTreeSet::new();
        for (key, mut own) in purchases {
            own.sort_by_key(|it| it.line.at);
            let mut own_returns = returns.remove(&key).unwrap_or_default();
            own_returns.sort_by_key(|(_, line)| line.at);
            for (row, line) in own_returns {
                take_back(&mut own, row, &line);
            }
            returned_rows
                .extend(own.into_iter().filter(|it| it.line.pieces <= 0.0).flat_map(|it| it.rows));
        }
        Ok(returned_rows)
    }

    fn scan_order_lines(&self, mut visit: impl FnMut(u64, OrderLine)) -> Result<(), ReadError> {
        let mut converter = EventConverter::new(self);
        self.table.scan_rows(&mut |_, cells| {
            if let Some((row, line)) = cells.ok().and_then(|it| converter.read_order_line(it)) {
                visit(row, line);
            }
            ControlFlow::Continue(())
        })?;
        Ok(())
    }
}

/// Takes the pieces of a return from its own order if that has the item, or else from the latest earlier purchases.
fn take_back(purchases: &mut [ItemPurchase], row: u64, returned: &OrderLine) {
    let is_same_order =
        |it: &ItemPurchase| !returned.order.is_empty() && it.line.order == returned.order;
    let has_own_order = purchases.iter().any(is_same_order);
    let mut rest = -returned.pieces;
    for purchase in purchases.iter_mut().rev() {
        let is_earlier = match purchase.line.at.zip(returned.at) {
            Some((bought_at, returned_at)) => bought_at <= returned_at,
            None => purchase.rows.first() < Some(&row),
        };
        if is_same_order(purchase) || (is_earlier && !has_own_order) {
            let taken = rest.min(purchase.line.pieces);
            purchase.line.pieces -= taken;
            rest -= taken;
        }
    }
}
