//! The commands that change the list of private attributes.
//!
//! INVARIANT: a name that an import has added leaves the list only by a command that names it.

use bailiwick_core::limits::ATTRIBUTES_MAX;
use bailiwick_proto::store::{CatalogOutcome, ChangePrivateAttributes, PrivateAttributesRecord};
use bailiwick_proto::validate::has_attribute_name;
use bailiwick_raft::store::machine::StateView;
use prost::Message as _;

use super::key::CatalogKey;
use super::machine::refused_outcome;
use super::records::FORMAT;

fn read_list(view: &StateView<'_>) -> PrivateAttributesRecord {
    let stored = view.get(&CatalogKey::PrivateAttributes.to_bytes());
    let stored = stored.and_then(|stored| PrivateAttributesRecord::decode(stored).ok());
    stored.unwrap_or(PrivateAttributesRecord { format: FORMAT, ..Default::default() })
}

fn add_names(names: &mut Vec<String>, added: &[String]) {
    names.extend_from_slice(added);
    names.sort();
    names.dedup();
}

fn store_list(list: &PrivateAttributesRecord, view: &mut StateView<'_>) -> CatalogOutcome {
    match view.put(&CatalogKey::PrivateAttributes.to_bytes(), list.encode_to_vec()) {
        Ok(()) => CatalogOutcome { changed: 1, ..CatalogOutcome::default() },
        Err(refusal) => refused_outcome(&refusal.to_string()),
    }
}

fn refuse_long_list(list: &PrivateAttributesRecord) -> CatalogOutcome {
    refused_outcome(&format!(
        "{} attributes would be private, and at most {ATTRIBUTES_MAX} can be; store fewer, or publish some",
        list.names.len()
    ))
}

/// Replaces the names that no import has added.
///
/// A restore brings back values that were deleted before their name left the list. So a command that it has undone
/// still adds its names, and removes none.
pub(super) fn put_private_attributes(
    mut list: PrivateAttributesRecord,
    is_undone: bool,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let stored = read_list(view);
    if is_undone {
        add_names(&mut list.names, &stored.names);
    } else if !stored.imported.is_empty() {
        add_names(&mut list.names, &stored.imported);
        if list.names.len() > ATTRIBUTES_MAX {
            return refuse_long_list(&list);
        }
    }
    store_list(&PrivateAttributesRecord { format: list.format, names: list.names, ..stored }, view)
}

/// Adds the names of an import, and removes the published ones. A command that a restore has undone only adds.
pub(super) fn change_private_attributes(
    change: &ChangePrivateAttributes,
    is_undone: bool,
    view: &mut StateView<'_>,
) -> CatalogOutcome {
    let mut list = read_list(view);
    for names in [&mut list.names, &mut list.imported, &mut list.listed_before] {
        names.retain(|name| is_undone || !has_attribute_name(&change.remove, name));
    }
    let by_staff = list.names.iter().filter(|name| !list.imported.contains(name));
    let listed: Vec<_> =
        by_staff.filter(|name| has_attribute_name(&change.add, name)).cloned().collect();
    add_names(&mut list.listed_before, &listed);
    add_names(&mut list.names, &change.add);
    add_names(&mut list.imported, &change.add);
    if !change.add.is_empty() && list.names.len() > ATTRIBUTES_MAX {
        return refuse_long_list(&list);
    }
    store_list(&list, view)
}
