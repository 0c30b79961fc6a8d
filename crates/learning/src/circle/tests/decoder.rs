//! A decoder that knows 11 of a user's 12 items, and looks for the 12th in all that leaves the user's domain.
//!
//! Planted users take part in the run, and their twins don't. A decoder that places the 12th item no better for the
//! planted than for the twins has found nothing.

use std::f64::consts::TAU;

use bailiwick_core::math::{add_scaled, dot, l2_norm, normalize_vector};
use bailiwick_core::rng::SplitMix64;

use crate::circle::WIDE_COST_MAX;
use crate::*;

const ITEMS: usize = 1000;
const TASTES: u64 = 20;
const DOMAIN_USERS: [usize; 3] = [1200, 1050, 750];
const PLANTED: usize = 150;
const SEEDS: u64 = 12;

/// The users of three domains. The first [`PLANTED`] suspects are users of the last one.
struct PlantedWorld {
    domains: [InteractionMatrix; 3],
    suspects: Vec<Vec<u32>>,
}

/// Draws a place below `count`, with a chance of about 1 / (place + 5).
fn draw_popular(rng: &mut SplitMix64, count: u64) -> u64 {
    (5.0 * ((count as f64 + 5.0) / 5.0).powf(rng.next_f64()) - 5.0) as u64
}

fn draw_distinct(count: usize, mut draw: impl FnMut() -> u64) -> Vec<u32> {
    let mut seen = std::collections::BTreeSet::new();
    std::iter::repeat_with(|| draw() as u32).filter(|item| seen.insert(*item)).take(count).collect()
}

fn draw_world(rng: &mut SplitMix64) -> PlantedWorld {
    let mut domains = DOMAIN_USERS.map(|users| {
        let mut domain = InteractionMatrix::new(ITEMS);
        for _ in 0..users {
            let taste = rng.next_below(TASTES);
            let items = draw_distinct(8 + rng.next_index(10), || {
                if rng.next_f64() < 0.7 {
                    draw_popular(rng, ITEMS as u64 / TASTES) * TASTES + taste
                } else {
                    draw_popular(rng, ITEMS as u64)
                }
            });
            domain.push_with_tag(rng.next_u64(), &items, 100).unwrap();
        }
        domain
    });
    let suspects: Vec<_> =
        (0..2 * PLANTED).map(|_| draw_distinct(12, || rng.next_below(ITEMS as u64))).collect();
    for items in &suspects[..PLANTED] {
        domains[2].push_with_tag(rng.next_u64(), items, 100).unwrap();
    }
    PlantedWorld { domains, suspects }
}

/// The vectors that a round asked with, and the last domain's share without its masks. The other domains together can
/// work that out.
struct TappedRound {
    asked: EmbeddingModel,
    targets: Matrix,
    history: Matrix,
}

fn tap_run(
    world: &PlantedWorld,
    options: TrainingOptions,
    rng: &mut SplitMix64,
) -> (Vec<TappedRound>, EmbeddingModel) {
    let mut normal = || (-2.0 * (1.0 - rng.next_f64()).ln()).sqrt() * (TAU * rng.next_f64()).cos();
    let deviation = options.noise_deviation(|noise| noise.split_among(3));
    let mut tapped = Vec::new();
    let sum = |round: &TrainingRound, asked: &EmbeddingModel| {
        let mut share = sum_updates(&world.domains[2..], round, asked)?;
        let mut others = sum_updates(&world.domains[..2], round, asked)?;
        if options.budget.is_some() {
            share.add_noise(deviation, &mut normal);
            others.add_noise(deviation * 2_f64.sqrt(), &mut normal);
        }
        let [targets, history, _] = share.matrices().map(|block| block.to_scaled_matrix(1.0));
        tapped.push(TappedRound { asked: asked.clone(), targets, history });
        others.add(&share).map(|()| others)
    };
    let model = train_model(&world.domains, options, sum, |_, _, _| {}).unwrap();
    (tapped, model)
}

fn sum_rows(block: &Matrix, items: &[u32], weight: fn(&[f32]) -> f32) -> Vec<f32> {
    let mut sum = vec![0.0; block.shape().1];
    for row in items.iter().map(|item| block.row(*item as usize).unwrap()) {
        add_scaled(&mut sum, row, weight(row));
    }
    sum
}

/// The mean place of the 12th item for the planted users, less that for their twins.
fn measure_advantage(world: &PlantedWorld, score: impl Fn(&[u32]) -> Vec<f32>) -> f64 {
    let place = |items: &Vec<u32>| {
        let known = &items[..11];
        let scores = score(&items[..11]);
        let others = (0..).zip(&scores).filter(|(item, _)| !known.contains(item));
        others.filter(|(_, score)| **score < scores[items[11] as usize]).count() as f64
            / (ITEMS - 12) as f64
    };
    let mean = |suspects: &[Vec<u32>]| suspects.iter().map(place).sum::<f64>() / PLANTED as f64;
    mean(&world.suspects[..PLANTED]) - mean(&world.suspects[PLANTED..])
}

/// Scores each item by its rows in the first matrices, against a query from the second ones and the known items.
fn decode_blocks(
    world: &PlantedWorld,
    blocks: &[(Matrix, Matrix)],
    query: fn(&Matrix, &[u32]) -> Vec<f32>,
) -> f64 {
    let join_rows = |item| {
        let mut row: Vec<f32> =
            blocks.iter().flat_map(|(block, _)| block.row(item).unwrap()).copied().collect();
        normalize_vector(&mut row);
        row
    };
    let rows: Vec<_> = (0..ITEMS).map(join_rows).collect();
    measure_advantage(world, |known| {
        let query: Vec<f32> = blocks.iter().flat_map(|(_, block)| query(block, known)).collect();
        rows.iter().map(|row| dot(row, &query)).collect()
    })
}

/// Returns the advantage by target gradients, history gradients, and the model.
fn decode_run(seed: u64, options: TrainingOptions) -> [f64; 3] {
    let mut rng = SplitMix64::new(seed);
    let world = draw_world(&mut rng);
    let (tapped, model) = tap_run(&world, TrainingOptions { seed, ..options }, &mut rng);
    let mut by_targets = Vec::new();
    let mut by_history = Vec::new();
    for TappedRound { asked, targets, history } in tapped {
        by_targets.push((targets, asked.history_vectors().clone()));
        by_history.push((history.clone(), history));
    }
    let scorer = CatalogScorer::new(&model, ScoreWeights::DEFAULT);
    [
        decode_blocks(&world, &by_targets, |block, known| {
            let mut away = sum_rows(block, known, |_| -1.0);
            normalize_vector(&mut away);
            away
        }),
        decode_blocks(&world, &by_history, |block, known| {
            sum_rows(block, known, |row| 1.0 / l2_norm(row).max(1e-9))
        }),
        measure_advantage(&world, |known| {
            scorer.score_user(UserItems { taken: known, seen: known, neighbors: None })
        }),
    ]
}

fn decode_runs(seeds: u64, options: TrainingOptions) -> [f64; 3] {
    let runs: Vec<_> = (0..seeds).map(|seed| decode_run(seed, options)).collect();
    let means =
        std::array::from_fn(|score| runs.iter().map(|run| run[score]).sum::<f64>() / seeds as f64);
    eprintln!(
        "{} rounds, {} dimensions, {:?}: {means:.3?}",
        options.rounds, options.dimensions, options.budget
    );
    means
}

/// A run without noise, in which half of all pairs are examples.
fn plain_options(rounds: u32, dimensions: usize) -> TrainingOptions {
    let defaults = TrainingOptions::default();
    let contrastive = ContrastiveParams { negatives: 128, ..defaults.contrastive };
    TrainingOptions { rounds, dimensions, round_examples: 19_600, contrastive, ..defaults }
}

#[test]
#[ignore = "slow"]
fn the_decoder_finds_nothing_under_the_least_noise_of_a_wide_circle() {
    let budget = PrivacyBudget::new(WIDE_COST_MAX.to_epsilon(1e-6), 1e-6).unwrap();
    // Few rounds and dimensions put the least noise into one sum.
    for (rounds, dimensions) in [(20, 32), (1, 8), (40, 8)] {
        let options = TrainingOptions {
            noise_copies: 3,
            ..plain_options(rounds, dimensions).with_budget(budget)
        };
        let found = decode_runs(SEEDS, options);
        assert!(found.iter().all(|advantage| *advantage < 0.05), "{found:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_decoder_is_not_blind_without_noise() {
    let found = decode_runs(SEEDS, plain_options(20, 32));
    let [_, by_history, _] = found;
    assert!(by_history > 0.3 && found.iter().all(|advantage| *advantage > 0.05), "{found:?}");
}
