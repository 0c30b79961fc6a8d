//! A scan jumps over deleted rows, and finds the same rows on every replica, whatever markers each has.

use std::collections::BTreeSet;
use std::path::Path;

use bailiwick_raft::store::group::{AppliedUpdate, GroupStore};
use bailiwick_raft::store::machine::StateView;
use bailiwick_testseed::properties::*;

use crate::support::state::{GROUP, Node};

struct Replica {
    node: Node,
    group: GroupStore,
}

impl Replica {
    fn open(path: &Path) -> Self {
        let node = Node::open(path);
        let group = node.store.open_group(&GROUP.parse().unwrap()).unwrap();
        Self { node, group }
    }

    fn change<T>(&self, work: impl FnOnce(&mut StateView<'_>) -> T) -> T {
        let mut result = None;
        let apply = |view: &mut StateView<'_>| {
            result = Some(work(view));
            AppliedUpdate::default()
        };
        self.group.apply(apply).unwrap();
        result.unwrap()
    }

    /// A snapshot drops all markers. It needs a new position in the log.
    async fn take_snapshot(&mut self) {
        self.node.run(["del nothing".to_owned()]).await;
        self.node.compact().await;
    }
}

fn name_key(number: u16) -> Vec<u8> {
    format!("k{number:05}").into_bytes()
}

#[derive(Debug, Clone)]
enum Step {
    Put { first: u16, count: u16 },
    Delete { first: u16, count: u16 },
    Scan { after: u16, limit: usize },
}

fn draw_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (0..200_u16, 1..60_u16).prop_map(|(first, count)| Step::Put { first, count }),
        (0..200_u16).prop_map(|first| Step::Put { first, count: 1 }),
        (0..200_u16, 1..120_u16).prop_map(|(first, count)| Step::Delete { first, count }),
        (0..200_u16, 0..9_usize).prop_map(|(after, limit)| Step::Scan { after, limit }),
        Just(Step::Scan { after: 0, limit: usize::MAX }),
    ]
}

fn apply_step(view: &mut StateView<'_>, model: &mut BTreeSet<Vec<u8>>, step: &Step) {
    match *step {
        Step::Put { first, count } => {
            for key in (first..first + count).map(name_key) {
                view.put(&key, Vec::new()).unwrap();
                model.insert(key);
            }
        }
        Step::Delete { first, count } => {
            for key in (first..first + count).map(name_key) {
                view.delete(&key);
                model.remove(&key);
            }
        }
        Step::Scan { after, limit } => {
            let after = name_key(after);
            let found = view.scan_prefix(b"k", Some(&after), limit);
            let found: Vec<_> = found.iter().map(|row| row.key.to_vec()).collect();
            let expected = model.iter().filter(|key| **key > after).take(limit);
            assert_eq!(found, expected.cloned().collect::<Vec<_>>());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_scan_finds_the_living_rows_whenever_snapshots_are_taken(
        batches in prop::collection::vec((prop::collection::vec(draw_step(), 1..8), 0..12_u8), 40),
    ) {
        let scratch = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _entered = runtime.enter();
        let mut replica = Replica::open(scratch.path());
        let mut model = BTreeSet::new();
        for (steps, chance) in &batches {
            replica.change(|view| {
                for step in steps {
                    apply_step(view, &mut model, step);
                }
            });
            if *chance == 0 {
                runtime.block_on(replica.take_snapshot());
            }
        }
    }
}

#[tokio::test]
async fn a_queue_that_is_emptied_in_steps_visits_each_row_about_twice() {
    const ROWS: u16 = 20_000;
    let scratch = tempfile::tempdir().unwrap();
    let mut replica = Replica::open(scratch.path());
    replica.change(|view| {
        for number in 0..ROWS {
            view.put(&name_key(number), Vec::new()).unwrap();
        }
    });
    replica.take_snapshot().await;

    let take_step = |view: &mut StateView<'_>| {
        for row in view.scan_prefix(b"k", None, 100) {
            view.delete(&row.key);
        }
        view.count_visited_rows()
    };
    let visited: u64 = (0..=ROWS / 100).map(|_| replica.change(take_step)).sum();
    assert!(visited < 3 * u64::from(ROWS), "{visited}");
    assert_eq!(replica.change(take_step), 2, "the first marker and the last");
}
