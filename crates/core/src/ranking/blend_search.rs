//! The search for a blend: a coordinate ascent on how high it ranks the items that users took next.
//!
//! The search maximizes the measure itself. A softmax regression mostly fits the candidates that no slate shows.

use std::ops::Range;

use super::{Blend, BlendPart, RelevanceScale, RelevanceScales};
use crate::math::add_scaled;

const PART_COUNT: usize = BlendPart::ALL.len();
/// The tested weights of one part. All other parts together count 1.
const WEIGHTS: [f32; 12] = [0.0, 0.01, 0.02, 0.04, 0.07, 0.12, 0.2, 0.3, 0.5, 0.8, 1.5, 4.0];
const STALE_SHARES: [f32; 7] = [1.0, 0.6, 0.35, 0.2, 0.1, 0.04, 0.01];
const POWERS: [f32; 7] = [0.0, 0.1, 0.2, 0.35, 0.5, 0.75, 1.0];
const SWEEPS_MAX: usize = 4;
/// The cost of leaving the first blend, in hits per squared distance. Few cases then move it little.
const DISTANCE_COST: f32 = 8.0;
/// The worth in hits that a part must add if it reads a whole history or searches the model. These take longest.
const SLOW_PART_COST: f32 = 1.0;
/// The standard errors that a search gains by chance, since it keeps the best of many tries.
const CHANCE_ERRORS: f32 = 2.0;
/// The hits that another start must add.
const RIVAL_GAIN_MIN: f32 = 1.0;
/// The place at which a hit counts half.
const SLATE_END: f32 = 22.0;
/// The worth of a hit at any place of the slate, beside its NDCG.
const HIT_WORTH: f32 = 0.3;

/// The scores of one candidate.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct PartScores {
    /// The score by each part, in the order of [`BlendPart::ALL`].
    pub scores: [f32; PART_COUNT],
    /// The item's currency, as in [`Blend::relevance_factor`].
    pub currency: f32,
    /// The logarithms of the item's scales, as in [`Blend::scale_factor`].
    pub scales: RelevanceScales,
}

/// One question with its right answers.
struct TrialCase {
    candidates: Range<usize>,
    /// The positions of the candidates that the user took.
    taken: Vec<usize>,
}

/// The cases of one occasion. In each, a user took some of the candidates next. They are personal data.
#[derive(Default)]
pub struct BlendTrial {
    /// The scores of all candidates, part by part.
    columns: [Vec<f32>; PART_COUNT],
    currencies: Vec<f32>,
    scales: Vec<RelevanceScales>,
    cases: Vec<TrialCase>,
}

impl BlendTrial {
    /// Adds a case in which the user took the candidates at `taken`.
    pub fn add_case(&mut self, candidates: &[PartScores], taken: &[usize]) {
        if taken.is_empty() {
            return;
        }
        let start = self.currencies.len();
        for candidate in candidates {
            for (all, score) in self.columns.iter_mut().zip(candidate.scores) {
                all.push(score);
            }
            self.currencies.push(candidate.currency);
            self.scales.push(candidate.scales);
        }
        let taken = taken.iter().map(|place| start + place).collect();
        self.cases.push(TrialCase { candidates: start..self.currencies.len(), taken });
    }

    /// Returns the best blend near `prior`. It starts at one of the `rivals` instead if that is clearly better.
    pub fn search_blend(&self, prior: Blend, rivals: &[Blend]) -> Blend {
        let mut first = prior;
        let mut worth_min = self.measure_blend(&prior) + RIVAL_GAIN_MIN;
        for rival in rivals {
            let worth = self.measure_blend(rival);
            if worth > worth_min {
                first = *rival;
                worth_min = worth;
            }
        }
        let mut search = BlendSearch::new(self, first);
        for _ in 0..SWEEPS_MAX {
            let before = search.best_worth;
            search.sweep_stale_shares();
            search.sweep_powers();
            search.sweep_weights();
            if search.best_worth <= before {
                break;
            }
        }
        move_blend(&first, &search.best, self.trust_gain(&first, &search.best))
    }

    fn measure_blend(&self, blend: &Blend) -> f32 {
        self.measure(&self.score_all(blend))
    }

    /// Returns the worth of a blend with these scores, less its costs in a search that began at `first`.
    fn judge_blend(&self, first: &Blend, blend: &Blend, scores: &[f32]) -> f32 {
        self.measure(scores) - distance_cost(first, blend) - time_cost(blend)
    }

    /// Returns the share of the gain from `first` to `found` that is more than chance.
    fn trust_gain(&self, first: &Blend, found: &Blend) -> f32 {
        let before = self.score_all(first);
        let after = self.score_all(found);
        let gains = self.list_worths(&after).zip(self.list_worths(&before)).map(|(a, b)| a - b);
        let (gain, variance) =
            gains.fold((0.0, 0.0), |(sum, squares), gain| (sum + gain, squares + gain * gain));
        if gain > 0.0 { (1.0 - (CHANCE_ERRORS / gain).powi(2) * variance).max(0.0) } else { 0.0 }
    }

    fn score_all(&self, blend: &Blend) -> Vec<f32> {
        let mut scores = vec![0.0; self.currencies.len()];
        let add_parts = |scores: &mut [f32], is_relevance: bool| {
            for (part, column) in BlendPart::ALL.into_iter().zip(&self.columns) {
                if part.is_relevance() == is_relevance && blend.weight(part) > 0.0 {
                    add_scaled(scores, column, blend.weight(part));
                }
            }
        };
        add_parts(&mut scores, true);
        for (relevance, now) in scores.iter_mut().zip(&self.currencies) {
            *relevance *= blend.relevance_factor(*now);
        }
        if blend.has_powers() {
            for (relevance, own) in scores.iter_mut().zip(&self.scales) {
                *relevance *= blend.scale_factor(*own);
            }
        }
        add_parts(&mut scores, false);
        scores
    }

    fn measure(&self, scores: &[f32]) -> f32 {
        self.list_worths(scores).sum()
    }

    /// Returns the worth of each case's hits. An item gets the middle place among its equals. Each hit in an order of
    /// `n` items counts `1 / sqrt(n)`, so that a few large orders don't decide.
    #[expect(clippy::indexing_slicing, reason = "there is a score for each candidate")]
    fn list_worths<'a>(&'a self, scores: &'a [f32]) -> impl Iterator<Item = f32> + 'a {
        let worth = move |candidates: &Range<usize>, taken: &usize| {
            let own = *scores.get(*taken).filter(|own| **own > 0.0)?;
            let halves = |score: &f32| u32::from(*score > own) + u32::from(*score >= own);
            let halves = scores[candidates.clone()].iter().map(halves).fold(0, u32::wrapping_add);
            let place = (halves - 1) as f32 / 2.0;
            Some((1.0 / (place + 2.0).log2() + HIT_WORTH) / (1.0 + (place / SLATE_END).powi(4)))
        };
        self.cases.iter().map(move |TrialCase { candidates, taken }| {
            let worths = taken.iter().filter_map(|taken| worth(candidates, taken));
            worths.sum::<f32>() / (taken.len() as f32).sqrt()
        })
    }
}

/// A coordinate ascent from the blend `first`.
struct BlendSearch<'a> {
    trial: &'a BlendTrial,
    first: Blend,
    best: Blend,
    best_worth: f32,
}

impl<'a> BlendSearch<'a> {
    fn new(trial: &'a BlendTrial, first: Blend) -> Self {
        let best_worth = trial.judge_blend(&first, &first, &trial.score_all(&first));
        Self { trial, first, best: first, best_worth }
    }

    /// Where items last, none goes stale.
    fn sweep_stale_shares(&mut self) {
        if self.first.stale == 1.0 {
            return;
        }
        for stale in STALE_SHARES {
            let tried = Blend { stale, ..self.best };
            self.keep_better(tried, &self.trial.score_all(&tried));
        }
    }

    fn sweep_powers(&mut self) {
        for scale in RelevanceScale::ALL {
            if self.trial.scales.iter().all(|own| own.get(scale) == 0.0) {
                continue;
            }
            for power in POWERS {
                let tried = Blend { powers: self.best.powers.with(scale, power), ..self.best };
                self.keep_better(tried, &self.trial.score_all(&tried));
            }
        }
    }

    fn sweep_weights(&mut self) {
        let trial = self.trial;
        for (part, column) in BlendPart::ALL.into_iter().zip(&trial.columns) {
            if !column.iter().any(|score| *score > 0.0) {
                continue;
            }
            let others = with_weight(self.best, part, 0.0).normalized();
            let alone = with_weight(Blend { weights: [0.0; PART_COUNT], ..others }, part, 1.0);
            let rest = trial.score_all(&others);
            let own = trial.score_all(&alone);
            for weight in WEIGHTS {
                let tried = with_weight(others, part, weight).normalized();
                let mut scores = rest.clone();
                add_scaled(&mut scores, &own, weight);
                self.keep_better(tried, &scores);
            }
        }
    }

    fn keep_better(&mut self, tried: Blend, scores: &[f32]) {
        let worth = self.trial.judge_blend(&self.first, &tried, scores);
        if worth > self.best_worth {
            self.best = tried;
            self.best_worth = worth;
        }
    }
}

#[expect(clippy::indexing_slicing, reason = "a blend has a weight for each part")]
fn with_weight(mut blend: Blend, part: BlendPart, weight: f32) -> Blend {
    blend.weights[part as usize] = weight;
    blend
}

/// Returns the blend at `share` of the way from `first` to `found`. A slow part that `found` does without stays out.
fn move_blend(first: &Blend, found: &Blend, share: f32) -> Blend {
    if first == found {
        return *first;
    }
    let between = |from: f32, to: f32| ((1.0 - share) * from.sqrt() + share * to.sqrt()).powi(2);
    let weights = BlendPart::ALL.map(|part| match found.weight(part) {
        0.0 if part.is_slow() => 0.0,
        weight => between(first.weight(part), weight),
    });
    let powers = RelevanceScale::ALL
        .map(|scale| (1.0 - share) * first.powers.get(scale) + share * found.powers.get(scale));
    Blend { weights, stale: between(first.stale, found.stale), powers: RelevanceScales(powers) }
        .normalized()
}

fn time_cost(blend: &Blend) -> f32 {
    let used =
        BlendPart::ALL.into_iter().filter(|part| part.is_slow() && blend.weight(*part) > 0.0);
    SLOW_PART_COST * used.count() as f32
}

/// Returns the cost of the distance between two blends: Hellinger's for the shares, and Euclid's for the powers.
fn distance_cost(one: &Blend, other: &Blend) -> f32 {
    let pairs = one.weights.into_iter().zip(other.weights).chain([(one.stale, other.stale)]);
    let of_shares = pairs.map(|(a, b)| (a.sqrt() - b.sqrt()).powi(2));
    let of_powers = one.powers.0.into_iter().zip(other.powers.0).map(|(a, b)| (a - b).powi(2));
    DISTANCE_COST * of_shares.chain(of_powers).sum::<f32>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranking::Occasion;
    use crate::rng::SplitMix64;

    /// Returns cases with random scores, in which users take the candidate that `appeal` likes best.
    fn trial(cases: usize, appeal: impl Fn(&PartScores) -> f32) -> BlendTrial {
        let mut trial = BlendTrial::default();
        let mut rng = SplitMix64::new(7);
        let mut draw = || (rng.next_f64() as f32).powi(3);
        let is_of_next_item = |part| part as usize <= BlendPart::New as usize;
        for _ in 0..cases {
            let mut candidate = |_| PartScores {
                scores: BlendPart::ALL.map(|part| if is_of_next_item(part) { draw() } else { 0.0 }),
                currency: draw(),
                scales: RelevanceScales::default(),
            };
            let candidates: Vec<_> = (0..100).map(&mut candidate).collect();
            let taken =
                (0..100).max_by(|a, b| appeal(&candidates[*a]).total_cmp(&appeal(&candidates[*b])));
            trial.add_case(&candidates, taken.as_slice());
        }
        trial
    }

    #[test]
    fn a_news_site_learns_that_stale_items_are_worthless() {
        let next_and_current =
            |item: &PartScores| item.scores[BlendPart::Next as usize] * item.currency;
        let prior = Blend { stale: 0.6, ..Blend::prior(Occasion::Session) };
        let blend = trial(300, next_and_current).search_blend(prior, &[]);
        assert!(blend.stale <= 0.1 && blend.weight(BlendPart::Next) > 0.6, "{blend:?}");
    }

    #[test]
    fn a_shop_with_seasons_learns_that_momentum_scales_relevance() {
        let mut trial = trial(300, |item| item.scores[BlendPart::Next as usize] * item.currency);
        // The same choices, but the search sees their cause only as momentum.
        for (scales, currency) in trial.scales.iter_mut().zip(&mut trial.currencies) {
            *scales = scales.with(RelevanceScale::Momentum, std::mem::replace(currency, 1.0).ln());
        }
        let blend = trial.search_blend(Blend::prior(Occasion::Session), &[]);
        assert!(blend.powers.get(RelevanceScale::Momentum) > 0.6, "{blend:?}");
    }

    #[test]
    fn histories_without_order_are_ranked_by_taste() {
        let taste = Blend::for_taste();
        let blend = trial(300, |item| item.scores[BlendPart::Model as usize])
            .search_blend(Blend::prior(Occasion::Profile), &[taste]);
        assert!(
            blend.weight(BlendPart::Model) > 0.7 && blend.weight(BlendPart::Next) < 0.05,
            "{blend:?}"
        );
    }

    #[test]
    fn a_gain_by_chance_leaves_the_prior() {
        let prior = Blend::prior(Occasion::Session);
        // The users follow a part that the search can't see.
        let mut trial = trial(300, |item| item.scores[BlendPart::Texts as usize]);
        trial.columns[BlendPart::Texts as usize].fill(0.0);
        let blend = trial.search_blend(prior, &[]);
        assert!(
            (blend.weight(BlendPart::Next) - prior.weight(BlendPart::Next)).abs() < 0.1,
            "{blend:?}"
        );
    }

    #[test]
    fn no_case_leaves_the_prior_and_one_case_hardly_moves_it() {
        let prior = Blend::prior(Occasion::InView);
        assert_eq!(BlendTrial::default().search_blend(prior, &[]), prior);
        let blend =
            trial(1, |item| item.scores[BlendPart::Popular as usize]).search_blend(prior, &[]);
        assert!(blend.weight(BlendPart::Adjacent) > 0.15, "{blend:?}");
    }
}
