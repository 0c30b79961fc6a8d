//! A test cluster: `bailiwick dev` on free ports, in its own folder.

use std::fmt;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_cli_client::dev::{DevTokenMinter, StateLayout, TokenArgs};
use bailiwick_core::ids::Subject;
use bailiwick_core::policy::AgeBand;
use bailiwick_demo::dev::{Netns, create_missing_keys};
use bailiwick_proto::v1;
use bailiwick_testseed::draw_key;
use parking_lot::Mutex;

use crate::wait::eventually;

/// A setting for tests that measure no time. A busy machine can stall for longer than the second of a request.
pub const PATIENT_ROUTERS: (&str, &str) = ("BAILIWICK_ROUTER_LIMITS__REQUEST_TIMEOUT_MS", "10000");

/// The same for nodes, which would take such a stall for a lost quorum. Tests that cause faults need the default.
pub const PATIENT_NODES: (&str, &str) = ("BAILIWICK_NODE_CLUSTER__REQUEST_TIMEOUT_MS", "10000");

/// The time limit for a start. A busy machine is slow, and only a broken cluster takes longer.
const START_TIMEOUT: Duration = Duration::from_secs(180);

/// A shell script that runs the cluster and lives a little longer than the tests. When the tests have ended in any
/// way, its standard input closes. Then it stops the cluster and deletes its folder.
const KEEPER_SCRIPT: &str = r#"
dir=$1; shift
"$@" 2>"$dir/err.txt" & dev=$!
echo $dev >"$dir/dev.pid"
exec >/dev/null
read -r _
kill -TERM $dev
(sleep 20; kill -KILL $dev) & 
wait $dev
[ -n "$BAILIWICK_TESTS_KEEP" ] || rm -rf "$dir"
"#;

/// The processes of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterMode {
    /// All nodes and routers in one process.
    SingleProcess,
    /// A process for each node and router. None is restarted automatically.
    ManyProcesses,
}

/// A cluster did not become ready. The text ends with the cluster's log.
pub struct ClusterStartError(pub String);

/// Keeps the lines of the log apart in the message of a panic.
impl fmt::Debug for ClusterStartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A running cluster.
#[derive(Debug)]
pub struct Cluster {
    pub(crate) binary: PathBuf,
    dir: PathBuf,
    state: PathBuf,
    pub(crate) namespaces: Vec<Netns>,
    pub(crate) settings: Vec<(String, String)>,
    // Held for their standard inputs: the cluster and the restarted nodes end when these are closed.
    keeper: Child,
    pub(crate) restarted_stdins: Mutex<Vec<ChildStdin>>,
}

impl Cluster {
    /// Starts a cluster without data, with [`PATIENT_ROUTERS`], and waits until all of it is ready. In a single
    /// process no node fails alone, so it also has [`PATIENT_NODES`].
    ///
    /// # Panics
    /// If the cluster does not become ready.
    pub fn start(binary: &str, mode: ClusterMode) -> Self {
        let settings: &[_] = match mode {
            ClusterMode::SingleProcess => &[PATIENT_ROUTERS, PATIENT_NODES],
            ClusterMode::ManyProcesses => &[PATIENT_ROUTERS],
        };
        Self::start_with_settings(binary, mode, settings)
    }

    /// As [`Cluster::start`], with other environment variables.
    pub fn start_with_settings(binary: &str, mode: ClusterMode, settings: &[(&str, &str)]) -> Self {
        let dir = create_scratch_dir();
        let state = dir.join("state");
        Self::spawn_cluster(Path::new(binary), mode, dir, state, settings, Vec::new(), &[]).unwrap()
    }

    /// As [`Cluster::start`] in one process, with further flags of `dev`.
    pub fn start_with_flags(binary: &str, flags: &[&str]) -> Self {
        let dir = create_scratch_dir();
        let mode = ClusterMode::SingleProcess;
        let state = dir.join("state");
        Self::spawn_cluster(
            Path::new(binary),
            mode,
            dir,
            state,
            &[PATIENT_ROUTERS, PATIENT_NODES],
            Vec::new(),
            flags,
        )
        .unwrap()
    }

    /// Stops the cluster, and waits until it has ended.
    ///
    /// # Panics
    /// If the system can't wait for it.
    pub fn stop(&mut self) {
        // The wait closes the keeper's standard input.
        self.keeper.wait().unwrap();
    }

    /// As [`Cluster::start`], with a `state` folder that outlives the cluster. `settings` are environment variables.
    /// Those for nodes begin with `BAILIWICK_NODE_`.
    ///
    /// # Panics
    /// As [`Cluster::start`].
    pub fn start_with_state(
        binary: &Path,
        mode: ClusterMode,
        state: &Path,
        settings: &[(&str, &str)],
    ) -> Self {
        Self::try_start_with_state(binary, mode, state, settings).unwrap()
    }

    /// As [`Cluster::start_with_state`].
    ///
    /// # Errors
    /// [`ClusterStartError`] if the cluster ends, or is not ready in time.
    pub fn try_start_with_state(
        binary: &Path,
        mode: ClusterMode,
        state: &Path,
        settings: &[(&str, &str)],
    ) -> Result<Self, ClusterStartError> {
        Self::spawn_cluster(
            binary,
            mode,
            create_scratch_dir(),
            state.to_owned(),
            settings,
            Vec::new(),
            &[],
        )
    }

    /// As [`Cluster::start_with_state`], with a process for each node and router, and a network namespace for each
    /// domain.
    ///
    /// # Panics
    /// As [`Cluster::start`].
    pub fn start_in_namespaces(
        binary: &Path,
        namespaces: Vec<Netns>,
        state: &Path,
        settings: &[(&str, &str)],
    ) -> Self {
        Self::spawn_cluster(
            binary,
            ClusterMode::ManyProcesses,
            create_scratch_dir(),
            state.to_owned(),
            settings,
            namespaces,
            &[],
        )
        .unwrap()
    }

    fn spawn_cluster(
        binary: &Path,
        mode: ClusterMode,
        dir: PathBuf,
        state: PathBuf,
        settings: &[(&str, &str)],
        namespaces: Vec<Netns>,
        flags: &[&str],
    ) -> Result<Self, ClusterStartError> {
        // A restore brings its own keys.
        if !flags.contains(&"--restore") {
            create_seeded_keys(&StateLayout::new(&state));
        }
        let mut command = Command::new("sh");
        command.args(["-c", KEEPER_SCRIPT, "keeper"]).arg(&dir).arg(binary).args(["dev", "--dir"]);
        command.arg(&state).args(["--base-port", "0", "--data", "none"]).args(flags);
        // As in production, each process has a worker for every core.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        command.env("TOKIO_WORKER_THREADS", cores.to_string()).envs(settings.iter().copied());
        if mode == ClusterMode::ManyProcesses {
            command.args(["--processes", "--no-restart"]);
        }
        for namespace in &namespaces {
            command.args(["--place", &namespace.to_string()]);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut keeper = command.spawn().unwrap();
        let lines = read_stdout_lines(&mut keeper);
        if let Err(error) = await_ready(&lines, &dir) {
            // The wait closes the keeper's standard input. No process then holds the state's disk.
            keeper.wait().unwrap();
            return Err(error);
        }
        Ok(Self {
            binary: binary.into(),
            dir,
            state,
            namespaces,
            settings: settings
                .iter()
                .map(|(name, value)| ((*name).into(), (*value).into()))
                .collect(),
            keeper,
            restarted_stdins: Mutex::default(),
        })
    }

    /// Returns the folder of the cluster's state.
    pub fn state_dir(&self) -> PathBuf {
        self.state.clone()
    }

    /// Returns the file with the id of the process that runs the cluster.
    pub(crate) fn pid_file(&self) -> PathBuf {
        self.dir.join("dev.pid")
    }

    /// Returns the layout of the state.
    pub fn layout(&self) -> StateLayout {
        StateLayout::new(&self.state_dir())
    }

    /// Returns the public address of a domain's router.
    ///
    /// # Panics
    /// If the router's configuration can't be read.
    pub fn router_url(&self, domain: &str) -> String {
        let config = read_config(&self.layout().router_dir(domain).join("router.toml"));
        format!("http://{}", config["listen"].as_str().unwrap())
    }

    /// Returns the admin address of a node.
    ///
    /// # Panics
    /// If the node's configuration can't be read.
    pub fn admin_url(&self, node: &str) -> String {
        let config = read_config(&self.node_config(node));
        format!("http://{}", config["listen"]["admin"].as_str().unwrap())
    }

    pub(crate) fn node_config(&self, node: &str) -> PathBuf {
        self.layout().node_dir(node).join("node.toml")
    }

    /// Returns the names of all nodes, sorted.
    ///
    /// # Panics
    /// If the folder can't be read.
    pub fn node_names(&self) -> Vec<String> {
        let entries = fs::read_dir(self.state_dir().join("nodes")).unwrap();
        let mut names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// Returns the names of a domain's nodes.
    pub fn node_names_in(&self, domain: &str) -> Vec<String> {
        let mut nodes = self.node_names();
        nodes.retain(|name| name.starts_with(&format!("{domain}-")));
        nodes
    }

    /// Returns a client of a domain's router, without a token.
    ///
    /// # Panics
    /// If the router's address is not valid.
    pub fn anonymous_client(&self, domain: &str) -> ApiClient {
        ApiClient::new(&self.router_url(domain)).unwrap()
    }

    /// Returns a client of a domain's router, with an operator's token.
    ///
    /// # Panics
    /// If no token can be made.
    pub fn operator_client(&self, domain: &str) -> ApiClient {
        let scope = "items:write policy:read cluster:admin recommend";
        let args = self.token_args("operator", &domain.to_uppercase());
        let token = self.mint_token(&TokenArgs { scope: scope.into(), ..args });
        self.anonymous_client(domain).with_token(&token).unwrap()
    }

    /// Returns the arguments for an adult's token. Change the fields that differ.
    ///
    /// # Panics
    /// If the subject or the home is not valid.
    pub fn token_args(&self, subject: &str, home: &str) -> TokenArgs {
        TokenArgs {
            age_assurance: None,
            guest: false,
            sub: Subject::new(subject).unwrap(),
            home: home.parse().unwrap(),
            age: AgeBand::Adult,
            scope: "recommend events person".into(),
            client: "demo".into(),
            child: None,
            life: 3600,
            dir: self.state_dir(),
        }
    }

    /// Mints a token.
    ///
    /// # Panics
    /// If the token can't be signed.
    pub fn mint_token(&self, args: &TokenArgs) -> String {
        DevTokenMinter::open(&self.layout()).unwrap().mint_from_args(args).unwrap()
    }

    /// Returns the state of the cluster, as a domain's router reports it.
    ///
    /// # Errors
    /// A text that says why there is no answer.
    pub async fn status(&self, domain: &str) -> Result<v1::ClusterStatus, String> {
        let client = self.operator_client(domain).with_deadline(Duration::from_secs(2));
        client.get("/v1/cluster").await.map_err(|error| error.to_string())
    }

    /// Returns the leader of a group. It asks the nodes on their admin ports. If several say that they lead, the one
    /// in the latest term counts.
    ///
    /// # Errors
    /// A text, if no node leads the group.
    pub async fn find_leader(&self, group: &str) -> Result<String, String> {
        let nodes = self.node_names();
        let asked = nodes.iter().map(|node| self.fetch_leader_term(node, group));
        let terms = futures::future::join_all(asked).await;
        let leaders = terms.into_iter().zip(nodes).filter_map(|(term, node)| Some((term?, node)));
        leaders.max().map(|(_, node)| node).ok_or_else(|| format!("no node leads {group}"))
    }

    /// Returns the term in which a node leads a group. `None` if the node does not lead or does not answer.
    async fn fetch_leader_term(&self, node: &str, group: &str) -> Option<u64> {
        let metrics = self.fetch_metrics(node).await?;
        let leads = metrics.group_value("raft_leads", group)? == 1;
        leads.then(|| metrics.group_value("raft_term", group)).flatten()
    }

    /// Waits until each of `nodes` has applied the write that returned `revision`.
    ///
    /// # Panics
    /// If the revision names no group and index, or if a node stays behind it.
    pub async fn await_revision(&self, nodes: &[String], revision: &str) {
        let mut parts = revision.split(':');
        let group = match parts.next().unwrap() {
            "catalog" => "catalog-0",
            group => group,
        };
        let written: u64 = parts.next().unwrap().parse().unwrap();
        for node in nodes {
            eventually(revision, Duration::from_secs(60), || async {
                let metrics = self.fetch_metrics(node).await.ok_or("no metrics")?;
                let applied = metrics.group_value("raft_applied_log_index", group);
                if applied >= Some(written) {
                    Ok(())
                } else {
                    Err(format!("{node} is at {applied:?}"))
                }
            })
            .await;
        }
    }

    /// Reads the metrics of a node. `None` if the node does not answer within 500 ms.
    pub async fn fetch_metrics(&self, node: &str) -> Option<MetricsText> {
        self.fetch_metrics_within(node, Duration::from_millis(500)).await
    }

    /// Reads the metrics of a node. `None` if the node does not answer within `limit`.
    pub async fn fetch_metrics_within(&self, node: &str, limit: Duration) -> Option<MetricsText> {
        let client = ApiClient::new(&self.admin_url(node)).ok()?.with_deadline(limit);
        let raw = client.send(http::Method::GET, "/metrics", bytes::Bytes::new()).await.ok()?;
        String::from_utf8(raw.body.to_vec()).ok().map(MetricsText)
    }

    /// Returns the leader of a group, as a domain's router reports it.
    ///
    /// # Errors
    /// A text that says why the leader is not known.
    pub async fn fetch_reported_leader(&self, domain: &str, group: &str) -> Result<String, String> {
        let status = self.status(domain).await?;
        let found = status.groups.into_iter().find(|found| found.group == group);
        let found = found.ok_or_else(|| format!("there is no group {group}"))?;
        found.leader.ok_or_else(|| format!("{group} has no leader"))
    }
}

/// The text of a node's `/metrics`.
#[derive(Debug, Clone)]
pub struct MetricsText(String);

impl MetricsText {
    /// Returns a gauge of a group. `None` if the text does not contain it.
    pub fn group_value(&self, name: &str, group: &str) -> Option<u64> {
        self.labeled_value(name, "group", group)
    }

    /// Returns a number with one label. `None` if the text does not contain it.
    pub fn labeled_value(&self, name: &str, label: &str, value: &str) -> Option<u64> {
        let start = format!("bailiwick_{name}{{{label}=\"{value}\"}} ");
        self.0.lines().find_map(|line| line.strip_prefix(&start))?.parse().ok()
    }
}

/// Gives a new cluster keys that follow from the seed. `row.key` decides the group of each user.
fn create_seeded_keys(layout: &StateLayout) {
    if layout.pki_dir().exists() {
        return;
    }
    create_missing_keys(layout).unwrap();
    fs::write(layout.cluster_key_file(), draw_key()).unwrap();
    for domain in ["eu", "us", "in"] {
        for file in ["row.key", "epoch-1.key"] {
            fs::write(layout.domain_keys_dir(domain).join(file), draw_key()).unwrap();
        }
    }
}

fn create_scratch_dir() -> PathBuf {
    tempfile::Builder::new().prefix("bailiwick-tests-").tempdir().unwrap().keep()
}

fn read_config(path: &Path) -> toml::Table {
    fs::read_to_string(path).unwrap().parse().unwrap()
}

/// Returns the lines of a process's standard output. The channel ends with the output.
fn read_stdout_lines(process: &mut Child) -> Receiver<String> {
    let (to, lines) = channel();
    let out = process.stdout.take().unwrap();
    std::thread::spawn(move || {
        for line in BufReader::new(out).lines().map_while(Result::ok) {
            // The receiver may be gone. The pipe must be read all the same, or the process would block.
            let _ = to.send(line);
        }
    });
    lines
}

fn await_ready(lines: &Receiver<String>, dir: &Path) -> Result<(), ClusterStartError> {
    loop {
        match lines.recv_timeout(START_TIMEOUT) {
            Ok(line) if line.starts_with("ready after") => {
                println!("cluster: {line}");
                return Ok(());
            }
            Ok(_) => {}
            Err(end) => {
                let why = match end {
                    RecvTimeoutError::Timeout => "is not ready yet",
                    RecvTimeoutError::Disconnected => "ended",
                };
                let said = fs::read_to_string(dir.join("err.txt")).unwrap_or_default();
                return Err(ClusterStartError(format!("the cluster {why}: {said}")));
            }
        }
    }
}
