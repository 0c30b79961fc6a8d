//! Packs, nodes and domains in a log from before the ledger. Each rule must give the rows that release 0.1 gives.

use bailiwick_core::policy::PackFile;
use bailiwick_proto::store::control_record::Row;
use bailiwick_proto::store::{PutDomain, PutPack, RegisterNode};
use bailiwick_raft::store::machine::StateView;

use super::key::ControlKey;
use super::{DomainRecord, NodeRecord};
use crate::control::rows::{put_row, read_row};

/// The key and the content of a written row, or the reason of a refusal.
pub(super) type WrittenRow = Result<(Vec<u8>, Row), String>;

fn write_row(view: &mut StateView<'_>, key: ControlKey<'_>, row: Row) -> WrittenRow {
    put_row(view, key, row.clone()).map(|()| (key.to_bytes(), row))
}

pub(super) fn put_pack(pack: PutPack, view: &mut StateView<'_>) -> WrittenRow {
    let (id, version) =
        PackFile::id_in_first_release(&pack.source).ok_or("the file is no pack of schema 1")?;
    let key = ControlKey::Pack(id.as_str(), version);
    match read_row(view, key) {
        Some(Row::Pack(stored)) if stored != pack => {
            Err(format!("{id} version {version} is there with other content"))
        }
        _ => write_row(view, key, Row::Pack(pack)),
    }
}

pub(super) fn put_node(node: RegisterNode, view: &mut StateView<'_>) -> WrittenRow {
    let record = NodeRecord::from_proto(&node).filter(|record| !record.has_host_name());
    let record = record.ok_or("the node's record is not well-formed")?;
    write_row(view, ControlKey::Node(record.site.name.as_str()), Row::Node(node))
}

pub(super) fn put_domain(mut settings: PutDomain, view: &mut StateView<'_>) -> WrittenRow {
    // Release 0.1 does not know this field.
    settings.row_key_check.clear();
    let (domain, _) = DomainRecord::from_proto(&settings).map_err(|why| why.to_string())?;
    let key = ControlKey::Domain(domain.as_str());
    match read_row(view, key) {
        Some(Row::Domain(stored)) if stored.users_groups != settings.users_groups => {
            Err(format!("{domain} has {} user shards; their number is fixed", stored.users_groups))
        }
        _ => write_row(view, key, Row::Domain(settings)),
    }
}
