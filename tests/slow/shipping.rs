//! Tests how nine nodes share a generation of the item index: one builds it, and the others fetch it. They run the
//! real program.

use std::time::Duration;

use bailiwick_proto::v1;
use bailiwick_tests::cluster::{Cluster, ClusterMode, MetricsText};
use bailiwick_tests::wait::eventually;

use crate::BINARY;

/// The time limit for steps whose duration does not matter.
const LONG: Duration = Duration::from_secs(180);
/// The number of pairs of items. The two items of a pair are closer to each other than to all others. There are
/// enough items for one merge, but not for a second.
const PAIRS: usize = 2300;
/// The number of items in one request.
const AT_ONCE: usize = 500;

fn id(number: usize) -> String {
    format!("item-{number:05}")
}

/// Returns the vector of an item. Both items of a pair have the same one, except for a small shift.
fn vector(number: usize) -> Vec<f32> {
    let pair = number / 2;
    let mixed = |at: usize| (pair * (2 * at + 3) * 7919 % (1009 + at * 2)) as f32 / 500.0 - 1.0;
    let mut vector: Vec<f32> = (0..8).map(mixed).collect();
    vector[0] += (number % 2) as f32 * 1e-3;
    vector
}

fn item(number: usize) -> v1::Item {
    v1::Item {
        item: id(number),
        title: id(number),
        vector: vector(number),
        category: vec![format!("category-{}", number / 2 % 7)],
        // No item is new, so the vectors decide within a category.
        published_at: Some("2020-01-01T00:00:00Z".into()),
        ..v1::Item::default()
    }
}

async fn put(cluster: &Cluster, numbers: impl Iterator<Item = usize>) -> Option<String> {
    let items: Vec<v1::Item> = numbers.map(item).collect();
    let mut revision = None;
    for some in items.chunks(AT_ONCE) {
        let answer = cluster.operator_client("eu").put_items(some).await.unwrap();
        assert_eq!(answer.errors, []);
        revision = answer.revision;
    }
    revision
}

async fn numbers(cluster: &Cluster, node: &str) -> Result<MetricsText, String> {
    cluster.fetch_metrics(node).await.ok_or_else(|| format!("{node} does not answer"))
}

/// Returns how many generations a node built, and how many it fetched.
async fn did(cluster: &Cluster, node: &str) -> Result<(u64, u64), String> {
    let metrics = numbers(cluster, node).await?;
    let of = |how: &str| {
        metrics.labeled_value("index_generations_total", "how", how).unwrap_or_default()
    };
    match (of("built"), of("fetched")) {
        (0, 0) => Err(format!("{node} has no generation yet")),
        found => Ok(found),
    }
}

/// Checks that the page of a pair's first item recommends the second one first.
async fn shows_pairs(
    cluster: &Cluster,
    revision: Option<&String>,
    pairs: impl Iterator<Item = usize>,
) {
    for pair in pairs {
        for domain in ["eu", "us", "in"] {
            let context = v1::RequestContext { item: Some(id(pair * 2)), ..Default::default() };
            let request = v1::RecommendRequest {
                limit: Some(1),
                context: Some(context),
                revision: revision.cloned(),
                ..v1::RecommendRequest::default()
            };
            let answer =
                cluster.anonymous_client(domain).post("/v1/recommendations", &request).await;
            let answer: v1::RecommendResponse = answer.unwrap();
            assert_eq!(answer.items[0].item, id(pair * 2 + 1), "in {domain}");
        }
    }
}

#[tokio::test]
async fn eight_of_nine_nodes_fetch_what_one_has_built() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    put(&cluster, 0..PAIRS * 2).await;
    let nodes = cluster.node_names();
    assert_eq!(nodes.len(), 9);
    let mut built = 0;
    let mut fetched = 0;
    for node in &nodes {
        let (did, _) = eventually("a generation", LONG, || did(&cluster, node)).await;
        assert_eq!(did.0 + did.1, 1, "{node} needs one");
        built += did.0;
        fetched += did.1;
    }
    println!("{built} of {} nodes built, {fetched} fetched", nodes.len());
    // A second node builds only if the catalog group changed its leader meanwhile.
    assert!(built <= 2, "{built} of {} nodes built", nodes.len());
    shows_pairs(&cluster, None, (0..PAIRS).step_by(97)).await;
    // Items that come later must be found too.
    let revision = put(&cluster, PAIRS * 2..PAIRS * 2 + 40).await;
    shows_pairs(&cluster, revision.as_ref(), (PAIRS..PAIRS + 20).step_by(5)).await;
}
