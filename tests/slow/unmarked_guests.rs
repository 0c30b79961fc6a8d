//! With `only_marked_guests = false`, a merged id may be another customer's, so the account sees nothing that it does later.

use std::time::Duration;

use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_tests::cluster::{Cluster, ClusterMode, PATIENT_NODES, PATIENT_ROUTERS};
use bailiwick_tests::person::TestUser;
use serde_json::{Value, json};

use crate::BINARY;

/// The time after which a new token has a later second of issue.
const TOKEN_TICK: Duration = Duration::from_millis(1100);

async fn list_items(user: &TestUser<'_>) -> Vec<String> {
    let export = user.export().await.unwrap();
    let of_guests = export.guests.into_iter().flat_map(|guest| guest.events);
    let mut items: Vec<_> = export.events.into_iter().chain(of_guests).map(|it| it.item).collect();
    items.sort();
    items
}

#[tokio::test]
async fn an_event_from_before_a_login_joins_the_account_and_no_later_one_of_an_unmarked_id() {
    let unmarked = ("BAILIWICK_NODE_TOKENS__ONLY_MARKED_GUESTS", "false");
    let settings = [PATIENT_ROUTERS, PATIENT_NODES, unmarked];
    let cluster = Cluster::start_with_settings(BINARY, ClusterMode::SingleProcess, &settings);
    let [account, guest] = ["account", "guest"].map(|id| TestUser::new(&cluster, id, "US-TX"));
    guest.send_event("1", "like", "a").await;
    let at = jiff::Timestamp::now().to_string();
    let merge = json!({"token": guest.mint_token()});
    account.client_at("us").post::<_, Value>("/v1/me/merge", &merge).await.unwrap();
    guest.store_events(&json!([{"id": "2", "kind": "like", "item": "b", "at": at}])).await;
    tokio::time::sleep(TOKEN_TICK).await;
    guest.send_event("3", "like", "c").await;

    assert_eq!(list_items(&account).await, ["a", "b"]);
    account.store_events(&json!([{"id": "4", "kind": "undo", "of": "like", "item": "c"}])).await;
    assert_eq!(list_items(&guest).await, ["c"]);

    let officer =
        TokenArgs { scope: "privacy:requests".into(), ..cluster.token_args("olga", "US") };
    let desk = cluster.anonymous_client("us").with_token(&cluster.mint_token(&officer)).unwrap();
    let about = json!({"user": "account", "home": "US-TX"});
    let found: Value = desk.post("/v1/users/find", &about).await.unwrap();
    assert_eq!([&found["guests"], &found["events"]], [1, 2]);
}
