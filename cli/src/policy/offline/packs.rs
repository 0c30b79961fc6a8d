//! Reads packs from files, or takes the built-in ones.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bailiwick_core::policy::{PACK_BYTES_MAX, PackFile, PackSet, PackSource};
use serde_json::json;

use super::CommandReport;

/// The default folder of the packs.
pub(super) const PACKS_DIR: &str = "deploy/policies";
/// A file is read up to this size. That is too large for a pack even in UTF-16.
const READ_BYTES_MAX: u64 = 3 * PACK_BYTES_MAX as u64;

/// The valid packs of a folder.
pub(super) struct LoadedPacks {
    pub(super) set: PackSet,
    /// The file of each pack and version.
    paths: BTreeMap<(String, u32), PathBuf>,
}

impl LoadedPacks {
    /// Returns the path of a version. A built-in pack has only its name.
    pub(super) fn name_file(&self, pack: &str, version: u32) -> String {
        self.paths
            .get(&(pack.to_owned(), version))
            .map_or_else(|| pack.to_owned(), |path| path.display().to_string())
    }
}

/// Reads the named folder, else the default folder, else the built-in packs.
pub(super) fn load_or_default(
    dir: Option<&Path>,
    report: &mut CommandReport,
) -> Option<LoadedPacks> {
    if let Some(dir) = dir.or(Some(Path::new(PACKS_DIR)).filter(|dir| dir.exists())) {
        return load_packs(dir, report);
    }
    report.add_remark("using the default packs; --packs DIR names your own");
    Some(LoadedPacks { set: bailiwick_ledger::default_packs(), paths: BTreeMap::new() })
}

/// Reads every `.toml` file of `dir`. Reports each error with file, line and column.
pub(super) fn load_packs(dir: &Path, report: &mut CommandReport) -> Option<LoadedPacks> {
    let mut sources = Vec::new();
    let mut paths = BTreeMap::new();
    for path in list_pack_files(dir, report)? {
        match read_pack(&path, report) {
            Some(file) => {
                paths.insert((file.pack().to_string(), file.version()), path);
                sources.push(PackSource::Read(Arc::new(file)));
            }
            None => {
                let by_text = PackFile::guess_id(&String::from_utf8_lossy(
                    &read_start(&path).unwrap_or_default(),
                ));
                let id =
                    by_text.or_else(|| path.file_name()?.to_str()?.split('.').next()?.parse().ok());
                sources.extend(id.map(PackSource::Unreadable));
            }
        }
    }
    let (set, errors) = PackSet::compile_lenient(sources);
    let loaded = LoadedPacks { set, paths };
    for error in errors {
        let file = loaded.name_file(&error.pack, error.version);
        let line = error.line;
        let column = error.column;
        let details =
            json!({"file": file, "line": line, "column": column, "message": error.to_string()});
        report.add_error(format_args!("{file}:{line}:{column}: {error}"), details);
    }
    for pack in loaded.set.unusable_packs() {
        report.add_remark(format_args!("{pack} counts as STRICT until this is fixed"));
    }
    Some(loaded)
}

/// Returns the packs around a file. The built-in ones stand in if its folder lacks the parent.
pub(super) fn load_neighbors(path: &Path, file: &PackFile) -> PackSet {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let beside = load_packs(dir, &mut CommandReport::default()).map(|loaded| loaded.set);
    let has_parent = |set: &PackSet| {
        file.parent().is_none_or(|parent| {
            set.find_pack(parent, None).is_some()
                || set.unusable_packs().any(|pack| pack == parent.as_str())
        })
    };
    beside.filter(has_parent).unwrap_or_else(bailiwick_ledger::default_packs)
}

/// Returns the `.toml` files of a folder, or the path itself if it is a file.
pub(super) fn list_pack_files(path: &Path, report: &mut CommandReport) -> Option<Vec<PathBuf>> {
    if path.is_file() {
        return Some(vec![path.to_owned()]);
    }
    let entries =
        fs::read_dir(path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = report.check_file(path, entries)?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    paths.sort();
    report
        .check_file(path, Some(paths).filter(|paths| !paths.is_empty()).ok_or("has no .toml file"))
}

fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    fs::File::open(path)?.take(READ_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads one pack file.
pub(super) fn read_pack(path: &Path, report: &mut CommandReport) -> Option<PackFile> {
    let result = PackFile::from_bytes(&report.check_file(path, read_start(path))?);
    for error in result.as_ref().err().into_iter().flat_map(|errors| &errors.0) {
        let file = path.display().to_string();
        let details = json!({"file": file, "line": error.line, "column": error.column, "field": error.field, "message": error.message});
        report.add_error(format_args!("{file}:{error}"), details);
    }
    result.ok()
}
