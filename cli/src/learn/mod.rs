//! `bailiwick learn`: starts a training run on a cluster, waits for it, and shows its progress.

mod args;
mod show;

use bailiwick_cli_client::learning::{self, LearnError};
use bailiwick_proto::v1::SetSharingRequest;

pub(crate) use self::args::LearnArgs;
use self::args::{LearnCommand, SharingSwitch};

/// Runs the command that the arguments name.
#[allow(clippy::print_stdout)] // a command prints its result to standard output
pub(crate) async fn run_command(args: LearnArgs) -> Result<(), LearnError> {
    let target = match &args.command {
        Some(
            LearnCommand::Status(target)
            | LearnCommand::Rollback(target)
            | LearnCommand::Release { target, .. }
            | LearnCommand::Share { target, .. }
            | LearnCommand::Refuse { target, .. }
            | LearnCommand::Accept { target, .. },
        ) => target,
        None => &args.start.target,
    };
    let client = target.cluster.connect(None)?;
    let status = match &args.command {
        Some(LearnCommand::Status(_)) => learning::fetch_status(&client).await,
        Some(LearnCommand::Rollback(_)) => learning::roll_back_model(&client).await,
        Some(LearnCommand::Release { by, .. }) => {
            learning::release_model(&client, by.clone()).await
        }
        Some(LearnCommand::Share { switch, .. }) => {
            let share = Some(*switch == SharingSwitch::On);
            learning::set_sharing(&client, &SetSharingRequest { share, ..Default::default() }).await
        }
        Some(LearnCommand::Refuse { sender, .. }) => {
            let refuse = Some(sender.clone());
            learning::set_sharing(&client, &SetSharingRequest { refuse, ..Default::default() })
                .await
        }
        Some(LearnCommand::Accept { sender, .. }) => {
            let accept = Some(sender.clone());
            learning::set_sharing(&client, &SetSharingRequest { accept, ..Default::default() })
                .await
        }
        None => learning::run(&client, &args.start.to_request(), |line| eprintln!("{line}")).await,
    }?;
    if target.json {
        println!("{}", serde_json::to_string(&status).unwrap_or_default());
    } else {
        print!("{}", show::format_status(&status));
    }
    Ok(())
}
