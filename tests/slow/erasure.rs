//! An erasure reaches `done`, and the bytes on disk bear it out.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use bailiwick_core::ids::GroupId;
use bailiwick_net::TrustBundle;
use bailiwick_node_users::crypto::{DomainSecret, PersonId, SecretKey, UserKey};
use bailiwick_proto::store::WrappedKey;
use bailiwick_proto::v1;
use bailiwick_tests::cluster::{Cluster, ClusterMode, PATIENT_ROUTERS};
use bailiwick_tests::person::TestUser;
use bailiwick_tests::wait::eventually;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message as _;
use ring::signature::{ED25519, UnparsedPublicKey};
use serde_json::{Value, json};

use crate::BINARY;

const LONG: Duration = Duration::from_secs(120);
const USERS_GROUPS: u16 = 2;

/// Returns each file under `dir` that holds `word`, with the bytes after it.
fn search_files(dir: &Path, word: &[u8]) -> Vec<(PathBuf, Vec<u8>)> {
    let search = |path: PathBuf| match fs::read(&path) {
        Ok(bytes) => {
            let at = bytes.windows(word.len()).position(|it| it[0] == word[0] && it == word);
            at.map(|at| (path, bytes[at + word.len()..].to_vec())).into_iter().collect::<Vec<_>>()
        }
        Err(_) => search_files(&path, word),
    };
    fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .flat_map(|entry| search(entry.path()))
        .collect()
}

fn read_secret(cluster: &Cluster) -> DomainSecret {
    let secret = fs::read(cluster.layout().pki_dir().join("eu/keys/row.key")).unwrap();
    DomainSecret::new(&SecretKey::new(secret.try_into().unwrap()))
}

fn derive_key(secret: &DomainSecret, subject: &str) -> UserKey {
    let home = &"eu".parse().unwrap();
    let issuer = &"bailiwick-dev".parse().unwrap();
    secret.user_key(PersonId { issuer, subject: &subject.parse().unwrap(), home }, home)
}

/// Lists the files of the snapshots that the backup has of a user's group.
fn list_snapshot_files(cluster: &Cluster, backup: &Path, subject: &str) -> Vec<PathBuf> {
    let secret = read_secret(cluster);
    let user = derive_key(&secret, subject);
    let number = secret.slot_of(&user).get() % USERS_GROUPS;
    let group = GroupId::Users { domain: "eu".parse().unwrap(), number };
    let chains = fs::read_dir(backup.join(format!("eu/{group}"))).unwrap().flatten();
    let parts = chains.flat_map(|chain| fs::read_dir(chain.path().join("snapshot"))).flatten();
    parts.flatten().map(|part| part.path()).collect()
}

/// Finds a user's wrapped key in the log. In a command, it follows the key of the user's rows.
fn find_wrapped_key(cluster: &Cluster, user: &UserKey) -> Vec<u8> {
    let found =
        search_files(&cluster.state_dir(), &[&[0x0a, 32], &user.as_bytes()[..], &[0x12]].concat());
    WrappedKey::decode_length_delimited(&found[0].1[..]).unwrap().sealed
}

fn operate(cluster: &Cluster, arguments: &str) -> Result<String, String> {
    let mut command = Command::new(BINARY);
    command.args(arguments.split(' ')).args(["--dir"]).arg(cluster.layout().pki_dir());
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// Checks a signature with the domain's public key, and returns what it signs.
fn verify(cluster: &Cluster, signature: &str) -> Value {
    let bundle = TrustBundle::load(&cluster.layout().trust_dir()).unwrap();
    let key = bundle.domains[&"eu".parse::<bailiwick_core::ids::DomainId>().unwrap()].receipt_key;
    let (input, signature) = signature.rsplit_once('.').unwrap();
    let decode = |text| URL_SAFE_NO_PAD.decode(text).unwrap();
    UnparsedPublicKey::new(&ED25519, key).verify(input.as_bytes(), &decode(signature)).unwrap();
    serde_json::from_slice::<Value>(&decode(input.split_once('.').unwrap().1)).unwrap()["erasure"]
        .take()
}

#[tokio::test]
async fn after_done_no_file_and_no_backup_has_the_key_despite_kills_and_a_member_that_was_away() {
    let scratch = tempfile::tempdir().unwrap();
    let [state, backup, restored] =
        ["state", "backup", "restored"].map(|name| scratch.path().join(name));
    let settings = [
        ("BAILIWICK_NODE_STORAGE__BACKUP", backup.to_str().unwrap()),
        ("BAILIWICK_NODE_STORAGE__BACKUP_DAYS", "0"),
        ("BAILIWICK_NODE_STORAGE__BACKUP_SECONDS", "2"),
        PATIENT_ROUTERS,
    ];
    let cluster =
        Cluster::start_with_state(Path::new(BINARY), ClusterMode::ManyProcesses, &state, &settings);
    let [anna, bert] = ["anna", "bert"].map(|name| TestUser::new(&cluster, name, "EU-DE"));
    for user in [&anna, &bert] {
        user.set_consent(json!({"consent": "granted"})).await;
        user.send_event("1", "like", "a").await;
    }
    let [erased, kept] = ["anna", "bert"]
        .map(|name| find_wrapped_key(&cluster, &derive_key(&read_secret(&cluster), name)));
    let run = async |arguments| {
        eventually(arguments, LONG, || async { operate(&cluster, arguments) }).await.0
    };
    run("backup now --domain eu").await;
    let old_snapshots = list_snapshot_files(&cluster, &backup, "anna");
    assert!(!old_snapshots.is_empty());
    anna.send_event("2", "like", "b").await;

    let nodes = cluster.node_names_in("eu");
    cluster.kill_node(&nodes[2]).await;
    let client = anna.client_at("eu");
    let (receipt, _): (v1::ErasureReceipt, _) = eventually("the erasure", LONG, || async {
        let answer = client.send(http::Method::DELETE, "/v1/me", bytes::Bytes::new()).await;
        serde_json::from_slice(&answer.map_err(|error| error.to_string())?.body)
            .ok()
            .filter(|receipt: &v1::ErasureReceipt| !receipt.id.is_empty())
            .ok_or("no leader yet".to_owned())
    })
    .await;
    assert_eq!(verify(&cluster, &receipt.signature.unwrap())["id"], receipt.id);
    let path = format!("/v1/erasures/{}", receipt.id);
    let report = async || client.get::<v1::Erasure>(&path).await.map_err(|error| error.to_string());
    assert!(operate(&cluster, "cluster compact --domain eu").unwrap_err().contains(&nodes[2]));
    assert!(!eventually("the report", LONG, &report).await.0.done, "a member is away");
    assert!(!search_files(&state, &erased).is_empty());

    cluster.restart_node(&nodes[2]);
    cluster.wait_until_ready(&nodes[2]).await;
    cluster.kill_node(&nodes[0]).await;
    cluster.restart_node(&nodes[0]);
    cluster.wait_until_ready(&nodes[0]).await;
    run("cluster compact --domain eu").await;
    let (done, _) = eventually("done", LONG, || async {
        report()
            .await
            .and_then(|found| if found.done { Ok(found) } else { Err(format!("{found:?}")) })
    })
    .await;
    assert_eq!(old_snapshots.iter().find(|file| file.exists()), None);
    assert_eq!(verify(&cluster, &done.signature.unwrap())["done"], true);
    assert_eq!(
        search_files(scratch.path(), &erased).into_iter().map(|it| it.0).collect::<Vec<_>>(),
        [""; 0].map(PathBuf::from)
    );
    assert!(search_files(&state, &kept).len() >= nodes.len());

    // After a rewrite, each group begins a chain and then deletes its last one. `done` waits only for those with the key.
    eventually("one chain for each of the four groups", LONG, || async {
        let list = operate(&cluster, "backup list --domain eu")?;
        if list.matches("a snapshot").count() == 4 { Ok(()) } else { Err(list) }
    })
    .await;
    // A running node could delete the chain that the restore reads.
    for node in &nodes {
        cluster.kill_node(node).await;
    }
    // The backup is sealed, so its chain is searched as a restore opens it.
    let mut restore = Command::new(BINARY);
    restore
        .args(["restore", "--config"])
        .arg(cluster.layout().node_dir(&nodes[0]).join("node.toml"));
    let output = restore.envs(settings).env("BAILIWICK_NODE_DATA_DIR", &restored).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!([&erased, &kept].map(|key| search_files(&restored, key).len()), [0, 1]);
}

#[tokio::test]
async fn an_erasure_waits_for_the_files_of_the_domain_that_had_a_slice() {
    let cluster = Cluster::start(BINARY, ClusterMode::SingleProcess);
    let joe = TestUser::new(&cluster, "joe", "US-CA");
    joe.set_consent(json!({"consent": "granted"})).await;
    eventually("a slice in Germany", LONG, || async {
        let answer =
            joe.send_events("eu", &json!([{"id": "1", "kind": "like", "item": "a"}])).await?;
        String::from_utf8_lossy(&answer.body).find("linked@eu").ok_or(format!("{answer:?}"))
    })
    .await;
    let secret = read_secret(&cluster);
    let slice = secret.slice_key(&derive_key(&secret, "joe"), &"us".parse().unwrap());
    let key = find_wrapped_key(&cluster, &slice);
    let client = joe.client_at("us");
    let receipt = client.send(http::Method::DELETE, "/v1/me", bytes::Bytes::new()).await.unwrap();
    let report_with = async |is_wanted: fn(&v1::Erasure) -> bool| {
        let look = || async {
            let path = receipt.headers["location"].to_str().unwrap();
            let found = client.get::<v1::Erasure>(path).await.map_err(|error| error.to_string())?;
            if is_wanted(&found) { Ok(found) } else { Err(format!("{found:?}")) }
        };
        eventually("the report", LONG, look).await.0
    };
    report_with(|found| found.slices.iter().all(|slice| slice.done)).await;
    operate(&cluster, "cluster compact --domain us").unwrap();
    assert!(!report_with(|_| true).await.done);
    operate(&cluster, "cluster compact").unwrap();
    report_with(|found| found.done).await;
    assert_eq!(search_files(&cluster.state_dir(), &key).len(), 0);
}
