//! `bailiwick doctor`: checks one machine, whether its process runs or not. It changes nothing.

use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bailiwick_auth::{TokenSettings, TokenVerifier, VerifiedToken};
use bailiwick_base::TaskSupervisor;
use bailiwick_base::clock::system_clock;
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::resolve::find_name_problem;
use bailiwick_net::{ProcessIdentity, ProcessRole};
use bailiwick_node::config::{NodeConfig, RawConfig};
use bailiwick_node::machine::DiskSpace;
use bailiwick_node::start::check_files;
use bailiwick_pages::console::reveal_controls;
use bailiwick_proto::address::HostAddress;
use bailiwick_router::RouterConfig;
use futures::future::join_all;
use http::header::AUTHORIZATION;

use crate::setup::{OperationError, print_line};

const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Args)]
pub(crate) struct DoctorArgs {
    /// The configuration of the node or router. The default is the one that `join` or `serve` has written.
    #[arg(long)]
    config: Option<PathBuf>,
    /// Only say how this token is read, and why it fails. With `-` it comes from standard input.
    #[arg(long)]
    token: Option<String>,
}

/// Prints each check as it is made, and counts the problems.
#[derive(Default)]
struct DoctorReport {
    problem_count: usize,
}

impl DoctorReport {
    fn record(&mut self, healthy: impl Display, problems: impl IntoIterator<Item = impl Display>) {
        let count = problems
            .into_iter()
            .inspect(|problem| print_line(format_args!("MEND  {problem}")))
            .count();
        if count == 0 {
            print_line(format_args!("ok    {healthy}"));
        }
        self.problem_count += count;
    }

    fn check_certificates(
        &mut self,
        own: &Path,
        trust: &Path,
        role: ProcessRole,
    ) -> Option<ProcessIdentity> {
        let loaded = ProcessCertificates::load(own, trust)
            .inspect_err(|error| self.record("", [error]))
            .ok()?;
        let identity = loaded.credentials.identity().clone();
        let days = loaded.expiries().first().map_or(0, |own| own.seconds_left / 86_400);
        let wrong_role = (identity.role != role)
            .then(|| format!("the certificate is not that of a {role}: issue one with that role"));
        let problems =
            loaded.find_refusal().into_iter().chain(wrong_role).chain(loaded.list_warnings());
        self.record(format_args!("the certificate of {identity} has {days} days left"), problems);
        Some(identity)
    }

    async fn check_names(&mut self, addresses: Vec<&HostAddress>) {
        let found = join_all(addresses.into_iter().map(find_name_problem)).await;
        self.record(
            "each name in the settings resolves to one machine",
            found.into_iter().flatten(),
        );
    }

    fn check_tokens(&mut self, tokens: TokenSettings) {
        self.record("the settings of the login can be used", TokenVerifier::open(tokens).err());
    }

    async fn check_token(
        &mut self,
        tokens: TokenSettings,
        token: &str,
    ) -> Result<(), OperationError> {
        let token = match token {
            "-" => std::io::read_to_string(std::io::stdin()).map_err(OperationError::refused)?,
            token => token.to_owned(),
        };
        let token = token.split_whitespace().next_back().unwrap_or_default();
        let verifier = TokenVerifier::open(tokens).map_err(OperationError::refused)?;
        let tasks = TaskSupervisor::new();
        let mut headers = http::HeaderMap::new();
        headers.extend(format!("Bearer {token}").parse().map(|value| (AUTHORIZATION, value)));
        verifier.follow_providers(&tasks);
        verifier.fetch_missing_key(&headers).await;
        let reading = verifier.explain(token);
        for field in &reading.fields {
            print_line(format_args!("      {}", reveal_controls(field)));
        }
        let verified = verifier.verify(token, system_clock());
        self.record(verified.as_ref().map(describe_token).unwrap_or_default(), verified.err());
        for advice in &reading.advice {
            self.record("", [reveal_controls(advice)]);
        }
        tasks.shutdown(Duration::ZERO).await;
        Ok(())
    }

    async fn check_process(&mut self, mut admin: SocketAddr) {
        if admin.ip().is_unspecified() {
            admin.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let asked = async {
            let client = bailiwick_auth::direct_client_builder().timeout(HEALTH_TIMEOUT).build()?;
            client
                .get(format!("http://{admin}/readyz"))
                .send()
                .await?
                .json::<serde_json::Value>()
                .await
        };
        let Ok(answer) = asked.await else {
            return self.record(
                "",
                [format!(
                    "nothing answers at {admin}: start the process, and read its log if it ends"
                )],
            );
        };
        let lists =
            ["pending", "warnings"].into_iter().filter_map(|name| answer.get(name)?.as_array());
        let problems = lists
            .flatten()
            .filter_map(|text| text.as_str())
            .map(|text| format!("the process says: {text}"));
        self.record("the process runs and is ready", problems);
    }

    async fn check_node(&mut self, config: NodeConfig) {
        if let Some(identity) =
            self.check_certificates(&config.credentials_dir, &config.trust_dir, ProcessRole::Node)
        {
            self.record(
                "the keys and the data directory are this node's",
                check_files(&config, &identity).await.err(),
            );
        }
        if let Some(disk) = config.data_dir.ancestors().find_map(DiskSpace::measure) {
            let healthy = format!("the data disk has {} MiB free", disk.free_bytes >> 20);
            self.record(healthy, disk.find_problem().map(|problem| problem.text));
        }
        let seeds = config.seeds.iter().map(|seed| &seed.peer_address);
        self.check_names(config.advertise_peers.iter().chain(seeds).collect()).await;
        self.check_tokens(config.tokens);
        self.check_process(config.listen_admin).await;
    }

    async fn check_router(&mut self, config: RouterConfig) {
        self.check_certificates(&config.identity, &config.trust, ProcessRole::Router);
        if let Some(tls) = &config.tls {
            let edge = config.routing.own_edge_url.as_deref();
            let edge = edge.filter(|_| config.routing.trusted_proxies.is_empty());
            self.record("the public certificate is valid and whole", tls.list_problems(edge));
        }
        // The nodes in the settings may have been replaced since.
        let remembered = config.routing.nodes_file.map(|file| file.read_nodes());
        let nodes = remembered.filter(|nodes| !nodes.is_empty()).unwrap_or(config.routing.seeds);
        self.check_names(nodes.iter().map(|node| &node.address).collect()).await;
        self.check_tokens(config.tokens);
        self.check_process(config.admin_listen).await;
    }
}

fn describe_token(token: &VerifiedToken) -> String {
    let scopes = token.scopes.iter().map(|scope| scope.as_str()).collect::<Vec<_>>().join(" ");
    format!(
        "it names the user {:?} of {}: home {}, age {}, scopes [{scopes}]",
        token.user_subject().as_str(),
        token.issuer,
        token.home.to_canonical(),
        token.age_band
    )
}

impl DoctorArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        let usual = [
            "keys/node/node.toml",
            "/etc/bailiwick/node.toml",
            "/etc/bailiwick/router.toml",
            "/etc/bailiwick-router/router.toml",
        ]
        .map(PathBuf::from);
        let file = self.config.or_else(|| usual.into_iter().find(|file| file.exists()));
        let file = file.ok_or_else(|| {
            OperationError::refused(
                "this machine has not joined: name a configuration with --config",
            )
        })?;
        let text = std::fs::read_to_string(&file)
            .map_err(bailiwick_base::secret::FileError::io("read", &file))?;
        let mut list = DoctorReport::default();
        // Only a router has a location.
        if text.parse::<toml::Table>().is_ok_and(|table| table.contains_key("location")) {
            let config = bailiwick_router::RawConfig::read(&file).and_then(RouterConfig::try_from);
            let config = config.map_err(OperationError::refused)?;
            match &self.token {
                Some(token) => list.check_token(config.tokens, token).await?,
                None => list.check_router(config).await,
            }
        } else {
            let config = RawConfig::load(&file).and_then(NodeConfig::try_from);
            let config = config.map_err(OperationError::refused)?;
            match &self.token {
                Some(token) => list.check_token(config.tokens, token).await?,
                None => list.check_node(config).await,
            }
        }
        match list.problem_count {
            0 => Ok(()),
            count => Err(OperationError::refused(format!("things to mend: {count}"))),
        }
    }
}
