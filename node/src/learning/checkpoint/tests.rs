//! Tests of checkpoints: a whole file restores the same training, and a damaged one is refused.

use std::path::Path;
use std::time::Duration;

use bailiwick_core::ids::ItemId;
use bailiwick_learning::{
    InteractionMatrix, ItemNumbering, PopulationStats, PrivacyBudget, TrainingOptions, TrainingRun,
    sum_updates,
};
use bailiwick_proto::store::{LearningPhase, LearningRun, TrainingCheckpoint};

use super::file;
use crate::learning::checkpoint::store::CheckpointStore;

const ITEMS: usize = 12;
const RUN: [u8; 16] = [7; 16];

fn options(private: bool) -> TrainingOptions {
    let rounds = 9;
    let options = TrainingOptions { dimensions: 8, rounds, ..TrainingOptions::default() };
    let budget = PrivacyBudget::new(50.0, 1e-6).unwrap();
    if private { options.with_budget(budget) } else { options }
}

fn order() -> ItemNumbering {
    let item = |number| format!("item-{number:02}").parse::<ItemId>().unwrap();
    ItemNumbering::new((0..ITEMS).map(item).collect())
}

fn training(options: TrainingOptions, rounds: u32) -> TrainingRun {
    let mut people = InteractionMatrix::new(ITEMS);
    for person in 0..30_u32 {
        let taken: Vec<u32> = (0..4).map(|at| (person * 7 + at * at * 3) % 12).collect();
        people.push_with_tag(person.into(), &taken, 100).unwrap();
    }
    let mut training =
        TrainingRun::start(options, ITEMS, PopulationStats::from_interactions(&people)).unwrap();
    let people = [people];
    for _ in 0..rounds {
        let round = training.next_round().unwrap();
        let total = sum_updates(&people, &round, training.model()).unwrap();
        training.apply_update(&total).unwrap();
    }
    training
}

fn bits(training: &TrainingRun) -> Vec<u32> {
    let values = training.to_state().values;
    values.iter().flat_map(|part| part.iter()).map(|value| value.to_bits()).collect()
}

/// A store with one checkpoint, and the checkpoint's name.
fn written(path: &Path, options: TrainingOptions) -> (CheckpointStore, TrainingCheckpoint) {
    let checkpoints = CheckpointStore::open(path).unwrap();
    checkpoints.write(&RUN, &options, &order(), &training(options, 4)).unwrap();
    let named = checkpoints.unsent_checkpoint().unwrap().checkpoint;
    (checkpoints, named)
}

#[test]
fn a_training_survives_its_file_bit_by_bit() {
    for private in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let options = options(private);
        let (checkpoints, named) = written(dir.path(), options);
        let found = checkpoints.read(&named, &RUN, options).unwrap().unwrap();
        let kept = training(options, 4);
        assert_eq!((named.done, found.numbering), (4, order()));
        assert_eq!(bits(&found.training), bits(&kept));
        assert_eq!(found.training.population(), kept.population());
        assert_eq!(found.training.next_round(), kept.next_round());
    }
}

#[test]
fn a_file_cut_or_flipped_anywhere_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let options = options(true);
    let (checkpoints, named) = written(dir.path(), options);
    let path = checkpoints.blob_store().blob_path(&named.sha256);
    let bytes = std::fs::read(&path).unwrap();
    let refused = |bytes: &[u8], what: &str| {
        std::fs::write(&path, bytes).unwrap();
        let read = checkpoints.read(&named, &RUN, options).unwrap();
        assert!(read.is_none() && !path.exists(), "{what}");
    };
    for at in 0..bytes.len() {
        refused(&bytes[..at], &format!("cut at {at}"));
        let mut flipped = bytes.clone();
        flipped[at] ^= 4;
        refused(&flipped, &format!("flipped at {at}"));
        // A torn file is refused even if the hash is that of its own bytes.
        assert!(file::read_checkpoint(&mut &bytes[..at], &RUN, options).is_err(), "cut at {at}");
    }
    let longer = [bytes.as_slice(), &[0]].concat();
    refused(&longer, "longer");
    assert!(file::read_checkpoint(&mut longer.as_slice(), &RUN, options).is_err());
    std::fs::write(&path, &bytes).unwrap();
    assert!(checkpoints.read(&named, &RUN, options).unwrap().is_some(), "the file itself is taken");
}

#[test]
fn another_run_or_other_options_are_not_gone_on_with() {
    let dir = tempfile::tempdir().unwrap();
    let options = options(false);
    let (checkpoints, named) = written(dir.path(), options);
    let other = TrainingOptions { seed: 2, ..options };
    for (run, options) in [([8; 16], options), (RUN, other)] {
        let refused = checkpoints.read(&named, &run, options).unwrap_err();
        assert_eq!(refused.to_string(), "the checkpoint is of another run or other options");
    }
}

/// A node keeps one checkpoint during its run, and a second one until that is named. After the run it keeps none.
#[test]
fn old_checkpoints_go() {
    let dir = tempfile::tempdir().unwrap();
    let options = options(false);
    let (checkpoints, first) = written(dir.path(), options);
    let run = |phase: LearningPhase, named: &TrainingCheckpoint| LearningRun {
        run: RUN.to_vec(),
        phase: phase.into(),
        checkpoint: Some(named.clone()),
        ..LearningRun::default()
    };
    checkpoints.write(&RUN, &options, &order(), &training(options, 5)).unwrap();
    let second = checkpoints.unsent_checkpoint().unwrap().checkpoint;
    let there = || {
        [&first, &second].map(|named| checkpoints.blob_store().blob_path(&named.sha256).exists())
    };
    checkpoints.remove_unused(Some(&run(LearningPhase::Running, &first))).unwrap();
    assert_eq!(there(), [true, true]);
    checkpoints.remove_unused(Some(&run(LearningPhase::Running, &second))).unwrap();
    assert_eq!(there(), [false, true]);
    checkpoints.remove_unused(Some(&run(LearningPhase::Done, &second))).unwrap();
    assert_eq!(there(), [false, false]);
}

#[tokio::test(start_paused = true)]
async fn a_run_takes_little_of_its_time_for_checkpoints() {
    let dir = tempfile::tempdir().unwrap();
    let options = options(false);
    let checkpoints = CheckpointStore::open(dir.path()).unwrap();
    assert!(checkpoints.is_due(&RUN), "the first");
    checkpoints.write(&RUN, &options, &order(), &training(options, 4)).unwrap();
    assert!(!checkpoints.is_due(&RUN), "the first has not gone out");
    checkpoints.record_sent(&checkpoints.unsent_checkpoint().unwrap(), Duration::from_secs(3));
    assert!(checkpoints.unsent_checkpoint().is_none() && !checkpoints.is_due(&RUN));
    tokio::time::advance(Duration::from_secs(59)).await;
    assert!(!checkpoints.is_due(&RUN));
    tokio::time::advance(Duration::from_secs(2)).await;
    assert!(checkpoints.is_due(&RUN));
}
