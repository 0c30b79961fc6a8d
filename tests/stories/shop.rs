//! Each domain has its own shop, which anybody can read.

use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{call, connect, expect, expect_refusal, name_adult, run_key};
use crate::cluster;

const PUT: &str = "PUT /v1/shop";

#[tokio::test]
async fn only_its_own_domain_changes_a_shop() {
    let cluster = cluster().await;
    let connect_seller = async |home| {
        let args = TokenArgs { scope: "items:write".into(), ..cluster.token_args("seller", home) };
        connect("in", &cluster.mint_token(&args)).await
    };
    let seller = connect_seller("IN").await;
    let texts =
        json!({"nl": {"reason.popular": "<b>Top"}, "pl": {"reason.you_viewed": "Jak {title}"}});
    let shop =
        json!({"name": "<b>Chai & Co", "logo": "https://chai.example/a.png", "texts": texts});
    assert_eq!(expect(&seller, PUT, shop.clone()).await, shop);

    let foreigner = connect_seller("US").await;
    expect_refusal(&foreigner, PUT, json!({"name": "Other"}), 403, "domain us").await;
    for (texts, message) in [
        (json!({"xx": {}}), "these languages"),
        (json!({"de": {"reason.new": "a"}, "de-AT": {}}), "once"),
        (json!({"de": {"reason.poplar": "a"}}), "texts.de.reason.poplar"),
        (json!({"de": {"reason.new": "{user}"}}), "texts.de.reason.new"),
    ] {
        expect_refusal(&seller, PUT, json!({"name": "Other", "texts": texts}), 400, message).await;
    }

    let read_shop = async |domain, query| {
        expect(&cluster.anonymous_client(domain), &format!("GET /v1/shop{query}"), Value::Null)
            .await
    };
    assert_eq!(read_shop("in", "").await, shop);
    // A read for one language does not ask the leader, so its replica may lack the shop.
    let read_dutch = || async {
        let found = read_shop("in", "?language=nl-BE").await;
        if found["name"] == shop["name"] { Ok(found) } else { Err(found.to_string()) }
    };
    let (dutch, _) = eventually("the shop arrives", Duration::from_secs(60), read_dutch).await;
    assert_eq!(dutch["texts"], json!({"nl": texts["nl"]}));
    assert_eq!(read_shop("in", "?language=%3C-").await["texts"], json!({}));
    assert_ne!(read_shop("us", "").await["name"], shop["name"]);
    check_feed(&seller, &foreigner).await;
    check_private_attributes(&seller, shop).await;
}

/// A product feed changes products and nothing else, and only the shop's own staff learn who has changed its texts.
async fn check_feed(seller: &ApiClient, foreigner: &ApiClient) {
    let key = run_key(&["create", "feed", "--scope", "catalog:write"]).await.unwrap();
    let feed = connect("eu", &key).await;
    let secret =
        json!({"item": "launch", "title": "Secret", "published_at": "2999-01-01T00:00:00Z"});
    expect(&feed, "PUT /v1/items", secret).await;
    assert_eq!(expect(&feed, "GET /v1/items/launch", Value::Null).await["title"], "Secret");
    let visitor = TestUser::new(cluster().await, "curious", "EU-DE").client_at("eu");
    expect_refusal(&visitor, "GET /v1/items/launch", Value::Null, 404, "item").await;
    let similar = json!({"row": "similar", "context": {"item": "launch"}});
    let list = expect(&visitor, "POST /v1/recommendations", similar).await;
    assert!(list["notices"].to_string().contains("unknown_items"), "{list}");
    expect(&feed, "DELETE /v1/items/launch", Value::Null).await;
    expect_refusal(&feed, PUT, json!({"name": "Other"}), 403, "items:write").await;
    expect_refusal(&feed, "PUT /v1/rows/own", json!({"kind": "new"}), 403, "items:write").await;

    let route = "GET /v1/shop?include=history";
    let newest = expect(seller, route, Value::Null).await["history"]["changes"][0].take();
    assert_eq!(newest["by"], "seller");
    assert_eq!(newest["fields"], json!(["name", "logo", "texts.nl", "texts.pl"]));
    for other in [foreigner, &feed, &cluster().await.anonymous_client("in")] {
        assert_eq!(expect(other, route, Value::Null).await["history"], Value::Null);
    }
    expect_refusal(seller, "GET /v1/shop?include=all", Value::Null, 400, "`history`").await;
}

/// All shops share the list, so this runs after the other checks.
async fn check_private_attributes(seller: &ApiClient, shop: Value) {
    let mut with_list = shop.clone();
    with_list["private_attributes"] = json!(["price_dealers"]);
    assert_eq!(expect(seller, PUT, with_list.clone()).await, with_list);
    assert_eq!(
        expect(seller, PUT, shop.clone()).await,
        with_list,
        "a PUT without the list keeps it"
    );
    let item = item_id("opera", 3);
    let set_price = async |price: Value| {
        let patch = json!({"attributes": {"price_dealers": price}});
        expect(seller, &format!("PATCH /v1/items/{item}"), patch).await["revision"].take()
    };
    let revision = set_price(json!(77)).await;
    let request = json!({"candidates": [item], "include": ["price_dealers"], "revision": revision});

    let backend = connect("eu", &run_key(&["create", "dealers"]).await.unwrap()).await;
    let for_user = name_adult(&backend, "dealer", "DE");
    let minted = expect(&for_user, "POST /v1/tokens", json!({})).await;
    let browser = connect("eu", minted["token"].as_str().unwrap()).await;
    let account = TestUser::new(cluster().await, "dealer", "EU-DE").client_at("eu");
    let anonymous = cluster().await.anonymous_client("eu");
    for (client, can_see) in [
        (&backend, true),
        (&anonymous, false),
        (&for_user, true),
        (&browser, false),
        (&account, false),
    ] {
        let list = expect(client, "POST /v1/recommendations", request.clone()).await;
        assert_eq!(list["items"][0]["item"], item);
        assert_eq!(list["items"][0]["attributes"]["price_dealers"] == 77, can_see, "{list}");
        for route in ["GET /v1/shop", &format!("GET /v1/items/{item}")] {
            let (_, answer) = call(client, route, Value::Null).await;
            assert_eq!(answer.to_string().contains("price_dealers"), can_see, "{answer}");
        }
    }
    set_price(Value::Null).await;
    with_list["private_attributes"] = json!([]);
    assert_eq!(expect(seller, PUT, with_list).await, shop);
}
