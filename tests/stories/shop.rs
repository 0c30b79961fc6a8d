//! Each domain has its own shop, which anybody can read.

use bailiwick_cli_client::dev::TokenArgs;
use serde_json::{Value, json};

use crate::backend::{connect, expect, expect_refusal};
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
    for (texts, words) in [
        (json!({"xx": {}}), "these languages"),
        (json!({"de": {"reason.new": "a"}, "de-AT": {}}), "once"),
        (json!({"de": {"reason.poplar": "a"}}), "texts.de.reason.poplar"),
        (json!({"de": {"reason.new": "{user}"}}), "texts.de.reason.new"),
    ] {
        expect_refusal(&seller, PUT, json!({"name": "Other", "texts": texts}), 400, words).await;
    }

    let read_shop = async |domain, query| {
        expect(&cluster.anonymous_client(domain), &format!("GET /v1/shop{query}"), Value::Null)
            .await
    };
    assert_eq!(read_shop("in", "").await, shop);
    assert_eq!(read_shop("in", "?language=nl-BE").await["texts"], json!({"nl": texts["nl"]}));
    assert_eq!(read_shop("in", "?language=%3C-").await["texts"], json!({}));
    assert_ne!(read_shop("us", "").await["name"], shop["name"]);
}
