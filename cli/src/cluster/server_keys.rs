//! `bailiwick key`: the server keys of backends.

use bailiwick_auth::{TokenScope, generate_server_key};
use bailiwick_core::ids::{Issuer, NodeName, UnixMillis};
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::v1::ServerKey;
use clap::{Args, Subcommand};

use super::OperatorSession;
use super::args::AccessArgs;
use crate::setup::{OperationError, print_line};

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
    /// The scopes, separated by spaces. A catalog needs items:write, past events import, and the report reports:read.
    #[arg(long, default_value = "recommend events person")]
    scope: String,
    /// The app, as `clients` in [tokens] names it. The default is one of the service `general`.
    #[arg(long)]
    client: Option<String>,
    /// The requests a second that each router takes from the key. Each list of a batch counts.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    quota: u32,
    /// The issuer whose users the key names. The default is the first one in [tokens].
    #[arg(long)]
    users_of: Option<Issuer>,
}

fn parse_scopes(text: &str) -> Result<Vec<String>, OperationError> {
    let words = Vec::from_iter(text.replace(',', " ").split_whitespace().map(str::to_owned));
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
    let (scopes, day) =
        (key.scopes.join(" "), UnixMillis(key.created_ms).utc_date().unwrap_or_default());
    let state = if key.is_revoked { ", revoked" } else { "" };
    format!(
        "{name} in {domain}{state}: {scopes}; app {client} ({service}); {quota} a second; made {day}"
    )
}

impl KeyArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        let revoked = match self.command {
            KeyCommand::Create(args) => {
                return OperatorSession::open(&self.access.with_dev_domain())?
                    .create_key(args)
                    .await;
            }
            KeyCommand::List => None,
            KeyCommand::Revoke { name } => Some(name.to_string()),
        };
        let mut is_found = false;
        for access in self.access.for_each_domain() {
            let session = OperatorSession::open(&access)?;
            let mut keys = session.fetch_report().await?.report.server_keys;
            keys.retain(|key| revoked.as_ref().is_none_or(|name| key.name == *name));
            is_found |= !keys.is_empty();
            match revoked.as_ref().filter(|_| !keys.is_empty()) {
                Some(name) => {
                    session.state_at_all_nodes(Action::RevokeServerKey(name.clone())).await?;
                    print_line(format_args!("The key {name} of {} is revoked.", session.domain()));
                }
                None => keys.iter().map(describe_key).for_each(print_line),
            }
        }
        match (is_found, revoked) {
            (false, Some(name)) => {
                return Err(OperationError::refused(format!(
                    "there is no key {name}; `bailiwick key list` shows them"
                )));
            }
            (false, None) => print_line("There is no key. `bailiwick key create NAME` makes one."),
            (true, _) => {}
        }
        Ok(())
    }
}

impl OperatorSession {
    async fn create_key(&self, args: CreateArgs) -> Result<(), OperationError> {
        let (secret, hash) = generate_server_key(&self.folder.domain)
            .ok_or_else(|| OperationError::refused("the system gives no random numbers"))?;
        let key = ServerKey {
            name: args.name.to_string(),
            hash,
            scopes: parse_scopes(&args.scope)?,
            client: args.client.unwrap_or_default(),
            users_of: args.users_of.map(|issuer| issuer.to_string()).unwrap_or_default(),
            quota: args.quota,
            ..ServerKey::default()
        };
        self.state_at_all_nodes(Action::AddServerKey(key)).await?;
        eprintln!(
            "The key {} of domain {} is shown only now. Keep it on your servers.",
            args.name,
            self.domain()
        );
        print_line(secret);
        Ok(())
    }

    /// Returns when each node that answers has applied the statement. The others learn of it from the ledger.
    async fn state_at_all_nodes(&self, action: Action) -> Result<(), OperationError> {
        self.state(action.clone()).await?;
        if let Ok(survey) = self.fetch_report().await {
            let _ = self.apply_everywhere(&survey, &action).await;
        }
        Ok(())
    }
}
