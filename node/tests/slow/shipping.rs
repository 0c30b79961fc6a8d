//! Tests of index transfer: real nodes of three domains fetch generations of the item index on an in-memory network.

use std::collections::BTreeMap;
use std::fs;

use bailiwick_core::ranking::ItemLookup as _;
use bailiwick_node::index_sync::GenerationEvent;
use bailiwick_proto::v1;

use crate::world::{TestCluster, until};

/// The number of items. It is enough to merge the mutable segment once, but not twice.
const ITEMS: usize = 5000;
/// The number of items in one call.
const AT_ONCE: usize = 200;

type Vectors = BTreeMap<String, Vec<f32>>;

/// Returns a vector that is different for each item.
fn vector(number: usize) -> Vec<f32> {
    let mixed = |at: usize| (number * (2 * at + 3) * 7919 % (1009 + at * 2)) as f32 / 500.0 - 1.0;
    (0..8).map(mixed).collect()
}

fn id(number: usize) -> String {
    format!("item-{number:05}")
}

/// Uploads items, and adds them to `known`.
async fn put(world: &TestCluster, items: Vec<(String, Vec<f32>)>, known: &mut Vectors) {
    for some in items.chunks(AT_ONCE) {
        let item = |(id, vector): &(String, Vec<f32>)| v1::Item {
            item: id.clone(),
            title: id.clone(),
            vector: vector.clone(),
            ..v1::Item::default()
        };
        world.put_items(some.iter().map(item).collect()).await;
    }
    known.extend(items);
}

fn cosine(a: &[f32], b: &[f32]) -> f32 {
    let dot = |a: &[f32], b: &[f32]| a.iter().zip(b).map(|(x, y)| x * y).sum::<f32>();
    dot(a, b) / (dot(a, a) * dot(b, b)).sqrt()
}

/// Returns the `k` best scores, by comparing the query with every vector.
fn best(query: &[f32], known: &Vectors, k: usize) -> Vec<f32> {
    let mut scores: Vec<f32> = known.values().map(|vector| cosine(query, vector)).collect();
    scores.sort_by(|a, b| b.total_cmp(a));
    scores.truncate(k);
    scores
}

/// Checks that each item is found by its own vector, and that each result has its exact score.
fn finds_right(world: &TestCluster, node: &str, known: &Vectors) {
    let view = world.components(node).catalog.view();
    let index = view.vector_index().unwrap();
    assert_eq!(index.len(), known.len(), "{node}");
    let mut missed = 0;
    for (id, vector) in known.iter().step_by(37) {
        let found = index.search(vector, 10, 400, None).unwrap();
        for hit in &found {
            let item = view.metadata(hit.row).unwrap().id.to_string();
            assert!((hit.score - cosine(vector, &known[&item])).abs() < 1e-5, "{node}: {item}");
        }
        let own =
            view.metadata(found[0].row).unwrap().id.as_str() == id || found[0].score > 0.999_99;
        assert!(own, "{node}: {id} is not found by its own vector");
        let exact = best(vector, known, 10);
        missed += exact.iter().zip(&found).filter(|(e, f)| (*e - f.score).abs() > 1e-5).count();
    }
    assert!(missed * 50 < known.len() / 37 * 10, "{node}: {missed} were missed");
}

fn count(world: &TestCluster, node: &str, how: GenerationEvent) -> u64 {
    world.components(node).index_sync.counters.get(how)
}

/// Returns how many generations a node has built, fetched, opened and failed to fetch since it started.
fn did(world: &TestCluster, node: &str) -> [u64; 4] {
    [
        GenerationEvent::Built,
        GenerationEvent::Fetched,
        GenerationEvent::Opened,
        GenerationEvent::Failed,
    ]
    .map(|how| count(world, node, how))
}

/// Waits until a node has all items, and most of them in a generation.
async fn until_merged(world: &TestCluster, node: &str, known: &Vectors) {
    let state = world.components(node);
    until("the index is merged", || {
        let index = state.catalog.vector_index();
        // A new index is counted shortly after it is swapped in.
        let counted = did(world, node)[..3].iter().any(|count| *count > 0);
        counted && index.is_some_and(|index| index.len() == known.len() && !index.needs_merge())
    })
    .await;
}

async fn loaded(world: &TestCluster) -> Vectors {
    let mut known = Vectors::new();
    put(world, (0..ITEMS).map(|number| (id(number), vector(number))).collect(), &mut known).await;
    for node in world.alive() {
        until_merged(world, node, &known).await;
    }
    known
}

/// Returns a node that does not lead the catalog group, and its peers.
fn follower(world: &TestCluster) -> (&'static str, Vec<&'static str>) {
    let leader = world.leader("catalog-0");
    let of_us = |name: &&&str| Some(**name) != leader;
    let all: Vec<&'static str> = world.alive().collect();
    let one = *all.iter().rfind(of_us).unwrap();
    (one, all.into_iter().filter(|name| *name != one).collect())
}

fn forget(world: &TestCluster, node: &str) {
    fs::remove_dir_all(world.generations(node)).unwrap();
}

/// Replaces the files of a node with damaged copies. The running node does not check them again. Its searches still
/// use the old files.
fn damage(world: &TestCluster, node: &str) {
    for file in fs::read_dir(world.generations(node)).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        let beside = path.with_extension("other");
        fs::write(&beside, bytes).unwrap();
        fs::rename(beside, path).unwrap();
    }
}

/// Checks the index of one catalog: one node builds it and the others fetch it. Then a node restarts without its
/// file, with its file, with damaged files on some or all peers, and with no file on any peer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_builds_and_the_others_fetch() {
    let mut world = TestCluster::start().await;
    let mut known = loaded(&world).await;
    let mut built = 0;
    for node in world.alive() {
        let [here, fetched, opened, failed] = did(&world, node);
        assert_eq!((here + fetched, opened, failed), (1, 0, 0), "{node}");
        built += here;
        finds_right(&world, node, &known);
    }
    // More than one node builds only if the catalog's leader changed meanwhile.
    assert!((1..=3).contains(&built), "{built} of 4 nodes built");

    // A node that was down and lost its file fetches it, and gets the later changes.
    let (node, others) = follower(&world);
    world.kill(node).await;
    forget(&world, node);
    let fresh = (ITEMS..ITEMS + 300).map(|number| (id(number), vector(number)));
    let changed = (0..50).map(|number| (id(number * 7), vector(number + 90_000)));
    put(&world, fresh.chain(changed).collect(), &mut known).await;
    for gone in [id(3), id(ITEMS + 5)] {
        world.delete_item(&gone).await;
        known.remove(&gone);
    }
    world.revive(node).await;
    until_merged(&world, node, &known).await;
    assert_eq!(did(&world, node), [0, 1, 0, 0]);
    finds_right(&world, node, &known);

    // A node that still has its file asks no peer.
    world.kill(node).await;
    world.revive(node).await;
    until_merged(&world, node, &known).await;
    assert_eq!(did(&world, node), [0, 0, 1, 0]);

    // The node skips peers with damaged files, and notices that its own file is damaged.
    world.kill(node).await;
    damage(&world, node);
    damage(&world, others[0]);
    damage(&world, others[1]);
    world.revive(node).await;
    until_merged(&world, node, &known).await;
    assert_eq!(did(&world, node), [0, 1, 0, 0]);
    finds_right(&world, node, &known);

    // If the files of all peers are damaged, the node discards them and builds the index itself.
    world.kill(node).await;
    forget(&world, node);
    damage(&world, others[2]);
    world.revive(node).await;
    until_merged(&world, node, &known).await;
    assert_eq!(did(&world, node), [1, 0, 0, 1]);
    assert_eq!(fs::read_dir(world.generations(node)).unwrap().count(), 1, "only its own is kept");
    finds_right(&world, node, &known);

    // The node also builds the index if no peer has the file.
    world.kill(node).await;
    for other in others.iter().chain([&node]) {
        forget(&world, other);
    }
    world.revive(node).await;
    until_merged(&world, node, &known).await;
    assert_eq!(did(&world, node), [1, 0, 0, 1]);
    finds_right(&world, node, &known);
    world.stop().await;
}
