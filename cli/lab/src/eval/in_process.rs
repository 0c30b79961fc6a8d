//! The slates of a model that was trained in this process. The scores have fixed weights, and no pack applies.

use bailiwick_learning::{CatalogScorer, ScoreWeights, UserItems, top_items};

use super::popular::PopularVariant;
use super::slates::map_parallel;
use super::training::{CircleModel, TrainedModel};
use super::{EvalError, SlateSource};
use crate::eval::report::metrics::Evaluator;
use crate::eval::sweeps::constraints::{ConstraintSweep, SweepContext};
use crate::split::TrainTestSplit;

/// The name of the variant that uses all signals.
pub(super) const FULL_VARIANT: &str = "profile_std";

/// The last items of a history that stand for a session.
const SESSION_ITEMS: usize = 3;

/// The score components that a variant uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ScoreParts {
    All,
    WithoutTexts,
    Vectors,
    /// The lists of the home domain's users.
    HomeLists,
}

/// A variant that scores items with the trained model.
struct ModelVariant<'a> {
    name: &'static str,
    /// The number of last items of the history that the scores use.
    history_items_max: usize,
    parts: ScoreParts,
    model: &'a TrainedModel,
    split: &'a TrainTestSplit,
}

impl TrainedModel {
    fn build_variant<'a>(
        &'a self,
        split: &'a TrainTestSplit,
        name: &'static str,
        parts: ScoreParts,
    ) -> ModelVariant<'a> {
        ModelVariant { name, history_items_max: usize::MAX, parts, model: self, split }
    }

    /// Returns the served variant, and a variant that uses the vectors alone.
    pub(super) fn full_and_vector_variants<'a>(
        &'a self,
        split: &'a TrainTestSplit,
    ) -> [Box<dyn SlateSource + 'a>; 2] {
        [
            Box::new(self.build_variant(split, FULL_VARIANT, ScoreParts::All)),
            Box::new(self.build_variant(split, "vectors", ScoreParts::Vectors)),
        ]
    }

    /// Returns every variant to evaluate.
    pub(super) fn variants<'a>(
        &'a self,
        split: &'a TrainTestSplit,
    ) -> Vec<Box<dyn SlateSource + 'a>> {
        let of_last = |name, history_items_max| ModelVariant {
            history_items_max,
            ..self.build_variant(split, name, ScoreParts::Vectors)
        };
        let mut variants = Vec::from(self.full_and_vector_variants(split));
        if split.has_texts() {
            variants.push(Box::new(self.build_variant(
                split,
                "without_texts",
                ScoreParts::WithoutTexts,
            )));
        }
        variants.push(Box::new(self.build_variant(split, "home_lists", ScoreParts::HomeLists)));
        variants.push(Box::new(of_last("session_only", SESSION_ITEMS)));
        variants.push(Box::new(of_last("contextual", 1)));
        variants.push(Box::new(PopularVariant::from_split(split)));
        variants
    }

    /// Measures what the packs' minimums and the operator's objectives cost. The circle with the most domains says
    /// how similar items are.
    pub(super) fn sweep_constraints(
        &self,
        split: &TrainTestSplit,
        evaluator: &Evaluator<'_>,
    ) -> Result<ConstraintSweep, EvalError> {
        let variant = self.build_variant(split, FULL_VARIANT, ScoreParts::All);
        let scorers: Vec<_> = self.circles.iter().map(|c| (c, variant.build_scorer(c))).collect();
        let scores = |user| {
            let own = scorers.iter().find(|(c, _)| c.domains.contains(&split.home_domain(user)));
            own.map(|(_, scorer)| scorer.score_user(variant.read_user(user))).unwrap_or_default()
        };
        let widest = self.circles.iter().max_by_key(|circle| circle.domains.len());
        let model = &widest.ok_or(EvalError::NoTestItems)?.embeddings;
        SweepContext::new(split, evaluator, model, self.threads, scores)?.sweep_constraints()
    }
}

impl<'a> ModelVariant<'a> {
    fn build_scorer(&self, circle: &'a CircleModel) -> CatalogScorer<'a> {
        let own = ScoreWeights::DEFAULT;
        let weights = match self.parts {
            ScoreParts::All | ScoreParts::Vectors => own,
            ScoreParts::WithoutTexts => ScoreWeights { texts: 0.0, ..own },
            ScoreParts::HomeLists => ScoreWeights { embedding: 0.0, texts: 0.0, ..own },
        };
        CatalogScorer::new(&circle.embeddings, weights)
    }

    fn read_user(&self, user: usize) -> UserItems<'a> {
        let seen = self.split.train_items(user);
        let neighbors = self.model.neighbors_by_domain.get(self.split.home_domain(user));
        UserItems {
            taken: seen
                .get(seen.len().saturating_sub(self.history_items_max)..)
                .unwrap_or_default(),
            seen,
            neighbors: match self.parts {
                ScoreParts::Vectors => None,
                _ => neighbors.map(|lists| (lists, &self.model.texts)),
            },
        }
    }
}

impl SlateSource for ModelVariant<'_> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn make_slates(&self, users: &[usize], limit: usize) -> Result<Vec<Vec<u32>>, EvalError> {
        let mut slates = vec![Vec::new(); users.len()];
        for circle in &self.model.circles {
            let is_member = |user: usize| circle.domains.contains(&self.split.home_domain(user));
            let (members, places): (Vec<_>, Vec<_>) = (users.iter().zip(&mut slates))
                .filter(|(user, _)| is_member(**user))
                .map(|(user, slate)| (self.read_user(*user), slate))
                .unzip();
            let scorer = self.build_scorer(circle);
            let make = |batch: &&[UserItems<'_>]| -> Vec<_> {
                let scores = scorer.score_users(batch);
                scores.iter().map(|scores| top_items(scores, limit, |_| true)).collect()
            };
            let batches: Vec<_> = members.chunks(CatalogScorer::BATCH_USERS).collect();
            let made = map_parallel(&batches, self.model.threads, make)?.into_iter().flatten();
            for (place, best) in places.into_iter().zip(made) {
                place.extend(best.into_iter().map(|(item, _)| item));
            }
        }
        Ok(slates)
    }
}
