//! The leader's check of a command that a peer forwards. It keeps useless commands out of the log. In a log from before
//! the ledger, it is the only check.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_core::placement::NodeLocation;
use bailiwick_core::policy::PackFile;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::control_command::Change as Command;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{ControlCommand, RegisterNode, StatementBody};
use bailiwick_raft::store::machine::StateReader;
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::{ControlView, NodeRecord, decode_control_command};

/// Checks whether the node at `site` may propose `command`. Returns the reason of a refusal.
pub(crate) fn check_control_proposal(
    site: &NodeLocation,
    command: &[u8],
    view: &ControlView,
) -> Result<(), String> {
    let own = |what: &str, found: &str| match found == site.domain.as_str() {
        true => Ok(()),
        false => Err(format!(
            "{} stands in {} and may not change {what} of {found}",
            site.name, site.domain
        )),
    };
    let only_itself = |node: &RegisterNode| {
        let same = NodeRecord::from_proto(node).is_some_and(|record| record.site == *site);
        same.then_some(()).ok_or_else(|| format!("{} may register only itself", site.name))
    };
    match &ControlCommand::decode(command).map_err(|error| error.to_string())?.change {
        Some(Command::Statement(statement)) => {
            match StatementBody::decode(statement.body.as_slice()).ok().and_then(|b| b.content) {
                Some(Content::Node(node)) => only_itself(&node),
                _ => own("the statements", &statement.domain),
            }
        }
        Some(Command::RegisterNode(node)) => only_itself(node),
        Some(Command::PutDomain(domain)) => own("the record", &domain.domain),
        Some(Command::PutPack(pack)) => match pack_domain(&pack.source) {
            Some(domain) if view.domains.contains_key(&domain) => own("a pack", domain.as_str()),
            _ => Ok(()),
        },
        // The coordinator runs on the group's leader, so no other node needs to propose for it.
        Some(
            Command::NoteLearning(_)
            | Command::NoteCheckpoint(_)
            | Command::ActivateModel(_)
            | Command::SpendPrivacy(_),
        ) => Err(format!("{} does not coordinate the run", site.name)),
        Some(
            Command::SetClusterVersion(_) | Command::StartLearning(_) | Command::RollBackModel(_),
        )
        | None => Ok(()),
    }
}

/// Keeps statements out of a log whose members can't all read them. A node that joins does not know the log's version,
/// so it tries one.
pub(crate) fn check_statement_version(command: &[u8], state: &StateReader) -> Result<(), Failure> {
    let has_begun = state.applied_state().last_applied.is_some();
    if state.log_version() >= LogVersion::FOURTH
        || !matches!(decode_control_command(command), Ok((Command::Statement(_), _)))
    {
        return Ok(());
    }
    let kind = if has_begun { ErrorKind::Refused } else { ErrorKind::Unavailable };
    Err(Failure::new(kind, "statements count once all nodes are upgraded"))
}

fn pack_domain(source: &str) -> Option<DomainId> {
    PackFile::parse(source).ok().and_then(|file| file.domain().cloned())
}
