//! The leader's check of a command that a peer forwards. It keeps useless commands out of the log. In a log from before
//! the ledger, it is the only check.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::DomainId;
use bailiwick_core::placement::NodeLocation;
use bailiwick_core::policy::{LimitKind, PackFile};
use bailiwick_ledger::{DraftChange, StaffAction, StaffStatement};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::control_command::Change as Command;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{
    CircleCommand, ControlCommand, DomainStatement, MachineChange, RegisterNode, StatementBody,
};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::{ControlView, NodeRecord, decode_control_command};

/// Checks whether the node at `site` may propose `command`. Returns the reason of a refusal.
pub fn check_control_proposal(
    site: &NodeLocation,
    command: &[u8],
    view: &ControlView,
) -> Result<(), String> {
    let own = |what: &str, found: &str| {
        if found == site.domain.as_str() {
            Ok(())
        } else {
            Err(format!(
                "{} stands in {} and may not change {what} of {found}",
                site.name, site.domain
            ))
        }
    };
    let only_itself = |node: &RegisterNode| {
        let same = NodeRecord::from_proto(node).is_some_and(|record| record.site == *site);
        same.ok_or_else(|| format!("{} may register only itself", site.name))
    };
    let check_statement = |statement: &DomainStatement| {
        match StatementBody::decode(statement.body.as_slice()).ok().and_then(|b| b.content) {
            Some(Content::Node(node)) => only_itself(&node),
            // A lost domain has no node to bring its last statement.
            Some(Content::Machine(MachineChange { change: Some(Change::Close(_)) })) => Ok(()),
            _ => own("the statements", &statement.domain),
        }
    };
    match &ControlCommand::decode(command).map_err(|error| error.to_string())?.change {
        Some(Command::Statement(statement)) => check_statement(statement),
        Some(Command::StatementBatch(batch)) => {
            batch.statements.iter().try_for_each(check_statement)
        }
        Some(Command::RegisterNode(node)) => only_itself(node),
        Some(Command::PutDomain(domain)) => own("the record", &domain.domain),
        Some(Command::PutPack(pack)) => match pack_domain(&pack.source) {
            Some(domain) if view.domains.contains_key(&domain) => own("a pack", domain.as_str()),
            _ => Ok(()),
        },
        Some(Command::Circle(command)) => {
            if command.node == site.node_id().to_string() {
                Ok(())
            } else {
                Err(format!("{} may speak only for itself", site.name))
            }
        }
        // Before circles, the coordinator runs on the group's leader. No other node needs to propose for it.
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

/// Keeps a command out of a log whose members can't all read it. A node that joins does not know the log's version, so
/// it tries a statement. `version` is `None` until the log has begun.
pub fn check_command_version(command: &[u8], version: Option<LogVersion>) -> Result<(), Failure> {
    let (needed, what) = match decode_control_command(command) {
        Ok((Command::Statement(statement), _)) => {
            find_later_version(&statement).unwrap_or((LogVersion::LEDGER, "statements"))
        }
        Ok((Command::StatementBatch(_), _)) => {
            (LogVersion::STATEMENT_BATCHES, "batches of statements")
        }
        Ok((Command::Circle(CircleCommand { action: Some(Action::Resume(_)), .. }), _)) => {
            (LogVersion::DOMAIN_ORDER, "runs of a domain alone")
        }
        Ok((Command::Circle(_), _)) => (LogVersion::CIRCLES, "learning circles"),
        _ => return Ok(()),
    };
    let kind = match version {
        Some(version) if version >= needed => return Ok(()),
        Some(_) => ErrorKind::Refused,
        None => ErrorKind::Unavailable,
    };
    Err(Failure::new(
        kind,
        format!(
            "{what} count once all nodes are upgraded, after `bailiwick cluster finalize-upgrade`"
        ),
    ))
}

/// Returns the log version that added a statement's content, with a name for it, if that came after the ledger.
pub(super) fn find_later_version(
    statement: &DomainStatement,
) -> Option<(LogVersion, &'static str)> {
    let machines = (LogVersion::MACHINES, "host names and changes of machines");
    let hosts = (LogVersion::HOSTED_PLACES, "hosted places");
    let body = StatementBody::decode(statement.body.as_slice()).ok()?;
    if body.can_share_codes {
        return Some((LogVersion::SHARED_CODES, "statements that let packs share a code"));
    }
    let source = match body.content? {
        Content::Node(node) => {
            return NodeRecord::from_proto(&node)?.has_host_name().then_some(machines);
        }
        Content::Machine(MachineChange {
            change: Some(Change::AddServerKey(_) | Change::RevokeServerKey(_)),
        }) => return Some((LogVersion::SERVER_KEYS, "server keys")),
        Content::Machine(MachineChange { change: Some(Change::ReplaceKey(_)) }) => {
            return Some((LogVersion::NEW_KEYS, "new keys"));
        }
        Content::Machine(MachineChange { change: Some(Change::Close(_)) }) => {
            return Some((LogVersion::CLOSED_DOMAINS, "closed domains"));
        }
        Content::Machine(MachineChange { change: Some(Change::SetEdge(_)) }) => {
            return Some((LogVersion::ROUTER_EDGES, "addresses of routers"));
        }
        Content::Machine(MachineChange {
            change:
                Some(Change::ShareLearning(_) | Change::RefuseSender(_) | Change::AcceptSender(_)),
        }) => return Some((LogVersion::SHARING, "statements about sharing")),
        Content::Machine(_) => return Some(machines),
        Content::Settings(settings) if settings.is_divided => {
            return Some((LogVersion::SHARD_SPLIT, "divided groups"));
        }
        Content::SettleStatement(_) => {
            return Some((LogVersion::DOMAIN_ORDER, "statements in a domain's own order"));
        }
        Content::PackFile(pack) => pack.source,
        Content::FirstStaff(first) if bailiwick_ledger::has_only_hosts(&first) => {
            return Some((
                LogVersion::HOSTS_WITHOUT_STAFF,
                "hosted jurisdictions without policy keys",
            ));
        }
        Content::FirstStaff(first) => return (!first.hosts.is_empty()).then_some(hosts),
        Content::Staff(signed) => {
            match StaffStatement::parse(&signed.statement).map(|it| it.action) {
                Ok(StaffAction::Draft { change: DraftChange::Host { .. }, .. }) => {
                    return Some(hosts);
                }
                Ok(StaffAction::SetRecoveryKey { .. } | StaffAction::RecoverKey { .. }) => {
                    return Some((LogVersion::RECOVERY_KEYS, "recovery keys"));
                }
                _ => signed.source?,
            }
        }
        _ => return None,
    };
    find_pack_version(&PackFile::parse(&source).ok()?)
}

/// Returns the log version that added a limit of the pack, with a name for it.
fn find_pack_version(file: &PackFile) -> Option<(LogVersion, &'static str)> {
    let mut keeps_longer = false;
    let mut names_support = false;
    for limits in file.limits() {
        for kind in [LimitKind::ProfileDays, LimitKind::EventsDays] {
            keeps_longer |= limits.values.get(kind) > kind.built_in();
        }
        for kind in [LimitKind::ItemSupportMin, LimitKind::PairSupportMin] {
            names_support |= limits.values.has_named(kind);
        }
    }
    if keeps_longer && file.parent().is_none() {
        return Some((
            LogVersion::EXPIRY,
            "packs that keep profiles or events longer than the default",
        ));
    }
    names_support
        .then_some((LogVersion::SUPPORTS, "packs with item_support_min or pair_support_min"))
}

fn pack_domain(source: &str) -> Option<DomainId> {
    PackFile::parse(source).ok().and_then(|file| file.domain().cloned())
}

#[cfg(test)]
mod tests {
    use bailiwick_proto::store::ClaimRun;

    use super::*;

    /// An older member would halt at such a command.
    #[test]
    fn a_command_stays_out_of_the_log_until_all_members_can_read_it() {
        let body = StatementBody {
            content: Some(Content::Node(RegisterNode::default())),
            ..Default::default()
        };
        let statement = DomainStatement { body: body.encode_to_vec(), ..Default::default() };
        let claim = CircleCommand {
            action: Some(Action::Claim(ClaimRun::default())),
            ..Default::default()
        };
        let drain = Some(Change::Drain("a".into()));
        let body = StatementBody {
            content: Some(Content::Machine(MachineChange { change: drain })),
            ..Default::default()
        };
        let machine = DomainStatement { body: body.encode_to_vec(), ..Default::default() };
        let limits = "[[limits]]\npair_support_min = 9\ncite = 'none'\nstatus = 'firm'\n";
        let source = format!("{}\n{limits}", include_str!("../../../../deploy/policies/US.toml"));
        let content = Some(Content::PackFile(bailiwick_proto::store::PutPack { source }));
        let body = StatementBody { content, ..Default::default() }.encode_to_vec();
        let content = Some(Content::Start("1".into()));
        let start =
            StatementBody { content, can_share_codes: true, ..Default::default() }.encode_to_vec();
        let change = Some(Change::SetEdge(Default::default()));
        let content = Some(Content::Machine(MachineChange { change }));
        let edge = StatementBody { content, ..Default::default() }.encode_to_vec();
        for (change, needed) in [
            (Command::Statement(statement), 4),
            (Command::Circle(claim), 5),
            (Command::Statement(machine), 6),
            (Command::Statement(DomainStatement { body, ..Default::default() }), 7),
            (Command::Statement(DomainStatement { body: start, ..Default::default() }), 14),
            (Command::Statement(DomainStatement { body: edge, ..Default::default() }), 15),
            (Command::StatementBatch(Default::default()), 17),
        ] {
            let command =
                ControlCommand { format: 1, at_ms: 0, change: Some(change) }.encode_to_vec();
            let refusals = [None, Some(needed - 1), Some(needed)].map(|version| {
                check_command_version(&command, version.map(LogVersion::from_number))
                    .err()
                    .map(|failure| failure.kind)
            });
            assert_eq!(refusals, [Some(ErrorKind::Unavailable), Some(ErrorKind::Refused), None]);
        }
    }
}
