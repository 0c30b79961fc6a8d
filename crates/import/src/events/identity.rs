//! The id of an event and the number of its order. The cluster knows a repeated line by them.
//!
//! INVARIANT: if a line gets another identity than release 0.4 gave it, it carries that one as its former identity.

use bailiwick_core::spelling::strip_any_zeros;
use csv::StringRecord;
use sha2::{Digest as _, Sha256};

use super::{EventFile, EventRow};
use crate::ColumnRole::*;
use crate::columns::ColumnMap;
use crate::values::id::{strip_zero_fraction, unwrap_id};

/// The identity that an earlier import may have given to an event.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct FormerIdentity {
    /// Its ids in release 0.4, without a shop's name, and before its order had a number.
    pub ids: Vec<String>,
    /// The number of its order in release 0.4.
    pub order: Option<String>,
    /// Its person in an earlier import: an address with its capitals, a number with its `,0`, or else a tool's own id.
    /// The cluster links only the first two with the present id.
    pub person: Option<String>,
}

/// The place in a file that an event comes from.
pub(super) struct EventSource<'a> {
    pub(super) cells: &'a StringRecord,
    /// The item before a SKU is translated.
    pub(super) written_item: &'a str,
    /// The item with a fraction such as `,0`, which release 0.5 kept.
    pub(super) former_item: Option<&'a str>,
    /// The cell with the shop, of this row or of its order's first.
    pub(super) shop: Option<&'a str>,
    /// The person as release 0.4 read it.
    pub(super) former_person: &'a str,
}

pub(super) fn read_order_number<'a>(
    columns: &ColumnMap,
    cells: &'a StringRecord,
) -> Option<&'a str> {
    columns.read_value(cells, Order).and_then(unwrap_id).filter(|number| *number != "0")
}

impl EventFile {
    /// Sets an event's id, its order and its former identity.
    pub(super) fn identify_event(&self, event: EventRow, source: &EventSource<'_>) -> EventRow {
        let layout = &self.layout;
        let at = event.at.as_deref();
        let written = read_order_number(&layout.columns, source.cells);
        // An order `17.0` keeps its name, since earlier imports have stored it.
        let number = written
            .map(|text| strip_any_zeros(text).filter(|_| !text.ends_with(".0")).unwrap_or(text));
        let shop = source.shop.or(layout.options.shop.as_deref());
        let with_shop = shop.zip(number).map(prefix_shop);
        let full_number = with_shop.as_deref().or(number);
        let id = self.derive_id(&event, source, at, full_number);
        let mut former = self.find_released_identity(&event, source).unwrap_or_default();
        if with_shop.is_some() {
            former.ids.push(self.derive_id(&event, source, at, number));
            // The bare number may be that of another shop's order.
            former.order = None;
        }
        // Without a time, this id would stand for all of the person's purchases of the item.
        if layout.has_late_numbers && at.is_some() {
            former.ids.push(self.derive_id(&event, source, at, None));
        }
        if number != written || source.former_item.is_some() {
            let with_shop = shop.zip(written).map(prefix_shop);
            let order = with_shop.as_deref().or(written);
            let item = source.former_item.map_or_else(|| event.item.clone(), str::to_owned);
            let written_item = source.former_item.unwrap_or(source.written_item);
            let as_written = EventSource { written_item, ..*source };
            former.ids.push(self.derive_id(
                &EventRow { item, ..event.clone() },
                &as_written,
                at,
                order,
            ));
            former.order = former.order.or(order.filter(|_| number != written).map(name_order));
        }
        former.ids.retain(|own| *own != id);
        former.ids.dedup();
        former.order = former.order.filter(|_| !former.ids.is_empty());
        former.person =
            (source.former_person != event.person).then(|| source.former_person.to_owned());
        let is_changed = !former.ids.is_empty() || former.person.is_some();
        EventRow {
            id,
            order: full_number.filter(|_| event.kind == "purchase").map(name_order),
            former: is_changed.then(|| Box::new(former)),
            ..event
        }
    }

    /// Returns an event's identity in release 0.4, if that read other columns.
    fn find_released_identity(
        &self,
        event: &EventRow,
        source: &EventSource<'_>,
    ) -> Option<FormerIdentity> {
        let columns = self.layout.former_columns.as_ref()?;
        let number = read_order_number(columns, source.cells);
        let at = if columns.columns_of(Time) == self.layout.columns.columns_of(Time) {
            event.at.clone()
        } else {
            let text = columns.read_value(source.cells, Time);
            let time = text.and_then(|text| self.layout.parse_row_time(text, source.cells));
            time.and_then(|time| self.times.resolve_time(time)).map(|time| time.to_string())
        };
        Some(FormerIdentity {
            ids: vec![self.derive_id(event, source, at.as_deref(), number)],
            order: number.map(name_order),
            person: None,
        })
    }

    /// Hashes what happened. The line is no part of it, so a later export of the same events adds nothing.
    fn derive_id(
        &self,
        event: &EventRow,
        source: &EventSource<'_>,
        at: Option<&str>,
        order: Option<&str>,
    ) -> String {
        let own_id = self.layout.columns.read_value(source.cells, EventId);
        if let Some(id) = own_id
            && self.layout.is_native
        {
            return id.to_owned();
        }
        let value = event.value.map(|value| value.to_string());
        let mut hash = Sha256::new();
        for part in [
            Some(source.written_item),
            Some(&event.item),
            Some(event.kind),
            value.as_deref(),
            at,
            order.map(strip_fraction),
            own_id,
        ] {
            hash.update(part.unwrap_or_default());
            hash.update([0]);
        }
        shorten_id(hash)
    }
}

fn prefix_shop((shop, number): (&str, &str)) -> String {
    format!("{shop}:{}", strip_fraction(number.trim_start_matches('#')))
}

/// A data frame writes `17.0` in a column with gaps.
fn strip_fraction(number: &str) -> &str {
    strip_zero_fraction(number).unwrap_or(number)
}

/// Returns an order's number as an app would send it, or its hash if it is no valid id.
fn name_order(number: &str) -> String {
    match bailiwick_core::ids::EventId::new(number) {
        Ok(_) => number.to_owned(),
        Err(_) => shorten_id(Sha256::new_with_prefix(number)),
    }
}

/// Turns a hash into an id. An id is unique for one person only, so 64 bits are enough.
fn shorten_id(hash: Sha256) -> String {
    let start = hash.finalize().iter().take(8).fold(0, |start, byte| start << 8 | u64::from(*byte));
    format!("import-{start:016x}")
}
