//! An auditor checks nine real processes by the command line.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_tests::catalog;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::eventually;
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};

use crate::BINARY;

/// Runs `bailiwick audit`, and checks that its exit code says what its document says.
pub fn run_audit(cluster: &Cluster, arguments: &[&str]) -> Value {
    let mut command = Command::new(BINARY);
    let output = command
        .arg("audit")
        .args(arguments)
        .args(["--json", "--dir"])
        .arg(cluster.state_dir())
        .output()
        .unwrap();
    let found: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(output.status.code(), Some((found["ok"] == false).into()), "{found}");
    found
}

fn check_residency(cluster: &Cluster) {
    // The self-test has nine processes of its own. Each has two foreign persons, and each of them leaks in seven ways and by a second key.
    let planted = run_audit(cluster, &["residency", "--self-test"]);
    assert_eq!(
        (&planted["problems"], planted["hits"].as_array().unwrap().len()),
        (&json!([]), 9 * 2 * 8)
    );
    // As on a real cluster: one address, and a token for each domain.
    let tokens = ["IN", "EU-DE", "US-CA"].map(|home| {
        cluster.mint_token(&TokenArgs {
            scope: "cluster:admin".into(),
            ..cluster.token_args("audrey", home)
        })
    });
    let router = cluster.router_url("eu");
    let flags = tokens.iter().flat_map(|token| ["--token", token]);
    let clean = run_audit(
        cluster,
        &["residency", "--router", &router].into_iter().chain(flags).collect::<Vec<_>>(),
    );
    assert_eq!(
        (&clean["ok"], clean["nodes"].as_array().unwrap().len()),
        (&json!(true), 9),
        "{clean}"
    );
}

#[cfg(debug_assertions)]
#[test]
fn the_audit_finds_routers_that_lose_a_traveler_s_location() {
    use bailiwick_tests::cluster::{PATIENT_NODES, PATIENT_ROUTERS};

    let settings = [PATIENT_ROUTERS, PATIENT_NODES, ("BAILIWICK_MUTANT", "lose-location")];
    let cluster = Cluster::start_with_settings(BINARY, ClusterMode::SingleProcess, &settings);
    let verdict = run_audit(&cluster, &["residency"]);
    let hits = verdict["hits"].as_array().unwrap().iter().filter(|hit| hit["what"] == "location");
    let mut stores: Vec<_> = hits.map(|hit| hit["store"].as_str().unwrap()).collect();
    stores.sort_unstable();
    assert_eq!(
        (&verdict["ok"], stores),
        (&json!(false), vec!["linked@in", "linked@us"]),
        "{verdict}"
    );
}

/// Writes Germany's report, verifies the file, and returns the warnings.
fn sign_report(cluster: &Cluster, flags: &[&str]) -> String {
    let mut command = Command::new(BINARY);
    command.args(["audit", "report", "--place", "Germany", "--dir"]).arg(cluster.state_dir());
    let output = command.args(flags).output().unwrap();
    let file = cluster.state_dir().join("report.html");
    fs::write(&file, &output.stdout).unwrap();
    for (root, code) in [("pki/trust/eu.pem", 0), ("pki/trust/us.pem", 1)] {
        let mut command = Command::new(BINARY);
        command.args(["audit", "verify-report"]).arg(&file).arg("--root");
        let verdict = command.arg(cluster.state_dir().join(root)).output().unwrap();
        assert_eq!(verdict.status.code(), Some(code), "{verdict:?}");
    }
    String::from_utf8(output.stderr).unwrap()
}

/// Returns the longest file of decisions in Europe, and its node.
fn find_log(cluster: &Cluster) -> (PathBuf, String) {
    let files = cluster.node_names_in("eu").into_iter().flat_map(|node| {
        let files = fs::read_dir(cluster.layout().node_dir(&node).join("data/decisions")).unwrap();
        files.map(move |file| (file.unwrap().path(), node.clone()))
    });
    files.max_by_key(|(path, _)| path.metadata().unwrap().len()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn data_stay_home_and_no_node_can_change_its_past() {
    let cluster = Cluster::start(BINARY, ClusterMode::ManyProcesses);
    catalog::load(&cluster).await;
    check_residency(&cluster);

    for number in 0..30 {
        TestUser::new(&cluster, &format!("user-{number}"), "EU-DE")
            .recommend("eu", &recommend_request(3))
            .await;
    }
    let replay = run_audit(&cluster, &["replay"]);
    let europe = &replay["domains"][0];
    assert!(replay["ok"] == true && europe["replayed"].as_u64() > Some(30), "{replay}");

    assert_eq!(sign_report(&cluster, &[]), "");
    let reader = TokenArgs { scope: "audit:read".into(), ..cluster.token_args("audrey", "EU-DE") };
    let token = cluster.mint_token(&reader);
    let warnings =
        sign_report(&cluster, &["--router", &cluster.router_url("eu"), "--token", &token]);
    assert_eq!(warnings, "", "an officer's report is complete");

    let (path, node) = find_log(&cluster);
    let bytes = fs::read(&path).unwrap();
    let mut changed = bytes.clone();
    let name = path.file_name().unwrap().to_str().unwrap();
    changed[100] ^= 1;
    for (damaged, message) in [
        (Some(&changed[..]), "was changed"),
        (Some(&bytes[..100]), "are intact"),
        (None, "no node"),
    ] {
        damaged.map_or_else(|| fs::remove_file(&path), |bytes| fs::write(&path, bytes)).unwrap();
        let found = run_audit(&cluster, &["verify"])["domains"][0]["findings"].to_string();
        assert!(found.contains(message) && found.contains(name), "{found}");
    }
    assert!(sign_report(&cluster, &[]).contains("`log`. The log has faults"));
    fs::write(&path, bytes).unwrap();
    let erased = TestUser::new(&cluster, "user-0", "EU-DE").client_at("eu");
    assert!(erased.send(Method::DELETE, "/v1/me", Bytes::new()).await.unwrap().status.is_success());
    assert_eq!(run_audit(&cluster, &["replay"])["ok"], true, "an erasure changes no record");

    cluster.stop_node(&node).await;
    // A busy node may end before it has handed over its groups, and an audit needs their leaders.
    for group in ["users-eu-0", "users-eu-1"] {
        eventually(group, Duration::from_secs(60), || cluster.find_leader(group)).await;
    }
    let verdict = run_audit(&cluster, &["verify"]);
    assert_eq!(
        [&verdict["domains"][0]["missing_nodes"], &verdict["domains"][0]["findings"]],
        [&json!([node]), &json!([])]
    );
    let warnings = sign_report(&cluster, &[]);
    assert!(warnings.contains(&format!("could not be checked: {node}")), "{warnings}");
    let report = run_audit(&cluster, &["report", "--place", "Germany"]);
    assert_eq!(
        [&report["domains"][0]["silent_nodes"], &report["domains"][0]["variants"]],
        [&json!([node]), &json!([])]
    );
}
