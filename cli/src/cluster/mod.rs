//! `bailiwick cluster`: the commands of a domain's operator.
//!
//! They run on the operator's own machine, in the folder with the domain's root key. They call nodes directly, with a
//! certificate of the role `operator`. So they work without a router and without the login.

mod args;
mod backup;
mod close;
mod compact;
mod folder;
mod init;
mod installation;
mod invite;
mod keys;
mod local_operator;
mod members;
mod recover;
mod revive;
mod revoke;
mod roster;
mod server_keys;
mod session;
mod staff;
mod status;
mod survey;

use self::args::ClusterCommand;
pub(crate) use self::args::{ClusterArgs, StatusArgs};
pub(crate) use self::backup::{
    BackupArgs, RestoreArgs, RestoreOptions, fill_empty_seeds, restore_invited,
};
pub(crate) use self::installation::TrialMark;
pub(crate) use self::invite::split_router_line;
pub(crate) use self::local_operator::{LocalInvitee, LocalOperator};
pub(crate) use self::server_keys::KeyArgs;
use self::session::OperatorSession;
pub(crate) use self::staff::StaffArgs;
use crate::setup::{OperationError, print_secret};

impl ClusterArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        let Self { mut access, command } = self;
        if let Some(name) = command.find_machine() {
            access = access.with_domain_of_machine(name);
        }
        let open = || OperatorSession::open(&access);
        match command {
            ClusterCommand::Init(args) => args.run(&access).await,
            ClusterCommand::Invite(args) => {
                let session = OperatorSession::open(&access.with_domain_of_region(&args.region))?;
                session.invite(&args).await.map(print_secret)
            }
            ClusterCommand::Status { json } => StatusArgs { access, json }.run().await,
            ClusterCommand::Drain { name, undo: false } => open()?.drain(&name).await,
            ClusterCommand::Drain { name, undo: true } => open()?.resume(&name).await,
            ClusterCommand::Remove { name, first_machine: false } => open()?.remove(&name).await,
            ClusterCommand::Remove { name, first_machine: true } => {
                open()?.remove_first_machine(&name).await
            }
            ClusterCommand::Replace { name, with, host, port } => {
                open()?.replace(name, with, host, port).await.map(print_secret)
            }
            ClusterCommand::Recover { lost, accept_loss } => {
                open()?.recover(&lost, accept_loss).await
            }
            ClusterCommand::Close { through, accept_loss } => {
                close::close_domain(&access, through, accept_loss).await
            }
            ClusterCommand::Revoke(args) if args.former_issuers => {
                for access in access.with_local_domain().for_each_started_domain() {
                    OperatorSession::open(&access)?.revoke(&args).await?;
                }
                Ok(())
            }
            ClusterCommand::Revoke(args) => open()?.revoke(&args).await,
            ClusterCommand::Issuer { name } => open()?.appoint_issuer(name.as_ref()).await,
            ClusterCommand::Revive => revive::revive_domains(&access).await,
            ClusterCommand::NewEpoch => open()?.spread_epoch().await,
            ClusterCommand::NewKeys => open()?.replace_keys().await,
            ClusterCommand::Trust => {
                for access in access.for_each_started_domain() {
                    OperatorSession::open(&access)?.spread_trust().await?;
                }
                Ok(())
            }
            ClusterCommand::FinalizeUpgrade { dry_run } => open()?.finalize_upgrade(dry_run).await,
            ClusterCommand::Compact { accept_clock } => {
                for access in access.for_each_domain() {
                    OperatorSession::open(&access)?.compact(accept_clock).await?;
                }
                Ok(())
            }
        }
    }
}

impl StatusArgs {
    pub(crate) async fn run(self) -> Result<(), OperationError> {
        status::show_status(self.access, self.json).await
    }
}
