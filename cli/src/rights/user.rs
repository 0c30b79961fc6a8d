//! `bailiwick user`: the desk on the command line.

use std::io::Write;

use bailiwick_cli_client::{ApiClient, ClientError, RawResponse, parse_response};
use bailiwick_pages::console::{describe_user, render_certificate};
use bailiwick_proto::v1;
use http::Method;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{RightsError, StaffArgs};

/// The subcommands of `bailiwick user`. Each needs the scope `privacy:requests`, and is recorded with who ran it.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum UserCommand {
    /// Say whether and how much is stored about a person, and how far an erasure is.
    Find(UserArgs),
    /// Print all that is stored about a person, as JSON.
    Export(UserArgs),
    /// Erase a person. This can't be undone.
    Erase(UserArgs),
    /// Print the certificate of a person's erasure, as HTML.
    Certificate(UserArgs),
}

/// The person that a command is about.
#[derive(Debug, clap::Args)]
pub(crate) struct UserArgs {
    /// The person's id, as their tokens have it in `sub`.
    id: String,
    /// Place where the person lives, such as EU-DE or Germany.
    #[arg(long, value_name = "PLACE")]
    home: String,
    /// Day on which the request arrived. Its deadline counts from then.
    #[arg(long, value_name = "DAY")]
    received: Option<String>,
    /// Issuer of the person's tokens, if the users of several have this id.
    #[arg(long)]
    issuer: Option<String>,
    #[command(flatten)]
    staff: StaffArgs,
}

/// Asks the staff of each domain in turn, until one does not refuse the home.
async fn ask_desk(
    clients: &[ApiClient],
    action: &str,
    request: &v1::DeskRequest,
) -> Result<RawResponse, ClientError> {
    let path = format!("/v1/users/{action}");
    let mut refusal = ClientError::Usage("there is no router");
    for client in clients {
        let raw = client.send(Method::POST, &path, json!(request).to_string().into()).await?;
        match parse_response::<IgnoredAny>(&raw) {
            Ok(_) => return Ok(raw),
            Err(error) => refusal = error,
        }
        if !matches!(&refusal, ClientError::Failed { failure, .. } if failure.field.as_deref() == Some("home"))
        {
            break;
        }
    }
    Err(refusal)
}

impl UserCommand {
    pub(crate) async fn run(self, out: &mut impl Write) -> Result<(), RightsError> {
        let (action, args) = match &self {
            Self::Find(args) | Self::Certificate(args) => ("find", args),
            Self::Export(args) => ("export", args),
            Self::Erase(args) => ("erase", args),
        };
        let user = args.id.clone();
        let home = args.home.clone();
        let issuer = args.issuer.clone();
        let received = args.received.clone();
        let request = v1::DeskRequest { user, home, issuer, received, ..Default::default() };
        let clients = args.staff.connect()?;
        let mut raw = ask_desk(&clients, action, &request).await?;
        if args.staff.json || action == "export" {
            out.write_all(&raw.body)?;
            return Ok(writeln!(out)?);
        }
        if action == "erase" {
            for domain in parse_response::<v1::ErasureReceipt>(&raw)?.not_asked {
                writeln!(out, "The erasure was not sent to domain {domain}.")?;
            }
            raw = ask_desk(&clients, "find", &request).await?;
        }
        let summary: v1::UserSummary = parse_response(&raw)?;
        if let Self::Certificate(_) = self {
            let is_erased = summary.erasure.as_ref().is_some_and(|it| it.found != Some(false));
            return if is_erased {
                Ok(writeln!(out, "{}", render_certificate(&request, &summary))?)
            } else {
                Err(RightsError::Failed("no data of this person were erased".into()))
            };
        }
        writeln!(out, "{}", describe_user(&summary).join("\n"))?;
        let v1::UserSummary { events, interests, blocked, decisions, .. } = summary;
        if summary.found {
            let least = if summary.has_more { "At least " } else { "" };
            writeln!(
                out,
                "{least}{events} events, {interests} interests, {blocked} blocked items, {decisions} decisions."
            )?;
        }
        Ok(())
    }
}
