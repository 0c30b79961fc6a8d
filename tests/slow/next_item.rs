//! A shop's first days on one cluster: it learns without being asked, and its slates tell of nobody.

use std::time::Duration;

use bailiwick_cli_client::{RetryBackoff, encode_lines, learning, parse_response};
use bailiwick_core::rng::SplitMix64;
use bailiwick_proto::v1;
use bailiwick_tests::catalog::add_items;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::{TestUser, item_ids, recommend_request};
use bailiwick_tests::wait::eventually;
use http::Method;
use serde_json::{Value, json};

use crate::BINARY;

const FIVE_MINUTES: Duration = Duration::from_secs(300);
/// The number of planted users, and of their twins, who have as many items but were never imported.
const PLANTED: usize = 200;
const PLANTED_ITEMS: usize = 4;

struct Shop {
    cluster: Cluster,
    rng: SplitMix64,
}

/// Returns the views of one user, a second apart. They end `days_ago`.
fn views(user: &str, items: &[String], days_ago: i64) -> Vec<Value> {
    let start = jiff::Timestamp::now().as_second() - 86_400 * days_ago - 100;
    let view = |(second, item)| {
        let at = jiff::Timestamp::from_second(second).unwrap().to_string();
        json!({"person": user, "age_band": "18+", "id": item, "item": item, "kind": "view", "at": at})
    };
    (start..).zip(items).map(view).collect()
}

fn planted_items(kind: &str, user: usize) -> Vec<String> {
    (0..PLANTED_ITEMS).map(|item| format!("{kind}-{user}-{item}")).collect()
}

fn viewing(item: &str) -> v1::RecommendRequest {
    let context = v1::RequestContext { item: Some(item.into()), ..Default::default() };
    v1::RecommendRequest { context: Some(context), ..recommend_request(20) }
}

impl Shop {
    /// Adds items with random titles.
    async fn add(&mut self, ids: impl IntoIterator<Item = String>) {
        let describe = |item| v1::Item {
            item,
            title: format!("{:x}", self.rng.next_u64()),
            ..Default::default()
        };
        let items: Vec<_> = ids.into_iter().map(describe).collect();
        add_items(&self.cluster, &items).await;
    }

    async fn import(&self, domain: &str, home: &str, rows: &[Value]) {
        let args = bailiwick_cli_client::dev::TokenArgs {
            scope: "import".into(),
            ..self.cluster.token_args("importer", home)
        };
        let client = self
            .cluster
            .anonymous_client(domain)
            .with_token(&self.cluster.mint_token(&args))
            .unwrap();
        let client = client.with_deadline(Duration::from_secs(60));
        for rows in rows.chunks(1000) {
            // On a busy machine a heartbeat can be late, and the answer then says to send the rows again.
            let mut backoff = RetryBackoff::new(Duration::from_secs(60));
            let report = loop {
                let sent =
                    client.send(Method::POST, "/v1/import/events", encode_lines(rows).unwrap());
                match parse_response::<v1::ImportEventsResponse>(&sent.await.unwrap()) {
                    Ok(report) => break report,
                    Err(error) => backoff.wait_for_retry(error).await.unwrap(),
                }
            };
            assert_eq!(report.left_out, []);
        }
    }

    async fn ask(&self, domain: &str, request: &v1::RecommendRequest) -> v1::RecommendResponse {
        self.cluster.anonymous_client(domain).post("/v1/recommendations", request).await.unwrap()
    }

    async fn learn(&self, domain: &str) -> Result<v1::LearningStatus, learning::LearnError> {
        let request = v1::StartLearningRequest {
            rounds: Some(40),
            dimensions: Some(16),
            ..Default::default()
        };
        learning::run(&self.cluster.operator_client(domain), &request, |_| ()).await
    }

    /// Germans buy without consent. Twenty buy the tent, and five of them the gas too. One buys tent and map nine times.
    async fn orders_without_consent_teach_pairs(&mut self) {
        self.add(["tent", "gas", "map"].map(String::from)).await;
        let line = |user: usize, order: usize, item: &str| json!({"person": format!("de-{user}"), "id": format!("{order}-{item}"), "order": order.to_string(), "item": item, "kind": "purchase"});
        let mut rows: Vec<_> = (0..20).map(|user| line(user, 0, "tent")).collect();
        rows.extend((0..5).flat_map(|user| [line(user, 0, "gas"), line(user, 1, "map")]));
        rows.extend((2..11).flat_map(|order| [line(0, order, "tent"), line(0, order, "map")]));
        self.import("eu", "EU-DE", &rows).await;
        let status = self.learn("eu").await.unwrap();
        assert!(status.run.unwrap().why().contains("consent"));
        assert_eq!(status.lists.map(|lists| (lists.popular_items, lists.item_pairs)), Some((3, 1)));
        let reasons = |answer: &v1::RecommendResponse, key: &str| {
            let items =
                answer.items.iter().filter(|item| item.why.iter().any(|why| why.key == key));
            items.map(|item| item.item.clone()).collect::<Vec<_>>()
        };
        assert_eq!(reasons(&self.ask("eu", &viewing("tent")).await, "bought_with"), ["gas"]);
        assert_eq!(reasons(&self.ask("eu", &recommend_request(20)).await, "popular")[0], "tent");
    }

    /// Each planted user also watches a series, so that the model learns from them.
    async fn planted_users_are_as_hard_to_guess_as_their_twins(&mut self) {
        let users = || {
            (0..PLANTED)
                .flat_map(|user| [planted_items("planted", user), planted_items("twin", user)])
        };
        self.add(users().flatten().chain((0..30).map(|part| format!("part-{part}")))).await;
        let history = |user: usize| {
            let parts = (user % 25..user % 25 + 5).map(|part| format!("part-{part}"));
            views(
                &format!("us-{user}"),
                &parts.chain(planted_items("planted", user)).collect::<Vec<_>>(),
                9,
            )
        };
        self.import("us", "US-CA", &(0..PLANTED).flat_map(history).collect::<Vec<_>>()).await;
        self.learn("us").await.unwrap();
        assert_eq!(item_ids(&self.ask("us", &viewing("part-7")).await)[0], "part-8");
        let mut found = [0, 0];
        for (number, mut known) in users().enumerate() {
            let last = known.pop().unwrap();
            let caller = TestUser::new(&self.cluster, &format!("caller-{number}"), "US-CA");
            let like = |item: &String| json!({"id": item, "item": item, "kind": "like"});
            let raw = caller.send_events("us", &known.iter().map(like).collect()).await.unwrap();
            let revision = parse_response::<v1::RecordEventsResponse>(&raw).unwrap().revision;
            let answers = [
                caller
                    .recommend("us", &v1::RecommendRequest { revision, ..recommend_request(20) })
                    .await,
                self.ask("us", &viewing(&known[2])).await,
                self.ask("us", &v1::RecommendRequest { session: known, ..recommend_request(20) })
                    .await,
            ];
            let shown =
                answers.iter().flat_map(|answer| &answer.items).filter(|item| item.item == last);
            // An item that comes by chance has only these reasons.
            let is_chance = |why: &v1::Why| ["catalog", "new"].contains(&why.key.as_str());
            found[number % 2] += shown.filter(|item| !item.why.iter().all(is_chance)).count();
        }
        assert_eq!(found, [0, 0]);
    }

    /// Each planted user orders their own items with the tent and the gas.
    async fn planted_orders_stay_hidden(&self, domain: &str, home: &str) {
        let order = |user: usize| {
            let items =
                planted_items("planted", user).into_iter().chain(["tent".into(), "gas".into()]);
            items.map(move |item| json!({"person": format!("{domain}-{user}"), "age_band": "18+", "id": format!("bought-{item}"), "order": format!("planted-{user}"), "item": item, "kind": "purchase"}))
        };
        self.import(domain, home, &(0..PLANTED).flat_map(order).collect::<Vec<_>>()).await;
        self.learn(domain).await.unwrap();
        for user in 0..PLANTED {
            let known = planted_items("planted", user);
            let together = json!({"row": "together", "context": {"item": known[0]}, "fill": false});
            let cart = json!({"row": "cart", "context": {"items": [known[0], known[1], "tent"]}, "fill": false});
            for (request, has_gas) in [(together, false), (cart, true)] {
                let answer = self.ask(domain, &serde_json::from_value(request).unwrap()).await;
                let shown = item_ids(&answer);
                assert!(shown.iter().all(|item| !item.starts_with("planted")), "{shown:?}");
                assert_eq!(shown.contains(&"gas"), has_gas, "{shown:?}");
            }
        }
    }

    async fn a_new_item_reaches_the_lists_without_a_command(&mut self) {
        self.add(["finale".to_owned()]).await;
        let rows = (0..30).flat_map(|user| {
            views(&format!("fan-{user}"), &["part-28", "finale"].map(String::from), 0)
        });
        self.import("us", "US-CA", &rows.collect::<Vec<_>>()).await;
        eventually("the new item is a neighbor, and rises", FIVE_MINUTES, || async {
            let beside = self.ask("us", &viewing("part-28")).await;
            let guest = self.ask("us", &recommend_request(20)).await;
            let is_rising = |item: &v1::RankedItem| {
                item.item == "finale" && item.why.iter().any(|why| why.key == "rising")
            };
            let is_there = item_ids(&beside)[0] == "finale" && guest.items.iter().any(is_rising);
            is_there.ok_or_else(|| format!("{:?} {:?}", item_ids(&beside), item_ids(&guest)))
        })
        .await;
    }
}

#[tokio::test]
async fn a_shop_learns_from_its_first_day_and_tells_of_nobody() {
    let mut shop = Shop {
        cluster: Cluster::start(BINARY, ClusterMode::SingleProcess),
        rng: SplitMix64::new(1),
    };
    shop.orders_without_consent_teach_pairs().await;
    shop.planted_users_are_as_hard_to_guess_as_their_twins().await;
    shop.a_new_item_reaches_the_lists_without_a_command().await;
    shop.planted_orders_stay_hidden("us", "US-CA").await;
    shop.planted_orders_stay_hidden("eu", "EU-DE").await;
}
