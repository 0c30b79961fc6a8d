//! `bailiwick user` and `bailiwick audit`: answers for people and for regulators.

mod audit;
mod report_file;
mod residency;
mod user;

use std::io::{self, Write};
use std::time::Duration;

use bailiwick_cli_client::residency::ResidencyError;
use bailiwick_cli_client::{ApiClient, ClientError, RouterArgs};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_demo::dev::DevError;
use bailiwick_proto::v1;
use serde_json::Value;

pub(crate) use self::audit::AuditCommand;
pub(crate) use self::user::UserCommand;

/// A router gives the nodes a minute, and a long export then takes its time.
const DEADLINE: Duration = Duration::from_secs(300);

/// The error of a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RightsError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Dev(#[from] DevError),
    #[error(transparent)]
    Residency(#[from] ResidencyError),
    #[error("the output can't be written: {0}")]
    Output(#[from] io::Error),
    #[error("{0}")]
    Failed(String),
}

/// The cluster to ask, and the form of the answer.
#[derive(Debug, clap::Args)]
struct StaffArgs {
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: RouterArgs,
}

impl StaffArgs {
    fn connect(&self) -> Result<Vec<ApiClient>, ClientError> {
        let clients = self.cluster.connect_as_staff()?.into_iter();
        Ok(clients.map(|client| client.with_deadline(DEADLINE).without_size_limit()).collect())
    }

    /// Returns a client for each auditor. Several tokens are of several domains, so each finds the edge that takes it.
    /// `knock` is a call that costs little, and needs the scope of the command.
    async fn connect_auditors(
        &self,
        knock: impl AsyncFn(&ApiClient) -> Result<Value, ClientError>,
    ) -> Result<Vec<ApiClient>, ClientError> {
        let mut clients = self.connect()?;
        let [first, _, ..] = clients.as_slice() else { return Ok(clients) };
        if clients.iter().any(|client| client.address() != first.address()) {
            return Ok(clients);
        }
        let edges: v1::ListEdgesResponse = first.get("/v1/edges").await?;
        for client in &mut clients {
            for edge in &edges.edges {
                match knock(client).await {
                    Err(error) if error.kind() == ErrorKind::Refused => {
                        *client = client.with_address(&edge.url)?
                    }
                    _ => break,
                }
            }
        }
        Ok(clients)
    }
}

/// Writes a message as the API does: without the fields that are absent.
fn write_json(out: &mut impl Write, mut message: Value) -> io::Result<()> {
    fn drop_nulls(value: &mut Value) {
        if let Value::Object(fields) = value {
            fields.retain(|_, field| !field.is_null());
            for inner in fields.values_mut() {
                drop_nulls(inner);
            }
        }
        for inner in value.as_array_mut().into_iter().flatten() {
            drop_nulls(inner);
        }
    }
    drop_nulls(&mut message);
    writeln!(out, "{message}")
}
