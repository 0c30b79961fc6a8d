//! The plan of one ranking: which seeds lead it, and which sources are asked.

use std::collections::BTreeSet;
use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AlgorithmVariant, Signal, SignalSet};
use bailiwick_core::ranking::{
    BlendPart, Blends, CandidateSource, CategoryDistribution, ItemIndex, ItemLookup as _, ItemSet,
    Occasion, RelevanceScale, RelevanceScales,
};
use bailiwick_proto::validate::{RowBoost, RowKind};

use super::evidence::{Evidence, NeighborKind};
use super::filters::{find_blocked_items, find_passing_items, find_seen_items};
use super::playback::Playback;
use super::popular::PopularityScores;
use super::row::RequestedRow;
use super::seeded::{SearchBounds, SeededSource};
use super::seeds::{SeedItem, SeedItems};
use super::source_table::{SEEDED_KINDS, SeededKind};
use super::sources::{
    AgainSource, BoostSource, CallerOrderSource, CategorySource, EditorialSource, InterestSource,
    KindSource, LatestSource, OwnPurchases, PopularSource, QuerySource, RepeatSource, ReturnSource,
    RowKinship, SalesSource, TrendSource,
};
use super::{PastInteraction, RecommendationInput, ids_to_indices};
use crate::catalog::{CatalogView, PassingItems};

/// The weight of the profile beside a session.
const BESIDE_SESSION_SHARE: f32 = 0.5;
/// The least weight of `rising` for a feed's profile. Its weights are learned from the play that came seconds later, but a
/// profile alone ranks the next visit.
const FEED_RISING_MIN: f32 = 0.15;
/// The weight of the profile and of the session beside an item in view, where they only reorder the slate.
const ORDERING_SHARE: f32 = 0.25;

/// The weight of texts in `similar`.
pub(super) const SIMILAR_TEXTS_WEIGHT: f32 = 0.1;

/// The seeds of one ranking, with everything else that decides its sources and their weights.
pub(super) struct RankingPlan<'a> {
    pub(super) evidence: &'a Evidence<'a>,
    /// The seeds that the variant allows. No set is empty. The first one *leads*: it decides the occasion.
    seed_sets: Vec<Arc<SeedItems>>,
    /// All items of the history, if the request hides them.
    seen: Option<ItemSet>,
    /// The items of the session, if it leads and the request keeps them.
    returning: Option<ItemSet>,
    /// The only items that can pass the filters.
    pub(super) passing: Option<PassingItems>,
    pub(super) row_kind: RowKind,
    pub(super) kinship: Option<RowKinship<'a>>,
    /// The user's purchases that may raise their items.
    pub(super) purchases: OwnPurchases,
    pub(super) boosts: &'a [&'a RowBoost],
    pub(super) candidates_weight: f32,
    /// The row's own share of uploaded vectors in `similar`.
    vector_share: Option<f32>,
    /// The share in which today's trends count.
    pub(super) trend_share: f32,
}

impl<'a> RankingPlan<'a> {
    pub(super) fn new(evidence: &'a Evidence<'a>, mut seed_sets: Vec<Arc<SeedItems>>) -> Self {
        seed_sets.retain(|seeds| !seeds.items.is_empty());

        let trend_share = if let Some(leading) = seed_sets.first()
            && leading.occasion != Occasion::Profile
            && let Some(latest) = leading.items.first()
        {
            evidence.trend_share_beside(latest.index)
        } else {
            1.0
        };

        Self {
            evidence,
            seed_sets,
            seen: None,
            returning: None,
            passing: None,
            row_kind: RowKind::ForYou,
            kinship: None,
            purchases: OwnPurchases::default(),
            boosts: &[],
            candidates_weight: 0.0,
            vector_share: None,
            trend_share,
        }
    }

    pub(super) fn from_request(
        input: &RecommendationInput<'_>,
        row: &'a RequestedRow<'a>,
        evidence: &'a Evidence<'a>,
        granted: SignalSet,
    ) -> Self {
        let mut seed_sets = if RequestedRow::is_plain(row.kind) {
            Vec::new()
        } else {
            list_seed_sets(input, row.kind, evidence).into()
        };
        seed_sets.retain(|seeds| granted.contains(seeds.signal) && !seeds.items.is_empty());

        // In `for_you` the items in view lead only if nothing else is known.
        if row.kind == RowKind::ForYou && seed_sets.len() > 1 {
            seed_sets.retain(|seeds| seeds.occasion != Occasion::InView);
        }

        let returning = match seed_sets.first() {
            Some(seeds) if seeds.occasion == Occasion::Session && row.is_hiding_nothing(input) => {
                Some(seeds.items.iter().map(|seed| seed.index).collect())
            }
            _ => None,
        };
        let plan = Self {
            returning,
            passing: find_passing_items(input, row, evidence.catalog),
            seen: find_seen_items(input, row, evidence.catalog),
            boosts: &row.boosts,
            candidates_weight: input.query.candidates_weight,
            vector_share: row.definition.vector_share.map(|share| share.get()),
            ..Self::new(evidence, seed_sets).for_row(row.kind)
        };
        if !row.ranks_by_purchases(input) {
            return plan;
        }

        plan.with_purchases(&input.history.behavior, input.faded_to(), |index| {
            input.can_use_item(evidence.catalog, index)
        })
    }

    pub(super) fn for_row(self, row_kind: RowKind) -> Self {
        let uses_kinds = matches!(row_kind, RowKind::Similar | RowKind::Together | RowKind::Cart);
        let kinship = match self.seed_sets.first() {
            Some(seeds) if uses_kinds && seeds.occasion == Occasion::InView => {
                Some(RowKinship::new(row_kind, self.evidence, seeds))
            }
            _ => None,
        };
        Self { kinship, row_kind, ..self }
    }

    /// Adds the user's purchases. Items that other customers don't buy again count only in the row `again`.
    pub(super) fn with_purchases(
        self,
        history: &[PastInteraction],
        now: UnixMillis,
        can_use: impl Fn(ItemIndex) -> bool,
    ) -> Self {
        let purchases = OwnPurchases::from_history(history, self.evidence, now, &|index| {
            can_use(index)
                && (self.row_kind == RowKind::Again || self.evidence.is_bought_again(index))
        });
        Self { purchases, ..self }
    }

    /// Returns the logarithms of an item's scales.
    pub(super) fn find_scales(&self, index: ItemIndex) -> RelevanceScales {
        let need = self.kinship.as_ref().map_or(1.0, |kinship| kinship.find_need(index));
        self.evidence.sales_scales(index).with(RelevanceScale::Variety, need.ln())
    }

    /// Returns the weight of a part whose source has no seeds of its own.
    pub(super) fn weigh_part(&self, part: BlendPart, blends: &Blends) -> f32 {
        match self.occasion() {
            Occasion::Session if part == BlendPart::Repeats => {
                BESIDE_SESSION_SHARE * blends.get(Occasion::Profile).weight(part)
            }
            Occasion::Profile if part == BlendPart::Rising && self.evidence.has_played_shares() => {
                blends.get(Occasion::Profile).weight(part).max(FEED_RISING_MIN)
            }
            leading => blends.get(leading).weight(part),
        }
    }

    pub(super) fn occasion(&self) -> Occasion {
        self.seed_sets.first().map_or(Occasion::NoSeeds, |seeds| seeds.occasion)
    }

    /// Returns the seeds that the variant allows, the leading ones first.
    pub(super) fn list_seeds(&self) -> impl DoubleEndedIterator<Item = &SeedItems> {
        self.seed_sets.iter().map(Arc::as_ref)
    }

    fn leading_seeds(&self) -> &[SeedItem] {
        match self.seed_sets.first() {
            Some(seeds) => &seeds.items,
            None => &[],
        }
    }

    /// Returns whether no item-to-item table has any of the leading seeds, as in a cold start.
    pub(super) fn has_only_cold_seeds(&self) -> bool {
        !self.leading_seeds().iter().any(|seed| self.evidence.has_lists(seed.index))
    }

    /// Returns the weight of uploaded vectors in `similar`, 0 to 1.
    pub(super) fn weigh_vectors(&self) -> f32 {
        if self.row_kind != RowKind::Similar || !self.has_leading_vector() {
            return 0.0;
        }

        let share = self.vector_share.unwrap_or_else(|| self.evidence.catalog.vector_share());
        (SIMILAR_TEXTS_WEIGHT * share / (1.0 - share)).min(1.0)
    }

    /// Returns whether the users' histories put other items next to one of the leading seeds.
    pub(super) fn has_leading_neighbors(&self) -> bool {
        let Some(lists) = self.evidence.lists else { return false };
        self.leading_seeds()
            .iter()
            .any(|seed| lists.has_neighbors(NeighborKind::Adjacent, seed.index))
    }

    /// Returns whether one of the leading seeds has an uploaded vector.
    fn has_leading_vector(&self) -> bool {
        self.leading_seeds().iter().any(|seed| self.evidence.catalog.vector(seed.index).is_some())
    }

    /// Returns the mix of categories in the user's history, or else in the session.
    pub(super) fn preferred_categories(&self) -> CategoryDistribution {
        self.list_seeds()
            .rev()
            .filter(|seeds| seeds.occasion != Occasion::InView)
            .map(|seeds| {
                CategoryDistribution::from_items(self.evidence.catalog, seeds.weighted_items())
            })
            .find(|distribution| !distribution.is_empty())
            .unwrap_or_default()
    }

    /// Returns each seeded source that this ranking has seeds for, with those seeds.
    pub(super) fn list_seeded_kinds(
        &self,
    ) -> impl Iterator<Item = (&'static SeededKind, &SeedItems)> {
        self.list_seeds().flat_map(|seeds| {
            SEEDED_KINDS
                .iter()
                .filter(|kind| kind.occasion == seeds.occasion)
                .map(move |kind| (kind, seeds))
        })
    }

    pub(super) fn weigh_seeded_kind(&self, kind: &SeededKind, blends: &Blends) -> f32 {
        let share = match self.occasion() {
            leading if leading == kind.occasion => 1.0,
            Occasion::InView => ORDERING_SHARE,
            _ => BESIDE_SESSION_SHARE,
        };
        share * blends.get(kind.occasion).weight(kind.part)
    }

    /// Returns the sources of the blend's parts. A part without weight is not computed.
    pub(super) fn build_blend_sources<'s>(
        &'s self,
        blends: &Blends,
        popular: Arc<PopularityScores>,
    ) -> Vec<Box<dyn CandidateSource + 's>> {
        let passing = self.passing.as_ref();
        let mut sources: Vec<Box<dyn CandidateSource>> = Vec::new();

        if let Some(kinship) = &self.kinship {
            sources.push(Box::new(KindSource::new(kinship, passing)));
        }
        if self.has_weight(BlendPart::Popular, blends) {
            sources.push(Box::new(PopularSource::new(self.evidence.catalog, popular, passing)));
        }
        if self.has_weight(BlendPart::Rising, blends) {
            sources.push(Box::new(TrendSource::for_rising(self.evidence, self.trend_share)));
        }
        if self.has_weight(BlendPart::New, blends) {
            sources.push(Box::new(TrendSource::for_new(self.evidence)));
        }
        if self.has_weight(BlendPart::Sales, blends) {
            sources.push(Box::new(SalesSource(self.evidence)));
        }
        if !self.purchases.is_empty() && self.has_weight(BlendPart::Repeats, blends) {
            let only_scores = self.occasion() == Occasion::InView;
            sources.push(Box::new(RepeatSource { purchases: &self.purchases, only_scores }));
        }
        if self.returning.is_some()
            && let Some(session) = self.seed_sets.first()
        {
            sources.push(Box::new(ReturnSource(session)));
        }

        for source in self.build_seeded_sources(blends) {
            sources.push(Box::new(source));
        }
        sources
    }

    fn has_weight(&self, part: BlendPart, blends: &Blends) -> bool {
        self.weigh_part(part, blends) > 0.0
    }

    fn build_seeded_sources(&self, blends: &Blends) -> Vec<SeededSource<'_>> {
        let mut sources = Vec::new();
        for (kind, seeds) in self.list_seeded_kinds() {
            if self.weigh_seeded_kind(kind, blends) > 0.0 {
                sources.push(self.build_seeded_source(kind, seeds));
            }
        }

        SeededSource::link_text_fallbacks(&mut sources);
        sources
    }

    fn build_seeded_source<'s>(
        &'s self,
        kind: &'static SeededKind,
        seeds: &'s SeedItems,
    ) -> SeededSource<'s> {
        let bounds = SearchBounds {
            passing: self.passing.as_ref(),
            seen: if kind.occasion == Occasion::Profile { self.seen.as_ref() } else { None },
            returning: self.returning.as_ref(),
        };
        let is_in_view = kind.occasion == Occasion::InView;
        // An item in view chooses the slate. The session and the profile then only reorder it.
        let only_reorders = self.occasion() == Occasion::InView && !is_in_view;

        SeededSource::new(kind, self.evidence, seeds, bounds, only_reorders)
            .with_word_parts(self.row_kind == RowKind::Similar && is_in_view)
    }

    /// Returns all sources of a request, except that of the followed creators.
    pub(super) fn build_sources<'s>(
        &'s self,
        input: &'s RecommendationInput<'_>,
        blends: &Blends,
        playback: Option<&Playback<'_>>,
    ) -> Vec<Box<dyn CandidateSource + 's>> {
        let catalog = self.evidence.catalog;
        let query = input.query;
        let passing = self.passing.as_ref();
        let popular = input.popular.find_scores(catalog);
        let has_candidates = query.candidates.is_some();
        let mut sources: Vec<Box<dyn CandidateSource>> = Vec::new();

        // The source that fills the slate searches all items. It stands first, so that the others know if few items pass.
        if let Some(candidates) = &query.candidates {
            sources.push(Box::new(CallerOrderSource::new(ids_to_indices(catalog, candidates))));
        }
        if self.row_kind == RowKind::New {
            sources.push(Box::new(LatestSource { catalog, passing }));
        } else if has_candidates || !self.row_kind.is_own_history() {
            sources.push(Box::new(EditorialSource { catalog, passing, fills: !has_candidates }));
        }

        if self.row_kind.is_own_history() {
            let source = match playback {
                Some(playback) if self.row_kind == RowKind::Continue => {
                    AgainSource::from_playback(playback)
                }
                _ => AgainSource::new(input, self, &blends.get(Occasion::Again)),
            };
            sources.push(Box::new(source));

            // The other sources would retrieve items that are not in the user's history.
            if !has_candidates {
                return sources;
            }
        }

        if !RequestedRow::is_plain(self.row_kind) {
            sources.push(Box::new(InterestSource {
                catalog,
                interests: &input.history.interests,
                only_reorders: self.occasion() == Occasion::InView,
                popular: Arc::clone(&popular),
            }));
            if let Some(category) = &query.category
                && self.kinship.is_none()
            {
                let popular = Arc::clone(&popular);
                sources.push(Box::new(CategorySource { catalog, category, popular }));
            }
        }

        if let Some(words) = &query.words {
            sources.push(Box::new(QuerySource::new(catalog.texts(), words, passing)));
        }
        if !self.boosts.is_empty() {
            sources.push(Box::new(BoostSource { catalog, boosts: self.boosts }));
        }
        sources.extend(self.build_blend_sources(blends, popular));
        sources
    }
}

/// Returns the seeds from the items in view, the session and the profile, in the order in which they lead.
fn list_seed_sets(
    input: &RecommendationInput<'_>,
    row_kind: RowKind,
    evidence: &Evidence<'_>,
) -> [Arc<SeedItems>; 3] {
    let catalog = evidence.catalog;
    let blocked = find_blocked_items(input, catalog);

    let history = input.resolve_history(catalog);
    let profile =
        history.seeds.get_or_init(|| Arc::new(build_profile_seeds(input, catalog, &blocked)));

    let mut session_items = input.usable_items(catalog, &input.query.session);
    session_items.retain(|&index| !blocked.contains(index));
    let session = SeedItems::from_session(&session_items);

    let in_view = build_in_view_seeds(input, row_kind, evidence);
    [Arc::new(in_view), Arc::new(session), Arc::clone(profile)]
}

fn build_profile_seeds(
    input: &RecommendationInput<'_>,
    catalog: &CatalogView<'_>,
    blocked: &ItemSet,
) -> SeedItems {
    let history = input.history;
    let (signal, behavior) = match input.decision.variant {
        AlgorithmVariant::ExplicitOnly => (Signal::Explicit, &[][..]),
        _ => (Signal::Behavior, history.behavior.as_slice()),
    };

    // A blocked item is no seed. A dislike also blocks its item, but it stays, because it counts against similar items.
    let interactions = history.explicit.iter().chain(behavior).filter(|interaction| {
        interaction.weight < 0.0
            || blocked.is_empty()
            || catalog.find_index(&interaction.item).is_some_and(|index| !blocked.contains(index))
    });

    let mut seeds = SeedItems::from_history(signal, interactions, catalog, input.faded_to());
    seeds.items.retain(|seed| input.can_use_item(catalog, seed.index));
    seeds
}

fn build_in_view_seeds(
    input: &RecommendationInput<'_>,
    row_kind: RowKind,
    evidence: &Evidence<'_>,
) -> SeedItems {
    let catalog = evidence.catalog;
    let query = input.query;
    let uses_cart = row_kind == RowKind::Cart || query.item.is_none();
    let cart = if uses_cart { query.items.as_slice() } else { &[] };

    let mut in_view = ids_to_indices(catalog, query.item.iter().chain(cart));
    let mut seen = BTreeSet::new();
    in_view.retain(|&index| seen.insert(index));

    // An item that nothing is related to must not lead, or the slate would have only popular items.
    in_view.retain(|&index| {
        evidence.has_neighbors(index)
            || (row_kind == RowKind::Similar && catalog.texts().has_alternatives(index))
    });
    SeedItems::from_viewed_items(in_view)
}
