//! An id names one person: namesakes stay apart, a renamed id stays joined, and late events follow their person.

use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_core::policy::AgeBand;
use bailiwick_tests::catalog::item_id;
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::backend::{call, connect, create_known_key, expect, expect_refusal, name_adult};
use crate::cluster;
use crate::erasure::{erase, held_in, move_home, send, settle, stored_abroad};
use crate::last_choice::staff_client;
use crate::merge::{MERGE, create_users, merge};

const EXPORT: &str = "GET /v1/me/export";
const LONG: Duration = Duration::from_secs(60);
/// A token states its time in whole seconds.
pub const TOKEN_TICK: Duration = Duration::from_millis(1100);

fn build_like(item: &str) -> Value {
    json!([{"id": item, "kind": "like", "item": item}])
}

/// Returns a like that happened now, to be sent later.
fn date_like(item: &str) -> Value {
    json!([{"id": item, "kind": "like", "item": item, "at": jiff::Timestamp::now().to_string()}])
}

/// Returns the items of an export's events, those of its guests last.
fn list_items(export: &Value) -> String {
    let guests = export["guests"].as_array().unwrap();
    let events = [export].into_iter().chain(guests).flat_map(|id| id["events"].as_array().unwrap());
    let liked = events.filter(|event| event["kind"] != "block");
    liked.map(|event| event["item"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

async fn export(user: &TestUser<'_>) -> Value {
    expect(&user.client_at(&user.home_domain()), EXPORT, Value::Null).await
}

async fn await_holding(user: &TestUser<'_>, domain: &str, expected: &str) {
    let look = || async {
        let held = held_in(user, domain).await;
        (held == expected).ok_or(held)
    };
    eventually(expected, LONG, look).await;
}

/// Imports a view by the Texan `new`, whom the file has called `former` before. Returns the number of linked events.
async fn import_renamed(former: &str, new: &str, item: &str, consent: &str) -> Value {
    let former = (former != new).then(|| json!({"person": former}));
    let line = json!({
        "person": new, "former": former, "home": "US-TX", "age_band": "18+", "consent": consent,
        "id": item, "item": item, "kind": "view", "at": jiff::Timestamp::now().to_string(),
    });
    let staff = staff_client("US-TX", "import", "us").await;
    expect(&staff, "POST /v1/import/events", json!([line])).await["linked"].take()
}

async fn create_texans<const N: usize>(ids: [&str; N]) -> [TestUser<'static>; N] {
    let cluster = cluster().await;
    ids.map(|id| TestUser::new(cluster, id, "US-TX"))
}

async fn mint_token(user: &ApiClient, at: &str) -> ApiClient {
    connect(at, expect(user, "POST /v1/tokens", json!({})).await["token"].as_str().unwrap()).await
}

#[tokio::test]
async fn the_customer_1_of_three_shops_is_three_people() {
    let mut customers = Vec::new();
    for (domain, home) in [("us", "US-CA"), ("in", "IN"), ("eu", "DE")] {
        let backend =
            connect(domain, &create_known_key(&format!("ones-{domain}"), domain).await).await;
        let customer = name_adult(&backend, "1", home);
        expect(&customer, "PUT /v1/me/consent", json!({"consent": "granted"})).await;
        let in_germany = mint_token(&customer, "eu").await;
        let like = || async {
            let body = json!({"events": build_like(domain)});
            let (_, answer) = call(&in_germany, "POST /v1/events", body).await;
            (answer["stored"] == "linked@eu").ok_or(answer.to_string())
        };
        eventually("the like is stored in Germany", LONG, like).await;
        customers.push((customer, in_germany));
    }
    let list_held = || async {
        let mut held = Vec::new();
        for (_, in_germany) in &customers {
            held.push(list_items(
                &expect(in_germany, "GET /v1/me/export/local", Value::Null).await,
            ));
        }
        held
    };
    assert_eq!(list_held().await, ["us", "in", "eu"]);
    expect(&customers[0].0, "DELETE /v1/me", Value::Null).await;
    let is_erased = || async {
        let held = list_held().await;
        (held == ["", "in", "eu"]).ok_or(held.join(", "))
    };
    eventually("the Californian alone is erased", LONG, is_erased).await;
    expect(&customers[2].0, "DELETE /v1/me", Value::Null).await;
    assert_eq!(list_held().await, ["", "in", ""]);
}

#[tokio::test]
async fn a_slice_follows_its_user_to_a_new_home() {
    let cluster = cluster().await;
    let [old, new] = ["US-CA", "IN"].map(|home| TestUser::new(cluster, "wanderer", home));
    old.set_consent(json!({"consent": "granted"})).await;
    stored_abroad(&old, &build_like("a")).await;
    move_home(&new, json!({"from": "US"})).await;
    await_holding(&new, "eu", "none a").await;
    await_holding(&old, "eu", "none").await;
    erase(&new).await;
    await_holding(&new, "eu", "none").await;
}

#[tokio::test]
async fn a_renamed_id_keeps_its_objection_its_age_and_its_erasure() {
    let [off, kid, gone] = create_texans(["Off@x", "Kid@x", "Gone@x"]).await;
    for id in ["Off@x", "Kid@x", "Gone@x"] {
        assert_eq!(import_renamed(id, id, "a", "granted").await, 1);
    }
    off.set_consent(json!({"toggle": "off"})).await;
    kid.with_age(AgeBand::Twelve).send_event("1", "view", "a").await;
    erase(&gone).await;
    assert_eq!(import_renamed("Off@x", "off@x", "b", "granted").await, 0);
    assert_eq!(import_renamed("Kid@x", "kid@x", "b", "granted").await, 0);
    import_renamed("Gone@x", "gone@x", "b", "granted").await;
    let [off, kid, gone] = create_texans(["off@x", "kid@x", "gone@x"]).await;
    assert_eq!(export(&off).await["consent"]["toggle"], "off");
    assert_eq!(export(&kid).await["facts"]["age_band"], "12");
    assert_eq!(export(&gone).await["consent"]["consent"], "none");
}

#[tokio::test]
async fn a_refusal_under_a_former_id_reaches_the_guests_also_beside_a_permission() {
    let [former, guest] = create_texans(["Mixed@x", "mixed-guest"]).await;
    import_renamed("Mixed@x", "Mixed@x", "a", "granted").await;
    import_renamed("Mixed@x", "mixed@x", "b", "granted").await;
    guest.send_event("1", "view", "a").await;
    merge(&former, &guest).await;
    let change = json!({"consent": "granted", "toggle": "off", "purposes": {"advertising": "off"}});
    former.set_consent(change).await;
    let consent = export(&guest).await["consent"].take();
    assert_eq!([&consent["toggle"], &consent["purposes"]["advertising"]], ["off", "off"]);
}

#[tokio::test]
async fn an_old_tab_s_event_at_a_home_that_had_nothing_is_in_the_export_there() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "EU-DE"].map(|home| TestUser::new(cluster, "old-tab", home));
    assert!(move_home(&new, json!({"from": "US-TX"})).await.done);
    assert_eq!(send(&old, build_like("a")).await.accepted, 1);
    await_holding(&new, "us", "none a").await;
    erase(&new).await;
    await_holding(&new, "us", "none").await;
}

#[tokio::test]
async fn spellings_that_are_renamed_back_and_forth_are_one_person() {
    let ids = ["Ring@x", "ring@x", "RING@x"];
    let users = create_texans(ids).await;
    for id in ids {
        import_renamed(id, id, id, "granted").await;
    }
    for (former, new) in ids.iter().zip(ids.iter().cycle().skip(1)) {
        assert_eq!(import_renamed(former, new, former, "granted").await, 0, "it stays with its id");
    }
    let [account, guest] = [&users[0], &create_texans(["ring-guest"]).await[0]];
    guest.send_event("1", "view", "device").await;
    assert_eq!(merge(account, guest).await["events"], 1);
    for (speaker, toggle) in users.iter().zip(["off", "on", "off"]) {
        speaker.set_consent(json!({"toggle": toggle})).await;
        for user in &users {
            let export = export(user).await;
            assert_eq!(export["consent"]["toggle"], toggle);
            assert_eq!(list_items(&export).split(' ').count(), 4, "{export}");
        }
    }
    erase(&users[1]).await;
    import_renamed(ids[0], ids[1], ids[0], "none").await;
    for user in &users {
        assert_eq!(export(user).await["found"], false);
    }
}

/// Imports lines of adult Texans, and returns the report.
async fn import_lines(lines: impl IntoIterator<Item = Value>) -> Value {
    let mut lines: Vec<_> = lines.into_iter().collect();
    for line in &mut lines {
        line["home"] = json!("US-TX");
        line["age_band"] = json!("18+");
    }
    let staff = staff_client("US-TX", "import", "us").await;
    expect(&staff, "POST /v1/import/events", lines.into()).await
}

#[tokio::test]
async fn a_tool_s_ids_that_are_a_shuffle_of_the_shop_s_join_nobody() {
    let ids = ["aB3x", "Ab3x", "ab3x", "90417"];
    let users = create_texans(ids).await;
    users[2].set_consent(json!({"consent": "refused"})).await;
    let lines = ids.iter().zip(ids.iter().cycle().skip(1)).map(|(id, tool_id)| {
        json!({"person": id, "former": {"person": tool_id}, "consent": "granted", "id": id, "item": id, "kind": "like"})
    });
    for _night in 0..2 {
        assert_eq!(import_lines(lines.clone()).await["linked_ids"], 0);
    }
    assert_eq!(export(&users[2]).await["consent"]["consent"], "refused");
    erase(&users[0]).await;
    for (user, id) in users.iter().zip(ids).skip(1) {
        assert_eq!(list_items(&export(user).await), id);
    }
}

#[tokio::test]
async fn an_import_says_once_how_many_ids_it_links() {
    let like = |person, former| json!({"person": person, "former": former, "id": "1", "item": "a", "kind": "like"});
    import_lines(["Once@x", "90418,0"].map(|id| like(id, Value::Null))).await;
    let renames = [("once@x", "Once@x"), ("90418", "90418,0"), ("never@x", "Never@x")];
    let lines = renames.map(|(id, former)| like(id, json!({"person": former})));
    assert_eq!(import_lines(lines.clone()).await["linked_ids"], 2);
    assert_eq!(import_lines(lines).await["linked_ids"], 0);
}

#[tokio::test]
async fn a_guest_s_order_that_is_imported_after_the_login_joins_the_account_once() {
    let [account, guest] = create_texans(["late-import", "late-import-guest"]).await;
    guest.send_event("1", "like", "a").await;
    let order = json!({
        "person": "late-import-guest", "id": "2", "item": item_id("noir", 1), "kind": "purchase", "order": "late-import",
        "at": jiff::Timestamp::now().to_string(),
    });
    merge(&account, &guest).await;
    assert_eq!(import_lines([order.clone()]).await["linked"], 1);
    assert_eq!(import_lines([order]).await["duplicates"], 1);
    assert_eq!(export(&account).await["events"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn an_import_s_refusal_holds_after_an_erasure() {
    let [user] = create_texans(["objector"]).await;
    user.send_event("1", "view", "a").await;
    erase(&user).await;
    import_renamed("objector", "objector", "b", "refused").await;
    assert_eq!(export(&user).await["consent"]["consent"], "refused");
}

#[tokio::test]
async fn an_event_from_before_a_login_joins_the_account_which_also_sees_the_guest_s_later_ones() {
    let [account, guest] = create_users("late", "US-TX").await;
    guest.send_event("1", "like", "a").await;
    let late = date_like("b");
    merge(&account, &guest).await;
    assert_eq!(send(&guest, late.clone()).await.accepted, 1);
    assert_eq!(send(&guest, late).await.duplicates, 1);
    tokio::time::sleep(TOKEN_TICK).await;
    guest.send_event("2", "like", "c").await;
    assert_eq!(list_items(&export(&account).await), "a b c");
    assert_eq!(list_items(&export(&guest).await), "c");
}

#[tokio::test]
async fn an_event_from_before_a_move_follows_as_far_as_the_law_allows_and_else_stays() {
    let cluster = cluster().await;
    for (id, homes, holder) in
        [("late-texan", ["US-TX", "IN"], "in"), ("late-german", ["EU-DE", "IN"], "eu")]
    {
        let [old, new] = homes.map(|home| TestUser::new(cluster, id, home));
        old.set_consent(json!({"consent": "granted"})).await;
        let late = date_like("a");
        assert!(move_home(&new, json!({"from": homes[0]})).await.done);
        assert_eq!(send(&old, late).await.accepted, 1);
        await_holding(&new, holder, if holder == "in" { "granted a" } else { "none a" }).await;
        erase(&new).await;
        await_holding(&new, holder, "none").await;
    }
}

#[tokio::test]
async fn a_child_s_guest_loses_its_slice() {
    let [account, guest] = create_users("young-traveler", "US-CA").await;
    let guest = guest.with_age(AgeBand::Unknown);
    guest.set_consent(json!({"consent": "granted"})).await;
    stored_abroad(&guest, &build_like("a")).await;
    merge(&account.with_age(AgeBand::Twelve), &guest).await;
    await_holding(&guest, "eu", "none").await;
}

#[tokio::test]
async fn a_token_from_before_an_erasure_stores_neither_interests_nor_a_guest_s_events() {
    let [account, guest] = create_users("void", "US-TX").await;
    settle(&account, json!({"toggle": "on"})).await;
    let old_tab = account.client_at("us");
    tokio::time::sleep(TOKEN_TICK).await;
    erase(&account).await;
    guest.send_event("1", "view", "a").await;
    let interests = json!({"categories": ["noir"]});
    expect_refusal(&old_tab, "PUT /v1/me/interests", interests, 403, "erasure").await;
    assert_eq!(
        expect(&old_tab, MERGE, json!({"token": guest.mint_guest_token()})).await["events"],
        0
    );
}

#[tokio::test]
async fn the_switch_of_a_purpose_stops_only_its_lists_and_outlasts_a_move_and_an_erasure() {
    let cluster = cluster().await;
    let [old, new] = ["US-TX", "IN"].map(|home| TestUser::new(cluster, "no-ads", home));
    settle(&old, json!({"consent": "granted"})).await;
    let client = old.client_at("us");
    let is_profiled = async |purpose: &str| {
        let request = json!({"limit": 1, "purpose": purpose, "local_hour": 12});
        let list = expect(&client, "POST /v1/recommendations", request).await;
        list["decision"]["profile_source"] == "home"
    };
    assert!(is_profiled("advertising").await);
    let change = json!({"purposes": {"advertising": "off"}});
    let revision = old.set_consent(change).await.revision.unwrap();
    cluster.await_revision(&cluster.node_names_in("us"), &revision).await;
    assert_eq!([is_profiled("advertising").await, is_profiled("feed").await], [false, true]);
    let wrong = json!({"purposes": {"notification": "no"}});
    expect_refusal(&client, "PUT /v1/me/consent", wrong, 400, "purposes.notification").await;
    move_home(&new, json!({"from": "US"})).await;
    erase(&new).await;
    assert_eq!(export(&new).await["consent"]["purposes"]["advertising"], "off");
}

#[tokio::test]
async fn a_block_follows_a_respelled_id_before_and_after_their_link() {
    let [former, new] = create_texans(["Block@x.com", "block@x.com"]).await;
    former.send_event("1", "block", "a").await;
    former.send_event("2", "dislike", "b").await;
    import_renamed("Block@x.com", "block@x.com", "seen", "none").await;
    former.send_event("3", "block", "c").await;
    new.send_event("4", "block", "d").await;
    new.send_event("5", "unblock", "a").await;
    for user in [former, new] {
        let mut blocked = user.export().await.unwrap().blocked;
        blocked.sort();
        assert_eq!(blocked, ["b", "c", "d"]);
    }
}

#[tokio::test]
async fn an_erasure_ends_the_consent_of_a_spelling_that_is_linked_later() {
    let [former, new] = create_texans(["Gone@x.de", "gone@x.de"]).await;
    import_renamed("Gone@x.de", "Gone@x.de", "a", "granted").await;
    erase(&new).await;
    import_renamed("Gone@x.de", "gone@x.de", "b", "granted").await;
    import_renamed("Gone@x.de", "Gone@x.de", "c", "granted").await;
    let left = former.export().await.unwrap();
    assert_eq!(left.consent.unwrap().consent, "none");
    assert!(left.events.iter().all(|event| event.item != "a"));
}

#[tokio::test]
async fn a_child_s_guest_loses_its_impressions() {
    let [account, guest] = create_users("young-viewer", "US-TX").await;
    let guest = guest.with_age(AgeBand::Unknown);
    guest.send_event("1", "impression", "a").await;
    assert_eq!(list_items(&export(&guest).await), "a");
    let account = account.with_age(AgeBand::Twelve);
    merge(&account, &guest).await;
    assert_eq!(list_items(&export(&account).await), "");
}
