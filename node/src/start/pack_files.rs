//! Reads the packs of `policies_dir`.

use std::collections::BTreeSet;
use std::path::Path;

use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::PackFile;

/// Returns the packs of a folder, parents before children and older versions first. It leaves out those whose people
/// live in `other_domains`, since these domains have nodes of their own. A bad file is reported and left out too.
pub(super) fn read_pack_files(dir: &Path, other_domains: &BTreeSet<DomainId>) -> Vec<PackFile> {
    let Ok(entries) = std::fs::read_dir(dir) else {
        tracing::error!(dir = %dir.display(), "the policies can't be read");
        return Vec::new();
    };
    let paths: BTreeSet<_> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("toml")))
        .collect();
    let all: Vec<PackFile> = paths.iter().filter_map(|path| read_pack_file(path)).collect();
    let is_own = |file: &&PackFile| {
        let home = list_ancestors(file, &all).find_map(PackFile::domain);
        home.is_none_or(|home| !other_domains.contains(home))
    };
    let mut own: Vec<PackFile> = all.iter().filter(is_own).cloned().collect();
    own.sort_by_cached_key(|file| {
        let versions = all.iter().filter(|other| other.pack() == file.pack());
        let depth = versions.map(|version| list_ancestors(version, &all).count()).max();
        (depth, file.pack().clone(), file.version())
    });
    own
}

fn read_pack_file(path: &Path) -> Option<PackFile> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    let parsed =
        bytes.and_then(|bytes| PackFile::from_bytes(&bytes).map_err(|errors| errors.to_string()));
    parsed
        .inspect_err(
            |errors| tracing::error!(file = %path.display(), errors, "a pack is not proposed"),
        )
        .ok()
}

/// Iterates over a pack and its ancestors. It ends even if they form a ring.
fn list_ancestors<'a>(
    file: &'a PackFile,
    all: &'a [PackFile],
) -> impl Iterator<Item = &'a PackFile> {
    let parent = |child: &&PackFile| all.iter().find(|other| Some(other.pack()) == child.parent());
    std::iter::successors(Some(file), parent).take(all.len())
}
