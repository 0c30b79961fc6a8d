//! Turns a row into events, or into the reason why it gives none.

use std::collections::BTreeMap;

use csv::StringRecord;

use super::doubts::PersonDoubt;
use super::identity::{EventSource, read_order_number};
use super::money::LineAmount;
use super::returns::{
    OrderLine, RETURNED_LINE, count_kept_pieces, is_test_order, read_parent_line,
};
use super::{EventFile, EventRow, FormerIdentity};
use crate::ColumnRole::{self, *};
use crate::RowReport;
use crate::formats::{LIST_SEPARATOR, RowCells, list_names};
use crate::values::id::{is_formatted_id, unwrap_id};
use crate::values::kind::RowAction;
use crate::values::number::{is_positive_count, parse_rating};
use crate::values::text::{fold_text, present_value, to_plain_text};
use crate::values::time::is_time;
use crate::values::words::{
    find_undone_state, is_sum_label, parse_age_band, parse_consent, parse_flag, parse_switch,
};

const UNKNOWN_AGE: &str = "the age is not understood; write years, or a band such as 18+";
const UNKNOWN_CONSENT: &str =
    "the consent is not understood; write none, granted, refused, withdrawn or parental";
const UNREADABLE_ROW: &str = "a row that can't be read may have a refusal; correct it";
const DAMAGED_ID: &str = "a refusal or a child's age has a damaged person id; correct the id";
const TWO_SPELLINGS: &str = "a refusal or a child's age reaches only one spelling of its address; add --lowercase-emails, or correct the address";
const SWITCH_ROLES: [ColumnRole; 4] = [Toggle, SensitiveConsent, Advertising, Notification];
/// The facts that shops write only into the first row of an order.
const ORDER_ROLES: [ColumnRole; 12] = [
    Shop,
    Person,
    Time,
    Home,
    Region,
    Age,
    Consent,
    Toggle,
    SensitiveConsent,
    Advertising,
    Notification,
    Currency,
];

pub(super) struct EventConverter<'a> {
    file: &'a EventFile,
    order: OrderHead<'a>,
    /// The number of the current row among the readable ones. Lines don't tell rows apart, since JSON can have all in one.
    row_number: u64,
    /// The first question for which a row was left out, or for which a refusal may be lost.
    pub(super) first_doubt: Option<String>,
    /// The rows that were read in a special way.
    pub(super) remarks: RowReport,
}

/// The first row of the current order.
#[derive(Default)]
struct OrderHead<'a> {
    id: String,
    values: BTreeMap<ColumnRole, String>,
    undone_state: Option<&'static str>,
    is_test: bool,
    doubt: Option<&'a PersonDoubt>,
}

impl<'a> EventConverter<'a> {
    pub(super) fn new(file: &'a EventFile) -> Self {
        Self {
            file,
            order: OrderHead::default(),
            row_number: 0,
            first_doubt: None,
            remarks: RowReport::default(),
        }
    }

    /// Takes the place of `convert_row` in a pass that only counts pieces. Returns the row's number with its line.
    pub(super) fn read_order_line(&mut self, cells: &StringRecord) -> Option<(u64, OrderLine)> {
        let layout = &self.file.layout;
        self.follow_order(cells);
        if layout.read_action(cells) != Some(RowAction::Event("purchase"))
            || read_parent_line(&layout.columns, cells).is_some()
        {
            return None;
        }
        let buyer = match self.read_person(cells) {
            Ok(person) => layout.options.spell_person(person),
            Err(_) if self.order.id.is_empty() => return None,
            // No id of a person has a control character.
            Err(_) => format!("\0{}", self.order.id),
        };
        let line = OrderLine {
            key: [buyer, layout.columns.read_value(cells, Item)?.to_owned()],
            order: self.order.id.clone(),
            at: self.read_time(cells).ok()?,
            pieces: count_kept_pieces(&layout.columns, cells),
        };
        Some((self.row_number, line))
    }

    /// Returns the row's doubts that no column of the row answers.
    fn list_doubts(&self, cells: &StringRecord) -> impl Iterator<Item = &'a PersonDoubt> {
        let layout = &self.file.layout;
        layout.doubts.iter().filter(|own| own.is_doubtful(cells)).filter(|own| match own.role {
            Toggle => {
                let choices = self.read_choices(cells);
                choices.find_refusal().is_none() && !choices.switched_off.contains(&Toggle)
            }
            role => layout.columns.read_value(cells, role).is_none(),
        })
    }

    /// Returns the row's first doubt. One about the home comes first, since it decides where the row may go.
    fn find_doubt(&self, cells: &StringRecord) -> Option<&'a PersonDoubt> {
        self.list_doubts(cells).min_by_key(|own| own.role != Home)
    }

    pub(super) fn convert_row(
        &mut self,
        line: u64,
        cells: &RowCells<'_>,
    ) -> Result<Vec<EventRow>, String> {
        let layout = &self.file.layout;
        self.follow_order(cells);
        let items = layout.columns.read_cells(cells, Item).next();
        let action = layout.read_action(cells);
        if self.is_sum(cells) {
            return Err("a sum, not an event".to_owned());
        }
        // An unknown word may be a refusal, which must not be lost in silence.
        if let Some(problem) = self.find_unread_choice(cells) {
            self.note_doubt(&problem);
            return Err(problem);
        }
        if let Some(problem) = self.find_missed_person(cells)
            && self.read_choices(cells).has_restrictions()
        {
            self.note_doubt(problem);
        }
        // A refusal or an age is about the person, so it matters even if the row gives no event.
        let doubt = self.list_doubts(cells).find(|own| own.role != Home);
        if let Some(doubt) = doubt
            && self.read_person(cells).is_ok()
        {
            self.note_doubt(&self.find_doubt(cells).unwrap_or(doubt).question);
        }
        if items.is_none() && (action.is_none() || self.is_page_view(cells)) {
            self.remarks.add_row(line, "no item by their nature, like a login or a page view");
            return Ok(Vec::new());
        }
        let is_unowned =
            matches!(action, Some(RowAction::Event("purchase"))) && self.is_unowned_order(cells);
        let person = if is_unowned { "" } else { self.read_person(cells)? };
        let with_fraction = self.find_person_with_fraction(cells);
        let written_person = with_fraction.filter(|_| !is_unowned).unwrap_or(person);
        let person = layout.options.spell_person(person);
        // Another spelling goes before a tool's id, because only its link brings the person's refusals along.
        let tool_id = layout.read_former_person(cells).filter(|_| written_person == person);
        let former_person = tool_id.unwrap_or(written_person).to_owned();
        let former_item = items.and_then(|cell| layout.item_ids.find_former_id(cell));
        let items = items
            .ok_or("no item id")?
            .split(LIST_SEPARATOR)
            .map(|item| layout.item_ids.parse_id(Some(item.trim())));
        let items = items.collect::<Result<Vec<_>, _>>()?;
        let kind = self.check_action(action, cells)?;
        let progress = layout.plays.read_progress(&layout.columns, kind, cells)?;
        let undone_state = self.check_order(kind, cells)?;
        if let Some(doubt) = self.find_doubt(cells).or(self.order.doubt) {
            self.note_doubt(&doubt.question);
            return Err(format!("left out, because {}", doubt.question));
        }
        let at = self.read_time(cells)?.map(|time| time.to_string());
        let EventRow { age_band, consent, switched_off, .. } = self.read_choices(cells);
        let (kind, value) = self.read_rating(line, kind, cells)?;
        if undone_state.is_none() {
            self.add_remarks(line, &person, &items, at.is_some());
        }
        let is_priced = kind == "purchase" && items.len() == 1;
        let amount = if is_priced { self.read_amount(line, cells) } else { LineAmount::default() };
        let title =
            if items.len() == 1 { layout.columns.read_cells(cells, Title).next() } else { None };
        let mut events = Vec::with_capacity(items.len());
        for written in items {
            let item = layout
                .options
                .variants
                .find_item(written, layout.has_skus)
                .unwrap_or(written)
                .to_owned();
            let title = title.map(|title| {
                if layout.options.is_literal { title.to_owned() } else { to_plain_text(title) }
            });
            let event = EventRow {
                line,
                person: person.clone(),
                item,
                kind,
                value,
                progress,
                at: at.clone(),
                title,
                id: String::new(),
                price: amount.price,
                quantity: amount.quantity,
                currency: amount.currency,
                order: None,
                former: None,
                home: self.read_value(cells, Home).map(str::to_owned),
                region: self.read_value(cells, Region).map(str::to_owned),
                age_band,
                consent,
                switched_off: switched_off.clone(),
                undone_state,
                exported: None,
            };
            let source = EventSource {
                cells,
                written_item: written,
                former_item,
                shop: self.read_value(cells, Shop),
                former_person: &former_person,
            };
            events.push(self.file.identify_event(event, &source));
        }
        Ok(events)
    }

    /// Returns the refusals and the child's age in a row that gives no event, because they hold for its person anyway.
    pub(super) fn read_restrictions(&self, line: u64, cells: &RowCells<'_>) -> Option<EventRow> {
        if self.is_sum(cells) {
            return None;
        }
        let layout = &self.file.layout;
        let choices = self.read_choices(cells);
        if !choices.has_restrictions() {
            return None;
        }
        let read = self.read_person(cells).ok()?;
        let written = self.find_person_with_fraction(cells).unwrap_or(read);
        let person = layout.options.spell_person(read);
        let mut doubts = self.find_doubt(cells).into_iter().chain(self.order.doubt);
        let home = if doubts.any(|doubt| doubt.role == Home) {
            Some(EventRow::UNKNOWN_HOME)
        } else {
            self.read_value(cells, Home)
        };
        let row = EventRow {
            line,
            former: (written != person).then(|| {
                Box::new(FormerIdentity { person: Some(written.to_owned()), ..Default::default() })
            }),
            person,
            at: self.read_time(cells).ok().flatten().map(|time| time.to_string()),
            home: home.map(str::to_owned),
            region: self.read_value(cells, Region).map(str::to_owned),
            ..choices
        };
        row.into_restrictions()
    }

    /// Notes a row whose cells can't be told apart.
    pub(super) fn skip_unreadable_row(&mut self) {
        let columns = &self.file.layout.columns;
        if columns.has_role(Consent) || SWITCH_ROLES.iter().any(|role| columns.has_role(*role)) {
            self.note_doubt(UNREADABLE_ROW);
        }
    }

    fn note_doubt(&mut self, question: &str) {
        self.first_doubt.get_or_insert_with(|| question.to_owned());
    }

    /// Returns a row with only the age and the privacy choices. A switch that is on permits nothing beyond the consent.
    fn read_choices(&self, cells: &StringRecord) -> EventRow {
        let switched_off = SWITCH_ROLES
            .into_iter()
            .filter(|role| self.read_value(cells, *role).and_then(parse_switch) == Some(false));
        EventRow {
            age_band: self.read_value(cells, Age).and_then(parse_age_band),
            consent: self.read_value(cells, Consent).and_then(parse_consent),
            switched_off: switched_off.collect(),
            ..EventRow::default()
        }
    }

    /// Returns the problem of a row whose age, consent or switch has an unknown word.
    fn find_unread_choice(&self, cells: &StringRecord) -> Option<String> {
        if self.read_value(cells, Consent).is_some_and(|text| parse_consent(text).is_none()) {
            return Some(UNKNOWN_CONSENT.to_owned());
        }
        if self.read_value(cells, Age).is_some_and(|text| parse_age_band(text).is_none()) {
            return Some(UNKNOWN_AGE.to_owned());
        }
        let role = SWITCH_ROLES.into_iter().find(|role| {
            self.read_value(cells, *role).is_some_and(|text| parse_switch(text).is_none())
        })?;
        let name =
            list_names([self.file.layout.columns.name_of(&self.file.table, role)].into_iter(), 1);
        Some(format!("`{name}` is not understood; write on or off"))
    }

    /// Returns the reason why a refusal in this row would miss its person.
    fn find_missed_person(&self, cells: &StringRecord) -> Option<&'static str> {
        let cell = self.read_value(cells, Person)?;
        match self.file.layout.person_ids.parse_id(Some(cell)) {
            Ok(id) => self.file.survey.addresses.has_two_spellings(id).then_some(TWO_SPELLINGS),
            Err(_) => unwrap_id(cell).map(|_| DAMAGED_ID),
        }
    }

    fn is_page_view(&self, cells: &StringRecord) -> bool {
        self.read_value(cells, Kind).is_some_and(|name| fold_text(name).starts_with("page"))
    }

    /// Returns the state that takes a purchase back, unless the order makes the row no event.
    fn check_order(
        &self,
        kind: &str,
        cells: &StringRecord,
    ) -> Result<Option<&'static str>, String> {
        let state = self.find_undone_state(cells);
        match (kind, state) {
            ("purchase", _) => {}
            ("rate", _) | (_, None) => return Ok(None),
            (_, Some(state)) => return Err(format!("the order was {state}")),
        }

        let columns = &self.file.layout.columns;
        if read_parent_line(columns, cells).is_some() {
            return Err("a part of another line, which stands for it".to_owned());
        }
        if state.is_some() {
            return Ok(state);
        }
        if self.read_value(cells, Quantity).and_then(is_positive_count) == Some(false) {
            return Err("a return: the quantity is not above 0".to_owned());
        }
        if self.order.is_test || is_test_order(columns, cells) {
            return Ok(Some("a test"));
        }
        let is_returned = count_kept_pieces(columns, cells) == 0.0
            || self.file.returned_rows.contains(&self.row_number);
        Ok(is_returned.then_some(RETURNED_LINE))
    }

    fn read_amount(&mut self, line: u64, cells: &RowCells<'_>) -> LineAmount {
        let (amount, remark) = self.file.read_amount(cells, self.read_value(cells, Currency));
        if let Some(remark) = remark
            && self.find_undone_state(cells).is_none()
        {
            self.remarks.add_row(line, remark);
        }
        amount
    }

    fn add_remarks(&mut self, line: u64, person: &str, items: &[&str], has_time: bool) {
        let layout = &self.file.layout;
        if !has_time && layout.columns.has_role(Time) {
            self.remarks.add_row(line, "no time, so the time of the import counts");
        }
        if layout.has_late_numbers && self.order.id.is_empty() {
            self.remarks.add_row(line, "no number of a payment or invoice yet, so the order can count again later; name its own number with --column order=NAME");
        }
        if person.is_empty() {
            self.remarks.add_row(line, "an order without a customer, which is only counted");
        }
        if is_formatted_id(person) || items.iter().any(|item| is_formatted_id(item)) {
            self.remarks.add_row(
                line,
                "an id has thousands marks, wide digits or a no-break space, and stays so",
            );
        }
        if items
            .iter()
            .any(|item| layout.options.variants.find_item(item, layout.has_skus).is_some())
        {
            self.remarks.add_row(line, "a SKU or a variant, read as its product");
        }
    }

    fn read_value<'b>(&'b self, cells: &'b StringRecord, role: ColumnRole) -> Option<&'b str> {
        self.file
            .layout
            .columns
            .read_value(cells, role)
            .or_else(|| self.order.values.get(&role).map(String::as_str))
    }

    fn follow_order(&mut self, cells: &StringRecord) {
        self.row_number += 1;
        let layout = &self.file.layout;
        let value = |role| layout.columns.read_value(cells, role);
        // One person's consent must never pass to another, even if their orders have the same number.
        let is_same_person = value(Person).is_none_or(|person| {
            self.order.values.get(&Person).is_some_and(|first| {
                first == person
                    || layout.options.spell_person(first) == layout.options.spell_person(person)
            })
        });
        let is_same_shop = value(Shop)
            .is_none_or(|shop| self.order.values.get(&Shop).is_some_and(|first| first == shop));
        match read_order_number(&layout.columns, cells) {
            None => self.order = OrderHead::default(),
            Some(id) if id == self.order.id && is_same_person && is_same_shop => {}
            Some(id) => {
                let values = ORDER_ROLES
                    .into_iter()
                    .filter_map(|role| Some((role, value(role)?.to_owned())));
                self.order = OrderHead {
                    id: id.to_owned(),
                    values: values.collect(),
                    undone_state: self.find_own_undone_state(cells),
                    is_test: is_test_order(&layout.columns, cells),
                    doubt: self.find_doubt(cells),
                };
            }
        }
    }

    fn find_undone_state(&self, cells: &StringRecord) -> Option<&'static str> {
        let has_own =
            self.read_value(cells, Status).or(self.read_value(cells, Cancelled)).is_some();
        let inherited = if has_own { None } else { self.order.undone_state };
        self.find_own_undone_state(cells).or(inherited)
    }

    fn find_own_undone_state(&self, cells: &StringRecord) -> Option<&'static str> {
        let columns = &self.file.layout.columns;
        let is_cancelled = || {
            columns
                .read_cells(cells, Cancelled)
                .any(|text| parse_flag(text).unwrap_or_else(|| is_time(text)))
        };
        columns
            .read_cells(cells, Status)
            .find_map(find_undone_state)
            .or_else(|| is_cancelled().then_some("cancelled"))
    }

    fn is_sum(&self, cells: &StringRecord) -> bool {
        let first = cells.iter().find(|cell| !cell.trim().is_empty());
        !self.file.layout.options.is_literal && first.is_some_and(is_sum_label)
    }

    /// Returns whether a row has an order's number, and no customer. A damaged id is not a missing one.
    fn is_unowned_order(&self, cells: &StringRecord) -> bool {
        let layout = &self.file.layout;
        let person = self.read_value(cells, Person).or(layout.options.person.as_deref());
        let is_guest = |id: &str| layout.has_guest_zero && matches!(id, "0" | "0.0");
        layout.options.gives_unowned
            && !self.order.id.is_empty()
            && person.and_then(unwrap_id).is_none_or(is_guest)
    }

    fn find_person_with_fraction<'b>(&'b self, cells: &'b StringRecord) -> Option<&'b str> {
        self.file.layout.person_ids.find_former_id(self.read_value(cells, Person)?)
    }

    fn read_person<'b>(&'b self, cells: &'b StringRecord) -> Result<&'b str, String> {
        let layout = &self.file.layout;
        let own = layout.columns.read_cells(cells, Person).next();
        let cell = self.read_value(cells, Person).or(own).or(layout.options.person.as_deref());
        match layout.person_ids.parse_id(cell)? {
            "0" if layout.has_guest_zero => Err("no person id: customer 0 is a guest".to_owned()),
            person if person.starts_with("$device:") || layout.is_unidentified(cells) => {
                Err("no person id, only that of a browser".to_owned())
            }
            person => Ok(person),
        }
    }

    /// Returns the kind, unless the row's action is no event.
    fn check_action(
        &self,
        action: Option<RowAction>,
        cells: &StringRecord,
    ) -> Result<&'static str, String> {
        let value = |role| self.read_value(cells, role);
        let kind = match (action, value(Kind)) {
            (Some(RowAction::Event(kind)), _) => kind,
            (Some(RowAction::Ignore(reason)), _) => return Err(reason.to_owned()),
            (None, None) => return Err("no kind".to_owned()),
            (None, Some(name)) if is_action_name(name) => {
                return Err(format!(
                    "the kind `{name}` is unknown; name it, as in --kind '{name}=view'"
                ));
            }
            (None, Some(_)) => {
                return Err("the kind is unknown; name it with --kind NAME=KIND".to_owned());
            }
        };
        let is_unclicked = kind != "rate"
            && value(Kind).is_none()
            && value(Clicked).and_then(parse_flag) == Some(false);
        Ok(if is_unclicked { "impression" } else { kind })
    }

    fn read_rating(
        &mut self,
        line: u64,
        kind: &'static str,
        cells: &StringRecord,
    ) -> Result<(&'static str, Option<f64>), String> {
        let cell = self.file.layout.columns.read_cells(cells, Rating).next();
        if kind != "rate" {
            if cell.and_then(present_value).is_some() {
                self.remarks
                    .add_row(line, "the value is not stored, because the kind is not `rate`");
            }
            return Ok((kind, None));
        }
        let rating = parse_rating(cell.ok_or("no rating")?).ok_or("the rating is no number")?;
        let stars = self.file.scale.rating_to_stars(rating)?;
        if stars.is_none() {
            self.remarks
                .add_row(line, "a rating of 0 means \"not rated\", and is read as a `view`");
        }
        Ok((if stars.is_some() { "rate" } else { "view" }, stars))
    }

    fn read_time(&self, cells: &StringRecord) -> Result<Option<jiff::Timestamp>, &'static str> {
        // Go and .NET write the first day of the year 1 for "no time".
        let text = self.read_value(cells, Time).filter(|text| !text.starts_with("0001-01-01"));
        let Some(text) = text else { return Ok(None) };
        let time = self
            .file
            .layout
            .parse_row_time(text, cells)
            .and_then(|time| self.file.times.resolve_time(time));
        match time.ok_or("the time is not understood; write it like 2026-11-22T10:00:00Z, or drop all times with --column time=")? {
            time if time.as_second() < 86_400 && !self.file.layout.options.is_literal => Err("the time is a placeholder from 1970 or before; correct it, or leave it empty"),
            time => Ok(Some(time)),
        }
    }
}

/// Returns whether a text may stand in a report. An address or an id in the wrong column may not.
fn is_action_name(text: &str) -> bool {
    text.len() <= 48
        && text.matches(char::is_numeric).count() <= 2
        && text.chars().all(|c| c.is_alphanumeric() || " _-$:.".contains(c))
}
