//! The state of a training, to save or to send. A resumed training computes the same bits.

use std::borrow::Cow;

use super::adam::{AdamOptimizer, GradientMoments};
use super::schedule::TrainingSchedule;
use crate::{
    ContrastiveParams, DomainBalancing, EmbeddingModel, LearningError, Matrix, PopulationStats,
    QuantizationStep, TrainingOptions, TrainingRun,
};

/// The state of a [`TrainingRun`] without its options. `V` holds its values.
#[derive(Debug, Clone, PartialEq)]
pub struct TrainingState<V> {
    /// Population at the start.
    pub population: PopulationStats,
    /// Number of finished rounds.
    pub rounds_done: u32,
    /// Quantization steps of the next round's updates, as [`QuantizationStep::fraction_bits`].
    pub quantization_steps: [u8; 2],
    /// Adam's bias correction.
    pub decay_powers: [f64; 2],
    /// Values, in parts whose lengths [`TrainingOptions::state_layout`] gives:
    ///
    /// - target vectors, history vectors, and the lengths of the target vectors
    /// - means and squares of the gradients by target vectors, then by history vectors
    /// - with a privacy budget, the sum of all history gradients
    /// - in a run that stops early, the rounds before its cool-down, and the NDCG of its last two tests
    pub values: Vec<V>,
}

fn incompatible_state(why: &'static str) -> LearningError {
    LearningError::IncompatibleState { why }
}

impl TrainingOptions {
    /// Number of values in each part of a [`TrainingState`] over `items` items.
    pub fn state_layout(&self, items: usize) -> Vec<usize> {
        let block = items.saturating_mul(self.dimensions);
        let mut layout = vec![block, block, items, block, block, block, block];
        layout.extend(self.budget.map(|_| block));
        layout.extend(self.stops_early.then_some(3));
        layout
    }

    /// All options as bits. Two builds can resume each other's training if these are equal.
    pub fn option_bits(&self) -> Vec<u64> {
        let Self {
            dimensions,
            rounds,
            stops_early,
            round_examples,
            group_examples,
            contrastive,
            learning_rate,
            warm_up,
            person_items_max,
            people_min,
            seed,
            balance,
            budget,
            noise_copies,
        } = *self;
        let ContrastiveParams {
            person_examples_max,
            negatives,
            negative_weight,
            temperature,
            dropout,
            contribution_max,
        } = contrastive;
        let counts = [dimensions, round_examples, group_examples, person_items_max];
        let counts = counts.into_iter().chain([person_examples_max, negatives, noise_copies]);
        let whole = [rounds, warm_up, people_min].map(u64::from);
        let real = [negative_weight, temperature, contribution_max].map(f64::from);
        let (epsilon, delta) = budget.map_or((0.0, 0.0), |b| (b.epsilon(), b.delta()));
        let more = [learning_rate, dropout, DomainBalancing::exponent(balance), epsilon, delta];
        let real = real.into_iter().chain(more).map(f64::to_bits);
        let bits = counts.map(|count| count as u64).chain(whole).chain([seed]).chain(real);
        bits.chain(stops_early.then_some(1)).collect()
    }
}

impl TrainingRun {
    /// Population at the start.
    pub fn population(&self) -> PopulationStats {
        self.population
    }

    /// The state that another process needs to resume this training.
    pub fn to_state(&self) -> TrainingState<Cow<'_, [f32]>> {
        let AdamOptimizer { lengths, targets, history, decay_powers } = &self.adam;
        let mut values = vec![
            self.model.target_vectors().values(),
            self.model.history_vectors().values(),
            lengths.as_slice(),
        ];
        for GradientMoments { means, squares } in [targets, history] {
            values.extend([means.values(), squares.values()]);
        }
        values.extend(self.history_sum.as_ref().map(Matrix::values));
        let mut values: Vec<Cow<'_, [f32]>> = values.into_iter().map(Cow::Borrowed).collect();
        if self.options.stops_early {
            let TrainingSchedule { cooling_start, last_ndcgs: [older, newer] } = self.schedule;
            values.push(vec![cooling_start as f32, older, newer].into());
        }
        TrainingState {
            population: self.population,
            rounds_done: self.rounds_done,
            quantization_steps: self.quantization_steps.map(QuantizationStep::fraction_bits),
            decay_powers: [decay_powers.0, decay_powers.1],
            values,
        }
    }

    /// Resumes a training that had the same options.
    ///
    /// # Errors
    /// The errors of [`TrainingRun::start`]. Also [`LearningError::IncompatibleState`],
    /// [`LearningError::ShapeMismatch`] and [`LearningError::NotFinite`] if no training with these options and items
    /// can have this state.
    pub fn resume(
        options: TrainingOptions,
        items: usize,
        state: TrainingState<Vec<f32>>,
    ) -> Result<Self, LearningError> {
        options.validate()?;
        let TrainingState { population, rounds_done, quantization_steps, decay_powers, values } =
            state;
        if population.people < options.people_min.into() {
            let found = population.people as f64;
            return Err(LearningError::TooFewContributors { found, least: options.people_min });
        }
        if !values.iter().map(Vec::len).eq(options.state_layout(items)) {
            return Err(wrong_value_count());
        }
        let mut reader =
            StateReader { values: values.into_iter(), items, dimensions: options.dimensions };
        let model =
            EmbeddingModel::from_raw_vectors(reader.read_vectors()?, reader.read_vectors()?)?;
        let lengths = reader.read_values()?;
        let targets = reader.read_moments()?;
        let history = reader.read_moments()?;
        let history_sum = options.budget.map(|_| reader.read_vectors()).transpose()?;
        let adam = AdamOptimizer {
            lengths,
            targets,
            history,
            decay_powers: (decay_powers[0], decay_powers[1]),
        };
        adam.validate()?;
        let mut schedule = TrainingSchedule::new(&options);
        if let Some(&[cooling_start, older, newer]) = reader.values.next().as_deref() {
            schedule = TrainingSchedule {
                cooling_start: cooling_start as u32,
                last_ndcgs: [older, newer],
            };
        }
        if rounds_done > schedule.count_rounds(&options) {
            return Err(incompatible_state("it has more rounds than there are"));
        }
        let [Some(targets), Some(history)] = quantization_steps.map(QuantizationStep::new) else {
            return Err(incompatible_state("its steps are none"));
        };
        Ok(Self {
            options,
            population,
            model,
            adam,
            rounds_done,
            history_sum,
            schedule,
            quantization_steps: [targets, history],
        })
    }
}

/// Reads the values of a state, in the order in which they were saved.
struct StateReader {
    values: std::vec::IntoIter<Vec<f32>>,
    items: usize,
    dimensions: usize,
}

impl StateReader {
    fn read_values(&mut self) -> Result<Vec<f32>, LearningError> {
        self.values.next().ok_or_else(wrong_value_count)
    }

    fn read_vectors(&mut self) -> Result<Matrix, LearningError> {
        Matrix::new(self.items, self.dimensions, self.read_values()?)
    }

    fn read_moments(&mut self) -> Result<GradientMoments, LearningError> {
        Ok(GradientMoments { means: self.read_vectors()?, squares: self.read_vectors()? })
    }
}

fn wrong_value_count() -> LearningError {
    incompatible_state("its values are not as many as they should be")
}

impl AdamOptimizer {
    /// Refuses negative lengths and squares, which no step gives.
    fn validate(&self) -> Result<(), LearningError> {
        let powers = [self.decay_powers.0, self.decay_powers.1];
        if !powers.iter().all(|power| (0.0..=1.0).contains(power)) {
            return Err(incompatible_state("its means are of no number of rounds"));
        }
        if !self.lengths.iter().all(|length| length.is_finite() && *length >= 0.0) {
            return Err(incompatible_state("a vector has no length"));
        }
        let squares = [&self.targets, &self.history].map(|moments| moments.squares.values());
        if squares.into_iter().flatten().all(|&square| square >= 0.0) {
            Ok(())
        } else {
            Err(incompatible_state("a square is below 0"))
        }
    }
}
