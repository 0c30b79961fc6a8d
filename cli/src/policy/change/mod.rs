//! The commands with which staff change the law of a running cluster. They sign on this machine, and call the public API.

mod args;
mod error;
mod keys;
mod law_client;
mod output;
mod review;
mod steps;
mod wording;

use std::io::Write;
use std::process::ExitCode;

pub(crate) use args::ChangeCommand;
use bailiwick_ledger::{DraftChange, StaffAction};

use self::error::ChangeError;
use self::law_client::LawClient;
use self::output::CommandReport;

impl ChangeCommand {
    /// Runs the command. [`ChangeError::exit_code`] lists the exit codes.
    pub(crate) fn run(&self, out: impl Write, err: impl Write) -> ExitCode {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let report =
            runtime.map_err(ChangeError::from).and_then(|runtime| runtime.block_on(self.execute()));
        output::print_outcome(report, self.cluster_args().json, out, err)
    }

    async fn execute(&self) -> Result<CommandReport, ChangeError> {
        let client = LawClient::connect(self.cluster_args());
        match self {
            Self::Key { command, cluster } => keys::execute(command, cluster).await,
            Self::Draft { subject, grounds, .. } => {
                steps::draft_subject(&client.await?, subject, grounds).await
            }
            Self::Withdraw { pack, number, grounds, .. } => {
                let change = DraftChange::Withdraw { pack: pack.clone(), version: *number };
                steps::create_draft(&client.await?, change, None, grounds).await
            }
            Self::Submit { target, public } => {
                let action = |draft| StaffAction::Submit { draft, public: *public };
                steps::take_step(&client.await?, &target.id, action).await
            }
            Self::Approve { target, yes } => {
                review::approve_draft(&client.await?, &target.id, *yes).await
            }
            Self::Activate(target) => {
                steps::take_step(&client.await?, &target.id, |draft| StaffAction::Activate {
                    draft,
                })
                .await
            }
            Self::Discard(target) => {
                steps::take_step(&client.await?, &target.id, |draft| StaffAction::Discard { draft })
                    .await
            }
            Self::Suspend { target, place, reason, .. } => {
                let place = place.clone();
                let target = target.clone();
                let reason = reason.clone();
                steps::suspend(&client.await?, StaffAction::Suspend { place, target, reason }).await
            }
            Self::Effect { target, days } => {
                let effect = client.await?.fetch_effect(&target.id, *days).await?;
                Ok(CommandReport::new(&effect, wording::describe_effect(&effect)))
            }
            Self::Status { id: Some(id), .. } => {
                let client = client.await?;
                steps::report_draft(&client, client.fetch_draft(id).await?).await
            }
            Self::Status { id: None, .. } => {
                let status = client.await?.status;
                Ok(CommandReport::new(&status, wording::describe_status(&status)))
            }
            Self::Log { after, .. } => {
                let log = client.await?.fetch_log(*after).await?;
                Ok(CommandReport::new(
                    &log,
                    log.entries.iter().map(wording::describe_entry).collect(),
                ))
            }
        }
    }
}
