//! A small shop without any consent gets rows that it can trust from one import.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use bailiwick_cli_client::learning;
use bailiwick_core::rng::SplitMix64;
use bailiwick_proto::v1;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use serde_json::{Value, json};

use crate::BINARY;
use crate::import::import;

const KINDS: [&str; 15] = [
    "Tent", "Bag", "Pad", "Liner", "Stove", "Gas", "Pot", "Boot", "Sock", "Jacket", "Pants",
    "Rope", "Harness", "Lamp", "Battery",
];
/// Each kind has a product of each model, so namesakes abound.
const MODELS: [&str; 10] =
    ["Pika", "Cove", "Dune", "Ridge", "Kestrel", "Alder", "Fjord", "Mesa", "Tarn", "Vale"];
const PRODUCTS: usize = KINDS.len() * MODELS.len();
const CUSTOMERS: usize = 600;
const ORDERS: usize = 1200;
/// The chances that an order has the next kind, the one after it, and any product.
const COMPLEMENT_CHANCES: [f64; 2] = [0.4, 0.15];
const STRAY_CHANCE: f64 = 0.15;

fn kind_of(product: usize) -> usize {
    product / MODELS.len()
}

fn list_products() -> String {
    let mut file = "id,title,type\n".to_owned();
    for product in 0..PRODUCTS {
        let model = MODELS[product % MODELS.len()];
        let kind = KINDS[kind_of(product)];
        writeln!(file, "{product},{model} {kind},{kind}").unwrap();
    }
    file
}

/// Returns the orders of a year, and the products by their true number of buyers, the best first.
fn simulate_orders(rng: &mut SplitMix64) -> (String, Vec<usize>) {
    let appeal: Vec<_> = (0..PRODUCTS).map(|_| (2.5 * rng.next_f64()).exp()).collect();
    let draw = |products: std::ops::Range<usize>, rng: &mut SplitMix64| {
        let mut left = rng.next_f64() * appeal[products.clone()].iter().sum::<f64>();
        let is_drawn = |product: &usize| {
            left -= appeal[*product];
            left <= 0.0
        };
        products.clone().find(is_drawn).unwrap_or(products.start)
    };
    let mut file = "order,customer,item,date\n".to_owned();
    let mut buyers = vec![BTreeSet::new(); PRODUCTS];
    for order in 0..ORDERS {
        let customer = rng.next_index(CUSTOMERS);
        let first = draw(0..PRODUCTS, rng);
        let mut lines = BTreeSet::from([first]);
        for (step, chance) in (1..).zip(COMPLEMENT_CHANCES) {
            let start = (kind_of(first) + step) % KINDS.len() * MODELS.len();
            lines.extend((rng.next_f64() < chance).then(|| draw(start..start + MODELS.len(), rng)));
        }
        lines.extend((rng.next_f64() < STRAY_CHANCE).then(|| draw(0..PRODUCTS, rng)));
        let at =
            jiff::Timestamp::now().as_second() - (365 * 86_400 * (ORDERS - order) / ORDERS) as i64;
        for product in lines {
            buyers[product].insert(customer);
            writeln!(file, "#{},c{customer},{product},{at}", 1001 + order).unwrap();
        }
    }
    let mut ranked: Vec<_> = (0..PRODUCTS).collect();
    ranked.sort_by_key(|product| std::cmp::Reverse(buyers[*product].len()));
    (file, ranked)
}

async fn ask(cluster: &Cluster, request: Value) -> (Vec<usize>, Vec<String>) {
    let answer: v1::RecommendResponse =
        cluster.anonymous_client("eu").post("/v1/recommendations", &request).await.unwrap();
    let products = answer.items.iter().map(|item| item.item.parse().unwrap());
    (products.collect(), answer.notices.into_iter().map(|notice| notice.key).collect())
}

#[tokio::test]
async fn best_sellers_and_complements_are_right_on_the_first_day() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    let (orders, ranked) = simulate_orders(&mut SplitMix64::from_words(
        0,
        &bailiwick_testseed::draw_key().map(u64::from),
    ));
    import(&cluster, &list_products(), &["items"]).unwrap();
    let best_sellers = json!({"row": "popular", "limit": 10, "fill": false});
    assert_eq!(ask(&cluster, best_sellers.clone()).await, (vec![], vec!["too_few_users".into()]));

    let arguments = ["events", "--home", "DE", "--age", "18+"];
    let lines = orders.lines().count() - 1;
    // The command repeats a call that took too long, and then finds a part of it stored.
    let first = import(&cluster, &orders, &arguments).unwrap();
    let stored = ["counted", "duplicates"].map(|fate| first[fate].as_u64().unwrap());
    assert_eq!(stored.iter().sum::<u64>(), lines as u64, "{first}");
    assert_eq!(import(&cluster, &orders, &arguments).unwrap()["duplicates"], lines);
    let request = v1::StartLearningRequest::default();
    let status = learning::run(&cluster.operator_client("eu"), &request, |_| ()).await.unwrap();
    assert!(status.active.is_none() && status.lists.unwrap().kind_pairs >= 15);

    let (first, notices) = ask(&cluster, best_sellers).await;
    let true_ones = first.iter().filter(|product| ranked[..30].contains(product)).count();
    let mut right_pages = 0;
    for product in 0..PRODUCTS {
        let request =
            json!({"row": "together", "limit": 4, "context": {"item": product.to_string()}});
        let kinds: Vec<_> = ask(&cluster, request).await.0.into_iter().map(kind_of).collect();
        right_pages += usize::from(kinds[..2].contains(&((kind_of(product) + 1) % KINDS.len())));
        assert!(
            kinds.iter().all(|kind| kinds.iter().filter(|it| *it == kind).count() <= 2),
            "{kinds:?}"
        );
    }
    println!(
        "{true_ones} of 10 best sellers are true, {right_pages} of {PRODUCTS} pages are right"
    );
    assert!(true_ones >= 7 && notices.is_empty() && 10 * right_pages >= 9 * PRODUCTS);
}
