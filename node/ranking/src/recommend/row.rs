//! The row that a request asks for, as far as the decision allows it.

use std::borrow::Cow;

use bailiwick_core::policy::{AlgorithmVariant, LocalHour, Ratio, Signal};
use bailiwick_core::ranking::{Blend, BlendPart, Blends, Occasion, PinnedItem, SlateObjectives};
use bailiwick_proto::validate::{
    EventKind, EventKindSet, NamedRow, RecommendQuery, RowBoost, RowKind, RowSchedule,
};

use super::filters::find_passing_items;
use super::plan::{RankingPlan, SIMILAR_TEXTS_WEIGHT};
use super::{HistoryDisclosure, RecommendationInput, ids_to_indices};
use crate::catalog::CatalogView;

/// One result can hold all items of a filter that passes no more.
const NARROW_FILTER_ITEMS_MAX: usize = 100;

/// The events that keep an item out of a slate.
#[derive(Clone, Copy)]
pub(super) enum HiddenEvents {
    All,
    Kinds(EventKindSet),
    /// The purchases of items that the shop's customers don't buy again.
    LastingPurchases,
}

/// A row with its definition.
pub(super) struct RequestedRow<'a> {
    pub(super) definition: Cow<'a, NamedRow>,
    /// The kind that is served. It is `for_you` if the signal of the row's own kind is not granted.
    pub(super) kind: RowKind,
    /// The boosts that are active now.
    pub(super) boosts: Vec<&'a RowBoost>,
    /// Whether another domain can tell all items that could come. A missing or lowered one would then show it the history.
    pub(super) would_gaps_tell: bool,
}

/// Returns the definition of the row that a query names, for the query's arm.
pub(super) fn find_definition<'a>(
    query: &RecommendQuery,
    catalog: &'a CatalogView<'_>,
) -> Option<Cow<'a, NamedRow>> {
    let Some(row) = catalog.named_rows().get(&query.row) else {
        return Some(Cow::Owned(NamedRow { kind: query.row.parse().ok()?, ..NamedRow::default() }));
    };
    Some(Cow::Borrowed(match &row.experiment {
        Some(experiment) if query.is_control => &experiment.control,
        _ => row,
    }))
}

/// Returns the kind of the row that a query names, for the query's arm.
pub fn row_kind(query: &RecommendQuery, catalog: &CatalogView<'_>) -> Option<RowKind> {
    find_definition(query, catalog).map(|row| row.kind)
}

/// Returns the share of exploration that the query's row sets.
pub fn row_exploration(query: &RecommendQuery, catalog: &CatalogView<'_>) -> Option<Ratio> {
    find_definition(query, catalog)?.exploration
}

/// Returns the objectives that the query's row sets.
pub fn row_objectives(
    query: &RecommendQuery,
    catalog: &CatalogView<'_>,
) -> Option<SlateObjectives> {
    find_definition(query, catalog)?.objectives
}

/// Returns the signal that leads a row. `new` needs none, and the variant's name says what leads `for_you`.
pub(super) fn leading_signal(kind: RowKind) -> Option<Signal> {
    match kind {
        RowKind::Similar | RowKind::Together | RowKind::Related | RowKind::Cart => {
            Some(Signal::Context)
        }
        RowKind::Popular | RowKind::Trending => Some(Signal::Aggregate),
        RowKind::Again | RowKind::Continue => Some(Signal::Behavior),
        RowKind::ForYou | RowKind::New => None,
    }
}

/// Returns whether a slate may consist of the user's own items. Abroad, such a slate would be the history itself.
pub(super) fn can_show_history(input: &RecommendationInput<'_>) -> bool {
    input.decision.variant.required_signals().contains(Signal::Behavior)
        && input.disclosure == HistoryDisclosure::Named
}

/// Returns whether the slate is that of the followed creators, which the operator may not reorder.
pub(super) fn is_led_by_follows(input: &RecommendationInput<'_>, kind: RowKind) -> bool {
    input.decision.variant == AlgorithmVariant::Following
        && matches!(kind, RowKind::ForYou | RowKind::Related)
}

impl<'a> RequestedRow<'a> {
    /// A row that was deleted a moment ago counts as `for_you`.
    pub(super) fn resolve(input: &RecommendationInput<'_>, catalog: &'a CatalogView<'_>) -> Self {
        let definition = find_definition(input.query, catalog).unwrap_or_default();
        let granted = input.decision.variant.required_signals();
        let is_granted = match definition.kind {
            RowKind::Again | RowKind::Continue => {
                can_show_history(input)
                    || (granted.contains(Signal::Session) && !input.query.session.is_empty())
            }
            kind => leading_signal(kind).is_none_or(|signal| granted.contains(signal)),
        };
        let boosts = match definition {
            Cow::Borrowed(row) if !is_led_by_follows(input, row.kind) => {
                row.boosts.iter().filter(|boost| is_active(&boost.schedule, input)).collect()
            }
            _ => Vec::new(),
        };
        let kind = if is_granted { definition.kind } else { RowKind::ForYou };
        let mut row = Self { kind, definition, boosts, would_gaps_tell: false };
        row.would_gaps_tell = input.disclosure == HistoryDisclosure::Hidden
            && (input.query.candidates.is_some()
                || find_passing_items(input, &row, catalog)
                    .is_some_and(|indices| indices.count() <= NARROW_FILTER_ITEMS_MAX));
        row
    }

    pub(super) fn hidden_events(&self, input: &RecommendationInput<'_>) -> HiddenEvents {
        let none = EventKindSet::default();
        let query = input.query;
        match (query.hide.or(self.definition.hide), self.definition.kind) {
            _ if self.would_gaps_tell => HiddenEvents::Kinds(none),
            (Some(kinds), _) => HiddenEvents::Kinds(kinds),
            (None, kind) if kind.is_own_history() || query.candidates.is_some() => {
                HiddenEvents::Kinds(none)
            }
            (None, RowKind::ForYou | RowKind::Related) => HiddenEvents::All,
            (None, RowKind::Together | RowKind::Cart) if can_show_history(input) => {
                HiddenEvents::LastingPurchases
            }
            (None, _) => HiddenEvents::Kinds(none.with(EventKind::Purchase)),
        }
    }

    /// Returns whether the request or its row has `hide: []`, which keeps the session's items too.
    pub(super) fn is_hiding_nothing(&self, input: &RecommendationInput<'_>) -> bool {
        input.query.hide.or(self.definition.hide) == Some(EventKindSet::default())
    }

    /// Returns whether the user's own purchases may raise items.
    pub(super) fn ranks_by_purchases(&self, input: &RecommendationInput<'_>) -> bool {
        let are_shown = match self.hidden_events(input) {
            HiddenEvents::All => false,
            HiddenEvents::Kinds(kinds) => !kinds.contains(EventKind::Purchase),
            HiddenEvents::LastingPurchases => true,
        };
        are_shown
            && can_show_history(input)
            && matches!(
                self.kind,
                RowKind::ForYou | RowKind::Again | RowKind::Together | RowKind::Cart
            )
    }

    /// Returns whether the row is ranked by one count or date, so that the user's taste has no say.
    pub(super) fn is_plain(kind: RowKind) -> bool {
        matches!(kind, RowKind::Popular | RowKind::Trending | RowKind::New) || kind.is_own_history()
    }

    /// Returns whether ignored showings lower their items.
    pub(super) fn has_fatigue(&self, input: &RecommendationInput<'_>) -> bool {
        let is_feed = input.decision.facts.service.is_feed();
        self.definition.fatigue.unwrap_or(is_feed && !Self::is_plain(self.kind))
            && !self.would_gaps_tell
            && input.decision.variant.required_signals().contains(Signal::Behavior)
    }

    /// Returns whether a random new item would belong in the slate.
    pub(super) fn is_explorable(&self, input: &RecommendationInput<'_>) -> bool {
        matches!(self.kind, RowKind::ForYou | RowKind::Related)
            && input.query.candidates.is_none()
            && input.query.words.is_none()
            && self.can_fill(input)
    }

    /// Returns whether the slate may have items that no data speak for. Under the name `new`, they would pass as new.
    pub(super) fn can_fill(&self, input: &RecommendationInput<'_>) -> bool {
        let query = input.query;
        let by_default = query.row != RowKind::New.as_str() || query.candidates.is_some();
        query.fill.or(self.definition.fill).unwrap_or(by_default)
    }

    /// Returns the pins that are active now. Their places count through all pages.
    pub(super) fn active_pins(
        &self,
        input: &RecommendationInput<'_>,
        catalog: &CatalogView<'_>,
    ) -> Vec<PinnedItem> {
        let query = input.query;
        let in_view = if input.can_use_context() {
            ids_to_indices(catalog, query.item.iter().chain(&query.items))
        } else {
            Vec::new()
        };

        let mut pins = Vec::new();
        for pin in &self.definition.pins {
            if !is_active(&pin.schedule, input) {
                continue;
            }

            // A pin can be limited to the pages of certain items.
            let is_for_this_page = pin.with.is_empty()
                || ids_to_indices(catalog, &pin.with).iter().any(|index| in_view.contains(index));
            if is_for_this_page && let Some(index) = catalog.find_index(&pin.item) {
                pins.push(PinnedItem { index, place: pin.place.saturating_sub(input.shown.len()) });
            }
        }
        pins
    }

    /// Replaces the learned weights of the leading occasion. They find the next item, and most rows ask for another.
    pub(super) fn choose_blends(&self, plan: &RankingPlan<'_>, mut learned: Blends) -> Blends {
        use BlendPart::*;
        let leading = plan.occasion();
        if self.kind == RowKind::ForYou && !plan.purchases.is_empty() {
            learned.set(Occasion::Profile, learned.get(Occasion::NextOrder));
        }
        let weights = match (self.kind, leading) {
            (RowKind::Similar, Occasion::InView) => BlendPart::list_weights(&[
                (Model, 0.2),
                (Vectors, plan.weigh_vectors()),
                (RecentTexts, SIMILAR_TEXTS_WEIGHT),
                // Orders without consent make no histories, but they still join a bag's colors.
                if plan.has_leading_neighbors() { (Adjacent, 0.08) } else { (Orders, 0.2) },
                (Popular, 0.002),
                (Rising, 0.001),
                (New, 0.001),
            ]),
            (RowKind::Together | RowKind::Cart, Occasion::InView) => {
                let own =
                    if self.kind == RowKind::Cart { Occasion::Cart } else { Occasion::Together };
                learned.set(leading, learned.get(own));
                return learned;
            }
            (RowKind::Popular, _) => BlendPart::list_weights(&[(Popular, 1.0)]),
            (RowKind::Trending, _) => BlendPart::list_weights(&[(Popular, 0.002), (Rising, 1.0)]),
            (RowKind::New | RowKind::Again | RowKind::Continue, _) => Default::default(),
            (_, Occasion::InView) if plan.has_only_cold_seeds() => {
                raise_texts(&learned.get(leading))
            }
            _ => return learned,
        };
        learned.set(leading, Blend { weights, ..learned.get(leading) });
        learned
    }
}

/// Returns the weights for an item without events. Its texts take the weight of all parts that know nothing of it.
fn raise_texts(blend: &Blend) -> [f32; BlendPart::ALL.len()] {
    use BlendPart::*;
    let blind = [Model, Next, Adjacent, Orders, Baskets].map(|part| blend.weight(part));
    let impersonal = [Popular, Rising, New].map(|part| blend.weight(part));
    let texts_min = impersonal.into_iter().fold(blind.iter().sum(), f32::max);
    BlendPart::ALL.map(|part| match part {
        RecentTexts => blend.weight(part).max(texts_min),
        _ => blend.weight(part),
    })
}

fn is_active(schedule: &RowSchedule, input: &RecommendationInput<'_>) -> bool {
    let hour = if input.can_use_context() { input.query.local_hour } else { LocalHour::UNKNOWN };
    schedule.holds_at(input.now, hour)
}
