//! The plan of one ranking: which seeds lead it, and which sources are asked.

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
use super::seeds::SeedItems;
use super::sources::{
    AgainSource, BoostSource, CallerOrderSource, CategorySource, EditorialSource, InterestSource,
    KindSource, LatestSource, OwnPurchases, PopularSource, QuerySource, RepeatSource, ReturnSource,
    RowKinship, SalesSource, TrendSource,
};
use super::{PastInteraction, RecommendationInput, ids_to_indices};
use crate::catalog::PassingItems;
use crate::recommend::source_table::{SEEDED_KINDS, SeededKind};

/// The weight of the profile beside a session.
const BESIDE_SESSION_SHARE: f32 = 0.5;
/// The least weight of `rising` for a feed's profile. Its weights are learned from the play that came seconds later, but a
/// profile alone ranks the next visit.
const FEED_RISING_MIN: f32 = 0.15;
/// The weight of the profile and of the session in the order of an item's slate.
const ORDERING_SHARE: f32 = 0.25;

/// The weight of texts in `similar`.
pub(super) const SIMILAR_TEXTS_WEIGHT: f32 = 0.1;

/// The seeds of one ranking.
pub(super) struct RankingPlan<'a> {
    pub(super) evidence: &'a Evidence<'a>,
    /// The seeds that the variant allows. None is empty, and the first leads.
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
        let leading = seed_sets.first().filter(|seeds| seeds.occasion != Occasion::Profile);
        let latest = leading.and_then(|seeds| seeds.items.first());
        let trend_share = latest.map_or(1.0, |seed| evidence.trend_share_beside(seed.index));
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
        request: &RecommendationInput<'_>,
        row: &'a RequestedRow<'a>,
        evidence: &'a Evidence<'a>,
        granted: SignalSet,
    ) -> Self {
        let mut seed_sets = if RequestedRow::is_plain(row.kind) {
            Vec::new()
        } else {
            Self::list_seed_sets(request, row.kind, evidence).into()
        };
        seed_sets.retain(|seeds| granted.contains(seeds.signal) && !seeds.items.is_empty());
        // In `for_you` the items in view lead only if nothing else is known.
        if row.kind == RowKind::ForYou && seed_sets.len() > 1 {
            seed_sets.retain(|seeds| seeds.occasion != Occasion::InView);
        }
        let session = seed_sets.first().filter(|seeds| seeds.occasion == Occasion::Session);
        let returning = session.filter(|_| row.is_hiding_nothing(request));
        let plan = Self {
            returning: returning.map(|seeds| seeds.items.iter().map(|seed| seed.index).collect()),
            passing: find_passing_items(request, row, evidence.catalog),
            seen: find_seen_items(request, row, evidence.catalog),
            boosts: &row.boosts,
            candidates_weight: request.query.candidates_weight,
            vector_share: row.definition.vector_share.map(|share| share.get()),
            ..Self::new(evidence, seed_sets).for_row(row.kind)
        };
        if !row.ranks_by_purchases(request) {
            return plan;
        }
        let can_use = |index| request.can_use_item(evidence.catalog, index);
        plan.with_purchases(&request.history.behavior, request.faded_to(), can_use)
    }

    pub(super) fn for_row(self, row_kind: RowKind) -> Self {
        let has_kinds = matches!(row_kind, RowKind::Similar | RowKind::Together | RowKind::Cart);
        let in_view =
            self.seed_sets.first().filter(|seeds| has_kinds && seeds.occasion == Occasion::InView);
        let kinship = in_view.map(|seeds| RowKinship::new(row_kind, self.evidence, seeds));
        Self { kinship, row_kind, ..self }
    }

    /// Adds the user's purchases. Only `again` wants those that other customers don't repeat.
    pub(super) fn with_purchases(
        self,
        history: &[PastInteraction],
        now: UnixMillis,
        can_use: impl Fn(ItemIndex) -> bool,
    ) -> Self {
        let is_wanted = |index| {
            can_use(index)
                && (self.row_kind == RowKind::Again || self.evidence.is_bought_again(index))
        };
        let purchases = OwnPurchases::from_history(history, self.evidence, now, &is_wanted);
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

    fn list_seed_sets(
        request: &RecommendationInput<'_>,
        kind: RowKind,
        evidence: &Evidence<'_>,
    ) -> [Arc<SeedItems>; 3] {
        let catalog = evidence.catalog;
        let history = request.history;
        let (signal, behavior) = match request.decision.variant {
            AlgorithmVariant::ExplicitOnly => (Signal::Explicit, &[][..]),
            _ => (Signal::Behavior, &history.behavior[..]),
        };
        // A blocked item is no seed. A dislike blocks too, and still counts against items like it.
        let blocked = find_blocked_items(request, catalog);
        let profile = Arc::clone(request.resolve_history(catalog).seeds.get_or_init(|| {
            let interactions = history.explicit.iter().chain(behavior).filter(|own| {
                own.weight < 0.0
                    || blocked.as_slice().is_empty()
                    || catalog.find_index(&own.item).is_some_and(|index| !blocked.contains(index))
            });
            let mut seeds =
                SeedItems::from_history(signal, interactions, catalog, request.faded_to());
            seeds.items.retain(|seed| request.can_use_item(catalog, seed.index));
            Arc::new(seeds)
        }));
        let mut session = request.find_usable_items(catalog, &request.query.session);
        session.retain(|index| !blocked.contains(*index));
        let session = SeedItems::from_session(&session);
        let item = &request.query.item;
        let uses_cart = kind == RowKind::Cart || item.is_none();
        let cart = if uses_cart { request.query.items.as_slice() } else { &[] };
        // An item that nothing is related to would lead a slate of popular items.
        let mut in_view = ids_to_indices(catalog, item.iter().chain(cart));
        let mut seen = std::collections::BTreeSet::new();
        let has_alternatives =
            |index| kind == RowKind::Similar && catalog.texts().has_alternatives(index);
        in_view.retain(|index| {
            seen.insert(*index) && (evidence.has_neighbors(*index) || has_alternatives(*index))
        });
        [SeedItems::from_viewed_items(in_view).into(), session.into(), profile]
    }

    pub(super) fn occasion(&self) -> Occasion {
        self.seed_sets.first().map_or(Occasion::NoSeeds, |seeds| seeds.occasion)
    }

    /// Returns the seeds that the variant allows, the leading ones first.
    pub(super) fn list_seeds(&self) -> impl Iterator<Item = &SeedItems> {
        self.seed_sets.iter().map(Arc::as_ref)
    }

    /// Returns whether no list knows any of the leading seeds.
    pub(super) fn has_only_cold_seeds(&self) -> bool {
        let mut seeds = self.seed_sets.first().into_iter().flat_map(|seeds| &seeds.items);
        !seeds.any(|seed| self.evidence.has_lists(seed.index))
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
        let mut seeds = self.seed_sets.first().into_iter().flat_map(|seeds| &seeds.items);
        seeds.any(|seed| lists.has_neighbors(NeighborKind::Adjacent, seed.index))
    }

    /// Returns whether one of the leading seeds has an uploaded vector.
    fn has_leading_vector(&self) -> bool {
        let mut seeds = self.seed_sets.first().into_iter().flat_map(|seeds| &seeds.items);
        seeds.any(|seed| self.evidence.catalog.vector(seed.index).is_some())
    }

    /// Returns the mix of categories in the user's history, or else in the session.
    pub(super) fn preferred_categories(&self) -> CategoryDistribution {
        let personal =
            self.seed_sets.iter().rev().filter(|seeds| seeds.occasion != Occasion::InView);
        let mut mixes = personal.map(|seeds| {
            CategoryDistribution::from_items(self.evidence.catalog, seeds.weighted_items())
        });
        mixes.find(|mix| !mix.is_empty()).unwrap_or_default()
    }

    pub(super) fn list_seeded_kinds(
        &self,
    ) -> impl Iterator<Item = (&'static SeededKind, &SeedItems)> {
        self.seed_sets.iter().flat_map(|seeds| {
            SEEDED_KINDS
                .iter()
                .filter(|kind| kind.occasion == seeds.occasion)
                .map(move |kind| (kind, &**seeds))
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
        let mut sources: Vec<Box<dyn CandidateSource>> = Vec::new();
        let has_weight = |part| self.weigh_part(part, blends) > 0.0;
        if let Some(kinship) = &self.kinship {
            sources.push(Box::new(KindSource::new(kinship, self.passing.as_ref())));
        }
        if has_weight(BlendPart::Popular) {
            let catalog = self.evidence.catalog;
            sources.push(Box::new(PopularSource::new(catalog, popular, self.passing.as_ref())));
        }
        if has_weight(BlendPart::Rising) {
            sources.push(Box::new(TrendSource::for_rising(self.evidence, self.trend_share)));
        }
        if has_weight(BlendPart::New) {
            sources.push(Box::new(TrendSource::for_new(self.evidence)));
        }
        if has_weight(BlendPart::Sales) {
            sources.push(Box::new(SalesSource(self.evidence)));
        }
        if !self.purchases.is_empty() && has_weight(BlendPart::Repeats) {
            let only_scores = self.occasion() == Occasion::InView;
            sources.push(Box::new(RepeatSource { purchases: &self.purchases, only_scores }));
        }
        if let Some(session) = self.seed_sets.first().filter(|_| self.returning.is_some()) {
            sources.push(Box::new(ReturnSource(session)));
        }
        let mut fits = Vec::new();
        for (kind, seeds) in
            self.list_seeded_kinds().filter(|(kind, _)| self.weigh_seeded_kind(kind, blends) > 0.0)
        {
            let only_reorders =
                self.occasion() == Occasion::InView && kind.occasion != Occasion::InView;
            let bounds = SearchBounds {
                passing: self.passing.as_ref(),
                seen: if kind.occasion == Occasion::Profile { self.seen.as_ref() } else { None },
                returning: self.returning.as_ref(),
            };
            let source = SeededSource::new(kind, self.evidence, seeds, bounds, only_reorders)
                .with_word_parts(
                    self.row_kind == RowKind::Similar && kind.occasion == Occasion::InView,
                );
            fits.push(source);
        }
        SeededSource::let_texts_stand_in(&mut fits);
        for source in fits {
            sources.push(Box::new(source));
        }
        sources
    }

    /// Returns all sources of a request but the followed items.
    pub(super) fn build_sources<'s>(
        &'s self,
        request: &'s RecommendationInput<'_>,
        blends: &Blends,
        playback: Option<&Playback<'_>>,
    ) -> Vec<Box<dyn CandidateSource + 's>> {
        let catalog = self.evidence.catalog;
        let passing = self.passing.as_ref();
        let popular = request.popular.find_scores(catalog);
        // The source that fills the slate searches all items. So it comes first, and the others know if few items pass.
        let mut sources: Vec<Box<dyn CandidateSource>> = Vec::new();
        let fills = request.query.candidates.is_none();
        if let Some(candidates) = &request.query.candidates {
            sources.push(Box::new(CallerOrderSource::new(ids_to_indices(catalog, candidates))));
        }
        match self.row_kind {
            RowKind::New => sources.push(Box::new(LatestSource { catalog, passing })),
            kind if kind.is_own_history() && fills => {}
            _ => sources.push(Box::new(EditorialSource { catalog, passing, fills })),
        }
        if self.row_kind.is_own_history() {
            sources.push(Box::new(match playback.filter(|_| self.row_kind == RowKind::Continue) {
                Some(playback) => AgainSource::from_playback(playback),
                None => AgainSource::new(request, self, &blends.get(Occasion::Again)),
            }));
            // The other sources would bring items that are not the user's.
            if request.query.candidates.is_none() {
                return sources;
            }
        }
        if !RequestedRow::is_plain(self.row_kind) {
            let interests = &request.history.interests;
            let only_reorders = self.occasion() == Occasion::InView;
            let popular = || Arc::clone(&popular);
            let source = InterestSource { catalog, interests, popular: popular(), only_reorders };
            sources.push(Box::new(source));
            if let Some(category) = &request.query.category
                && self.kinship.is_none()
            {
                sources.push(Box::new(CategorySource { catalog, category, popular: popular() }));
            }
        }

        if let Some(words) = &request.query.words {
            sources.push(Box::new(QuerySource::new(catalog.texts(), words, passing)));
        }
        if !self.boosts.is_empty() {
            sources.push(Box::new(BoostSource { catalog, boosts: self.boosts }));
        }
        sources.extend(self.build_blend_sources(blends, popular));
        sources
    }
}
