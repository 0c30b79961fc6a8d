//! The parameters and random draws of one round. They are the same for every domain, whichever users it has.

use std::borrow::Cow;

use bailiwick_core::rng::CounterRng;

use crate::{HoldoutSplit, InteractionMatrix, QuantizationStep};

/// The task of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RoundTask {
    /// A step of the contrastive loss.
    #[default]
    Contrastive,
    /// A test of the vectors on the holdout. Its update has only counts, and a user's loss is 1 less their NDCG.
    Test,
}

/// One round of a training. A domain needs this and the model to compute its update.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TrainingRound {
    /// Seed of all draws of the round. No two rounds share one.
    pub seed: u64,
    /// Fraction of all user-item pairs that are examples, 0 to 1.
    pub sampling_rate: f64,
    /// Number of groups of users. The examples of a group share their negatives.
    pub groups: u32,
    /// Parameters of the contrastive loss.
    pub contrastive: ContrastiveParams,
    /// The task of the round.
    pub task: RoundTask,
    /// Items that this round does not train on. A test asks for them.
    pub holdout: Option<HoldoutSplit>,
    /// Quantization steps of the updates, for target and for history vectors.
    pub quantization_steps: [QuantizationStep; 2],
}

/// Parameters of the contrastive loss.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ContrastiveParams {
    /// Maximum number of examples per user and round.
    pub person_examples_max: usize,
    /// Number of random items drawn for a group. Duplicates are dropped, so there can be fewer negatives.
    pub negatives: usize,
    /// Number of items that the negatives count as, compared with the target.
    pub negative_weight: f32,
    /// Divisor of the cosines.
    pub temperature: f32,
    /// Fraction of a history that an example leaves out at random.
    pub dropout: f64,
    /// Maximum length of an example's part in the sum over history vectors.
    pub contribution_max: f32,
}

impl ContrastiveParams {
    /// The same parameters, with at most one example per user and round. One user then changes a sum little.
    #[must_use]
    pub fn with_one_example_per_user(self) -> Self {
        Self { person_examples_max: 1, contribution_max: 1.0, ..self }
    }

    /// The largest change of an update by one user, as the Euclidean length over all its values. These are the sums
    /// over target and history vectors, the number of examples, and that of users.
    pub fn sensitivity(&self) -> f64 {
        let of_example = crate::update::TARGET_CONTRIBUTION_MAX.powi(2)
            + f64::from(self.contribution_max).powi(2)
            + 1.0;
        ((self.person_examples_max as f64).powi(2) * of_example + 1.0).sqrt()
    }
}

/// A training example: a user, and the item to predict from their other items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TrainingExample {
    /// Index of the user in the domain.
    pub(crate) user_index: usize,
    /// Random draws of the example.
    pub(crate) draws: CounterRng,
    /// The item to predict.
    pub(crate) target: u32,
}

/// Some users and their examples. Groups can be processed in parallel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExampleGroup {
    number: u32,
    /// Indices of the users in the domain, ascending.
    user_indices: Vec<usize>,
    examples: Vec<TrainingExample>,
}

impl ExampleGroup {
    pub(crate) fn user_indices(&self) -> &[usize] {
        &self.user_indices
    }

    pub(crate) fn examples(&self) -> &[TrainingExample] {
        &self.examples
    }
}

/// Numbers of the random streams, one for examples and one for negatives.
const EXAMPLE_STREAM: u64 = 0;
const NEGATIVE_STREAM: u64 = 1;

impl TrainingRound {
    /// Shape of a domain's update in this round, in a training with `items` and `dimensions`.
    pub fn update_shape(&self, items: usize, dimensions: usize) -> (usize, usize) {
        match self.task {
            RoundTask::Contrastive => (items, dimensions),
            RoundTask::Test => (0, 1),
        }
    }

    /// The interactions that this round trains on.
    pub(crate) fn training_interactions<'a>(
        &self,
        people: &'a InteractionMatrix,
    ) -> Cow<'a, InteractionMatrix> {
        match &self.holdout {
            Some(holdout) => Cow::Owned(holdout.training_part(people)),
            None => Cow::Borrowed(people),
        }
    }

    /// Splits the users into groups. A user's draws depend only on seed and tag, so a user gives the same examples in
    /// every domain.
    pub fn split_into_groups(&self, people: &InteractionMatrix) -> Vec<ExampleGroup> {
        match self.task {
            RoundTask::Contrastive => self.draw_examples(&self.training_interactions(people)),
            RoundTask::Test => {
                let user_indices = (0..people.user_count()).collect();
                vec![ExampleGroup { number: 0, user_indices, examples: Vec::new() }]
            }
        }
    }

    /// Draws the examples and groups them. Users with fewer than two items give none.
    fn draw_examples(&self, people: &InteractionMatrix) -> Vec<ExampleGroup> {
        let new = |number| ExampleGroup { number, user_indices: Vec::new(), examples: Vec::new() };
        let mut groups: Vec<ExampleGroup> = (0..self.groups).map(new).collect();
        let root = CounterRng::new(self.seed).derive_stream(EXAMPLE_STREAM);
        for (person, (tag, taken)) in
            people.tagged_rows().enumerate().filter(|(_, (_, t))| t.len() > 1)
        {
            let draws = root.derive_stream(tag);
            let targets = self.draw_targets(draws, taken);
            let number = draws.draw_below(u64::MAX, self.groups.into()) as usize;
            if let Some(group) = groups.get_mut(number)
                && !targets.is_empty()
            {
                group.user_indices.push(person);
                let example = |target: u32| TrainingExample {
                    user_index: person,
                    draws: draws.derive_stream(target.into()),
                    target,
                };
                group.examples.extend(targets.into_iter().map(example));
            }
        }
        groups.retain(|group| !group.examples.is_empty());
        groups
    }

    /// Draws a user's target items, each with the probability `sampling_rate`. If there are too many, those with the
    /// smallest draws remain.
    fn draw_targets(&self, draws: CounterRng, taken: &[u32]) -> Vec<u32> {
        let drawn = taken.iter().filter(|&&item| draws.bernoulli(item.into(), self.sampling_rate));
        let mut targets: Vec<u32> = drawn.copied().collect();
        if targets.len() > self.contrastive.person_examples_max {
            targets.sort_unstable_by_key(|&item| (draws.draw_u64(item.into()), item));
            targets.truncate(self.contrastive.person_examples_max);
        }
        targets
    }

    /// Draws the group's negatives, ascending and without duplicates.
    pub(crate) fn draw_negatives(&self, group: &ExampleGroup, items: usize) -> Vec<u32> {
        let draws = CounterRng::new(self.seed)
            .derive_stream(NEGATIVE_STREAM)
            .derive_stream(group.number.into());
        let draw = |place| draws.draw_below(place, items as u64) as u32;
        let mut drawn: Vec<u32> = (0..self.contrastive.negatives as u64).map(draw).collect();
        drawn.sort_unstable();
        drawn.dedup();
        drawn
    }
}

impl ContrastiveParams {
    /// The history items that an example uses. It leaves out the target and a random part of the rest. If nothing
    /// would remain, it leaves out the target alone.
    #[inline(always)]
    pub(crate) fn sample_history(&self, example: &TrainingExample, taken: &[u32]) -> Vec<u32> {
        let others = || taken.iter().copied().filter(|&item| item != example.target);
        let kept: Vec<u32> =
            others().filter(|&item| !example.draws.bernoulli(item.into(), self.dropout)).collect();
        if kept.is_empty() { others().collect() } else { kept }
    }
}
