//! Tests that no member of a users group stands outside its domain, and that no byte of the group leaves it. They try
//! foreign certificates, wrong configurations and forged messages, on real processes over real QUIC.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, GroupId, NodeId};
use bailiwick_net::pki::{self, CA_FILE, CA_KEY_FILE, CertificateLifetimes, TRUST_DIR};
use bailiwick_net::{CallError, ProcessIdentity, RpcMethod, RpcTarget};
use bailiwick_proto::export::GlobalGroupFrame;
use bailiwick_proto::peer::{HandoverRequest, Propose};
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::{ControlCommand, RegisterNode};
use bailiwick_proto::v1;
use bailiwick_tests::cluster::{Cluster, ClusterMode};
use bailiwick_tests::person::TestUser;
use bailiwick_tests::untrusted_peer::UntrustedPeer;
use bailiwick_tests::wait::eventually;
use prost::Message as _;
use serde_json::json;

use crate::BINARY;

const LONG: Duration = Duration::from_secs(120);

fn name(text: &str) -> NodeId {
    format!("{}/{text}", text.split('-').next().unwrap()).parse().unwrap()
}

/// Returns an identity, in the form that `bailiwick dev` uses.
fn identity(domain: &str, node: &str) -> ProcessIdentity {
    let region = node.rsplit_once('-').unwrap().0;
    format!("spiffe://dev/domain/{domain}/region/{region}/node/{node}").parse().unwrap()
}

fn config(cluster: &Cluster, node: &str) -> toml::Table {
    let path = cluster.layout().node_dir(node).join("node.toml");
    fs::read_to_string(path).unwrap().parse().unwrap()
}

fn peers(cluster: &Cluster, node: &str) -> SocketAddr {
    config(cluster, node)["listen"]["peers"].as_str().unwrap().parse().unwrap()
}

/// Returns the members of the EU's users groups, and their roles.
async fn members(cluster: &Cluster) -> BTreeMap<String, Vec<(String, String)>> {
    let look = || async {
        let status = cluster.status("eu").await?;
        assert_eq!(status.placement_violations, [""; 0]);
        let groups = status.groups.into_iter().filter(|g| g.group.starts_with("users-eu-"));
        let members = groups.map(|group| {
            let of = group.members.into_iter().map(|m| (m.node, m.role));
            let mut of: Vec<_> = of.collect();
            of.sort();
            (group.group, of)
        });
        let members: BTreeMap<_, _> = members.collect();
        let whole = members.len() == 2
            && members
                .values()
                .all(|of| of.iter().filter(|(_, role)| role == "voter").count() == 3);
        if whole { Ok(members) } else { Err(format!("{members:?}")) }
    };
    eventually("the groups are whole", LONG, look).await.0
}

/// Returns the sum of a node's counter over all labels.
async fn counter(cluster: &Cluster, node: &str, metric: &str) -> u64 {
    let client = bailiwick_cli_client::ApiClient::new(&cluster.admin_url(node)).unwrap();
    let raw = client.send(http::Method::GET, "/metrics", bytes::Bytes::new()).await.unwrap();
    let text = String::from_utf8(raw.body.to_vec()).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#') && line.contains(metric));
    let value = |line: &str| line.rsplit(' ').next().and_then(|v| v.parse::<f64>().ok());
    let sum: f64 = lines.filter_map(value).sum();
    sum as u64
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten() {
        let path = entry.unwrap().path();
        if path.is_dir() { found.extend(files(&path)) } else { found.push(path) }
    }
    found
}

/// Returns whether a node's log contains records of the EU's users groups. Each record names its group.
fn holds_eu_records(cluster: &Cluster, node: &str) -> bool {
    let log = cluster.layout().node_dir(node).join("data").join("log");
    let mark = b"users-eu-";
    files(&log)
        .iter()
        .any(|file| fs::read(file).unwrap().windows(mark.len()).any(|found| found == mark))
}

/// Issues a certificate for `eu-west-9`. `ca` is the folder of any CA, which signs it.
fn papers(cluster: &Cluster, ca: &Path) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let eu = dir.path().join("eu");
    fs::create_dir(&eu).unwrap();
    fs::create_dir(dir.path().join(TRUST_DIR)).unwrap();
    for file in [CA_FILE, CA_KEY_FILE] {
        fs::copy(ca.join(file), eu.join(file)).unwrap();
    }
    for file in files(&cluster.layout().trust_dir()) {
        fs::copy(&file, dir.path().join(TRUST_DIR).join(file.file_name().unwrap())).unwrap();
    }
    let out = dir.path().join("identity");
    pki::issue_certificate(
        dir.path(),
        &identity("eu", "eu-west-9"),
        &[],
        &out,
        CertificateLifetimes::default(),
    )
    .unwrap();
    (dir, out)
}

/// Checks that a node refuses a peer whose certificate no CA of the EU has signed.
async fn forged_papers(cluster: &Cluster) {
    let elsewhere = tempfile::tempdir().unwrap();
    let domain = DomainId::new("eu").unwrap();
    let dev = identity("eu", "eu-west-9").cluster;
    pki::init_domain(elsewhere.path(), &dev, &domain, CertificateLifetimes::default()).unwrap();
    let others = [
        ("a CA that calls itself the EU's", elsewhere.path().join("eu")),
        ("the CA of the US", cluster.layout().pki_dir().join("us")),
    ];
    for (what, ca) in others {
        let before = counter(cluster, "eu-west-1", "net_handshake_failures").await;
        let (_dir, credentials) = papers(cluster, &ca);
        let peer = UntrustedPeer::new(&credentials, &cluster.layout().trust_dir());
        let why = peer.check_connection(&name("eu-west-1"), peers(cluster, "eu-west-1")).await;
        assert!(why.is_some(), "{what} is accepted");
        // The peer may hear of the refusal before the node has counted it.
        eventually(&format!("{what} is counted"), LONG, || async {
            let after = counter(cluster, "eu-west-1", "net_handshake_failures").await;
            if after > before { Ok(()) } else { Err(format!("{after}, {before} before")) }
        })
        .await;
    }
}

/// Checks that the certificate of an honest US node does not give access to the EU's groups, nor make it a member.
async fn foreign_messages(cluster: &Cluster) {
    let own = cluster.layout().node_dir("us-east-1").join("identity");
    let peer = UntrustedPeer::new(&own, &cluster.layout().trust_dir());
    let before = counter(cluster, "eu-west-1", "net_placements_refused").await;
    for number in 0..2 {
        let group = GroupId::Users { domain: DomainId::new("eu").unwrap(), number };
        for answer in peer.send_forged_headers(&group, peers(cluster, "eu-west-1")).await {
            assert!(answer.contains("pinned to eu"), "{answer}");
        }
        // The product's own client also refuses, before it sends anything.
        assert!(GlobalGroupFrame::new(&group, "x".into()).is_err());
    }
    let after = counter(cluster, "eu-west-1", "net_placements_refused").await;
    assert_eq!(after, before + 6, "every attempt is counted");
    for (node, domain) in [("us-east-9", "eu"), ("us-east-1", "eu"), ("eu-west-9", "eu")] {
        let refused = register(cluster, &peer, node, domain).await;
        assert_eq!(refused.kind(), ErrorKind::Refused, "{node} of {domain}: {refused}");
    }
    foreign_migrations(cluster, &peer).await;
}

/// Checks that a traveler's token fetches nothing, and that a new home gets no history beyond the old one's reach.
async fn foreign_migrations(cluster: &Cluster, peer: &UntrustedPeer) {
    let link = peer.mesh.get_or_dial(&name("eu-west-1")).await.unwrap();
    let migration = RpcMethod::UserHandover;
    let history = RpcMethod::UserHistory;
    let not_home = "not this person's home";
    for (home, method, reason) in [
        ("EU-DE", migration, not_home),
        ("IN", history, not_home),
        ("US", history, "no history may go"),
    ] {
        let token = cluster.mint_token(&cluster.token_args("rita", home));
        let request = HandoverRequest { format: 1, token, ..HandoverRequest::default() };
        let target = RpcTarget::without_group(method);
        let refused = link.call(target, &request, LONG).await.unwrap_err();
        assert!(refused.to_string().contains(reason), "{refused}");
    }
}

/// Proposes to the control group that `node` of `domain` joins.
async fn register(cluster: &Cluster, peer: &UntrustedPeer, node: &str, domain: &str) -> CallError {
    let to = name("eu-west-1");
    peer.mesh.peer_directory().set_node(&to, peers(cluster, "eu-west-1"));
    let command = ControlCommand {
        format: 1,
        at_ms: 0,
        change: Some(Change::RegisterNode(RegisterNode {
            name: node.into(),
            domain: domain.into(),
            region: "eu-west".into(),
            raft_id: 4711,
            peer_address: peer.address().to_string(),
            edge_address: peer.address().to_string(),
        })),
    };
    let propose = Propose { format: 1, command: command.encode_to_vec() };
    let frame = GlobalGroupFrame::new(&GroupId::Control, propose.encode_to_vec().into()).unwrap();
    let link = peer.mesh.get_or_dial(&to).await.unwrap();
    let target = RpcTarget::with_group(RpcMethod::Propose, GroupId::Control);
    link.call(target, &frame, LONG).await.expect_err("a node registers another")
}

/// Checks that a node does not start if its configuration contradicts its certificate.
fn lying_processes(cluster: &Cluster) {
    let dir = tempfile::tempdir().unwrap();
    let layout = cluster.layout();
    let lie = |what: &str, change: &dyn Fn(&mut toml::Table), due: &str| {
        let mut table = config(cluster, "us-east-1");
        for port in ["peers", "edge", "admin"] {
            table["listen"][port] = "127.0.0.1:0".into();
        }
        table["data_dir"] = dir.path().join(what).display().to_string().into();
        change(&mut table);
        let path = dir.path().join(format!("{what}.toml"));
        fs::write(&path, table.to_string()).unwrap();
        let mut node = Command::new(BINARY);
        node.args(["node", "--config"]).arg(&path).stdin(Stdio::null());
        let output = node.output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && said.contains(due), "{what}: {said}");
    };
    let text = |path: PathBuf| toml::Value::from(path.display().to_string());
    lie("keys", &|t| t["keys_dir"] = text(layout.domain_keys_dir("eu")), "not those of domain us");
    let member_data = text(layout.node_dir("eu-west-1").join("data"));
    lie("data", &|t| t["data_dir"] = member_data.clone(), "eu-west-1");
    let domain = |t: &mut toml::Table| drop(t.insert("domain".into(), "eu".into()));
    lie("domain", &domain, "domain");
    let router = text(layout.router_dir("us").join("identity"));
    lie("role", &|t| t["credentials_dir"] = router.clone(), "a router's");
}

/// Gives a member a foreign address for its neighbors. The member must send nothing there, and must find its
/// neighbors all the same.
async fn lying_seeds(cluster: &Cluster) {
    let own = cluster.layout().node_dir("us-east-1").join("identity");
    let peer = UntrustedPeer::new(&own, &cluster.layout().trust_dir());
    let mut table = config(cluster, "eu-north-2");
    for seed in table["seeds"].as_array_mut().unwrap() {
        if seed["name"].as_str().is_some_and(|name| name.starts_with("eu-")) {
            seed["peers"] = peer.address().to_string().into();
        }
    }
    cluster.kill_node("eu-north-2").await;
    let path = cluster.layout().node_dir("eu-north-2").join("node.toml");
    fs::write(path, table.to_string()).unwrap();
    cluster.restart_node("eu-north-2");
    cluster.wait_until_ready("eu-north-2").await;
    let failures = counter(cluster, "eu-north-2", "net_dial_failures").await;
    assert!(failures > 0, "the foreign address was never tried");
    assert_eq!(peer.received_count(), 0, "the foreign peer got a message");
}

#[tokio::test]
async fn nothing_of_a_users_group_leaves_its_domain() {
    let cluster = Cluster::start(BINARY, ClusterMode::ManyProcesses);
    let user = TestUser::new(&cluster, "rita", "EU-DE");
    let client = user.client_at("eu");
    let consent = json!({"consent": "granted"});
    eventually("consent is taken", LONG, || async {
        let put = client.put::<_, v1::Consent>("/v1/me/consent", &consent).await;
        put.map_err(|error| error.to_string())
    })
    .await;
    let before = members(&cluster).await;
    forged_papers(&cluster).await;
    foreign_messages(&cluster).await;
    lying_processes(&cluster);
    lying_seeds(&cluster).await;
    assert_eq!(members(&cluster).await, before, "the groups have the members that they had");
    for node in cluster.node_names() {
        assert_eq!(holds_eu_records(&cluster, &node), node.starts_with("eu-"), "{node}");
    }
}
