//! The plan of one ranking: which seeds lead it, which sources are asked, and how much each weighs.

use bailiwick_core::policy::{AlgorithmVariant, Signal, SignalSet};
use bailiwick_core::ranking::{
    Blend, BlendPart, Blends, Candidate, CandidateScorer, CandidateSource, CategoryDistribution,
    LinearScorer, Occasion, RankingParameter, RowId, SourceScore,
};

use super::evidence::Evidence;
use super::fit::{FIT_KINDS, FitKind, FitSource};
use super::following::FollowedSource;
use super::seeds::SeedItems;
use super::sources::{CategorySource, EditorialSource, InterestSource, PopularSource};
use super::trending::TrendSource;
use super::{RecommendationInput, items_to_rows};

/// The weight of a guest's whole blend. Declared interests and the category in view outweigh it.
const GUEST_SHARE: f32 = 0.2;
/// The weight of the profile beside a session.
const BESIDE_SESSION_SHARE: f32 = 0.5;
/// The weight of the profile and of the session in the order of an item's slate.
const ORDERING_SHARE: f32 = 0.25;
/// The weight below which a source is minor, beside seeds whose stale items count in full.
const MINOR_WEIGHT_MAX: f32 = 0.25;

/// The seeds of one ranking.
pub(super) struct RankingPlan<'a> {
    pub(super) evidence: &'a Evidence<'a>,
    /// The seeds that the variant allows. None is empty, and the first leads.
    seed_sets: Vec<SeedItems>,
    /// The only rows that can pass the filters, if they are few.
    allowed_rows: Option<Vec<RowId>>,
    /// The share in which today's trends count.
    pub(super) trend_share: f32,
}

impl<'a> RankingPlan<'a> {
    pub(super) fn new(
        evidence: &'a Evidence<'a>,
        mut seed_sets: Vec<SeedItems>,
        allowed_rows: Option<Vec<RowId>>,
    ) -> Self {
        seed_sets.retain(|seeds| !seeds.items.is_empty());
        let leading = seed_sets.first().filter(|seeds| seeds.occasion != Occasion::Profile);
        let latest = leading.and_then(|seeds| seeds.items.first());
        let trend_share = latest.map_or(1.0, |seed| evidence.trend_share_beside(seed.row));
        Self { evidence, seed_sets, allowed_rows, trend_share }
    }

    pub(super) fn from_request(
        request: &RecommendationInput<'_>,
        evidence: &'a Evidence<'a>,
        granted: SignalSet,
    ) -> Self {
        let (catalog, history) = (evidence.catalog, request.history);
        let (signal, behavior) = match request.decision.variant {
            AlgorithmVariant::ExplicitOnly => (Signal::Explicit, &[][..]),
            _ => (Signal::Behavior, &history.behavior[..]),
        };
        let mut profile = SeedItems::from_history(
            signal,
            history.explicit.iter().chain(behavior),
            catalog,
            request.now,
        );
        profile.items.retain(|seed| request.can_use_row(catalog, seed.row));
        let session =
            SeedItems::from_session(&request.find_usable_rows(catalog, &request.query.session));
        // An item that nothing is related to would lead a slate of popular items.
        let in_view = items_to_rows(catalog, &request.query.item)
            .pop()
            .filter(|row| evidence.has_neighbors(*row));
        let mut seed_sets = vec![SeedItems::from_viewed_item(in_view), session, profile];
        seed_sets.retain(|seeds| granted.contains(seeds.signal));
        Self::new(evidence, seed_sets, super::filters::category_rows(request, catalog))
    }

    pub(super) fn occasion(&self) -> Occasion {
        self.seed_sets.first().map_or(Occasion::Guest, |seeds| seeds.occasion)
    }

    /// Returns the mix of categories in the user's history, or else in the session.
    pub(super) fn preferred_categories(&self) -> CategoryDistribution {
        let personal =
            self.seed_sets.iter().rev().filter(|seeds| seeds.occasion != Occasion::InView);
        let mut mixes = personal.map(|seeds| {
            CategoryDistribution::from_rows(self.evidence.catalog, seeds.weighted_rows())
        });
        mixes.find(|mix| !mix.is_empty()).unwrap_or_default()
    }

    fn list_fits(&self) -> impl Iterator<Item = (&'static FitKind, &SeedItems)> {
        self.seed_sets.iter().flat_map(|seeds| {
            FIT_KINDS
                .iter()
                .filter(|kind| kind.occasion == seeds.occasion)
                .map(move |kind| (kind, seeds))
        })
    }

    fn weigh_fit(&self, kind: &FitKind, blends: &Blends) -> f32 {
        let share = match self.occasion() {
            leading if leading == kind.occasion => 1.0,
            Occasion::InView => ORDERING_SHARE,
            _ => BESIDE_SESSION_SHARE,
        };
        share * blends.get(kind.occasion).weight(kind.part)
    }

    /// Returns the sources of the blend's parts. A fit without weight is not computed.
    pub(super) fn build_blend_sources<'s>(
        &'s self,
        blends: &Blends,
        popular: &'s [(bailiwick_core::ids::ItemId, f64)],
    ) -> Vec<Box<dyn CandidateSource + 's>> {
        let mut sources: Vec<Box<dyn CandidateSource>> =
            vec![Box::new(PopularSource { catalog: self.evidence.catalog, ranked: popular })];
        for source in TrendSource::build_both(self.evidence, self.trend_share) {
            sources.push(Box::new(source));
        }
        for (kind, seeds) in self.list_fits().filter(|(kind, _)| self.weigh_fit(kind, blends) > 0.0)
        {
            let only_orders =
                self.occasion() == Occasion::InView && kind.occasion != Occasion::InView;
            sources.push(Box::new(FitSource::new(
                kind,
                self.evidence,
                seeds,
                self.allowed_rows.as_deref(),
                only_orders,
            )));
        }
        sources
    }

    /// Returns all sources of a request but the followed items.
    pub(super) fn build_sources<'s>(
        &'s self,
        request: &'s RecommendationInput<'_>,
        blends: &Blends,
    ) -> Vec<Box<dyn CandidateSource + 's>> {
        let (catalog, popular) = (self.evidence.catalog, request.popular);
        let mut sources: Vec<Box<dyn CandidateSource>> = vec![
            // This source searches the whole catalog. So it comes first, and the others know if few rows pass.
            Box::new(EditorialSource { catalog, allowed_rows: self.allowed_rows.as_deref() }),
            Box::new(InterestSource {
                catalog,
                interests: &request.history.interests,
                popular,
                only_orders: self.occasion() == Occasion::InView,
            }),
        ];
        if let Some(category) = &request.query.category {
            sources.push(Box::new(CategorySource { catalog, category, popular }));
        }
        sources.extend(self.build_blend_sources(blends, popular));
        sources
    }

    pub(super) fn build_scorer(&self, blends: &Blends) -> BlendScorer<'_> {
        let (blend, is_guest) = (blends.get(self.occasion()), self.occasion() == Occasion::Guest);
        let weigh = |part| blend.weight(part) * if is_guest { GUEST_SHARE } else { 1.0 };
        let parameter =
            |source, weight, description| RankingParameter { source, description, weight };
        let fits = self
            .list_fits()
            .map(|(kind, _)| parameter(kind.name, self.weigh_fit(kind, blends), kind.description));
        let fits: Vec<_> = fits.filter(|fit| fit.weight > 0.0).collect();
        let others = [
            parameter(PopularSource::NAME, weigh(BlendPart::Popular), "popularity here"),
            parameter(EditorialSource::REST, 1e-6, "the rest of the catalog, newest first"),
            parameter(
                TrendSource::RISING,
                weigh(BlendPart::Rising),
                "what many people here take now",
            ),
            parameter(TrendSource::NEW, weigh(BlendPart::New), "new items"),
            parameter(
                EditorialSource::NAME,
                if is_guest { 0.02 } else { 0.001 },
                "the editors' choice",
            ),
            parameter(InterestSource::NAME, 0.35, "your declared interests"),
            parameter(CategorySource::NAME, 0.3, "the category in view"),
            parameter(FollowedSource::NAME, FollowedSource::WEIGHT, "the sources that you follow"),
        ];
        BlendScorer {
            plan: self,
            blend,
            fit_count: fits.len(),
            parameters: [&fits[..], &others].concat(),
        }
    }
}

/// Adds the weighted scores of the sources. The fits of a stale item count less.
pub(super) struct BlendScorer<'a> {
    plan: &'a RankingPlan<'a>,
    blend: Blend,
    /// The weights, those of the fits first.
    parameters: Vec<RankingParameter>,
    fit_count: usize,
}

impl BlendScorer<'_> {
    fn fit_factor(&self, row: RowId) -> f32 {
        if self.fit_count == 0 {
            return 1.0;
        }
        self.blend.fit_factor(self.plan.evidence.currency(row, self.plan.trend_share))
    }

    fn weigh(&self, score: &SourceScore, fit_factor: f32) -> f32 {
        let found =
            self.parameters.iter().enumerate().find(|(_, known)| known.source == score.source);
        found.map_or(0.0, |(place, known)| {
            known.weight * score.score * if place < self.fit_count { fit_factor } else { 1.0 }
        })
    }
}

impl CandidateScorer for BlendScorer<'_> {
    fn contribution(&self, row: RowId, source_score: &SourceScore) -> f32 {
        self.weigh(source_score, self.fit_factor(row))
    }

    fn score(&self, candidate: &Candidate) -> f32 {
        let fit_factor = self.fit_factor(candidate.row);
        candidate.source_scores.iter().map(|score| self.weigh(score, fit_factor)).sum()
    }

    fn is_minor(&self, source: &str) -> bool {
        let weight = self
            .parameters
            .iter()
            .find(|known| known.source == source)
            .map_or(0.0, |known| known.weight);
        weight < MINOR_WEIGHT_MAX * if self.fit_count > 0 { self.blend.stale } else { GUEST_SHARE }
    }

    fn main_parameters(&self, used: &[&'static str]) -> Vec<RankingParameter> {
        LinearScorer::new(self.parameters.clone()).main_parameters(used)
    }
}
