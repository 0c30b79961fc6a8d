//! The coordinator's side of training: the rounds that domains sum, and the steps that follow from the sums.

pub(crate) mod adam;
pub(crate) mod contrastive;
pub(crate) mod holdout;
pub(crate) mod options;
pub(crate) mod round;
pub(crate) mod schedule;
pub(crate) mod state;
#[cfg(test)]
mod tests;

use bailiwick_core::rng::CounterRng;

use self::adam::AdamOptimizer;
use self::schedule::{TrainingSchedule, choose_holdout};
use super::{
    DomainUpdate, EmbeddingModel, InteractionMatrix, LearningError, Matrix, PopulationStats,
    QuantizationStep, RoundTask, TrainingOptions, TrainingRound,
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
    pub(crate) schedule: TrainingSchedule,
    /// Quantization steps of the next round's updates.
    pub(crate) quantization_steps: [QuantizationStep; 2],
}

/// A run that stops early has small rounds for this many examples. Of any further ones, each round takes a quarter, since a
/// larger set would otherwise reach the last round before it has learned enough.
const SMALL_SET_EXAMPLES: u64 = 65_536;
const ROUNDS_PER_PASS: u64 = 4;
const SMALL_ROUND_EXAMPLES: usize = 8192;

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
        let quantization_steps = options.noise_quantization_steps().unwrap_or_default();
        Ok(Self {
            options,
            population,
            model,
            adam,
            rounds_done: 0,
            history_sum,
            schedule: TrainingSchedule::new(&options),
            quantization_steps,
        })
    }

    /// The current vectors.
    pub fn model(&self) -> &EmbeddingModel {
        &self.model
    }

    /// The model that domains need for [`TrainingRun::next_round`]. Its values have 16 bits, so that all domains
    /// compute with the same bits.
    pub fn model_for_round(&self) -> EmbeddingModel {
        self.model.clone().into_bf16()
    }

    /// Number of finished rounds, and of all rounds. A test can lower the second.
    pub fn progress(&self) -> (u32, u32) {
        (self.rounds_done, self.schedule.count_rounds(&self.options))
    }

    /// The next round to sum. `None` after the last one.
    pub fn next_round(&self) -> Option<TrainingRound> {
        let TrainingOptions { group_examples, contrastive, seed, .. } = self.options;
        let examples = self.round_examples();
        let (done, rounds) = self.progress();
        let has_holdout = self.schedule.has_holdout(&self.options, done);
        (done < rounds).then(|| TrainingRound {
            seed: CounterRng::new(seed).draw_u64(done.into()),
            sampling_rate: match self.options.budget {
                // Noise costs the same, however many users give an example.
                Some(_) => 1.0,
                None => (examples as f64 / (self.population.pairs as f64).max(1.0)).min(1.0),
            },
            groups: u32::try_from(examples.div_ceil(group_examples)).unwrap_or(u32::MAX),
            contrastive,
            task: self.schedule.task_of_round(&self.options, done),
            holdout: has_holdout.then(|| choose_holdout(seed, self.population)),
            quantization_steps: self.quantization_steps,
        })
    }

    fn round_examples(&self) -> usize {
        match self.options.budget {
            Some(_) => usize::try_from(self.population.people).unwrap_or(usize::MAX),
            // Smaller rounds learn more from each example.
            None if self.options.stops_early => {
                let further = self.population.pairs.saturating_sub(SMALL_SET_EXAMPLES);
                let share = usize::try_from(further / ROUNDS_PER_PASS);
                self.options
                    .round_examples
                    .min(share.unwrap_or(usize::MAX).max(SMALL_ROUND_EXAMPLES))
            }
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
            RoundTask::Test => self.apply_test(total)?,
        };
        self.rounds_done = self.rounds_done.saturating_add(1);
        Ok(counts)
    }

    /// Takes a step, and chooses the next quantization steps by the largest values of its sum. With a privacy budget
    /// these never change.
    fn apply_contrastive_update(
        &mut self,
        total: &DomainUpdate,
    ) -> Result<UpdateCounts, LearningError> {
        let counts = total.check_bounds(&self.update_bounds())?;
        if let Some(history_sum) = &mut self.history_sum {
            history_sum.add(&total.history_sums().to_scaled_matrix(1.0));
        }
        let rate = self.schedule.learning_rate(&self.options, self.rounds_done);
        // With noise the number of examples is only an estimate. Every user gives one.
        let examples =
            self.options.budget.map_or(counts.examples, |_| self.population.people as f64);
        self.adam.step(&mut self.model, total, examples, rate);
        if self.options.budget.is_none() {
            let [targets, history, _] = total.matrices();
            self.quantization_steps = [targets, history]
                .map(|block| QuantizationStep::from_previous_max(block.max_abs_raw()));
        }
        Ok(counts)
    }

    /// Lets a test decide whether the run goes on. A test of too few users decides nothing.
    fn apply_test(&mut self, total: &DomainUpdate) -> Result<UpdateCounts, LearningError> {
        let counts = total.check_bounds(&UpdateBounds { people_min: 0, ..self.update_bounds() })?;
        if counts.people >= f64::from(self.options.people_min) {
            let ndcg = 1.0 - counts.loss / counts.examples;
            self.schedule.record_test(self.rounds_done, ndcg as f32);
        }
        Ok(counts)
    }

    /// Returns the bounds of a sum of honest updates.
    fn update_bounds(&self) -> UpdateBounds {
        let weight_max = self.options.balance.weight_max();
        // Under noise all users of a domain weigh alike.
        let user_weight_max = if self.options.budget.is_some() { 1.0 } else { weight_max };
        let contributions_max =
            [TARGET_CONTRIBUTION_MAX, self.options.contrastive.contribution_max.into()];
        UpdateBounds {
            people_min: self.options.people_min,
            person_examples_max: self.options.contrastive.person_examples_max,
            contributions_max: contributions_max.map(|each| each * user_weight_max),
            weight_max,
            deviation: self.options.noise_deviation(|whole| whole),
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

    /// Finishes the training. Items that no user took get no vectors, since nothing is known about them.
    pub fn into_model(self) -> EmbeddingModel {
        let noise =
            self.options.noise_deviation(|whole| whole) * f64::from(self.rounds_done).sqrt();
        self.model.without_items(|item| match &self.history_sum {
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
        let counts = match sum(&round, &training.model_for_round()) {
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
