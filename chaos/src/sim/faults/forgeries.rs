//! The commands with which a node of `us` tries to speak for `eu`.

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_ledger::{DomainOwners, DomainSigner, SigningKey, StaffAction, StaffStatement};
use bailiwick_proto::store::control_command::Change;
use bailiwick_proto::store::statement_body::Content;
use bailiwick_proto::store::{
    CatalogCommand, ControlCommand, DomainStatement, LearningOptions, PutDomain, PutItems, PutPack,
    RegisterNode, StaffSignature, StartLearning, StoredItem, catalog_command,
};
use prost::Message as _;

use super::SimError;
use crate::sim::node::BEGIN_MS;
use crate::sim::staff::{first_keys, staff_key};

/// The id of the item that nobody allowed.
pub(super) const FORGED_ITEM: &str = "forged";
const NOW: UnixMillis = UnixMillis(BEGIN_MS);

fn encode_control(change: Change) -> Vec<u8> {
    ControlCommand { format: 1, at_ms: NOW.0, change: Some(change) }.encode_to_vec()
}

/// Returns a pack by which Germans live in `us`.
pub(super) fn takeover_pack() -> PutPack {
    let lax = include_str!("../../../../crates/core/tests/first_release/packs/US.toml");
    PutPack {
        source: lax
            .replace("pack = \"US\"", "pack = \"EU-DE\"")
            .replace("version = 1", "version = 99"),
    }
}

fn item_command() -> Vec<u8> {
    let items = vec![StoredItem { format: 1, item: FORGED_ITEM.into(), ..StoredItem::default() }];
    let change = Some(catalog_command::Change::PutItems(PutItems { items }));
    CatalogCommand { format: 1, at_ms: NOW.0, change }.encode_to_vec()
}

/// Returns a statement in the name of `eu`, with the signature of `us`.
pub(super) fn false_statement(us: &DomainSigner) -> DomainStatement {
    DomainStatement {
        domain: "eu".into(),
        ..us.sign_statement(Content::PackFile(takeover_pack()), NOW)
    }
}

/// Returns commands that a leader can put into the log, and that every replica must refuse there.
pub(super) fn loggable_commands(
    us: &DomainSigner,
    eu_audience: &str,
) -> Result<Vec<(GroupId, Vec<u8>)>, SimError> {
    let edge = "http://us.edge.sim".into();
    let settings = PutDomain { domain: "eu".into(), users_groups: 1, edge, ..PutDomain::default() };
    let [name, domain, region, peer_address, edge_address] =
        ["eu-west-1", "eu", "eu-west", "10.0.0.4:7000", "10.0.0.4:7001"].map(String::from);
    let node = RegisterNode { name, domain, region, raft_id: 4711, peer_address, edge_address };
    let claim = DomainOwners {
        places: vec!["EU-DE".parse().map_err(SimError::from_error)?],
        ..first_keys(0)
    };
    let stop =
        StaffAction::Suspend { place: None, target: "profiling".into(), reason: "spite".into() };
    let stop = StaffStatement::new(eu_audience, NOW, stop).sign(&staff_key(9), None);
    let statements = [
        Content::PackFile(takeover_pack()),
        Content::Settings(settings.clone()),
        Content::Node(node.clone()),
        Content::FirstStaff(claim.to_statement()),
        Content::Staff(StaffSignature {
            statement: stop.statement,
            key: stop.key,
            signature: stop.signature,
            source: None,
        }),
    ];
    let options =
        LearningOptions { dimensions: 8, rounds: 1, people_min: 20, ..Default::default() };
    let unsigned = [
        Change::Statement(false_statement(us)),
        Change::PutPack(takeover_pack()),
        Change::PutDomain(settings),
        Change::RegisterNode(node),
        Change::StartLearning(StartLearning {
            run: vec![1; 16],
            options: Some(options),
            terms: None,
        }),
    ];
    let signed = statements.map(|content| Change::Statement(us.sign_statement(content, NOW)));
    let control =
        unsigned.into_iter().chain(signed).map(|change| (GroupId::Control, encode_control(change)));
    Ok(control.chain([(GroupId::Catalog(0), item_command())]).collect())
}

/// Returns commands that no replica may take into its log: false keys, and one that would stop the replica.
pub(super) fn unloggable_commands() -> Result<Vec<(GroupId, Vec<u8>)>, SimError> {
    let newer = ControlCommand { format: 99, ..ControlCommand::default() };
    let mut commands = vec![(GroupId::Control, newer.encode_to_vec())];
    for domain in ["eu", "invented"] {
        let signer = DomainSigner::new(
            domain.parse().map_err(SimError::from_error)?,
            SigningKey::from_seed(&[9; 32]),
        );
        let join = Change::Statement(signer.sign_statement(signer.joining_content(), NOW));
        let items = signer.add_proof(&GroupId::Catalog(0), item_command(), "nobody");
        commands.extend([(GroupId::Control, encode_control(join)), (GroupId::Catalog(0), items)]);
    }
    Ok(commands)
}
