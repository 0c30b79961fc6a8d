//! Finds e-mail addresses that differ only in capitals. The cluster takes them for two people.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use crate::RowReport;

/// The most addresses that are remembered, in about 4 MB.
const ADDRESSES_MAX: usize = 200_000;
const PERSONAL: &str = "People are named by e-mail address. An address is personal, and it must equal the `sub` in your app's tokens.";
const TWO_SPELLINGS: &str = "the address differs from an earlier one only in capitals, so it is another person, and an erasure misses one of them; --lowercase-emails joins them";
const UPPER_CASE: &str = "Some addresses have upper case. If your app or your other files use lower case, add --lowercase-emails.";

/// The addresses that name the people of a file.
#[derive(Default)]
pub(super) struct AddressSurvey {
    /// The hash of each address's first spelling, by the hash of its lower case.
    spellings: HashMap<u64, u64>,
    has_capitals: bool,
    conflicts: RowReport,
    /// The keys of `spellings` that have a second one.
    conflicting_keys: HashSet<u64>,
}

fn hash_text(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}

impl AddressSurvey {
    pub(super) fn add_address(&mut self, line: u64, address: &str) {
        let spelling = hash_text(address);
        let key = hash_text(&address.to_lowercase());
        self.has_capitals |= spelling != key;
        match self.spellings.get(&key) {
            Some(first) if *first != spelling => {
                self.conflicts.add_row(line, TWO_SPELLINGS);
                self.conflicting_keys.insert(key);
            }
            None if self.spellings.len() < ADDRESSES_MAX => {
                _ = self.spellings.insert(key, spelling)
            }
            _ => {}
        }
    }

    pub(super) fn has_two_spellings(&self, address: &str) -> bool {
        !self.conflicting_keys.is_empty()
            && self.conflicting_keys.contains(&hash_text(&address.to_lowercase()))
    }

    pub(super) fn add_notes(&self, notes: &mut Vec<String>) {
        if !self.spellings.is_empty() {
            notes.push(PERSONAL.to_owned());
        }
        notes.extend(self.conflicts.to_sentences());
        // The other spelling can be in another file, or among the addresses that are not remembered.
        if self.has_capitals && self.conflicts.row_count() == 0 {
            notes.push(UPPER_CASE.to_owned());
        }
    }
}
