//! Trains in this process, on pooled data or circle by circle. The sums are those of a cluster, but without its links.

use std::fmt;

use bailiwick_core::policy::SupportFloor;
use bailiwick_learning::{
    DomainBalancing, DomainUpdate, EmbeddingModel, InteractionMatrix, ItemNeighbors, ItemSupport,
    LearningError, Matrix, PopulationStats, QuantizedUpdate, TextIndex, TrainingOptions,
    TrainingRound, UpdateCounts, build_taste_lists, train_model,
};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng as _;
use rand_distr::{Distribution as _, StandardNormal};
use serde::Serialize;

use super::circles::{name_circle, plan_circles};
use super::slates::map_parallel;
use super::{EvalArgs, EvalError};
use crate::memory::memory_peak_bytes;
use crate::split::TrainTestSplit;

/// The bytes that one value takes on the network, in a domain's update and in a model.
const UPDATE_VALUE_BYTES: u64 = 4;
const MODEL_VALUE_BYTES: u64 = 2;

/// The network traffic and the memory of a training.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct TrainingCost {
    /// The number of sums over the domains. Each sum costs a round trip between regions.
    pub rounds: u32,
    /// The bytes that a domain sends in all rounds.
    pub sent_bytes: u64,
    /// The bytes that a domain receives in all rounds.
    pub received_bytes: u64,
    /// The peak memory of this process, if the system reports it.
    pub memory_peak_bytes: Option<u64>,
}

impl fmt::Display for TrainingCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rounds, sent_bytes, received_bytes, memory_peak_bytes } = self;
        let mib = |bytes: u64| bytes >> 20;
        write!(f, "{rounds} rounds; a domain sends {} MiB", mib(*sent_bytes))?;
        write!(f, " and receives {} MiB", mib(*received_bytes))?;
        match memory_peak_bytes {
            Some(bytes) => write!(f, "; peak memory {} MiB", mib(*bytes)),
            None => Ok(()),
        }
    }
}

/// The model of one circle.
pub(super) struct CircleModel {
    pub(super) domains: Vec<usize>,
    pub(super) embeddings: EmbeddingModel,
}

/// The model of each circle, and each domain's own item neighbors.
pub(super) struct TrainedModel {
    pub(super) circles: Vec<CircleModel>,
    pub(super) neighbors_by_domain: Vec<ItemNeighbors>,
    pub(super) texts: TextIndex,
    pub(super) threads: usize,
    pub(super) cost: TrainingCost,
}

impl TrainedModel {
    /// Trains on the split's users, each in their own domain.
    pub(super) fn train(
        options: &TrainingOptions,
        split: &TrainTestSplit,
        args: &EvalArgs,
        say: &mut impl FnMut(&str),
    ) -> Result<Self, EvalError> {
        let texts = TextIndex::default().with_items(split.items().iter().map(Some));
        let threads = args.thread_count();
        let interactions = split.interactions_by_domain(options.person_items_max)?;
        let noise = NoiseGenerator::new(options, args.seed);
        let mut trainer = CircleTrainer {
            options,
            item_count: split.item_count(),
            threads,
            noise,
            rounds_max: 0,
        };
        let mut circles = Vec::new();
        for domains in plan_circles(args)? {
            let name = name_circle(&domains);
            let users: Vec<_> =
                domains.iter().filter_map(|at| interactions.get(*at)).cloned().collect();
            let embeddings = trainer.train_circle(&name, users, say)?;
            circles.push(CircleModel { domains, embeddings });
        }
        let neighbors_by_domain = map_parallel(&interactions, threads, build_taste_lists)?;
        let done = TrainingOptions { rounds: trainer.rounds_max, ..*options };
        let cost = TrainingCost::estimate(split.item_count(), &done);
        Ok(Self { circles, neighbors_by_domain, texts, threads, cost })
    }

    /// Returns the number of items that have a useful vector in some circle.
    pub(super) fn count_known_items(&self) -> usize {
        let models = || self.circles.iter().map(|circle| &circle.embeddings);
        let items = models().map(|model| model.target_vectors().shape().0).max().unwrap_or(0);
        (0..).take(items).filter(|item| models().any(|model| model.has_embedding(*item))).count()
    }
}

/// Trains the circles, one after the other.
struct CircleTrainer<'a> {
    options: &'a TrainingOptions,
    item_count: usize,
    threads: usize,
    noise: NoiseGenerator,
    /// The rounds of the longest run so far.
    rounds_max: u32,
}

impl CircleTrainer<'_> {
    fn train_circle(
        &mut self,
        name: &str,
        users: Vec<InteractionMatrix>,
        say: &mut impl FnMut(&str),
    ) -> Result<EmbeddingModel, LearningError> {
        let options = *self.options;
        let user_count: usize = users.iter().map(InteractionMatrix::user_count).sum();
        let has_enough_users = user_count >= options.people_min as usize;
        let users = if options.budget.is_some() { users } else { drop_rare_items(&users) };
        let mut rounds_max = self.rounds_max;
        let trained = train_model(
            &users,
            options,
            |round, model| self.sum_round(&users, round, model),
            |done, rounds, counts| {
                rounds_max = rounds_max.max(done);
                report_round(name, done, rounds, counts, say);
            },
        );
        self.rounds_max = rounds_max;
        match trained {
            // A cluster would rank without a model, too.
            Err(LearningError::TooFewContributors { .. }) if has_enough_users => {
                let zeros = Matrix::zeros(self.item_count, 1);
                EmbeddingModel::from_raw_vectors(zeros.clone(), zeros)
            }
            trained => trained,
        }
    }

    fn sum_round(
        &mut self,
        users: &[InteractionMatrix],
        round: &TrainingRound,
        model: &EmbeddingModel,
    ) -> Result<DomainUpdate, LearningError> {
        let mut total =
            sum_quantized_updates(users, round, model, self.options.balance, self.threads)?;
        self.noise.add_noise(&mut total);
        Ok(total)
    }
}

/// Prints the loss of every 24th round from the 20th on, and of the last one. None of these is a test.
fn report_round(
    circle: &str,
    done: u32,
    rounds: u32,
    counts: UpdateCounts,
    say: &mut impl FnMut(&str),
) {
    if done % 24 == 20 || done == rounds {
        let loss = counts.loss / counts.examples;
        say(&format!("{circle}: round {done} of {rounds}: loss {loss:.4}"));
    }
}

/// Returns the users of a circle without the items below the built-in floor.
fn drop_rare_items(domains: &[InteractionMatrix]) -> Vec<InteractionMatrix> {
    let support = ItemSupport::from_domains(domains);
    let users_min = SupportFloor::default().item_min;
    domains
        .iter()
        .map(|users| users.retain_items(|item| support.is_supported(item, users_min)))
        .collect()
}

/// Returns the sum of all domains' quantized updates. The groups of each domain are spread over the threads.
fn sum_quantized_updates(
    domains: &[InteractionMatrix],
    round: &TrainingRound,
    model: &EmbeddingModel,
    balance: DomainBalancing,
    threads: usize,
) -> Result<DomainUpdate, LearningError> {
    let mut total: Option<QuantizedUpdate> = None;
    let all = domains.iter().map(|domain| PopulationStats::from_interactions(domain).people).sum();
    for interactions in domains {
        let groups = round.split_into_groups(interactions);
        // Each thread has only one sum, since a sum is as large as the model. The threads take the groups in turn.
        let lanes: Vec<usize> = (0..threads).collect();
        let update = |&lane: &usize| {
            round.compute_update(interactions, model, groups.iter().skip(lane).step_by(threads))
        };
        // A thread that panicked has no sum. This is reported as if no domain had sent an update.
        let updates =
            map_parallel(&lanes, threads, update).map_err(|_| LearningError::NoUpdates)?;
        let mut updates = updates.into_iter();
        let mut domain_update = updates.next().ok_or(LearningError::NoUpdates)??;
        updates.try_for_each(|update| domain_update.add(&update?))?;
        domain_update.scale_by(balance.domain_weight(
            PopulationStats::from_interactions(interactions).people,
            all,
            domains.len(),
        ));
        let domain_update = domain_update.quantize(round.quantization_steps);
        match &mut total {
            Some(total) => total.add(&domain_update)?,
            None => total = Some(domain_update),
        }
    }
    total.ok_or(LearningError::NoUpdates)?.dequantize()
}

/// The noise that the domains would add. It comes from the evaluation's seed, so that a run can be repeated.
struct NoiseGenerator {
    deviation: f64,
    rng: ChaCha20Rng,
}

impl NoiseGenerator {
    fn new(options: &TrainingOptions, seed: u64) -> Self {
        Self {
            deviation: options.noise_deviation(|whole| whole),
            rng: ChaCha20Rng::seed_from_u64(seed),
        }
    }

    fn add_noise(&mut self, total: &mut DomainUpdate) {
        if self.deviation > 0.0 {
            total.add_noise(self.deviation, &mut || StandardNormal.sample(&mut self.rng));
        }
    }
}

impl TrainingCost {
    /// Returns the same cost with the current peak memory.
    pub(super) fn with_memory_peak(self) -> Self {
        Self { memory_peak_bytes: memory_peak_bytes(), ..self }
    }

    /// Estimates the traffic. In each round a domain sends one update and receives one model.
    pub(super) fn estimate(items: usize, training: &TrainingOptions) -> Self {
        let values = 2 * u64::from(training.rounds) * (items * training.dimensions) as u64;
        Self {
            rounds: training.rounds,
            sent_bytes: values.saturating_mul(UPDATE_VALUE_BYTES),
            received_bytes: values.saturating_mul(MODEL_VALUE_BYTES),
            memory_peak_bytes: memory_peak_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_learning::TrainingRun;
    use bailiwick_testkit::data_sets::find_data_sets;

    use super::*;

    /// The public splits in the folder beside the workspace.
    const SPLITS: [&str; 4] =
        ["amazon-cds-m1", "bookcrossing/split", "lastfm-2k/split", "ml-latest-small/split"];

    /// Returns all values of a sum.
    fn numbers(total: &DomainUpdate) -> Vec<f32> {
        let [targets, history, _] = total.matrices().map(|block| block.to_scaled_matrix(1.0));
        [targets, history].iter().flat_map(Matrix::values).copied().collect()
    }

    /// The sum of a round over three domains equals that over pooled data:
    ///
    /// - By history vectors it is bit-identical.
    /// - By target vectors it differs by at most 1e-6 of the largest value.
    /// - In the quantized form of the network, each domain adds half a step to the difference.
    ///
    /// The vectors after several rounds agree as well, except for less than one value in a thousand. A value is
    /// rounded to 16 bits on its way to the domains, and may fall to either side. Adam magnifies the rounding error
    /// where a sum is almost zero. The largest difference seen was 3.2e-4.
    #[test]
    #[ignore = "slow"]
    fn federated_sums_equal_central_ones_on_every_split() {
        let test = "federated_sums_equal_central_ones_on_every_split";
        let Some(data) = find_data_sets(test) else { return };
        let options =
            TrainingOptions { dimensions: 16, round_examples: 4096, ..TrainingOptions::default() };
        for name in SPLITS {
            let interactions_for = |domains: usize| {
                let split = TrainTestSplit::read(&data.join(name)).unwrap().with_domains(domains);
                split.interactions_by_domain(options.person_items_max).unwrap()
            };
            let pooled = interactions_for(1);
            let by_domain = interactions_for(3);
            let population = by_domain
                .iter()
                .map(PopulationStats::from_interactions)
                .reduce(PopulationStats::plus)
                .unwrap();
            assert_eq!(
                Some(population),
                pooled.iter().map(PopulationStats::from_interactions).reduce(PopulationStats::plus),
                "{name}"
            );
            let training = TrainingRun::start(options, pooled[0].item_count(), population).unwrap();
            let round = training.next_round().unwrap();
            let model = training.model_for_round();
            let exact = |domains| bailiwick_learning::sum_updates(domains, &round, &model);
            let quantized =
                |domains| sum_quantized_updates(domains, &round, &model, options.balance, 2);
            let central = exact(&pooled).unwrap();
            let federated = exact(&by_domain).unwrap();
            assert!(central.matrices()[1] == federated.matrices()[1], "{name}: by history vectors");
            let central = numbers(&central);
            let federated = numbers(&federated);
            let quantized_values = numbers(&quantized(&by_domain).unwrap());
            let greatest = central.iter().fold(0.0_f32, |most, v| most.max(v.abs()));
            let near = |found: &[f32], most: f32| {
                central.iter().zip(found).all(|(a, b)| (a - b).abs() <= most)
            };
            assert!(greatest > 0.0 && near(&federated, 1e-6 * greatest), "{name}");
            let step =
                round.quantization_steps.map(|steps| (-f32::from(steps.fraction_bits())).exp2());
            assert!(
                near(&quantized_values, 1e-6 * greatest + 1.5 * step[0].max(step[1])),
                "{name}"
            );
            let off = sorted_off(&learned(&pooled, options), &learned(&by_domain, options));
            let most = off[off.len() - 1];
            let nearly_most = off[off.len() * 999 / 1000];
            assert!(nearly_most <= 1e-6 && most <= 5e-4, "{name}: {nearly_most} {most}");
        }
    }

    /// Trains a few rounds and returns the model.
    fn learned(interactions: &[InteractionMatrix], options: TrainingOptions) -> EmbeddingModel {
        let options = TrainingOptions { rounds: 6, ..options };
        let sum = |round: &TrainingRound, model: &EmbeddingModel| {
            sum_quantized_updates(interactions, round, model, options.balance, 2)
        };
        train_model(interactions, options, sum, |_, _, _| ()).unwrap()
    }

    /// Returns the differences between the values of two models, the smallest first.
    fn sorted_off(a: &EmbeddingModel, b: &EmbeddingModel) -> Vec<f32> {
        let values = |model: &EmbeddingModel| {
            [model.target_vectors(), model.history_vectors()]
                .map(|block| block.values().to_vec())
                .concat()
        };
        let mut differences: Vec<f32> =
            values(a).iter().zip(values(b)).map(|(a, b)| (a - b).abs()).collect();
        differences.sort_unstable_by(f32::total_cmp);
        differences
    }
}
