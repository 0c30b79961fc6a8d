//! The coordinator's side of training: the rounds that domains sum, and the steps that follow from the sums.

pub(crate) mod adam;
pub(crate) mod contrastive;
pub(crate) mod holdout;
pub(crate) mod options;
pub(crate) mod round;
pub(crate) mod schedule;
pub(crate) mod spectral;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub(crate) mod weight_search;
mod weight_trial;

use std::borrow::Cow;

use bailiwick_core::ranking::ScoreWeights;
use bailiwick_core::rng::CounterRng;

use self::adam::AdamOptimizer;
use self::schedule::TrainingSchedule;
use self::spectral::{PowerIteration, spectral_rank};
use super::{
    DomainUpdate, EmbeddingModel, InteractionMatrix, LearningError, Matrix, PopulationStats,
    QuantizationStep, RoundTask, SpectralDecay, TrainingOptions, TrainingRound, WeightGrid,
    WeightSearchResult,
};
use crate::update::{TARGET_CONTRIBUTION_MAX, UpdateBounds, UpdateCounts};

/// The coordinator's state of a training. It holds no data of any single domain.
#[derive(Debug, Clone)]
pub struct TrainingRun {
    pub(crate) options: TrainingOptions,
    pub(crate) population: PopulationStats,
    pub(crate) model: EmbeddingModel,
    pub(crate) adam: AdamOptimizer,
    pub(crate) rounds_done: u32,
    /// Sum of the history gradients of all rounds. It is kept only with a privacy budget.
    pub(crate) history_sum: Option<Matrix>,
    /// The spectral part. `None` before its first round.
    pub(crate) spectrum: Option<PowerIteration>,
    /// Result of the weight search. `None` before it, or if too few users took part.
    pub(crate) weight_search_result: Option<WeightSearchResult>,
    /// Quantization steps of the next round's updates.
    pub(crate) quantization_steps: [QuantizationStep; 2],
}

/// Approximate size of the largest values in the first spectral sum. Some thousand users took an item, and each
/// counts by the square root of their number of items.
const SPECTRAL_SUM_ESTIMATE: f64 = 16_384.0;

/// Standard deviations by which an item's gradient sum must exceed noise, for the item to count as learned.
const SIGNAL_DEVIATIONS_MIN: f64 = 4.0;

impl TrainingRun {
    /// Starts from small vectors that follow from the seed. An item's target and history vector are the same.
    ///
    /// # Errors
    /// [`LearningError::ZeroOption`] and [`LearningError::InvalidOption`] for options out of range,
    /// [`LearningError::TooFewContributors`] if all domains together have too few users.
    pub fn start(
        options: TrainingOptions,
        items: usize,
        population: PopulationStats,
    ) -> Result<Self, LearningError> {
        options.validate()?;
        if population.people < options.people_min.into() {
            let found = population.people as f64;
            return Err(LearningError::TooFewContributors { found, least: options.people_min });
        }
        // Vectors have length 1 on average, since the mean square of a number between -1 and 1 is a third.
        let scale = (3.0 / options.dimensions as f32).sqrt();
        let vectors = Matrix::from_seed(items, options.dimensions, options.seed).scale_by(scale);
        let model = EmbeddingModel::new(vectors.clone(), vectors)?;
        let (rows, columns) = model.target_vectors().shape();
        let adam = AdamOptimizer::new(rows, columns);
        let history_sum = options.budget.map(|_| Matrix::zeros(items, options.dimensions));
        let spectrum = None;
        let weight_search_result = None;
        let quantization_steps = options.noise_quantization_steps().unwrap_or_default();
        Ok(Self {
            options,
            population,
            model,
            adam,
            rounds_done: 0,
            history_sum,
            spectrum,
            weight_search_result,
            quantization_steps,
        })
    }

    /// The current contrastive part of the model.
    pub fn contrastive_model(&self) -> &EmbeddingModel {
        &self.model
    }

    /// The best score weights, with their quality. `None` before the weight search.
    pub fn weight_search_result(&self) -> Option<WeightSearchResult> {
        self.weight_search_result
    }

    pub(crate) fn schedule(&self) -> TrainingSchedule {
        TrainingSchedule::from_options(&self.options, self.population)
    }

    /// The model that domains need for [`TrainingRun::next_round`]. It is the contrastive part, the basis of the
    /// spectral part, or the whole model for the weight search. Its values have 16 bits, so that all domains compute
    /// with the same bits.
    ///
    /// # Errors
    /// This never fails, since the parts always have matching shapes.
    pub fn model_for_round(&self) -> Result<EmbeddingModel, LearningError> {
        let model = match self.schedule().task_of_round(self.rounds_done) {
            RoundTask::Contrastive => self.model.clone(),
            RoundTask::Spectral => self.current_spectrum().model_for_round()?,
            RoundTask::WeightSearch => {
                self.model.with_spectral_part(&self.current_spectrum().build_model()?)?
            }
        };
        Ok(model.into_bf16())
    }

    /// The spectral part, or its initial state before the first spectral round.
    fn current_spectrum(&self) -> Cow<'_, PowerIteration> {
        let (items, dimensions) = self.model.target_vectors().shape();
        let first =
            || PowerIteration::start(items, spectral_rank(items, dimensions), self.options.seed);
        self.spectrum.as_ref().map_or_else(|| Cow::Owned(first()), Cow::Borrowed)
    }

    /// Number of finished rounds, and of all rounds.
    pub fn progress(&self) -> (u32, u32) {
        (self.rounds_done, self.options.rounds)
    }

    /// The next round to sum. `None` after the last one.
    pub fn next_round(&self) -> Option<TrainingRound> {
        let TrainingOptions { group_examples, contrastive, seed, .. } = self.options;
        let examples = self.round_examples();
        (self.rounds_done < self.options.rounds).then(|| TrainingRound {
            seed: CounterRng::new(seed).draw_u64(self.rounds_done.into()),
            sampling_rate: match self.options.budget {
                // Noise costs the same, however many users give an example.
                Some(_) => 1.0,
                None => (examples as f64 / (self.population.pairs as f64).max(1.0)).min(1.0),
            },
            groups: u32::try_from(examples.div_ceil(group_examples)).unwrap_or(u32::MAX),
            contrastive,
            task: self.schedule().task_of_round(self.rounds_done),
            holdout: self.schedule().holdout_of_round(self.rounds_done),
            quantization_steps: self.quantization_steps,
        })
    }

    fn round_examples(&self) -> usize {
        match self.options.budget {
            Some(_) => usize::try_from(self.population.people).unwrap_or(usize::MAX),
            None => self.options.round_examples,
        }
    }

    /// Applies the sum of all updates for [`TrainingRun::next_round`], if honest domains can have sent it.
    ///
    /// # Errors
    /// [`LearningError::ShapeMismatch`], [`LearningError::TooFewContributors`] or [`LearningError::BoundExceeded`].
    /// The model then stays unchanged, and the round can be repeated.
    pub fn apply_update(&mut self, total: &DomainUpdate) -> Result<UpdateCounts, LearningError> {
        let Some(round) = self.next_round() else { return Ok(total.counts()) };
        let (items, dimensions) = self.model.target_vectors().shape();
        let found = total.shape();
        let expected = round.update_shape(items, dimensions);
        if found != expected {
            return Err(LearningError::ShapeMismatch { found, expected });
        }
        let counts = match round.task {
            RoundTask::Contrastive => self.apply_contrastive_update(total)?,
            RoundTask::Spectral => self.apply_spectral_update(total)?,
            RoundTask::WeightSearch => {
                self.weight_search_result = WeightGrid::find_best(total, self.options.people_min)?;
                total.counts()
            }
        };
        self.rounds_done = self.rounds_done.saturating_add(1);
        self.choose_quantization(round.task, total);
        Ok(counts)
    }

    /// Takes a step of the contrastive part.
    fn apply_contrastive_update(
        &mut self,
        total: &DomainUpdate,
    ) -> Result<UpdateCounts, LearningError> {
        let contribution_max = self.options.contrastive.contribution_max.into();
        let counts =
            total.check_bounds(&self.update_bounds([TARGET_CONTRIBUTION_MAX, contribution_max]))?;
        if let Some(history_sum) = &mut self.history_sum {
            history_sum.add(&total.history_sums().to_scaled_matrix(1.0));
        }
        let rate = self.current_learning_rate();
        // With noise the number of examples is only an estimate. Every user gives one.
        let examples =
            self.options.budget.map_or(counts.examples, |_| self.population.people as f64);
        self.adam.step(&mut self.model, total, examples, rate);
        Ok(counts)
    }

    /// Takes a step of the spectral part.
    fn apply_spectral_update(
        &mut self,
        total: &DomainUpdate,
    ) -> Result<UpdateCounts, LearningError> {
        let each = self.current_spectrum().contribution_max(self.options.person_items_max);
        let counts = total.check_bounds(&self.update_bounds([each, each]))?;
        let spectrum = self.spectrum.take().unwrap_or_else(|| self.current_spectrum().into_owned());
        self.spectrum.insert(spectrum).apply_update(total)?;
        Ok(counts)
    }

    /// Returns the bounds of a sum, by the largest parts that a user of weight 1 can give.
    fn update_bounds(&self, contributions_max: [f64; 2]) -> UpdateBounds {
        let weight_max = self.options.balance.weight_max();
        // Under noise all users of a domain weigh alike.
        let user_weight_max = if self.options.budget.is_some() { 1.0 } else { weight_max };
        UpdateBounds {
            people_min: self.options.people_min,
            person_examples_max: self.options.contrastive.person_examples_max,
            contributions_max: contributions_max.map(|each| each * user_weight_max),
            weight_max,
            deviation: self.options.noise_deviation(|whole| whole),
        }
    }

    /// Chooses the next round's quantization steps by the largest values of the last sum, `total`. Its round had the
    /// task `task`. With a privacy budget the steps never change.
    fn choose_quantization(&mut self, task: RoundTask, total: &DomainUpdate) {
        if self.options.budget.is_some() {
            return;
        }
        let next = self.schedule().task_of_round(self.rounds_done);
        let [targets, history, _] = total.matrices();
        self.quantization_steps = if next == task {
            [targets, history].map(|block| QuantizationStep::from_previous_max(block.max_abs_raw()))
        } else {
            [self.initial_quantization_step(next); 2]
        };
    }

    /// The quantization steps of a task's first round, by the approximate size of its sums.
    fn initial_quantization_step(&self, task: RoundTask) -> QuantizationStep {
        match task {
            RoundTask::Contrastive => QuantizationStep::default(),
            RoundTask::Spectral => QuantizationStep::from_sum_max(SPECTRAL_SUM_ESTIMATE),
            RoundTask::WeightSearch => {
                QuantizationStep::from_sum_max(self.population.people as f64)
            }
        }
    }

    /// Chooses larger quantization steps after a sum overflowed ([`LearningError::Overflow`]). The round can then be
    /// repeated.
    ///
    /// # Errors
    /// [`LearningError::Overflow`] if there are no larger steps, or if noise fixes the steps. In that case the sum of
    /// this many users does not fit, or a domain lies.
    pub fn coarsen_quantization(&mut self) -> Result<(), LearningError> {
        let coarser = self.quantization_steps.map(|step| step.with_larger_step().unwrap_or(step));
        if self.options.budget.is_some() || coarser == self.quantization_steps {
            return Err(LearningError::Overflow);
        }
        self.quantization_steps = coarser;
        Ok(())
    }

    /// The learning rate of this round. It rises over the first rounds, then falls linearly.
    fn current_learning_rate(&self) -> f64 {
        let (done, rounds) = self.schedule().contrastive_progress(self.rounds_done);
        let done = f64::from(done);
        let rounds = f64::from(rounds);
        let up = ((done + 1.0) / f64::from(self.options.warm_up.max(1))).min(1.0);
        self.options.learning_rate * up * (1.0 - done / rounds)
    }

    /// Finishes the training. The model has the best score weights found. Items that no user took get no vectors,
    /// since nothing is known about them. A spectral part of weight 0 is left out.
    pub fn into_model(self) -> EmbeddingModel {
        let noise =
            self.options.noise_deviation(|whole| whole) * f64::from(self.rounds_done).sqrt();
        let chosen = self.weight_search_result.map(|result| (result.weights, result.decay));
        let (weights, decay) = chosen.unwrap_or((ScoreWeights::DEFAULT, SpectralDecay::DEFAULT));
        let join = |spectrum: PowerIteration| {
            let found = spectrum.eigenvalues.iter().filter(|value| **value > 0.0).count();
            self.model.with_spectral_part(
                &spectrum.build_model()?.scale_dimensions(&decay.factors(found))?,
            )
        };
        // The weight search already joined both parts, so joining them can't fail now.
        let joined = match self.spectrum {
            Some(spectrum) if weights.spectral > 0.0 => join(spectrum).ok(),
            _ => None,
        };
        let model = joined.unwrap_or(self.model).with_score_weights(weights);
        model.without_items(|item| match &self.history_sum {
            Some(sum) => !exceeds_noise(sum.index_row(item as usize), noise),
            None => !self.adam.has_history_gradient(item),
        })
    }
}

/// Returns whether a vector is longer than noise alone makes it. `deviation` is the noise in each value. The squares
/// of `d` normal draws sum to `d`, with a standard deviation of `sqrt(2 d)`.
fn exceeds_noise(vector: &[f32], deviation: f64) -> bool {
    let numbers = vector.len() as f64;
    let square: f64 = vector.iter().map(|&v| (f64::from(v) / deviation).powi(2)).sum();
    square > numbers + SIGNAL_DEVIATIONS_MIN * (2.0 * numbers).sqrt()
}

/// Trains over all domains in one process. A cluster does the same over its links. `sum` adds up the updates of a
/// round. `progress` is called after every round.
///
/// # Errors
/// The errors of [`TrainingRun::start`], [`TrainingRun::apply_update`] and `sum`.
pub fn train_model(
    domains: &[InteractionMatrix],
    options: TrainingOptions,
    mut sum: impl FnMut(&TrainingRound, &EmbeddingModel) -> Result<DomainUpdate, LearningError>,
    mut progress: impl FnMut(u32, u32, UpdateCounts),
) -> Result<EmbeddingModel, LearningError> {
    let items = domains.first().ok_or(LearningError::NoUpdates)?.item_count();
    let population = domains
        .iter()
        .map(PopulationStats::from_interactions)
        .fold(PopulationStats { people: 0, pairs: 0 }, PopulationStats::plus);
    let mut training = TrainingRun::start(options, items, population)?;
    while let Some(round) = training.next_round() {
        let counts = match sum(&round, &training.model_for_round()?) {
            Ok(total) => training.apply_update(&total)?,
            Err(LearningError::Overflow) => {
                training.coarsen_quantization()?;
                continue;
            }
            Err(error) => return Err(error),
        };
        let (done, of) = training.progress();
        progress(done, of, counts);
    }
    Ok(training.into_model())
}

/// Sums the updates of all domains, one after another on this thread.
///
/// # Errors
/// The errors of [`TrainingRound::compute_update`].
pub fn sum_updates(
    domains: &[InteractionMatrix],
    round: &TrainingRound,
    model: &EmbeddingModel,
) -> Result<DomainUpdate, LearningError> {
    let mut updates =
        domains.iter().map(|p| round.compute_update(p, model, &round.split_into_groups(p)));
    let mut total = updates.next().ok_or(LearningError::NoUpdates)??;
    updates.try_for_each(|update| total.add(&update?))?;
    Ok(total)
}
