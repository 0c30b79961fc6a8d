//! A made-up shop with known complements, from its exports to its rows.

use std::fmt::Write as _;
use std::time::Duration;

use bailiwick_cli_client::learning;
use bailiwick_core::rng::SplitMix64;
use bailiwick_proto::v1;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::{TestUser, item_ids};
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::BINARY;
use crate::import::import;

/// Each department has a main kind, and two that complete it.
const DEPARTMENTS: [[&str; 3]; 4] = [
    ["tent", "mat", "stove"],
    ["camera", "lens", "tripod"],
    ["grinder", "beans", "kettle"],
    ["bike", "helmet", "lock"],
];
const BRANDS: [&str; 5] = ["Cove", "Alder", "Norr", "Pika", "Tarn"];
const MODELS: usize = 25;
const CUSTOMERS: usize = 900;

fn write_products() -> String {
    let mut text = "id,title,category,brand,price\n".to_owned();
    for kind in DEPARTMENTS.as_flattened() {
        for (model, brand) in (0..MODELS).zip(BRANDS.iter().cycle()) {
            writeln!(
                text,
                "{kind}-{model},{brand} {model} {kind},{kind},{brand},\"{},50 €\"",
                10 + model * 4
            )
            .unwrap();
        }
    }
    text
}

/// Half of the customers are Germans without consent. A few models sell most, and every fifth order has a stray item.
fn write_orders() -> String {
    let mut rng = SplitMix64::new(33);
    let today = jiff::Timestamp::now().as_second();
    let mut draw = |below: usize| usize::try_from(rng.next_u64() % below as u64).unwrap();
    let mut text = "order,customer,sku,country,state,date\n".to_owned();
    for order in 0..CUSTOMERS * 2 {
        let customer = order / 2;
        let mut kinds = Vec::from(DEPARTMENTS[customer / 2 % 4]);
        kinds.retain(|_| draw(4) > 0);
        kinds.extend((draw(5) == 0).then(|| DEPARTMENTS.as_flattened()[draw(12)]));
        let home = ["DE,", "US,California"][customer % 2];
        let at = today - 86_400 * (1 + order % 3) as i64;
        for kind in kinds {
            let model = draw(MODELS) * draw(MODELS) * draw(MODELS) / MODELS.pow(2);
            writeln!(text, "{order},c{customer},{kind}-{model},{home},{at}").unwrap();
        }
    }
    text
}

async fn ask(user: &TestUser<'_>, request: Value) -> v1::RecommendResponse {
    user.recommend(&user.home_domain(), &serde_json::from_value(request).unwrap()).await
}

/// The last model of each kind was never sold.
async fn rows_are_of_the_right_kind(user: &TestUser<'_>) {
    for [main, second, third] in DEPARTMENTS {
        for model in [0, 6, MODELS - 1] {
            let item = format!("{main}-{model}");
            for (row, context, right) in [
                ("similar", json!({"item": item}), &[main][..]),
                ("together", json!({"item": item}), &[second, third]),
                ("cart", json!({"items": [item, format!("{second}-{model}")]}), &[third]),
            ] {
                let answer = ask(user, json!({"row": row, "context": context, "limit": 10})).await;
                let ids = item_ids(&answer);
                let is_right = |id: &&&str| right.iter().any(|kind| id.starts_with(kind));
                assert!(ids.iter().filter(is_right).count() >= 8, "{row} of {item}: {ids:?}");
            }
        }
    }
}

/// Each page comes from another domain, and the second over gRPC.
async fn a_named_row_is_filtered_pinned_and_paged(cluster: &Cluster, user: &TestUser<'_>) {
    let filter = json!({"category": ["tent"], "attributes": {"price": {"max": 50}}});
    let row =
        json!({"kind": "popular", "filter": filter, "hide": [], "pins": [{"item": "tent-9"}]});
    let put: v1::ChangeRowResponse =
        cluster.operator_client("eu").put("/v1/rows/cheap", &row).await.unwrap();
    let request =
        json!({"row": "cheap", "limit": 4, "include": ["price"], "revision": put.revision});
    let mut request: v1::RecommendRequest = serde_json::from_value(request).unwrap();
    let mut shown = Vec::new();
    for domain in ["eu", "us", "in"] {
        let answer = match domain {
            "us" => user.recommend_grpc(domain, &request).await,
            _ => user.recommend(domain, &request).await,
        };
        request.page = answer.next_page;
        shown.extend(answer.items.iter().map(|item| item.attributes["price"].number.unwrap()));
    }
    assert_eq!((request.page, shown.first()), (None, Some(&46.5)));
    shown.sort_by(f64::total_cmp);
    assert_eq!(shown, (0..10).map(|model| 10.5 + f64::from(model * 4)).collect::<Vec<_>>());
}

async fn nightly_exports_change_only_what_they_name(cluster: &Cluster) {
    let read = async |id: &str| {
        cluster.operator_client("eu").get::<Value>(&format!("/v1/items/{id}")).await.unwrap()
    };
    import(cluster, "sku,title,min_age,barred_in,stock\ngin,Dry Gin,18,IN,5\n", &["items"])
        .unwrap();
    let stock = "sku,title,stock\ngin,Dry Gin,4\n";
    import(cluster, stock, &["items"]).unwrap();
    let gin = read("gin").await;
    assert_eq!((&gin["min_age"], &gin["barred_in"]), (&json!(18), &json!(["IN"])));
    let notes = import(cluster, stock, &["items", "--replace"]).unwrap()["notes"].to_string();
    assert!(notes.contains("line 2: the item lost an age limit"), "{notes}");
    assert_eq!(
        import(cluster, &write_products(), &["items", "--hide-missing"]).unwrap()["hidden"],
        1
    );
    assert_eq!(read("gin").await["available"], false);
    let products = write_products();
    let lines: Vec<_> = products.lines().collect();
    for cut in [lines[..10].join("\n"), lines[..lines.len() - 4].join("\n") + "\nte"] {
        let refusal = import(cluster, &cut, &["items", "--hide-missing"]).unwrap_err();
        assert!(refusal.contains("--hide-at-most"), "{refusal}");
    }
    let private = "id,title,status\ntent-1,Tent,publish\ntent-2,Tent,private\nplan,Plan,private\n";
    assert_eq!(import(cluster, private, &["items"]).unwrap()["hidden"], 1);
    assert_eq!(read("tent-2").await["available"], false);
    for handle in ["tee", "linen-tee"] {
        import(
            cluster,
            &format!("handle,title,sku\n{handle},Tee,tee-S\n"),
            &["items", "--hide-missing", "--hide-at-most", "10000"],
        )
        .unwrap();
        assert_eq!(read("tee-S").await["item"], handle);
    }
    assert_eq!(read("tee").await["available"], false);

    let import_feed =
        |source, file| import(cluster, file, &["items", "--hide-missing", "--source", source]);
    import_feed("north", "id,title,category\nboot,Boot,Men > Shoes\ncap,Cap,Men > Hats\n").unwrap();
    assert_eq!(import_feed("south", "id,title\nfan,Fan\n").unwrap()["hidden"], 0);
    assert_eq!(import_feed("north", "id,title\nboot,Boot\n").unwrap()["hidden"], 1);
    assert_eq!(read("boot").await["attributes"]["category_paths"], json!(["Men > Shoes"]));

    let doubtful = "id,title,audience\nboot,Boot,private\nfan,Quiet fan,public\n";
    let question = import(cluster, doubtful, &["items"]).unwrap_err();
    assert!(question.contains("--column 'available=audience'"), "{question}");
    assert_eq!(read("boot").await["available"], false);
    assert_eq!(read("fan").await["title"], "Quiet fan");
}

async fn a_refund_undoes_what_is_linked(cluster: &Cluster) {
    let at = jiff::Timestamp::now().as_second() - 100;
    let orders = |status| {
        format!(
            "order,customer,sku,country,state,date,financial status\nA,ida,lock-3,US,California,{at},{status}\nB,uwe,lock-3,DE,,{at},{status}\n"
        )
    };
    import(cluster, &orders("paid"), &["events", "--age", "18+"]).unwrap();
    let summary = import(cluster, &orders("refunded"), &["events", "--age", "18+"]).unwrap();
    assert_eq!((&summary["undone"], &summary["not_undone"]), (&json!(1), &json!(1)), "{summary}");
    let ida = TestUser::new(cluster, "ida", "US-CA");
    eventually("the undo", Duration::from_secs(10), || async {
        let kinds: Vec<_> =
            ida.export().await?.events.into_iter().map(|event| event.kind).collect();
        if kinds == ["undo"] { Ok(()) } else { Err(format!("{kinds:?}")) }
    })
    .await;
}

/// The best-selling tent gets a new handle, and keeps its SKU.
#[tokio::test]
async fn a_product_keeps_its_history_under_a_new_handle() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    let import_products = |tent: &str, flags: &[&str]| {
        let mut text = format!("handle,title,sku\n{tent},Tent,T-1\n");
        for number in 0..12 {
            writeln!(text, "mat-{number},Mat {number},M-{number}").unwrap();
        }
        import(&cluster, &text, &[&["items", "--hide-missing"], flags].concat()).unwrap()
    };
    let at = jiff::Timestamp::now().as_second() - 100;
    let import_orders = |status: &str| {
        let mut text = "order,customer,sku,country,state,date,financial status\n".to_owned();
        for buyer in 1..=60 {
            let home = ["DE,", "US,California"][buyer % 2];
            let status = if buyer == 1 { status } else { "paid" };
            for sku in ["T-1".to_owned(), format!("M-{}", buyer / 2 % 3)] {
                writeln!(text, "{buyer},c{buyer},{sku},{home},{at},{status}").unwrap();
            }
        }
        import(&cluster, &text, &["events", "--age", "18+"]).unwrap()
    };
    import_products("tent", &[]);
    import_orders("paid");
    let pinned = json!({"kind": "new", "pins": [{"item": "tent"}]});
    let _: Value = cluster.operator_client("eu").put("/v1/rows/pinned", &pinned).await.unwrap();
    let blocker = TestUser::new(&cluster, "bob", "US-CA");
    blocker.send_event("1", "block", "tent").await;

    let summary = import_products("dome", &[]);
    assert!(summary["notes"].to_string().contains("`tent` is now `dome`"), "{summary}");
    import_products("dome", &["--replace"]);
    assert_eq!(import_orders("paid")["duplicates"], 120);
    assert_eq!(import_orders("refunded")["undone"], 2);

    let buyer = TestUser::new(&cluster, "c3", "US-CA");
    let expect_first = async |user: &TestUser<'_>, request: Value, item: &str| {
        eventually(&request.to_string(), Duration::from_secs(60), || async {
            let answer = ask(user, request.clone()).await;
            let ids = item_ids(&answer);
            if ids.first() == Some(&item) { Ok(()) } else { Err(format!("{ids:?}")) }
        })
        .await;
    };
    for user in [TestUser::new(&cluster, "ann", "US-CA"), TestUser::new(&cluster, "uwe", "EU-DE")] {
        expect_first(&user, json!({"row": "popular", "fill": false}), "dome").await;
        expect_first(&user, json!({"row": "pinned"}), "dome").await;
        let together = json!({"row": "together", "context": {"item": "mat-0"}, "fill": false});
        expect_first(&user, together, "dome").await;
    }
    assert!(item_ids(&ask(&buyer, json!({"row": "again", "fill": false})).await).contains(&"dome"));
    assert!(!item_ids(&ask(&blocker, json!({"row": "popular"})).await).contains(&"dome"));
    blocker.send_event("2", "unblock", "dome").await;
    expect_first(&blocker, json!({"row": "popular"}), "dome").await;

    import_products("tent", &[]);
    expect_first(&blocker, json!({"row": "popular"}), "tent").await;
}

#[tokio::test]
async fn a_shop_gets_its_rows_from_its_exports() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    import(&cluster, &write_products(), &["items"]).unwrap();
    import(&cluster, &write_orders(), &["events", "--age", "18+"]).unwrap();
    let request =
        v1::StartLearningRequest { rounds: Some(20), dimensions: Some(16), ..Default::default() };
    learning::run(&cluster.operator_client("us"), &request, |_| ()).await.unwrap();
    let cyclist = TestUser::new(&cluster, "c7", "US-CA");
    let german = TestUser::new(&cluster, "c0", "EU-DE");
    assert_eq!(ask(&cyclist, json!({})).await.decision.unwrap().variant, "profile_std");
    assert_eq!(ask(&german, json!({})).await.decision.unwrap().variant, "contextual");
    rows_are_of_the_right_kind(&cyclist).await;
    rows_are_of_the_right_kind(&german).await;
    a_named_row_is_filtered_pinned_and_paged(&cluster, &german).await;
    a_refund_undoes_what_is_linked(&cluster).await;
    nightly_exports_change_only_what_they_name(&cluster).await;
}
