//! A shop brings its catalog and its past orders into a real cluster.

use std::process::Command;
use std::time::{Duration, SystemTime};

use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::{TestUser, item_ids, recommend_request};
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::BINARY;

const PRODUCTS: &str = include_str!("../../crates/import/tests/files/products_export.csv");
const ORDERS: &str = "\
Order no.;Customer;SKU;Product name;Country;State;Consent;Date
1;anna;WT-MOSS;Throw;Germany;;granted;YESTERDAY
1;;MUG/1;Mug;;;;
2;bert;BC-S;Candle;DEU;;;YESTERDAY
3;cleo;00417;Stool;US;California;;YESTERDAY
4;dora;BC-L;Candle;fr;;granted;YESTERDAY
5;anna;BC-L;Candle;DE;;granted;14.03.2001
6;;BC-L;Candle;DE;;;YESTERDAY
;;BC-L;Candle;DE;;;YESTERDAY
";

/// Imports a text, and returns the summary or the error.
pub fn import(cluster: &Cluster, text: &str, args: &[&str]) -> Result<Value, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let mut command = Command::new(BINARY);
    command
        .arg("import")
        .args(args)
        .arg(file.path())
        .args(["--json", "--dir"])
        .arg(cluster.state_dir());
    let output = command.output().unwrap();
    if output.status.success() {
        Ok(serde_json::from_slice(&output.stdout).unwrap())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

fn list_fates(summary: &Value) -> [u64; 4] {
    ["linked", "counted", "duplicates", "left_out"].map(|fate| summary[fate].as_u64().unwrap())
}

async fn expect_history(user: &TestUser<'_>, expected: &[&str]) {
    eventually("the history", Duration::from_secs(10), || async {
        let mut items: Vec<String> =
            user.export().await?.events.into_iter().map(|event| event.item).collect();
        items.sort();
        if items == expected { Ok(()) } else { Err(format!("{items:?}")) }
    })
    .await;
}

#[tokio::test]
async fn past_orders_are_stored_as_each_law_allows() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    let people = [("anna", "EU-DE"), ("bert", "EU-DE"), ("cleo", "US-CA"), ("dora", "EU-FR")];
    let [anna, bert, cleo, dora] = people.map(|(name, home)| TestUser::new(&cluster, name, home));
    dora.set_consent(json!({"consent": "refused"})).await;
    assert_eq!(import(&cluster, PRODUCTS, &["items"]).unwrap()["upserted"], 4);
    assert!(
        import(&cluster, "user,item\nanna,a\n", &["events"]).unwrap_err().contains("add --home")
    );

    let yesterday = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - 86_400;
    let orders = ORDERS.replace("YESTERDAY", &yesterday.to_string());
    let first = import(&cluster, &orders, &["events", "--age", "18+"]).unwrap();
    assert_eq!(list_fates(&first), [3, 4, 0, 0], "{first}");
    assert_eq!(first["reported"][0]["line"], 9);
    assert!(first["notes"].to_string().contains("in no catalog"), "{first}");

    let second = import(&cluster, &orders, &["events", "--age", "18+", "--add-items"]).unwrap();
    assert_eq!(list_fates(&second), [0, 0, 7, 0], "{second}");
    assert_eq!(second["notes"][2], "Items added to the catalog: 1");

    let trip = "user,item,country\ngerda,oak-stool,Germany\ngerda,wool-throw,United States\nfred,oak-stool,US\n";
    let third = import(&cluster, trip, &["events", "--age", "18+"]).unwrap();
    assert_eq!(list_fates(&third), [1, 0, 0, 2], "{third}");
    assert!(third["reported"].to_string().contains("homes in several domains"), "{third}");

    expect_history(&anna, &["MUG/1", "wool-throw"]).await;
    expect_history(&cleo, &["oak-stool"]).await;
    expect_history(&bert, &[]).await;
    expect_history(&dora, &[]).await;
    let slate = anna.recommend("eu", &recommend_request(5)).await;
    let items = item_ids(&slate);
    assert!(items.contains(&"oak-stool") && !items.contains(&"spring-lamp"), "{items:?}");
}
