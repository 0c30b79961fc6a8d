//! `bailiwick key`: the server keys of backends.

use std::time::Duration;

use bailiwick_auth::{TokenScope, generate_server_key};
use bailiwick_core::ids::{Issuer, NodeName, UnixMillis};
use bailiwick_core::limits::KEY_QUOTA_DEFAULT;
use bailiwick_core::policy::Service;
use bailiwick_proto::edge::KnownNode;
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::v1::ServerKey;
use clap::{Args, Subcommand};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::OperatorSession;
use super::args::AccessArgs;
use crate::setup::{OperationError, print_line, print_secret};

/// The time that a node gets to learn of a key. One that is down delays the command by as much.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(3);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    #[command(flatten)]
    access: AccessArgs,
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Debug, Subcommand)]
enum KeyCommand {
    /// Make a key for the users of one domain, and print it. The cluster keeps only its hash.
    Create(CreateArgs),
    /// Show the keys, without their secrets.
    List,
    /// End a key, and the tokens that it has minted.
    Revoke {
        /// The key's name.
        name: NodeName,
    },
}

#[derive(Debug, Args)]
struct CreateArgs {
    /// A name of small letters, digits and hyphens, such as shop.
    name: NodeName,
    /// The scopes, separated by spaces. A product feed needs catalog:write, past events import, and the report reports:read.
    #[arg(long, default_value = "recommend events person")]
    scope: String,
    /// The app, as `clients` in [tokens] names it. The default is one of the key's service.
    #[arg(long)]
    client: Option<String>,
    /// The kind of service, on which some laws depend: general, social, vlop or vod. The default is that of the app, or
    /// else of the installation.
    #[arg(long)]
    service: Option<Service>,
    /// The rate limit: the requests per second that each router accepts from the key. Each entry of a batch counts.
    #[arg(long, default_value_t = KEY_QUOTA_DEFAULT, value_parser = clap::value_parser!(u32).range(1..))]
    quota: u32,
    /// The issuer whose users the key names. The default is the first one in [tokens].
    #[arg(long)]
    users_of: Option<Issuer>,
}

fn parse_scopes(text: &str) -> Result<Vec<String>, OperationError> {
    let words: Vec<_> = text.replace(',', " ").split_whitespace().map(str::to_owned).collect();
    let refuse = |problem: &str| Err(OperationError::refused(format!("--scope {problem}")));
    for word in &words {
        match word.parse::<TokenScope>() {
            Ok(TokenScope::Guardian) => {
                return refuse("can't have `guardian`, since a key names no child");
            }
            Ok(_) => {}
            Err(error) => return refuse(&error.to_string()),
        }
    }
    if words.is_empty() { refuse("is empty; name one, such as recommend") } else { Ok(words) }
}

fn describe_key(key: &ServerKey) -> String {
    let ServerKey { name, domain, client, service, quota, .. } = key;
    let scopes = key.scopes.join(" ");
    let day = UnixMillis(key.created_ms).utc_date().unwrap_or_default();
    let state = if key.is_revoked { ", revoked" } else { "" };
    format!(
        "{name} in {domain}{state}: {scopes}; app {client} ({service}); {quota} a second; made {day}"
    )
}

impl KeyArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        match self.command {
            KeyCommand::Create(args) => {
                let session = OperatorSession::open(&self.access.with_local_domain())?;
                let name = args.name.clone();
                let wanted = args.service;
                let has_client = args.client.is_some();
                let secret = session.create_key(args).await?;
                session.warn_of_service(&name, wanted, has_client).await;
                eprintln!(
                    "The key {name} of domain {} is shown only now. Keep it on your servers.",
                    session.domain()
                );
                print_secret(secret);
                Ok(())
            }
            KeyCommand::List => {
                let domains = fetch_keys(&self.access).await?;
                let mut keys = domains.iter().flat_map(|(_, keys)| keys).peekable();
                if keys.peek().is_none() {
                    print_line("There is no key. `bailiwick key create NAME` makes one.");
                }
                for line in keys.map(describe_key) {
                    print_line(line);
                }
                Ok(())
            }
            KeyCommand::Revoke { name } => revoke_key(&self.access, &name).await,
        }
    }
}

async fn fetch_keys(
    access: &AccessArgs,
) -> Result<Vec<(OperatorSession, Vec<ServerKey>)>, OperationError> {
    let mut domains = Vec::new();
    for access in access.for_each_domain() {
        let session = OperatorSession::open(&access)?;
        let keys = session.fetch_report().await?.report.server_keys;
        domains.push((session, keys));
    }
    Ok(domains)
}

async fn revoke_key(access: &AccessArgs, name: &NodeName) -> Result<(), OperationError> {
    let mut domains = fetch_keys(access).await?;
    for (_, keys) in &mut domains {
        keys.retain(|key| key.name == name.as_str());
    }
    domains.retain(|(_, keys)| !keys.is_empty());
    let live = domains.iter().filter(|(_, keys)| keys.iter().any(|key| !key.is_revoked));
    let live: Vec<_> = live.map(|(session, _)| session).collect();
    let session = match (live.as_slice(), domains.first()) {
        ([session], _) => *session,
        ([], Some((session, _))) => session,
        ([], None) => {
            let message = format!("there is no key {name}; `bailiwick key list` shows them");
            return Err(OperationError::refused(message));
        }
        (several, _) => {
            let names =
                several.iter().map(|session| session.domain()).collect::<Vec<_>>().join(", ");
            let message =
                format!("the domains {names} each have a key {name}; name one with --domain");
            return Err(OperationError::refused(message));
        }
    };
    session.state_at_all_nodes(Action::RevokeServerKey(name.to_string())).await?;
    session.back_up_ledger().await;
    print_line(format_args!("The key {name} of {} is revoked.", session.domain()));
    Ok(())
}

impl OperatorSession {
    /// Makes a key, and revokes an earlier one of its name. Returns the secret.
    pub(super) async fn replace_server_key(
        &self,
        name: NodeName,
        scope: String,
    ) -> Result<String, OperationError> {
        let keys = self.fetch_report().await?.report.server_keys;
        if keys.iter().any(|key| key.name == name.as_str() && !key.is_revoked) {
            self.state_at_all_nodes(Action::RevokeServerKey(name.to_string())).await?;
        }
        self.create_key(CreateArgs {
            name,
            scope,
            client: None,
            service: None,
            quota: KEY_QUOTA_DEFAULT,
            users_of: None,
        })
        .await
    }

    /// Warns if a new key has another kind of service than its maker may think.
    async fn warn_of_service(&self, name: &NodeName, wanted: Option<Service>, has_client: bool) {
        let Ok(survey) = self.fetch_report().await else { return };
        let mut keys = survey.report.server_keys.iter();
        let key = keys.find(|key| key.name == name.as_str() && !key.is_revoked);
        let Some(service) = key.and_then(|key| key.service.parse::<Service>().ok()) else { return };
        if wanted.is_some_and(|wanted| wanted != service) {
            eprintln!(
                "warning: the key's service is `{service}`, since a node of an earlier release made it. Revoke it, and upgrade first."
            );
        } else if wanted.is_none() && has_client && service == Service::General {
            eprintln!(
                "warning: the key's service is `general`. A video or social app has other laws: make its key with --service vod or --service social."
            );
        }
    }

    async fn create_key(&self, args: CreateArgs) -> Result<String, OperationError> {
        let (secret, hash) = generate_server_key(&self.folder.domain)
            .ok_or_else(|| OperationError::refused("the system gives no random numbers"))?;
        let key = ServerKey {
            name: args.name.to_string(),
            hash,
            scopes: parse_scopes(&args.scope)?,
            client: args.client.unwrap_or_default(),
            service: args.service.map(|service| service.to_string()).unwrap_or_default(),
            users_of: args.users_of.map(|issuer| issuer.to_string()).unwrap_or_default(),
            quota: args.quota,
            ..ServerKey::default()
        };
        self.state_at_all_nodes(Action::AddServerKey(key)).await?;
        Ok(secret)
    }

    /// Returns when each node that answers has applied the statement. The others learn of it from the ledger.
    pub(super) async fn state_at_all_nodes(&self, action: Action) -> Result<(), OperationError> {
        self.state(action.clone()).await?;
        if let Ok(survey) = self.fetch_report().await {
            join_all(self.own_nodes(&survey).map(|node| self.insist_at(node, &action))).await;
        }
        Ok(())
    }

    /// Repeats the statement for a short time at a node that is busy, or whose ledger is behind.
    async fn insist_at(&self, node: &KnownNode, action: &Action) {
        let deadline = Instant::now() + CATCH_UP_TIME_MAX;
        while self.send_to(node, action.clone()).await.is_err() && Instant::now() < deadline {
            sleep(CATCH_UP_PAUSE).await;
        }
    }
}
