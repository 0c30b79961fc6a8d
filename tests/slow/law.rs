//! Staff change the law of a real cluster by the command line, and the users' answers follow.

use std::fs;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use bailiwick_cli_client::dev::TokenArgs;
use bailiwick_proto::v1;
use bailiwick_tests::catalog;
use bailiwick_tests::cluster::{Cluster, ClusterMode, PATIENT_NODES, PATIENT_ROUTERS};
use bailiwick_tests::person::{TestUser, recommend_request};
use bailiwick_tests::wait::eventually;
use serde_json::{Value, json};

use crate::BINARY;

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const GROUNDS: &str = "--reason repealed --citation §2";
const STRICTER_RULE: &str = "[[rules]]\nat_most = 'explicit_only'\ncite = '§ 1'\nstatus = 'firm'\n";

/// A cluster, and the folder in which its staff run their commands.
struct StaffDesk {
    cluster: Cluster,
    folder: tempfile::TempDir,
}

impl StaffDesk {
    fn run_command(&self, line: &str) -> Output {
        Command::new(BINARY)
            .arg("policy")
            .args(line.split(' '))
            .current_dir(&self.folder)
            .output()
            .unwrap()
    }

    fn run_json(&self, line: &str) -> Value {
        let output = self.run_command(&format!("{line} --json"));
        assert!(output.status.success(), "{line}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    fn assert_says(&self, line: &str, code: i32, message: &str) {
        let Output { status, stdout, stderr } = self.run_command(line);
        let text = String::from_utf8([stdout, stderr].concat()).unwrap();
        assert!(status.code() == Some(code) && text.contains(message), "{line}: {status}: {text}");
    }

    /// Returns the short id of a new draft of Ada.
    fn begin_draft(&self, line: &str) -> String {
        self.run_json(&format!("{line} --as ada"))["id"].as_str().unwrap()[..12].to_owned()
    }

    fn write_file(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.folder.path().join(name), content).unwrap();
    }

    fn user(&self) -> TestUser<'_> {
        TestUser::new(&self.cluster, "lena", "EU-DE")
    }

    /// Asks without waiting: once a change is active, no node answers by the law before.
    async fn assert_variant(&self, variant: &str) {
        for edge in ["eu", "eu", "eu", "us"] {
            let answer = self.user().recommend(edge, &recommend_request(5)).await;
            assert_eq!(answer.decision.unwrap().variant, variant, "at {edge}");
        }
    }

    /// Runs a command that ends when all nodes heed its change.
    fn measure_spreading(&self, what: &str, line: &str) -> Value {
        let before = self.run_json("status")["position"].as_u64();
        let began = Instant::now();
        let change = self.run_json(line);
        println!("{what} reached all nine nodes {:.2?} after the command's start", began.elapsed());
        assert_eq!(change["state"], "active");
        let status = self.run_json("status");
        let nodes = status["nodes"].as_array().unwrap();
        assert_eq!(nodes.iter().filter(|node| node["position"].as_u64() > before).count(), 9);
        change
    }

    async fn pass_loosening(&self, line: &str) {
        self.assert_says(&format!("{line} --as ada"), 1, "needs a reason");
        let id = self.begin_draft(&format!("{line} {GROUNDS}"));
        self.run_json(&format!("submit {id} --as ada"));
        self.run_json(&format!("approve {id} --yes --as ben"));
        self.assert_says(&format!("approve {id} --yes --as ben"), 4, "already");
        self.assert_says(&format!("activate {id} --as ada"), 4, "1 of 2");
        self.run_json(&format!("approve {id} --yes --as cleo"));
        assert_eq!(self.run_json(&format!("activate {id} --as ada"))["state"], "scheduled");
        let has_started = || async {
            let draft = self.run_json(&format!("status {id}"));
            (draft["state"] == "active").ok_or(draft.to_string())
        };
        eventually("the start", WAIT_TIMEOUT, has_started).await;
    }
}

fn write_germany(version: u32, rule: &str) -> String {
    let shipped = include_str!("../../deploy/policies/EU-DE.toml");
    (shipped.replace("version = 2", &format!("version = {version}")) + rule).replace('\n', "\r\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn staff_change_the_law_by_command_line() {
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join(".bailiwick");
    let settings = [("BAILIWICK_DEV_POLICY_WAIT", "2"), PATIENT_NODES, PATIENT_ROUTERS];
    let cluster =
        Cluster::start_with_state(BINARY.as_ref(), ClusterMode::SingleProcess, &state, &settings);
    let desk = StaffDesk { cluster, folder };
    desk.assert_says("key list", 0, "cleo");
    catalog::load(&desk.cluster).await;
    let consent = desk.user().set_consent(json!({"consent": "granted"})).await;
    desk.cluster
        .await_revision(&desk.cluster.node_names_in("eu"), &consent.revision.unwrap())
        .await;
    desk.assert_variant("profile_std").await;
    tighten(&desk).await;
    loosen_and_withdraw(&desk).await;
    suspend_and_lift(&desk).await;
    host_and_lose_a_pack(&desk).await;
    shorten_a_time(&desk).await;
    refuse_without_right(&desk);
    refuse_bad_files(&desk);
    desk.assert_says("log", 0, "ben approved EU-DE version 3");
    let replay = crate::audit::run_audit(&desk.cluster, &["replay"]);
    assert_eq!(replay["ok"], true, "each decision follows from the law of its time: {replay}");
}

/// Ada writes 18 for 180.
async fn shorten_a_time(desk: &StaffDesk) {
    let user = TestUser::new(&desk.cluster, "buyer", "EU-DE");
    user.set_consent(json!({"consent": "granted"})).await;
    let at = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(60 * 24);
    user.store_events(&json!([{"id": "1", "kind": "like", "item": "a", "at": at.to_string()}]))
        .await;
    user.await_replicas().await;
    let count_after_compact = || async {
        let compact = Command::new(BINARY)
            .args(["cluster", "compact", "--domain", "eu"])
            .current_dir(&desk.folder)
            .output();
        assert!(compact.as_ref().unwrap().status.success(), "{compact:?}");
        user.export().await.unwrap().events.len()
    };
    let slip =
        format!("{STRICTER_RULE}[[limits]]\nevents_days = 18\ncite = '§ 1'\nstatus = 'firm'\n");
    desk.write_file("slip.toml", write_germany(90, &slip));
    let id = desk.begin_draft("draft slip.toml");
    desk.run_json(&format!("submit {id} --as ada"));
    desk.assert_says(
        &format!("approve {id} --yes --as ben"),
        0,
        "1 events and 0 unused profiles would expire",
    );
    desk.run_json(&format!("activate {id} --as ada"));
    assert_eq!(count_after_compact().await, 1);
    desk.assert_says(&format!("approve {id} --yes --as cleo"), 0, "would expire");
    let has_expired =
        || async { (count_after_compact().await == 0).ok_or("it is kept".to_owned()) };
    eventually("the review has reached the leader", WAIT_TIMEOUT, has_expired).await;
}

async fn tighten(desk: &StaffDesk) {
    desk.write_file("strict.toml", format!("\u{feff}{}", write_germany(3, STRICTER_RULE)));
    let id = desk.begin_draft("draft strict.toml");
    // Lena's four decisions show only among those of twenty users.
    for number in 1..20 {
        assert_eq!(desk.run_json(&format!("effect {id}"))["changed_decisions"], json!([]));
        let other = TestUser::new(&desk.cluster, &format!("other-{number}"), "EU-DE");
        let receipt = other.set_consent(json!({"consent": "granted"})).await.receipt;
        other.recommend("eu", &v1::RecommendRequest { receipt, ..recommend_request(5) }).await;
    }
    let counted =
        json!([{"place": "EU-DE", "before": "profile_std", "after": "explicit_only", "count": 23}]);
    let has_counts = || async {
        let effect = desk.run_json(&format!("effect {id}"));
        assert_ne!(effect["changed_cases"], json!([]));
        (effect["changed_decisions"] == counted).ok_or(effect["changed_decisions"].to_string())
    };
    eventually("the logged decisions", WAIT_TIMEOUT, has_counts).await;
    for (step, code, message) in [
        ("approve --yes --as ben", 4, "needs `submitted`"),
        ("submit", 2, "--as ada"),
        ("submit --as ben", 3, "only the author"),
        ("submit --as ada", 0, "policy approve"),
        ("activate --as ada", 4, "0 of 1"),
        ("approve --yes --as ada", 3, "another person"),
        ("approve --as ben", 2, "+ at_most = 'explicit_only'"),
        ("approve --yes --as ben", 0, "policy activate"),
    ] {
        desk.assert_says(&format!("{step} {id}"), code, message);
    }
    desk.assert_variant("profile_std").await;
    desk.measure_spreading("an activation", &format!("activate {id} --as ada"));
    desk.assert_variant("explicit_only").await;
    desk.assert_says(&format!("discard {id} --as ada"), 4, "active");
    assert!(desk.run_json(&format!("approve {id} --yes --as cleo"))["review_due"].is_null());
}

async fn loosen_and_withdraw(desk: &StaffDesk) {
    let text = format!("\u{feff}{}", write_germany(4, ""));
    desk.write_file("lax.toml", text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    desk.pass_loosening("draft lax.toml").await;
    desk.assert_variant("profile_std").await;
    let id = desk.begin_draft("withdraw EU-DE 4");
    for step in [
        "submit --as ada",
        "approve --yes --as ben",
        "activate --as ben",
        "approve --yes --as cleo",
    ] {
        desk.run_json(&format!("{step} {id}"));
    }
    desk.assert_variant("explicit_only").await;
}

async fn suspend_and_lift(desk: &StaffDesk) {
    let line = "suspend profiling --place EU-DE --reason incident";
    desk.assert_says(&format!("{line} --as dan"), 3, "belongs to domain eu");
    let suspension = desk.measure_spreading("a suspension", &format!("{line} --as cleo"));
    desk.assert_variant("contextual").await;
    desk.assert_says("status", 0, "no profiling in EU-DE (cleo");
    desk.pass_loosening(&format!("draft --lift {:.12}", suspension["id"].as_str().unwrap())).await;
    desk.assert_variant("explicit_only").await;
}

async fn host_and_lose_a_pack(desk: &StaffDesk) {
    desk.assert_says(&format!("draft --host CN {GROUNDS} --as ada"), 1, "no transfer to eu");
    desk.pass_loosening("draft --host JP").await;
    let user = TestUser::new(&desk.cluster, "yuki", "JP");
    let put = "/v1/me/consent";
    let client = user.client_at("eu");
    let [grant, refuse] = ["granted", "refused"].map(|word| json!({"consent": word}));
    let is_hosted =
        || async { client.put::<_, v1::Consent>(put, &grant).await.map_err(|why| why.to_string()) };
    eventually("the router knows the host", WAIT_TIMEOUT, is_hosted).await;
    let status = desk.run_json("status");
    let versions = status["packs"].as_array().unwrap().iter().filter(|own| own["pack"] == "JP");
    for version in versions {
        desk.pass_loosening(&format!("withdraw JP {}", version["version"])).await;
    }
    assert!(client.put::<_, v1::Consent>(put, &grant).await.is_err());
    client.put::<_, v1::Consent>(put, &refuse).await.unwrap();
    let export: v1::ExportResponse = client.get("/v1/me/export").await.unwrap();
    let choices = export.consent.unwrap();
    assert_eq!(choices.consent, "refused");
    assert!(choices.refusals_only());
    let erased = client.send(http::Method::DELETE, "/v1/me", bytes::Bytes::new()).await.unwrap();
    assert_eq!(erased.status, 202);
}

/// Zoe is none of the made-up staff. She names router, token and key, as in production.
fn refuse_without_right(desk: &StaffDesk) {
    let write_token = |scope: &str| {
        let args = TokenArgs { scope: scope.into(), ..desk.cluster.token_args("zoe", "EU-DE") };
        desk.write_file("token", desk.cluster.mint_token(&args));
    };
    let made = desk.run_json("key new zoe.key --person zoe");
    let key = made["key"].as_str().unwrap();
    let router = desk.cluster.router_url("eu");
    desk.assert_says("key show zoe.key", 0, key);
    let zoe = format!("--router {router} --token-file token --key zoe.key --dir nowhere");
    let claim = format!("draft --claim MX {GROUNDS} {zoe}");
    write_token("policy:read");
    desk.assert_says(&claim, 3, "policy:write");
    write_token("policy:read policy:write");
    desk.assert_says(&claim, 3, "not one of this domain's");
    desk.run_json(&format!("key add {key} --person zoe --roles author --as ada"));
    desk.assert_says(&format!("key add {key} --person twin {zoe}"), 3, "lacks the role `keys`");
    let draft = desk.run_json(&claim);
    desk.assert_says(&format!("discard {} {zoe}", draft["id"].as_str().unwrap()), 0, "discarded");
    desk.run_json(&format!("key revoke {key} --as ada"));
    desk.assert_says(&claim, 3, "revoked");
}

fn refuse_bad_files(desk: &StaffDesk) {
    for (text, person, code, message) in [
        (write_germany(9, STRICTER_RULE), "dan", 3, "belongs to domain eu"),
        (write_germany(4, STRICTER_RULE), "ada", 4, "higher number"),
        (write_germany(9, "colour = 1"), "ada", 1, "bad.toml:10:"),
        ("#".repeat(10 << 20), "ada", 1, "shorten it"),
    ] {
        desk.write_file("bad.toml", text);
        desk.assert_says(&format!("draft bad.toml --as {person}"), code, message);
    }
}
