//! Files of events.

mod addresses;
mod convert;
mod distinct;
mod doubts;
mod exported;
mod identity;
mod implied_kind;
mod layout;
mod money;
mod plays;
mod returns;
mod scale;
mod survey;

pub use identity::FormerIdentity;
pub use scale::RatingScale;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::Path;

use bailiwick_core::spelling::is_respelling;
use serde::Serialize;

use self::convert::EventConverter;
use self::distinct::DistinctCounter;
pub use self::exported::EventInput;
use self::layout::EventLayout;
use self::survey::EventSurvey;
use crate::columns::{FileContent, fold_name};
use crate::formats::Table;
use crate::report::warn_of_zero_prices;
use crate::values::date_survey::TimeRules;
use crate::{
    ColumnRole, Interpretation, KindChoice, ReadError, ReadOptions, ReadSummary, VariantIndex,
};

/// The options that only files of events have.
#[derive(Debug, Clone, Default)]
pub struct EventOptions {
    /// The kinds that the caller names.
    pub kinds: Vec<KindChoice>,
    /// The scale of the ratings.
    pub scale: Option<RatingScale>,
    /// The person of rows that name none.
    pub person: Option<String>,
    /// The home of rows that name none, as a code. It is not written into them.
    pub home: Option<String>,
    /// Whether rows are left out if an unread column contradicts that home, or suggests a minor or a refusal.
    pub leaves_doubtful_out: bool,
    /// The currency of prices that name none, as a code of ISO 4217.
    pub currency: Option<&'static str>,
    /// The name that becomes part of each order's number.
    pub shop: Option<String>,
    /// Whether e-mail addresses that name people are put in lower case.
    pub lowers_addresses: bool,
    /// The items that SKUs stand for.
    pub variants: VariantIndex,
    /// Whether the file was written for this program. Then ids and titles stay untouched, and any number is a time.
    pub is_literal: bool,
    /// Whether the purchases of refunded and cancelled orders are given out too, and the refusals in rows without an
    /// event. They are reported in any case.
    pub gives_undone: bool,
    /// Whether the purchases of orders without a customer are given out, with an empty person. Else they are reported.
    pub gives_unowned: bool,
}

impl EventOptions {
    /// Returns a person's id as it is sent.
    fn spell_person(&self, id: &str) -> String {
        if self.lowers_addresses && id.contains('@') { id.to_lowercase() } else { id.to_owned() }
    }

    fn has_common_kind(&self) -> bool {
        self.kinds.iter().any(|choice| choice.name.is_none())
    }
}

/// One event. It has no `Debug`, because it is personal.
#[derive(Clone, Default, PartialEq, Serialize)]
pub struct EventRow {
    /// The first line of its row, from 1.
    pub line: u64,
    /// The person's `sub`. It is empty for an order without a customer.
    pub person: String,
    /// The item's id.
    pub item: String,
    /// The kind, for example `purchase`.
    pub kind: &'static str,
    /// The rating, from 0.5 to 5.
    pub value: Option<f64>,
    /// The played share of a play, from 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<f64>,
    /// The time in RFC 3339.
    pub at: Option<String>,
    /// The item's title.
    pub title: Option<String>,
    /// An id that is the same whenever this event is read.
    pub id: String,
    /// The price of one piece of a purchase, from 0 to 10⁹. It comes only with a currency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub price: Option<f64>,
    /// The number of pieces of a purchase, from 1 to 10⁶.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quantity: Option<u32>,
    /// The price's currency, as a code of ISO 4217.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub currency: Option<&'static str>,
    /// The order's number, for a purchase that names one.
    #[serde(skip)]
    pub order: Option<String>,
    /// The identity that an earlier import may have given to this event, if it differs.
    #[serde(skip)]
    pub former: Option<Box<FormerIdentity>>,
    /// The state that takes a purchase back, such as `refunded`.
    #[serde(skip)]
    pub undone_state: Option<&'static str>,
    /// The person's country or jurisdiction, as it is written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<String>,
    /// The state or province, as it is written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_band: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consent: Option<&'static str>,
    /// The roles of the switches that the person has turned off.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "write_roles")]
    pub switched_off: Vec<ColumnRole>,
    /// The JSON of a line of `bailiwick export events`. It is to be sent as it is.
    #[serde(skip)]
    pub exported: Option<String>,
}

impl EventRow {
    /// The `kind` of a row that has privacy choices or an age, and no event.
    pub const CHOICES: &str = "choices";
    /// The `home` of a row whose country is missing or in doubt. It names no jurisdiction.
    pub const UNKNOWN_HOME: &str = "?";

    fn find_refusal(&self) -> Option<&'static str> {
        self.consent.filter(|answer| matches!(*answer, "refused" | "withdrawn"))
    }

    fn find_minor_age(&self) -> Option<&'static str> {
        self.age_band.filter(|band| !matches!(*band, "18+" | "unknown"))
    }

    fn has_restrictions(&self) -> bool {
        self.find_refusal().is_some()
            || self.find_minor_age().is_some()
            || !self.switched_off.is_empty()
    }

    /// Returns only the row's refusals and a child's age, if it has any. They hold even if its event is left out.
    pub fn into_restrictions(self) -> Option<Self> {
        let consent = self.find_refusal();
        let age_band = self.find_minor_age();
        let has_any = self.has_restrictions();
        let Self { line, person, at, former, home, region, switched_off, .. } = self;
        (has_any && !person.is_empty()).then(|| Self {
            line,
            person,
            kind: Self::CHOICES,
            at,
            former,
            home,
            region,
            age_band,
            consent,
            switched_off,
            ..Self::default()
        })
    }
}

fn write_roles<S: serde::Serializer>(roles: &[ColumnRole], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(roles.iter().map(|role| role.as_str()))
}

/// A file of events that was checked to its end.
pub struct EventFile {
    table: Table,
    layout: EventLayout,
    scale: RatingScale,
    times: TimeRules,
    survey: EventSurvey,
    /// The numbers of the rows that a later one takes back.
    returned_rows: BTreeSet<u64>,
    notes: Vec<String>,
}

impl EventFile {
    /// Opens a file, and reads it once to learn its scale and its dates. The path `-` is standard input.
    ///
    /// # Errors
    /// [`ReadError`] if the file is damaged, holds no events, or can be read in two ways.
    pub fn open(path: &Path, read: &ReadOptions, options: EventOptions) -> Result<Self, ReadError> {
        Self::from_table(Table::open(path, FileContent::Events, read)?, path, read, options)
    }

    fn from_table(
        table: Table,
        path: &Path,
        read: &ReadOptions,
        options: EventOptions,
    ) -> Result<Self, ReadError> {
        let mut notes = Vec::new();
        let mut layout = EventLayout::new(path, &table, read, options, &mut notes)?;
        let mut survey = EventSurvey::default();
        notes.extend(table.scan_rows(&mut |line, cells| {
            survey.rows += 1;
            if let Ok(cells) = cells {
                survey.add_row(&layout, line, cells);
            }
            ControlFlow::Continue(())
        })?);
        survey.add_notes(&mut notes);
        if !survey.has_ratings {
            layout.columns.remove_role(ColumnRole::Rating);
        }
        let name_of = |role| layout.columns.name_of(&table, role);
        let rating = name_of(ColumnRole::Rating);
        let is_named_rating = fold_name(rating) != "value"
            || read.columns.iter().any(|choice| choice.role == ColumnRole::Rating);
        let scale = layout
            .options
            .scale
            .map_or_else(|| survey.ratings.decide_scale(rating, is_named_rating), Ok)?;
        notes.extend(layout.columns.has_role(ColumnRole::Rating).then(|| scale.to_note()));
        let times = survey.dates.decide_rules(name_of(ColumnRole::Time), read, &mut notes)?;
        if !layout.columns.has_role(ColumnRole::Time) {
            notes.push("No column has a time, so the time of the import counts.".to_owned());
        }
        let mut file =
            Self { table, layout, scale, times, survey, returned_rows: BTreeSet::new(), notes };
        if file.survey.has_returns {
            file.returned_rows = file.find_returned_rows()?;
        }
        Ok(file)
    }

    /// Returns the way in which the file is read.
    pub fn interpretation(&self) -> Interpretation {
        self.layout.columns.to_interpretation(&self.table, self.notes.clone(), |_| false)
    }

    /// Returns the number of rows, good and bad.
    pub fn row_count(&self) -> u64 {
        self.survey.rows
    }

    /// Returns whether any row names a home.
    pub fn has_homes(&self) -> bool {
        self.survey.has_homes
    }

    /// Returns whether the file names its items by SKU.
    pub fn has_skus(&self) -> bool {
        self.layout.has_skus
    }

    /// Calls `visit` with each event, in the order of the file, until it breaks.
    ///
    /// # Errors
    /// [`ReadError`] if the file can no longer be read.
    pub fn read_events(
        &self,
        mut visit: impl FnMut(EventRow) -> ControlFlow<()>,
    ) -> Result<ReadSummary, ReadError> {
        let mut converter = EventConverter::new(self);
        let mut summary = ReadSummary::default();
        let mut price_count = 0_u64;
        let mut zero_count = 0;
        let [mut people, mut respelled, mut items]: [DistinctCounter; 3] = Default::default();
        self.table.scan_rows(&mut |line, cells| {
            let readable = cells.as_ref().ok().copied();
            if readable.is_none() {
                converter.skip_unreadable_row();
            }
            let events =
                cells.map_err(str::to_owned).and_then(|cells| converter.convert_row(line, cells));
            let events = events.inspect_err(|reason| summary.reported.add_row(line, reason));
            let events = events.unwrap_or_default();
            if events.is_empty()
                && self.layout.options.gives_undone
                && let Some(row) = readable.and_then(|it| converter.read_restrictions(line, it))
            {
                return visit(row);
            }
            if let Some(state) = events.first().and_then(|event| event.undone_state) {
                let subject = if state == returns::RETURNED_LINE { "line" } else { "order" };
                summary.reported.add_row(line, &format!("the {subject} was {state}"));
                if !self.layout.options.gives_undone
                    || events.iter().any(|event| event.person.is_empty())
                {
                    return ControlFlow::Continue(());
                }
                return events.into_iter().try_for_each(&mut visit);
            }
            events.into_iter().try_for_each(|event| {
                summary.events += 1;
                price_count += u64::from(event.price.is_some());
                zero_count += u64::from(event.price == Some(0.0));
                if !event.person.is_empty() {
                    people.add_text(&event.person);
                }
                if let Some(former) =
                    event.former.as_ref().and_then(|former| former.person.as_ref())
                    && is_respelling(former, &event.person)
                {
                    respelled.add_text(former);
                }
                items.add_text(&event.item);
                visit(event)
            })
        })?;
        let mut notes = converter.remarks.to_sentences();
        notes.extend(warn_of_zero_prices(zero_count, price_count));
        Ok(ReadSummary {
            people: people.estimate_count(),
            respelled_ids: respelled.estimate_count(),
            items: items.estimate_count(),
            notes,
            doubt: converter.first_doubt,
            ..summary
        })
    }
}
