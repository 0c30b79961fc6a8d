//! The commands of operators against a router with `[tls]`, whose certificate no system trusts.

use std::fs;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_tests::catalog::{self, item_id};
use bailiwick_tests::cluster::{Cluster, ClusterMode, PATIENT_ROUTERS};
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::BINARY;

/// Starts a second router of `us` with TLS, and returns its address. It ends when the child is dropped.
fn start_tls_router(cluster: &Cluster) -> (Child, String) {
    let dir = cluster.state_dir();
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    fs::write(dir.join("public.pem"), issued.cert.pem()).unwrap();
    let key = issued.signing_key.serialize_pem();
    bailiwick_base::secret::create(&dir.join("public.key"), key.as_bytes()).unwrap();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut router = Command::new(BINARY);
    router.args(["router", "--with-parent", "--config"]);
    router.arg(cluster.layout().router_dir("us").join("router.toml"));
    router.env(PATIENT_ROUTERS.0, PATIENT_ROUTERS.1);
    router.env("BAILIWICK_ROUTER_LISTEN", address.to_string());
    router.env("BAILIWICK_ROUTER_ADMIN_LISTEN", "127.0.0.1:0");
    router.env("BAILIWICK_ROUTER_TLS__CERTIFICATE", dir.join("public.pem"));
    router.env("BAILIWICK_ROUTER_TLS__KEY", dir.join("public.key"));
    let child = router.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    (child, format!("https://localhost:{}", address.port()))
}

#[tokio::test]
async fn learn_bench_and_policy_reach_a_router_with_tls() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    catalog::load(&cluster).await;
    // The random row key holds items back for tests. Enough must remain above the floor, whichever it picks.
    for number in 0..40 {
        let like = |at: usize| json!({"id": format!("{at}"), "kind": "like", "item": item_id("drama", (number + at) % 10)});
        let user = TestUser::new(&cluster, &format!("user-{number}"), "US-CA");
        assert_eq!(user.store_events(&(0..6).map(like).collect()).await.status, 200);
    }
    let operator = TokenArgs {
        scope: "cluster:admin policy:read".into(),
        ..cluster.token_args("operator", "US-CA")
    };
    fs::write(cluster.state_dir().join("token"), cluster.mint_token(&operator)).unwrap();
    let (_router, address) = start_tls_router(&cluster);
    let run = |line: &str| -> Result<Value, String> {
        let mut command = Command::new(BINARY);
        command.args(line.split(' ')).args(["--json", "--router", &address]);
        let done = command.current_dir(cluster.state_dir()).output().unwrap();
        let stderr = String::from_utf8_lossy(&done.stderr).into_owned();
        if !done.status.success() {
            return Err(stderr);
        }
        serde_json::from_slice(&done.stdout).map_err(|_| stderr)
    };
    let trusted = "--ca-file public.pem --token-file token";
    let law = || async { run(&format!("policy status {trusted}")) };
    eventually("the router is ready", Duration::from_secs(60), law).await;

    let distrust = run("learn status --token-file token").unwrap_err();
    assert!(distrust.contains("name the CA with --ca-file"), "{distrust}");
    for over in ["http", "grpc"] {
        let load = "--home US-CA --people 2 --rate 10 --duration 1";
        let report = run(&format!(
            "bench --ca-file public.pem --key tokens/signing.pem {load} --over {over}"
        ))
        .unwrap();
        assert_eq!(report["load"]["answered"], 10, "{report}");
    }
    let learned = run(&format!("learn --rounds 10 --dimensions 8 {trusted}")).unwrap();
    assert_eq!(learned["run"]["phase"], "done", "{learned}");
}
