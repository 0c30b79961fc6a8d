//! A file of settings that flags change.

use std::path::{Path, PathBuf};

use bailiwick_base::secret::FileError;
use toml::{Table, Value};

use crate::setup::settings::rewrite_settings;
use crate::setup::{OperationError, read_or_empty};

#[derive(Default)]
pub(super) struct SettingsFile {
    path: PathBuf,
    /// The comments at its top.
    header: String,
    stored: Table,
    pub(super) table: Table,
}

fn set_in_table(table: &mut Table, key: &str, value: Value) {
    let Some((name, rest)) = key.split_once('.') else {
        table.insert(key.to_owned(), value);
        return;
    };
    if let Some(inner) = table.entry(name).or_insert(Table::new().into()).as_table_mut() {
        set_in_table(inner, rest, value);
    }
}

fn move_in_table(table: &mut Table, from: &Path, to: &Path) {
    for (_, value) in table.iter_mut() {
        if let Value::Table(inner) = value {
            move_in_table(inner, from, to);
        } else if let Some(rest) =
            value.as_str().and_then(|it| Path::new(it).strip_prefix(from).ok())
        {
            *value = to.join(rest).display().to_string().into();
        }
    }
}

impl SettingsFile {
    /// Reads the file. One that is missing, or out of this process's reach, counts as empty and is never written.
    pub(super) fn read(path: PathBuf) -> Result<Self, OperationError> {
        let text = if path.exists() { read_or_empty(&path)? } else { String::new() };
        let table: Table = text
            .parse()
            .map_err(|error| OperationError::refused(format!("{}: {error}", path.display())))?;
        let header = text.split_inclusive('\n').take_while(|line| line.starts_with('#')).collect();
        Ok(Self { path, header, stored: table.clone(), table })
    }

    /// Returns a setting such as `storage.backup`.
    pub(super) fn find_text(&self, key: &str) -> Option<&str> {
        let mut names = key.split('.');
        let top = self.table.get(names.next()?)?;
        names.try_fold(top, |value, name| value.get(name))?.as_str()
    }

    pub(super) fn set_value(&mut self, key: &str, value: impl Into<Value>) {
        set_in_table(&mut self.table, key, value.into());
    }

    pub(super) fn remove_backup(&mut self) {
        if let Some(Value::Table(storage)) = self.table.get_mut("storage") {
            storage.remove("backup");
        }
    }

    /// Lets the paths follow a folder that was moved or copied to `root`, and returns its former place. The setting
    /// `key` names a folder of `join`.
    pub(super) fn follow_root(&mut self, key: &str, root: &Path) -> Option<PathBuf> {
        let keys = Path::new(self.find_text(key)?).parent()?.parent();
        let keys = keys.filter(|keys| keys.is_absolute() && keys.ends_with("keys"))?;
        let former = keys.parent().filter(|it| *it != root)?.to_owned();
        move_in_table(&mut self.table, &former, root);
        Some(former)
    }

    pub(super) fn save_changes(&self) -> Result<(), OperationError> {
        if self.table != self.stored && !self.stored.is_empty() {
            let text = format!("{}{}", self.header, self.table);
            rewrite_settings(&self.path, &text).map_err(FileError::io("write", &self.path))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copied_folder_uses_its_own_files_and_an_unchanged_one_is_not_written() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("node.toml");
        let text = "# top\ntrust = '/shop/keys/node/trust' # mine\n[tls]\nkey = '/shop/a'\nother = '/shops/b'\n";
        std::fs::write(&path, text).unwrap();
        let start_in = |root: &str| {
            let mut file = SettingsFile::read(path.clone()).unwrap();
            file.follow_root("trust", Path::new(root));
            file.save_changes().unwrap();
            std::fs::read_to_string(&path).unwrap()
        };
        assert_eq!(start_in("/shop"), text);
        let moved = start_in("/copy");
        for part in ["# top\n", "/copy/keys/node/trust", "/copy/a", "/shops/b"] {
            assert!(moved.contains(part), "{moved}");
        }
    }
}
