//! `bailiwick user`: the desk on the command line.

use std::io::Write;

use bailiwick_cli_client::{ApiClient, ClientError, RawResponse, parse_response};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_pages::console::describe_user;
use bailiwick_pages::letters::{
    AccessLetter, LetterHead, find_stored_home, parse_language, render_certificate,
};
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
    /// Print all that is stored about a person, as JSON or as a letter.
    Export {
        #[command(flatten)]
        person: UserArgs,
        /// Print the answer to a request for access, as HTML. The JSON is attached to it.
        #[arg(long, conflicts_with = "json")]
        letter: bool,
    },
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
    /// Jurisdiction where the person lives, such as EU-DE or Germany.
    #[arg(long, value_name = "JURISDICTION")]
    home: String,
    /// Day on which the request arrived. Its deadline counts from then.
    #[arg(long, value_name = "DAY")]
    received: Option<String>,
    /// The request's number in your own files. An export or erasure closes the open request with it.
    #[arg(long)]
    reference: Option<String>,
    /// Language of a letter or certificate, such as de. The default is that of the home, or else English.
    #[arg(long, alias = "lang", value_name = "TAG")]
    language: Option<String>,
    /// Issuer of the person's tokens, if the users of several have this id.
    #[arg(long)]
    issuer: Option<String>,
    #[command(flatten)]
    staff: StaffArgs,
}

/// Asks the staff of each domain in turn, until one does not refuse the home. Returns its client with its answer.
async fn ask_desk<'a>(
    clients: &'a [ApiClient],
    action: &str,
    request: &v1::DeskRequest,
) -> Result<(&'a ApiClient, RawResponse), ClientError> {
    let path = format!("/v1/users/{action}");
    let mut refusal = ClientError::Usage("there is no router");
    for client in clients {
        let raw = client.send(Method::POST, &path, json!(request).to_string().into()).await?;
        match parse_response::<IgnoredAny>(&raw) {
            Ok(_) => return Ok((client, raw)),
            Err(error) => refusal = error,
        }
        if !matches!(&refusal, ClientError::Failed { failure, .. } if failure.field.as_deref() == Some("home"))
        {
            break;
        }
    }
    Err(refusal)
}

/// Fetches the sender of a letter. A cluster of release 0.4 has none.
async fn fetch_shop(client: &ApiClient) -> Result<v1::Shop, ClientError> {
    let shop = match client.get::<v1::Shop>("/v1/shop").await {
        Err(error) if error.kind() == ErrorKind::NotFound => v1::Shop::default(),
        shop => shop?,
    };
    if shop.name.is_empty() {
        eprintln!(
            "This file has no sender. Enter the shop's name in the console, or with PUT /v1/shop."
        );
    }
    Ok(shop)
}

impl UserCommand {
    pub(crate) async fn run(self, out: &mut impl Write) -> Result<(), RightsError> {
        let (action, args) = match &self {
            Self::Find(args) | Self::Certificate(args) => ("find", args),
            Self::Export { person, .. } => ("export", person),
            Self::Erase(args) => ("erase", args),
        };
        let request = v1::DeskRequest {
            user: args.id.clone(),
            home: args.home.clone(),
            issuer: args.issuer.clone(),
            received: args.received.clone(),
            reference: args.reference.clone(),
            ..Default::default()
        };
        let language = parse_language(args.language.as_deref().unwrap_or_default())
            .map_err(|failure| RightsError::Failed(failure.message))?;
        let today = jiff::Timestamp::now().to_zoned_datetime(jiff::tz::TimeZone::UTC).date();
        let clients = args.staff.connect()?;
        let (client, mut raw) = ask_desk(&clients, action, &request).await?;
        if let Self::Export { letter: true, .. } = self {
            let letter = AccessLetter::from_json(&raw.body)
                .map_err(|_| RightsError::Failed("the export can't be read".into()))?;
            let facts: v1::LetterFacts =
                client.post("/v1/requests/facts", &letter.build_facts_request(&args.home)).await?;
            let shop = fetch_shop(client).await?;
            let head = LetterHead::new(shop, request, language, letter.stored_home(), today);
            return Ok(writeln!(out, "{}", letter.render_file(&head, &facts))?);
        }
        if args.staff.json || action == "export" {
            out.write_all(&raw.body)?;
            return Ok(writeln!(out)?);
        }
        if action == "erase" {
            for domain in parse_response::<v1::ErasureReceipt>(&raw)?.not_asked {
                writeln!(out, "The erasure was not sent to domain {domain}.")?;
            }
            (_, raw) = ask_desk(&clients, "find", &request).await?;
        }
        let summary: v1::UserSummary = parse_response(&raw)?;
        if let Self::Certificate(_) = self {
            if let Some(kind) = &summary.copy {
                return Err(RightsError::Failed(format!(
                    "this is a {kind}, which signs no certificate: erase the person in the real cluster"
                )));
            }
            let shop = fetch_shop(client).await?;
            let head = LetterHead::new(shop, request, language, find_stored_home(&summary), today);
            let certificate = render_certificate(&head, &summary)
                .ok_or_else(|| RightsError::Failed("no data of this person were erased".into()))?;
            return Ok(writeln!(out, "{certificate}")?);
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
