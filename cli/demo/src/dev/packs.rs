//! The copy of the default packs in the state.

use std::fs;

use bailiwick_base::durable;
use bailiwick_cli_client::dev::StateLayout;
use bailiwick_ledger::DEFAULT_PACK_FILES;

use super::DevError;

/// Writes the default packs into the state. A file that differs may hold somebody's edits, so a copy of it stays.
pub(super) fn write_packs(layout: &StateLayout) -> Result<(), DevError> {
    let dir = layout.policies_dir();
    let copies =
        layout.root().join(format!("replaced-policies/{}", jiff::Timestamp::now().as_second()));
    durable::create_dir(&dir).map_err(DevError::io_error("create", &dir))?;
    for (name, text) in DEFAULT_PACK_FILES {
        let path = dir.join(name);
        if let Ok(found) = fs::read(&path) {
            if found == text.as_bytes() {
                continue;
            }
            let copied =
                durable::create_dir(&copies).and_then(|()| fs::write(copies.join(name), found));
            copied.map_err(DevError::io_error("write", &copies))?;
        }
        fs::write(&path, text).map_err(DevError::io_error("write", &path))?;
    }
    if copies.exists() {
        eprintln!("packs that differed from the default ones were moved to {}", copies.display());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edited_pack_is_not_lost() {
        let folder = tempfile::tempdir().unwrap();
        let layout = StateLayout::new(folder.path());
        let copies = folder.path().join("replaced-policies");
        write_packs(&layout).unwrap();
        fs::write(layout.policies_dir().join("EU.toml"), "edited").unwrap();
        write_packs(&layout).unwrap();
        let kept = fs::read_dir(copies).unwrap().next().unwrap().unwrap().path();
        assert_eq!(fs::read_to_string(kept.join("EU.toml")).unwrap(), "edited");
        assert_eq!(fs::read_dir(kept).unwrap().count(), 1);
    }
}
