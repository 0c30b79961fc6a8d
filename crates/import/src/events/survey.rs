//! The first pass over a file of events. It settles all that a single row leaves open.

use std::collections::{BTreeMap, BTreeSet};

use csv::StringRecord;

use super::addresses::AddressSurvey;
use super::layout::EventLayout;
use super::money::OrderCurrencies;
use super::scale::ScaleSurvey;
use crate::ColumnRole::*;
use crate::values::date_survey::DateSurvey;
use crate::values::id::unwrap_id;
use crate::values::kind::RowAction;
use crate::values::number::{parse_number, parse_rating};

/// The most names of actions that are listed.
const ACTIONS_MAX: usize = 20;

#[derive(Default)]
pub(super) struct EventSurvey {
    pub(super) rows: u64,
    pub(super) dates: DateSurvey,
    pub(super) ratings: ScaleSurvey,
    pub(super) currencies: OrderCurrencies,
    pub(super) has_homes: bool,
    pub(super) has_ratings: bool,
    /// Whether any row has a negative quantity.
    pub(super) has_returns: bool,
    pub(super) addresses: AddressSurvey,
    /// The names in the file for each kind.
    actions: BTreeMap<&'static str, BTreeSet<String>>,
}

impl EventSurvey {
    pub(super) fn add_row(&mut self, layout: &EventLayout, line: u64, cells: &StringRecord) {
        let value = |role| layout.columns.read_value(cells, role);
        if let Some(address) = value(Person).filter(|id| id.contains('@')).and_then(unwrap_id) {
            self.addresses.add_address(line, &layout.options.spell_person(address));
        }
        self.has_homes |= value(Home).is_some();
        self.has_returns |= value(Quantity).and_then(parse_number).is_some_and(|it| it < 0.0);
        self.currencies.add_row(&layout.columns, cells);
        if value(Item).is_none() {
            return;
        }

        if let Some(time) = value(Time).and_then(|text| layout.parse_row_time(text, cells)) {
            self.dates.add_time(line, time);
        }
        let Some(RowAction::Event(kind)) = layout.read_action(cells) else { return };
        self.has_ratings |= kind == "rate";
        if let Some(rating) = value(Rating).and_then(parse_rating)
            && kind == "rate"
        {
            self.ratings.add_rating(line, rating);
        }
        if let Some(name) = value(Kind).filter(|name| *name != kind) {
            let names = self.actions.entry(kind).or_default();
            if names.len() < ACTIONS_MAX && !names.contains(name) {
                names.insert(name.to_owned());
            }
        }
    }

    pub(super) fn add_notes(&self, notes: &mut Vec<String>) {
        for (kind, names) in &self.actions {
            notes.push(format!(
                "Read as `{kind}`: {}",
                crate::formats::list_names(names.iter().map(String::as_str), ACTIONS_MAX)
            ));
        }
        self.addresses.add_notes(notes);
    }
}
