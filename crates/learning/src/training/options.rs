//! The options of a training. One setting serves every catalog.

use crate::{
    ContrastiveParams, DomainBalancing, LearningError, NoiseMultiplier, PrivacyBudget,
    QuantizationStep,
};

/// The options of a training. The defaults serve every catalog. They were chosen on held-out training items of four
/// public data sets. docs/design/learning.md gives the reasons.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TrainingOptions {
    /// Number of dimensions of a vector, best a multiple of 16.
    pub dimensions: usize,
    /// Number of sums over the domains. Each takes one round trip between regions.
    pub rounds: u32,
    /// Whether the run ends before `rounds` once held-out items gain no more. Noise would not hide its tests, so a
    /// privacy budget turns this off.
    pub stops_early: bool,
    /// Approximate number of examples in a round, if users have that many.
    pub round_examples: usize,
    /// Approximate number of examples that share their negatives.
    pub group_examples: usize,
    /// Parameters of the contrastive loss.
    pub contrastive: ContrastiveParams,
    /// Adam's learning rate after `warm_up` rounds. It falls from there to 0 at the end.
    pub learning_rate: f64,
    /// Number of rounds over which the learning rate rises.
    pub warm_up: u32,
    /// Maximum number of items per user. The newest ones count.
    pub person_items_max: usize,
    /// Minimum number of users in a sum.
    pub people_min: u32,
    /// Seed of all random draws.
    pub seed: u64,
    /// Extra weight of small domains.
    pub balance: DomainBalancing,
    /// Limit on what the run reveals about any one user. Without a budget there is no noise.
    /// [`TrainingOptions::with_budget`] sets it.
    pub budget: Option<PrivacyBudget>,
    /// Number of times that a sum holds the budget's noise. In a circle beyond the packs' reach each domain adds all
    /// of it, so the budget also holds against the other domains.
    pub noise_copies: usize,
}

impl Default for TrainingOptions {
    fn default() -> Self {
        Self {
            dimensions: 128,
            rounds: 168,
            stops_early: false,
            round_examples: 49_152,
            group_examples: 512,
            contrastive: ContrastiveParams {
                person_examples_max: 64,
                negatives: 512,
                negative_weight: 2000.0,
                temperature: 0.12,
                dropout: 0.4,
                contribution_max: 4.0,
            },
            learning_rate: 0.04,
            warm_up: 10,
            person_items_max: 1000,
            people_min: 20,
            seed: 1,
            balance: DomainBalancing::default(),
            budget: None,
            noise_copies: 1,
        }
    }
}

impl TrainingOptions {
    /// The same options with a privacy budget. The run then reveals no more about any one user than the budget
    /// allows.
    #[must_use]
    pub fn with_budget(self, budget: PrivacyBudget) -> Self {
        Self {
            contrastive: self.contrastive.with_one_example_per_user(),
            budget: Some(budget),
            stops_early: false,
            ..self
        }
    }

    /// The noise of each sum of the run. `None` without a privacy budget.
    pub fn noise_multiplier(&self) -> Option<NoiseMultiplier> {
        self.budget.map(|budget| {
            budget.noise_multiplier(self.sum_count()).added_by_each(self.noise_copies)
        })
    }

    /// Number of sums of a run: its rounds, and the count of users before them.
    pub fn sum_count(&self) -> u32 {
        self.rounds.saturating_add(1)
    }

    /// Standard deviation of the noise in every value of an update. 0 without noise. `part` selects all of the noise,
    /// or one domain's part.
    pub fn noise_deviation(&self, part: impl Fn(NoiseMultiplier) -> NoiseMultiplier) -> f64 {
        let sensitivity = self.contrastive.sensitivity() * self.balance.weight_max();
        self.noise_multiplier().map_or(0.0, |noise| part(noise).standard_deviation(sensitivity))
    }

    /// The quantization steps that follow from the noise. No coordinator can change them. `None` without noise, since
    /// the steps then follow from earlier sums.
    pub fn noise_quantization_steps(&self) -> Option<[QuantizationStep; 2]> {
        self.budget.map(|_| {
            [QuantizationStep::from_noise_deviation(self.noise_deviation(|whole| whole)); 2]
        })
    }

    pub(crate) fn validate(&self) -> Result<(), LearningError> {
        let counts = [
            ("dimensions", self.dimensions),
            ("rounds", self.rounds as usize),
            ("round_examples", self.round_examples),
            ("group_examples", self.group_examples),
            ("person_examples_max", self.contrastive.person_examples_max),
            ("negatives", self.contrastive.negatives),
        ];
        if let Some((field, _)) = counts.into_iter().find(|(_, count)| *count == 0) {
            return Err(LearningError::ZeroOption { field });
        }
        let positive = [
            ("negative_weight", f64::from(self.contrastive.negative_weight)),
            ("temperature", f64::from(self.contrastive.temperature)),
            ("contribution_max", f64::from(self.contrastive.contribution_max)),
            ("learning_rate", self.learning_rate),
        ];
        // Updates are in fixed point, which has room up to 2^14.
        let usable = |value: f64| value > 1e-6 && value < 1e4;
        match positive.into_iter().find(|(_, value)| !usable(*value)) {
            Some((field, value)) => Err(LearningError::InvalidOption { field, value }),
            None => Ok(()),
        }
    }
}
