//! The terms on which a domain gives updates: their noise and their weight.

use bailiwick_learning::{
    DomainBalancing, DomainUpdate, EmbeddingModel, InteractionMatrix, ItemSupport, LearningError,
    PopulationStats, PrivacyBudget, PrivacyCost, QuantizationStep, TrainingOptions, TrainingRound,
};
use bailiwick_proto::store::{LearningOptions, LearningRun};
use rand::SeedableRng as _;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use rand_chacha::ChaCha20Rng;
use rand_distr::{Distribution as _, StandardNormal};

/// The privacy budget in a run's options. `None` if they have none, or an invalid one.
pub(crate) fn privacy_budget(asked: &LearningOptions) -> Option<PrivacyBudget> {
    PrivacyBudget::new(asked.epsilon?, asked.delta()).ok()
}

/// Converts a run's options in the control group to training options.
pub fn training_options(run: &LearningRun) -> TrainingOptions {
    let asked = run.options.unwrap_or_default();
    let wide = run.terms.as_ref().filter(|terms| terms.wide_epsilon.is_some());
    let long = |count: u32| usize::try_from(count).unwrap_or(usize::MAX);
    let options = TrainingOptions {
        dimensions: long(asked.dimensions),
        rounds: asked.rounds,
        stops_early: asked.stops_early,
        seed: asked.seed,
        people_min: asked.people_min,
        balance: DomainBalancing::new(asked.balance).unwrap_or_default(),
        noise_copies: wide.map_or(1, |terms| terms.domains.len()),
        ..TrainingOptions::default()
    };
    privacy_budget(&asked).map_or(options, |budget| options.with_budget(budget))
}

/// A count that a run sums before its first round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Census {
    /// The users of each item.
    ItemUsers,
    /// All users and their interactions.
    Population,
}

impl Census {
    /// The shape of the update in a run of `items`.
    pub(crate) fn shape(self, items: usize) -> (usize, usize) {
        (if self == Self::ItemUsers { items } else { 0 }, 1)
    }

    pub(crate) fn quantization_steps(self) -> [QuantizationStep; 2] {
        if self == Self::ItemUsers { ItemSupport::QUANTIZATION_STEPS } else { Default::default() }
    }
}

/// The options and the number of domains that determine a run's noise and weighting.
#[derive(Debug, Clone, Copy)]
pub struct PrivacyTerms {
    /// Options of the training.
    pub options: TrainingOptions,
    /// Number of domains in the session.
    pub domain_count: usize,
}

impl PrivacyTerms {
    /// The cost of all sums of the run together. `None` without noise.
    pub fn cost(&self) -> Option<PrivacyCost> {
        self.options.budget.map(PrivacyBudget::cost_max)
    }

    /// The domain's counts, with its part of the noise.
    pub(crate) fn take_census(
        &self,
        people: &InteractionMatrix,
        census: Census,
    ) -> Result<DomainUpdate, LearningError> {
        let population = PopulationStats::from_interactions(people);
        match (self.options.noise_multiplier(), census) {
            (None, Census::Population) => population.to_update(),
            (None, Census::ItemUsers) => {
                ItemSupport::from_domains(std::slice::from_ref(people)).to_update()
            }
            // These counts have no noise, so a run with a budget gets none.
            (Some(_), Census::ItemUsers) => Ok(DomainUpdate::zeros(people.item_count(), 1)),
            (Some(noise), Census::Population) => {
                let part = noise.split_among(self.domain_count);
                let most = self.options.person_items_max;
                population.to_noisy_update(part, most, &mut normal_sampler())
            }
        }
    }

    /// Computes the domain's update, with its weight and its part of the noise. `people` is the number of users of all
    /// domains. Computes for long.
    pub(crate) fn compute_update(
        &self,
        own: &InteractionMatrix,
        round: &TrainingRound,
        model: &EmbeddingModel,
        people: u64,
    ) -> Result<DomainUpdate, LearningError> {
        let mut update = round.compute_update(own, model, &round.split_into_groups(own))?;
        self.apply(&mut update, own, people);
        Ok(update)
    }

    /// Multiplies an update by the domain's weight, and adds its part of the noise.
    pub(super) fn apply(&self, update: &mut DomainUpdate, own: &InteractionMatrix, people: u64) {
        update.scale_by(self.options.balance.domain_weight(
            PopulationStats::from_interactions(own).people,
            people,
            self.domain_count,
        ));
        if self.options.budget.is_some() {
            let deviation =
                self.options.noise_deviation(|noise| noise.split_among(self.domain_count));
            update.add_noise(deviation, &mut normal_sampler());
        }
    }
}

/// Draws from the standard normal distribution. No party can predict the draws.
fn normal_sampler() -> impl FnMut() -> f64 {
    let mut random = ChaCha20Rng::from_rng(&mut UnwrapErr(SysRng));
    move || StandardNormal.sample(&mut random)
}
