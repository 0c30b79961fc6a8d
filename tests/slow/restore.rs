//! A cluster comes back from a backup that lacks its last erasure.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bailiwick_proto::v1;
use bailiwick_tests::cluster::Cluster;
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::eventually;
use bytes::Bytes;
use http::Method;
use serde_json::json;

use crate::BINARY;
use crate::audit::run_audit;
use crate::import::import;

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs an operator's command, and returns the last line that it prints.
fn operate(cluster: &Cluster, arguments: &str) -> Result<String, String> {
    let output = Command::new(BINARY)
        .args(arguments.split(' '))
        .arg("--dir")
        .arg(cluster.state_dir())
        .output()
        .unwrap();
    let last_line = String::from_utf8_lossy(&output.stdout).lines().last().map(str::to_owned);
    output.status.success().then(|| last_line.unwrap_or_default()).ok_or(format!("{output:?}"))
}

/// The command fails while a group elects its leader.
async fn back_up(cluster: &Cluster, domain: &str) {
    let message = format!("backup now --domain {domain}");
    eventually("the backup", WAIT_TIMEOUT, || async { operate(cluster, &message) }).await;
}

/// Copies a folder over another. A running node may rename its unfinished files meanwhile.
fn copy_folder(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().flatten() {
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &to.join(entry.file_name()))
        } else {
            drop(std::fs::copy(entry.path(), to.join(entry.file_name())))
        }
    }
}

async fn count_events_in_eu(user: &TestUser<'_>) -> usize {
    user.client_at("eu")
        .get::<v1::ExportResponse>("/v1/me/export/local")
        .await
        .unwrap()
        .events
        .len()
}

async fn wait_for_slice(user: &TestUser<'_>, id: &str) {
    let look = || async {
        let report: v1::Erasure = user
            .client_at("us")
            .get(&format!("/v1/erasures/{id}"))
            .await
            .map_err(|it| it.to_string())?;
        assert!(!report.slices[0].clean, "no file of eu was rewritten");
        report.slices[0].done.ok_or(format!("{:?}", report.slices))
    };
    eventually("eu has erased the slice", WAIT_TIMEOUT, look).await;
}

/// Five Germans buy a tent with gas, without consent.
fn import_baskets(cluster: &Cluster) {
    import(cluster, "id,title\ntent,Tent\ngas,Gas\n", &["items"]).unwrap();
    let at = jiff::Timestamp::now().as_second() - 60;
    let orders: Vec<_> =
        (0..5).map(|n| format!("{n},c{n},tent,{at}\n{n},c{n},gas,{at}\n")).collect();
    let file = format!("order,customer,item,date\n{}", orders.concat());
    import(cluster, &file, &["events", "--home", "DE", "--age", "18+"]).unwrap();
}

async fn wait_for_counts(cluster: &Cluster) {
    let together = json!({"row": "together", "context": {"item": "tent"}, "fill": false});
    let popular = json!({"row": "popular", "fill": false});
    for (request, reason) in [(together, "bought_with"), (popular, "popular")] {
        eventually("baskets and counters open", WAIT_TIMEOUT, || async {
            let answer = cluster.anonymous_client("eu").post("/v1/recommendations", &request).await;
            let answer: v1::RecommendResponse = answer.map_err(|it| it.to_string())?;
            let mut reasons = answer.items.iter().flat_map(|item| &item.why);
            reasons.any(|why| why.key.starts_with(reason)).ok_or(format!("{answer:?}"))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_keeps_a_revocation_and_its_lost_erasure_is_sent_again() {
    let [backup, early, logs] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let folder = backup.path().to_str().unwrap();
    let eu = backup.path().join("eu");
    let mut cluster = Cluster::start_with_flags(BINARY, &["--backup", folder]);
    let joe = TestUser::new(&cluster, "joe", "US-CA");
    let joe = joe
        .clone()
        .with_receipt(joe.set_consent(json!({"consent": "granted"})).await.receipt.as_ref());
    let send_like = || async {
        joe.send_events("eu", &json!([{"id": "1", "kind": "like", "item": "a"}])).await?;
        (count_events_in_eu(&joe).await == 1).ok_or("not yet".to_owned())
    };
    eventually("the slice has the like", WAIT_TIMEOUT, send_like).await;
    import_baskets(&cluster);
    let key = operate(&cluster, "key create shop --domain eu").unwrap();
    for domain in ["eu", "us", "in"] {
        back_up(&cluster, domain).await;
    }
    // The domain seals a decision whose file the backup will lack.
    copy_folder(&eu.join("decisions"), logs.path());
    joe.recommend("eu", &recommend_request(1)).await;
    assert_eq!(run_audit(&cluster, &["verify"])["ok"], true);
    back_up(&cluster, "eu").await;
    operate(&cluster, "key revoke shop").unwrap();
    copy_folder(&eu, early.path());
    let erased = joe.client_at("us").send(Method::DELETE, "/v1/me", Bytes::new()).await.unwrap();
    let receipt: v1::ErasureReceipt = serde_json::from_slice(&erased.body).unwrap();
    wait_for_slice(&joe, &receipt.id).await;
    back_up(&cluster, "us").await;
    cluster.stop();
    copy_folder(early.path(), &eu);
    copy_folder(logs.path(), &eu.join("decisions"));
    std::fs::write(eu.join("decisions/.DS_Store"), "").unwrap();
    std::fs::create_dir(eu.join("decisions/@eaDir")).unwrap();

    let cluster = Cluster::start_with_flags(BINARY, &["--restore", folder]);
    let backend = cluster.anonymous_client("eu").with_token(&key).unwrap();
    let refusal = backend.send(Method::POST, "/v1/recommendations", "{}".into()).await.unwrap();
    assert_eq!(refusal.status.as_u16(), 401);
    let joe = TestUser::new(&cluster, "joe", "US-CA");
    let is_erased =
        || async { (count_events_in_eu(&joe).await == 0).ok_or("the like is back".to_owned()) };
    eventually("the slice is erased, though nobody reads the report", WAIT_TIMEOUT, is_erased)
        .await;
    wait_for_slice(&joe, &receipt.id).await;
    let replay = run_audit(&cluster, &["replay"]);
    let europe = &replay["domains"][0];
    assert!(replay["ok"] == true && europe["lost_bytes"].as_u64() > Some(0), "{replay}");
    wait_for_counts(&cluster).await;
}
