//! `bailiwick staff invite`: a link for each person, and the domain's first policy keys.

use std::collections::BTreeSet;
use std::time::Duration;

use bailiwick_auth::{STAFF_KEY_PREFIX, TokenScope};
use bailiwick_cli_client::{ApiClient, ClientError, ServeFolder};
use bailiwick_core::ids::NodeName;
use bailiwick_ledger::{KeyGrant, PublicKey, StaffRole};
use bailiwick_net::pki::TRUST_DIR;
use bailiwick_proto::edge::operation::Action;
use bailiwick_router::{INVITATION_LIFETIME, InvitationRequest, InvitationState};
use clap::{Args, Subcommand};
use http::StatusCode;
use tokio::time::{Instant, sleep};

use super::OperatorSession;
use super::args::AccessArgs;
use crate::setup::places::{read_owners, write_owners};
use crate::setup::{OperationError, print_line, print_secret};

/// An author and two approvers can loosen a rule. Fewer could never undo a tightening.
const FIRST_PEOPLE_MIN: usize = 3;
/// One of them can then replace the other's lost key.
const FIRST_KEY_HOLDERS_MIN: usize = 2;
const POLL_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct StaffArgs {
    #[command(flatten)]
    access: AccessArgs,
    #[command(subcommand)]
    command: StaffCommand,
}

#[derive(Debug, Subcommand)]
enum StaffCommand {
    /// Print a link for each person. It works once, within 24 hours, and their browser makes their key.
    ///
    /// For a domain without keys, name at least three people. The command then waits for all, and enters their keys
    /// together. A later key waits on the page Keys for a colleague. For a person who has a key, the link only logs in.
    Invite(InviteArgs),
}

#[derive(Debug, Args)]
struct InviteArgs {
    /// The handles, such as ada ben cleo. All domains can read them.
    #[arg(required = true)]
    people: Vec<NodeName>,
    /// The people who also get the role `keys`. The default is the first two of a domain's first people.
    #[arg(long, value_delimiter = ',', value_name = "HANDLES")]
    keys: Vec<NodeName>,
    /// The job of these people. Without --role and --scope, a person keeps the scopes of their last invitation.
    #[arg(long)]
    role: Option<StaffJob>,
    /// Further scopes of their logins, such as "reports:read".
    #[arg(long)]
    scope: Option<String>,
    /// The console's `url`. The folder of `serve` needs none.
    #[arg(long, value_name = "URL")]
    console: Option<String>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum StaffJob {
    /// A compliance officer: changes policies, answers privacy requests, and signs reports for regulators.
    Officer,
}

struct Invitee {
    person: NodeName,
    request: InvitationRequest,
    key: Option<PublicKey>,
}

fn explain_failure(error: &ClientError) -> OperationError {
    OperationError::refused(match error {
        ClientError::Failed { status: StatusCode::NOT_FOUND, .. } => {
            "no console gives links there: set `links = true` in the router's [console], and name its `url`".into()
        }
        ClientError::Failed { status: StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, .. } => {
            "the console refuses the invitation: it is of another domain, or a newer invitation has replaced this one".into()
        }
        _ => format!("the console gives no link: {error}"),
    })
}

impl Invitee {
    /// Asks the console for the invitation. A router that has restarted gives a new link.
    async fn follow_up(&mut self, console: &ApiClient) -> Result<(), ClientError> {
        match console.post("/console/invitations", &self.request).await? {
            InvitationState::Created(link) => print_secret(format_args!("{}: {link}", self.person)),
            InvitationState::Open => {}
            InvitationState::Accepted(key) => {
                eprintln!("{} has joined, with the key {key}", self.person);
                self.key = Some(key);
            }
        }
        Ok(())
    }
}

impl InviteArgs {
    /// Returns the people who get the role `keys`.
    fn choose_key_holders(&self, is_first: bool) -> Result<Vec<&NodeName>, OperationError> {
        let mut holders: Vec<_> = self.people.iter().filter(|it| self.keys.contains(it)).collect();
        if is_first && self.keys.is_empty() {
            holders.extend(self.people.iter().take(FIRST_KEY_HOLDERS_MIN));
        }
        let distinct: BTreeSet<_> = self.people.iter().collect();
        let problem = if distinct.len() < self.people.len() {
            "a handle appears twice: give each person one of their own"
        } else if self.keys.iter().any(|holder| !self.people.contains(holder)) {
            "--keys names a person who is not invited: add the handle to the others"
        } else if is_first && self.people.len() < FIRST_PEOPLE_MIN {
            "a domain's first staff are at least three people, or no rule can ever be loosened: name three handles"
        } else if is_first && holders.len() < FIRST_KEY_HOLDERS_MIN {
            "--keys must name two people, so that a lost key can be replaced"
        } else {
            return Ok(holders);
        };
        Err(OperationError::refused(problem))
    }

    /// Returns the scopes of a person's login. `earlier` are those of their last invitation.
    fn choose_scopes(&self, earlier: &[String]) -> String {
        let mut scopes =
            vec![TokenScope::PolicyRead, TokenScope::PolicyWrite, TokenScope::PolicyApprove];
        if let Some(StaffJob::Officer) = self.role {
            scopes.extend([TokenScope::PrivacyRequests, TokenScope::AuditRead]);
        }
        let mut words: BTreeSet<_> = scopes.into_iter().map(TokenScope::as_str).collect();
        match (&self.scope, self.role) {
            (Some(scope), _) => words.extend(scope.split_whitespace()),
            (None, None) => words.extend(earlier.iter().map(String::as_str)),
            (None, Some(_)) => {}
        }
        Vec::from_iter(words).join(" ")
    }

    fn connect_console(&self, access: &AccessArgs) -> Result<ApiClient, OperationError> {
        let client = match (&self.console, ServeFolder::find(&access.dir)) {
            (Some(url), _) => ApiClient::new(url),
            (None, Some(folder)) => folder.connect_console(),
            (None, None) => {
                return Err(OperationError::refused("name the console's address with --console"));
            }
        };
        client.map_err(OperationError::refused)
    }

    async fn run(self, access: AccessArgs) -> Result<(), OperationError> {
        let console = self.connect_console(&access)?;
        let session = OperatorSession::open(&access.with_local_domain())?;
        let report = session.fetch_report().await?.report;
        let is_first = !report.has_staff;
        let key_holders = self.choose_key_holders(is_first)?;
        let mut invitees = Vec::new();
        for person in &self.people {
            let name = format!("{STAFF_KEY_PREFIX}{person}");
            let earlier = report.server_keys.iter().find(|key| key.name == name && !key.is_revoked);
            let scope = self.choose_scopes(earlier.map_or(&[], |key| &key.scopes));
            let name = name.parse().map_err(OperationError::refused)?;
            let server_key = session.replace_server_key(name, scope).await?;
            let mut roles = vec![StaffRole::Author, StaffRole::Approver];
            roles.extend(key_holders.contains(&person).then_some(StaffRole::Keys));
            let request = InvitationRequest { server_key, roles };
            let mut invitee = Invitee { person: person.clone(), request, key: None };
            invitee.follow_up(&console).await.map_err(|error| explain_failure(&error))?;
            invitees.push(invitee);
        }
        eprintln!("Give each person their link. It works once, within 24 hours.");
        if !is_first {
            eprintln!(
                "A colleague with the role `keys` then signs each new key, on the page Keys."
            );
            return Ok(());
        }
        eprintln!("Leave this running: the keys enter together, once all have joined.");
        wait_for_keys(&console, &mut invitees).await?;
        session.state_first_keys(invitees).await
    }
}

async fn wait_for_keys(
    console: &ApiClient,
    invitees: &mut [Invitee],
) -> Result<(), OperationError> {
    // The command ends before the first link does, or the router would replace that one.
    let deadline = Instant::now() + INVITATION_LIFETIME.mul_f64(0.99);
    while let Some(late) = invitees.iter().find(|invitee| invitee.key.is_none()) {
        if Instant::now() > deadline {
            let message =
                format!("{} has not joined, so no key has entered: invite all again", late.person);
            return Err(OperationError::refused(message));
        }
        sleep(POLL_PAUSE).await;
        for invitee in invitees.iter_mut().filter(|invitee| invitee.key.is_none()) {
            // A router that is down comes back.
            if let Err(error @ ClientError::Failed { status, .. }) =
                &invitee.follow_up(console).await
                && status.is_client_error()
            {
                return Err(explain_failure(error));
            }
        }
    }
    Ok(())
}

impl OperatorSession {
    async fn state_first_keys(&self, invitees: Vec<Invitee>) -> Result<(), OperationError> {
        let trust_dir = self.folder.dir.join(TRUST_DIR);
        let mut owners = read_owners(&trust_dir)?;
        let keys = &mut owners.domains.entry(self.folder.domain.clone()).or_default().keys;
        for Invitee { person, request, key } in invitees {
            let roles = request.roles.into_iter().collect();
            keys.extend(key.map(|key| KeyGrant { person: person.to_string(), key, roles }));
        }
        if self.fetch_report().await?.report.has_staff {
            let message = "the domain got other first keys meanwhile; one of their owners can sign these on the page Keys";
            return Err(OperationError::refused(message));
        }
        let text = toml::to_string(&owners).map_err(OperationError::refused)?;
        self.state(Action::StateOwners(text)).await?;
        write_owners(&trust_dir, &owners)?;
        print_line(format_args!(
            "Domain {} has policy keys. Its staff can change its policies now.\n\
             Ask each to open the console once more today: their recovery keys count from then on.",
            self.domain()
        ));
        Ok(())
    }
}

impl StaffArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        let StaffCommand::Invite(args) = self.command;
        args.run(self.access).await
    }
}
