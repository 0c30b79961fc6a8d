//! The search of a thief, who has all disks and no key.

use std::collections::BTreeSet;

use memchr::memmem;

use super::catalog::{COMMON_ITEM, ITEM_PREFIX, SECRET_ITEMS, SOUVENIR_PREFIX};
use super::person::ID_STEM;
use crate::sim::checks::pinned::read_files;
use crate::sim::cluster::SimCluster;
use crate::sim::tap::CANARY_PREFIX;

/// Two ids stand side by side if no more bytes lie between them.
const PAIR_GAP_MAX: usize = 8;
const ITEM_PAIR: &str = "two items of one order";

/// Returns the kinds of personal data that the disks show.
pub(super) fn search_disks(cluster: &SimCluster) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for node in cluster.nodes.values() {
        for (path, bytes) in read_files(node) {
            // The applied state has only the rows that changed lately, so any two counts may be neighbors there. Each
            // of its rows reaches a snapshot when days pass.
            let is_state = path.starts_with(node.data_dir().join("state"));
            for finding in
                search_file(&bytes).into_iter().filter(|it| !is_state || *it != ITEM_PAIR)
            {
                cluster.trace.add_line(format_args!("{} shows {finding}", path.display()));
                found.insert(finding.to_owned());
            }
        }
    }
    found
}

fn search_file(bytes: &[u8]) -> Vec<&'static str> {
    let has_text = |text: &str| memmem::find(bytes, text.as_bytes()).is_some();
    let mut found = Vec::new();
    found.extend(has_text(ID_STEM).then_some("an id of the person"));
    found.extend(has_text(CANARY_PREFIX).then_some("a text of the person"));
    found.extend(has_pair(bytes).then_some(ITEM_PAIR));
    found
}

/// Returns whether a souvenir stands beside a secret item. A sorted list of all items has the common one between them.
fn has_pair(bytes: &[u8]) -> bool {
    let begins_with =
        |at: &usize, text: &str| bytes.get(*at..).is_some_and(|it| it.starts_with(text.as_bytes()));
    let starts: Vec<_> = memmem::find_iter(bytes, ITEM_PREFIX).collect();
    starts.windows(2).any(|pair| {
        matches!(pair, [first, second] if second - first <= COMMON_ITEM.len() + PAIR_GAP_MAX)
            && pair.iter().any(|at| begins_with(at, SOUVENIR_PREFIX))
            && pair.iter().any(|at| SECRET_ITEMS.iter().any(|item| begins_with(at, item)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thief_finds_ids_and_pairs_but_nothing_in_a_list_of_all_items() {
        assert_eq!(search_file(b"p\x08item-gel\x08item-x03\x01"), ["two items of one order"]);
        assert_eq!(search_file(b"\x0fsecret-person-3"), ["an id of the person"]);
        assert!(search_file(b"item-bow item-gel item-tea item-x00 item-x01").is_empty());
    }
}
