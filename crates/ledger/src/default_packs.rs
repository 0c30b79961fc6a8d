//! The packs of `deploy/policies/`, with which a new cluster begins. `build.rs` puts them into the program.

use bailiwick_core::policy::{PackFile, PackSet};

include!(concat!(env!("OUT_DIR"), "/packs.rs"));

/// Returns all default packs as one set.
pub fn default_packs() -> PackSet {
    let files = DEFAULT_PACK_FILES.iter().filter_map(|(_, text)| PackFile::parse(text).ok());
    // INVARIANT: the shipped packs are consistent. A test runs `policy check` on the same files.
    PackSet::compile(files).unwrap_or_else(|_| unreachable!("the default packs are whole"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_pack_is_one() {
        assert!(DEFAULT_PACK_FILES.iter().all(|(_, text)| PackFile::parse(text).is_ok()));
        let _ = default_packs();
    }
}
