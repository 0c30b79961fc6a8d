//! The kinds of rows, and the checks of a row that the operator defines.

use std::str::FromStr;

use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::limits;
use bailiwick_core::policy::{LocalHour, ParseEnumError, Ratio};
use bailiwick_core::ranking::{AttributeFilter, SlateObjectives};
use bailiwick_core::report::TestGoal;
use bailiwick_core::rng::SplitMix64;
use prost::Message as _;

use super::filter::validate_filter;
use super::objectives::{ObjectiveFault, validate_objectives};
use super::text::{shorten_for_message, validate_label};
use super::time::parse_time;
use super::{
    EventKind, EventKindSet, ValidationResult, check_len, parse_enum, parse_id, parse_item_ids,
    read_present, validate_optional,
};
use crate::failure::Failure;
use crate::v1;

const BOOST_WEIGHT_MAX: f64 = 10.0;

/// The question that a row answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RowKind {
    /// The items that the user is likely to take next.
    #[default]
    ForYou,
    /// Other choices instead of the item in view.
    Similar,
    /// The items that are taken with the item in view.
    Together,
    /// The mix of both that the domain's users take after the item in view.
    Related,
    /// The items that complete the cart.
    Cart,
    /// The items with the most users.
    Popular,
    /// The items that rise now.
    Trending,
    /// The newest items.
    New,
    /// The items that the user viewed, left in the cart or buys repeatedly.
    Again,
    /// The items that the user left unfinished, and the next episodes.
    Continue,
}

const KIND_NAMES: [(RowKind, &str); 10] = [
    (RowKind::ForYou, "for_you"),
    (RowKind::Similar, "similar"),
    (RowKind::Together, "together"),
    (RowKind::Related, "related"),
    (RowKind::Cart, "cart"),
    (RowKind::Popular, "popular"),
    (RowKind::Trending, "trending"),
    (RowKind::New, "new"),
    (RowKind::Again, "again"),
    (RowKind::Continue, "continue"),
];

impl RowKind {
    /// Returns the names of all built-in rows.
    pub fn list_names() -> impl Iterator<Item = &'static str> {
        KIND_NAMES.into_iter().map(|(_, name)| name)
    }

    /// Returns whether a request for such a row must name an item.
    #[must_use]
    pub fn needs_item(self) -> bool {
        matches!(self, Self::Similar | Self::Together | Self::Related)
    }

    /// Returns whether such a row follows from the user's own events alone.
    #[must_use]
    pub fn is_own_history(self) -> bool {
        matches!(self, Self::Again | Self::Continue)
    }

    /// Returns the word on the wire.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        KIND_NAMES.iter().find(|(kind, _)| *kind == self).map_or("", |(_, name)| name)
    }
}

impl FromStr for RowKind {
    type Err = ParseEnumError;

    fn from_str(text: &str) -> Result<Self, ParseEnumError> {
        let found = KIND_NAMES.iter().find(|(_, name)| *name == text);
        found.map(|(kind, _)| *kind).ok_or_else(|| ParseEnumError {
            field: "kind",
            value: shorten_for_message(text),
            allowed: KIND_NAMES.map(|(_, name)| name).join(", "),
        })
    }
}

/// A checked row. One that nobody defined has only its kind.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct NamedRow {
    /// The kind.
    pub kind: RowKind,
    /// The filter that holds beside the request's.
    pub filter: AttributeFilter,
    /// The `hide` of a request that has none.
    pub hide: Option<EventKindSet>,
    /// The `fill` of a request that has none.
    pub fill: Option<bool>,
    /// The `distinct` of a request that has none.
    pub distinct: Option<String>,
    /// The objectives that replace the node's.
    pub objectives: Option<SlateObjectives>,
    /// The share of exploration that replaces the node's.
    pub exploration: Option<Ratio>,
    /// Whether ignored items sink. Without it, the kind of service decides.
    pub fatigue: Option<bool>,
    /// Whether a request without a language follows those of the user or the country. Without it, it does.
    pub infer_language: Option<bool>,
    /// The share of uploaded vectors in `similar`. Without it, the catalog's measured one counts.
    pub vector_share: Option<Ratio>,
    /// The share of results that ask whether they were useful. The main arm's applies to both arms.
    pub ask: Option<Ratio>,
    /// The items with fixed places.
    pub pins: Vec<RowPin>,
    /// The items with a higher score.
    pub boosts: Vec<RowBoost>,
    /// The experiment in which this definition is the main arm.
    pub experiment: Option<Box<RowExperiment>>,
}

impl NamedRow {
    /// Gives the experiment an id of this change of the row. So the same definition, put again later, starts from scratch.
    #[must_use]
    pub fn with_change(mut self, log_index: Option<u64>) -> Self {
        if let Some((experiment, log_index)) = self.experiment.as_mut().zip(log_index) {
            let mixed = SplitMix64::from_words(experiment.id.into(), &[log_index]).next_u64();
            experiment.id = (mixed as u32).max(1);
        }
        self
    }

    /// Returns whether an arm has something that releases before 0.6 don't know.
    #[must_use]
    pub fn has_feed_fields(&self) -> bool {
        self.list_arms().any(|arm| {
            arm.objectives.is_some()
                || arm.exploration.is_some()
                || arm.fatigue.is_some()
                || arm.distinct.is_some()
                || arm.kind == RowKind::Continue
        })
    }

    /// Returns whether an arm has `infer_language` or `vector_share`, which releases before 0.7 don't know.
    #[must_use]
    pub fn has_source_settings(&self) -> bool {
        self.list_arms().any(|arm| arm.infer_language.is_some() || arm.vector_share.is_some())
    }

    /// Returns whether the row has a goal, a question or fair attention, which releases before 0.7 don't know.
    #[must_use]
    pub fn has_feedback_fields(&self) -> bool {
        let mut objectives = self.list_arms().filter_map(|arm| arm.objectives);
        self.ask.is_some()
            || self.experiment.as_ref().is_some_and(|it| it.goal.is_some() || it.run.is_some())
            || objectives.any(|objectives| objectives.has_fair_attention())
    }

    /// Returns the definitions of all arms.
    pub fn list_arms(&self) -> impl Iterator<Item = &Self> {
        [self].into_iter().chain(self.experiment.as_ref().map(|experiment| &experiment.control))
    }
}

/// The second definition of a row, and the share of users who get it.
#[derive(Debug, Clone, PartialEq)]
pub struct RowExperiment {
    /// A hash of the whole row, which is never 0. So figures from before a change don't mix with later ones.
    pub id: u32,
    /// The share of the control arm, above 0 and below 1. With a goal, it is the share at the start.
    pub share: f64,
    /// The measure by which traffic moves to the better arm.
    pub goal: Option<TestGoal>,
    /// The number by which the operator restarts the test.
    pub run: Option<u32>,
    /// The definition of the control arm.
    pub control: NamedRow,
}

/// An item with a fixed place.
#[derive(Debug, Clone, PartialEq)]
pub struct RowPin {
    /// The item.
    pub item: ItemId,
    /// The place, from 0.
    pub place: usize,
    /// The items of which one must be in view or in the cart, unless there are none.
    pub with: Vec<ItemId>,
    /// The times at which the pin holds.
    pub schedule: RowSchedule,
}

/// A higher score for some items.
#[derive(Debug, Clone, PartialEq)]
pub struct RowBoost {
    /// The one item, if the boost names one.
    pub item: Option<ItemId>,
    /// The filter that a boosted item passes.
    pub filter: AttributeFilter,
    /// The gain in score.
    pub weight: f32,
    /// The times at which the boost holds.
    pub schedule: RowSchedule,
}

/// The times at which a pin or a boost holds. Each span includes its start and excludes its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowSchedule {
    times: [UnixMillis; 2],
    hours: Option<[u32; 2]>,
}

impl RowSchedule {
    /// Returns whether a request falls into the schedule.
    #[must_use]
    pub fn holds_at(&self, now: UnixMillis, hour: LocalHour) -> bool {
        let has_hour = |[from, until]: [u32; 2]| {
            hour.get().map(u32::from).is_some_and(|hour| {
                if from < until {
                    from <= hour && hour < until
                } else {
                    from <= hour || hour < until
                }
            })
        };
        self.times[0] <= now && now < self.times[1] && self.hours.is_none_or(has_hour)
    }
}

/// Checks the name of a row.
///
/// # Errors
/// A [`Failure`] that names the field `path`.
pub fn parse_row_name(path: &str, text: String) -> ValidationResult<String> {
    validate_label(path, text)
}

/// Checks a row that the operator defines.
///
/// # Errors
/// A [`Failure`] that names the invalid field.
pub fn validate_row(found: &v1::Row) -> ValidationResult<NamedRow> {
    let name = parse_row_name("name", found.name.clone())?;
    let row = validate_definition(found)?;
    // Before release 0.6, an operator could give the name `continue` to a row of any kind.
    if name.parse().is_ok_and(|built_in| ![row.kind, RowKind::Continue].contains(&built_in)) {
        let message = format!("`{name}` is built in and keeps its kind; choose another name");
        return Err(Failure::invalid_field("name", message));
    }
    let within = |failure: Failure| Failure {
        field: failure.field.map(|field| format!("experiment.{field}")),
        message: format!("in experiment: {}", failure.message),
        ..failure
    };
    let experiment = found.experiment.clone().map(|arm| validate_experiment(found, row.kind, arm));
    Ok(NamedRow { experiment: experiment.transpose().map_err(within)?.map(Box::new), ..row })
}

fn validate_experiment(
    row: &v1::Row,
    main_kind: RowKind,
    found: v1::Experiment,
) -> ValidationResult<RowExperiment> {
    let v1::Experiment {
        share,
        kind,
        filter,
        hide,
        pins,
        boosts,
        fill,
        objectives,
        exploration,
        fatigue,
        distinct,
        infer_language,
        vector_share,
        goal,
        run,
    } = found;
    let goal = validate_optional(goal, |goal| parse_enum("goal", &goal))?;
    let share = share.unwrap_or(0.5);
    if !(share > 0.0 && share < 1.0) {
        let words = "share must be above 0 and below 1, such as 0.1 for 10 %; to end the A/B test, leave it out";
        return Err(Failure::invalid_field("share", words));
    }
    let kind = kind.unwrap_or_else(|| RowKind::Popular.as_str().to_owned());
    let control = validate_definition(&v1::Row {
        kind,
        filter,
        hide,
        pins,
        boosts,
        fill,
        objectives,
        exploration,
        fatigue,
        distinct,
        infer_language,
        vector_share,
        ..v1::Row::default()
    })?;
    if control.kind.needs_item() && !main_kind.needs_item() {
        return Err(Failure::invalid_field(
            "kind",
            "kind needs context.item, and the row does not",
        ));
    }
    let words: Vec<_> = row.encode_to_vec().into_iter().map(u64::from).collect();
    let id = (SplitMix64::from_words(0, &words).next_u64() as u32).max(1);
    Ok(RowExperiment { id, share, goal, run, control })
}

fn validate_definition(found: &v1::Row) -> ValidationResult<NamedRow> {
    check_len("pins", found.pins.len(), limits::PROMOTIONS_MAX)?;
    check_len("boosts", found.boosts.len(), limits::PROMOTIONS_MAX)?;
    let mut pins: Vec<RowPin> = Vec::new();
    for (at, pin) in found.pins.iter().enumerate() {
        let shares_page = |earlier: &&RowPin| {
            let is_named = |item: &ItemId| pin.with.iter().any(|own| own == item.as_str());
            pin.with.is_empty() || earlier.with.is_empty() || earlier.with.iter().any(is_named)
        };
        let taken: Vec<_> =
            pins.iter().filter(shares_page).map(|earlier| earlier.place + 1).collect();
        let free = (1..).find(|position| !taken.contains(&(*position as usize)));
        pins.push(validate_pin(
            &format!("pins[{at}]"),
            &v1::Pin { position: pin.position.or(free), ..pin.clone() },
        )?);
    }
    let boosts = found.boosts.iter().enumerate();
    Ok(NamedRow {
        kind: parse_enum("kind", &found.kind)?,
        filter: parse_conditions("filter", found.filter.as_ref())?,
        hide: parse_hidden_kinds(found.hide.clone())?,
        fill: found.fill,
        objectives: found.objectives.as_ref().map(parse_objectives).transpose()?,
        exploration: parse_share("exploration", found.exploration, "a list")?,
        ask: parse_share("ask", found.ask, "the results")?,
        vector_share: parse_share("vector_share", found.vector_share, "the score")?,
        fatigue: found.fatigue,
        infer_language: found.infer_language,
        distinct: validate_optional(found.distinct.clone(), |name| {
            validate_label("distinct", name)
        })?,
        pins,
        boosts: boosts
            .map(|(at, boost)| validate_boost(&format!("boosts[{at}]"), boost))
            .collect::<Result<_, _>>()?,
        experiment: None,
    })
}

fn parse_objectives(found: &v1::Objectives) -> ValidationResult<SlateObjectives> {
    validate_objectives(found).map_err(|mut faults| {
        let ObjectiveFault { field, problem } = faults.swap_remove(0);
        Failure::invalid_field(
            format!("objectives.{field}"),
            format!("objectives.{field}: {problem}"),
        )
    })
}

fn parse_share(field: &str, share: Option<f64>, whole: &str) -> ValidationResult<Option<Ratio>> {
    let refuse = || {
        let message = format!("{field} must be 0 to 1, such as 0.1 for 10 % of {whole}");
        Failure::invalid_field(field, message)
    };
    share.map(|share| Ratio::new(share).ok_or_else(refuse)).transpose()
}

pub(super) fn parse_hidden_kinds(list: Vec<String>) -> ValidationResult<Option<EventKindSet>> {
    let parse = |text: &String| match parse_enum("hide", text)? {
        EventKind::Impression | EventKind::Unblock | EventKind::Undo => {
            Err(Failure::invalid_field(
                "hide",
                format!("hide has `{text}`, which no profile keeps; name such items in `exclude`"),
            ))
        }
        kind => Ok(kind),
    };
    read_present(list).map(|list| list.iter().map(parse).collect()).transpose()
}

fn parse_conditions(path: &str, found: Option<&v1::Filter>) -> ValidationResult<AttributeFilter> {
    let filter = found.map(|found| validate_filter(path, found)).transpose()?.unwrap_or_default();
    Ok(AttributeFilter { conditions: filter.conditions().collect() })
}

fn refuse<T>(path: &str, field: &str, rule: &str) -> ValidationResult<T> {
    Err(Failure::invalid_field(format!("{path}.{field}"), format!("{path}.{field} {rule}")))
}

fn validate_pin(path: &str, found: &v1::Pin) -> ValidationResult<RowPin> {
    let Some(place) = found.position.unwrap_or(1).checked_sub(1) else {
        return refuse(path, "position", "is 0, the first is 1");
    };
    Ok(RowPin {
        item: parse_id(&format!("{path}.item"), &found.item)?,
        place: place as usize,
        with: parse_item_ids(&format!("{path}.with"), &found.with, limits::PROMOTIONS_MAX)?,
        schedule: validate_schedule(
            &format!("{path}.when"),
            found.when.clone().unwrap_or_default(),
        )?,
    })
}

fn validate_boost(path: &str, found: &v1::Boost) -> ValidationResult<RowBoost> {
    let item =
        validate_optional(found.item.as_deref(), |id| parse_id(&format!("{path}.item"), id))?;
    let filter = parse_conditions(&format!("{path}.filter"), found.filter.as_ref())?;
    if item.is_none() && filter.conditions.is_empty() {
        return refuse(path, "item", "or a filter is needed");
    }
    let weight = found.weight.unwrap_or(1.0);
    if !(f64::from(f32::MIN_POSITIVE)..=BOOST_WEIGHT_MAX).contains(&weight) {
        return refuse(path, "weight", &format!("must be above 0 and at most {BOOST_WEIGHT_MAX}"));
    }
    let schedule =
        validate_schedule(&format!("{path}.when"), found.when.clone().unwrap_or_default())?;
    Ok(RowBoost { item, filter, weight: weight as f32, schedule })
}

fn validate_schedule(path: &str, found: v1::Schedule) -> ValidationResult<RowSchedule> {
    let from = parse_time(&format!("{path}.from"), found.from.as_deref())?;
    let until = parse_time(&format!("{path}.until"), found.until.as_deref())?;
    let times = [from.unwrap_or(UnixMillis(i64::MIN)), until.unwrap_or(UnixMillis(i64::MAX))];
    let hours = [found.from_hour.unwrap_or(0), found.until_hour.unwrap_or(24)];
    match hours {
        _ if times[0] >= times[1] => refuse(path, "until", "must be later than `from`"),
        [from, _] if from > 23 => refuse(path, "from_hour", "must be 0 to 23"),
        [from, until] if until > 24 || from == until => {
            refuse(path, "until_hour", "must be 0 to 24, and differ from `from_hour`")
        }
        _ => Ok(RowSchedule { times, hours: found.from_hour.or(found.until_hour).map(|_| hours) }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_built_in_row_keeps_its_kind() {
        let define = |kind: &str| {
            validate_row(&v1::Row { name: "cart".into(), kind: kind.into(), ..Default::default() })
        };
        assert_eq!(define("cart").unwrap().kind, RowKind::Cart);
        assert!(define("new").unwrap_err().message.contains("keeps its kind"));
        let stored =
            v1::Row { name: "continue".into(), kind: "again".into(), ..Default::default() };
        assert_eq!(validate_row(&stored).unwrap().kind, RowKind::Again);
    }

    #[test]
    fn a_wrong_goal_is_named_in_either_arm() {
        let name_fault = |mut row: serde_json::Value| {
            row["name"] = "feed".into();
            row["kind"] = "for_you".into();
            validate_row(&serde_json::from_value(row).unwrap()).unwrap_err().field.unwrap()
        };
        let too_much = serde_json::json!({"objectives": {"freshness": 0.6, "small_creators": 0.6}});
        assert_eq!(name_fault(too_much), "objectives.nearness");
        let percent = serde_json::json!({"experiment": {"exploration": 10}});
        assert_eq!(name_fault(percent), "experiment.exploration");
        assert_eq!(name_fault(serde_json::json!({"ask": 2})), "ask");
        let unknown = serde_json::json!({"experiment": {"goal": "sales"}});
        assert_eq!(name_fault(unknown), "experiment.goal");
        let unfair = serde_json::json!({"objectives": {"freshness": 0.9, "fair_attention": 0.2}});
        assert_eq!(name_fault(unfair), "objectives.fair_attention");
    }

    #[test]
    fn breakfast_ends_at_eleven_and_a_night_spans_midnight() {
        let hours = |from_hour, until_hour| {
            let found = v1::Schedule { from_hour, until_hour, ..Default::default() };
            let schedule = validate_schedule("when", found).unwrap();
            let holding = LocalHour::all().filter(|hour| schedule.holds_at(UnixMillis(0), *hour));
            holding.map(|hour| hour.get().unwrap_or(99)).collect::<Vec<_>>()
        };
        assert_eq!(hours(Some(8), Some(11)), [8, 9, 10]);
        assert_eq!(hours(Some(22), Some(2)), [0, 1, 22, 23]);
        assert_eq!(hours(None, None).len(), 25, "also without an hour");
    }
}
