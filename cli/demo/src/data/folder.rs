//! Finds the files of a published data set in its folder.

use std::fs;
use std::path::{Path, PathBuf};

use super::DataError;

/// A folder and its files.
pub(super) struct DatasetFolder {
    path: PathBuf,
    /// Each file's name in lower case and without `.gz`, and its path.
    files: Vec<(String, PathBuf)>,
}

impl DatasetFolder {
    pub(super) fn open(path: &Path) -> Result<Self, DataError> {
        let open = |source| DataError::Open { file: path.display().to_string(), source };
        let mut files = Vec::new();
        for entry in fs::read_dir(path).map_err(open)? {
            let entry = entry.map_err(open)?;
            let name = entry.file_name().to_string_lossy().to_lowercase();
            files.push((name.trim_end_matches(".gz").to_owned(), entry.path()));
        }
        files.sort();
        Ok(Self { path: path.to_owned(), files })
    }

    /// Returns the first of `names` that the folder has, and the path of that file. The file may also be compressed,
    /// and its case does not matter.
    pub(super) fn find_file(
        &self,
        names: &[&'static str],
    ) -> Result<(&'static str, &Path), DataError> {
        let find = |name: &&'static str| {
            let (_, path) =
                self.files.iter().find(|(found, _)| found.eq_ignore_ascii_case(name))?;
            Some((*name, path.as_path()))
        };
        names.iter().find_map(find).ok_or_else(|| DataError::MissingFile {
            folder: self.path.display().to_string(),
            names: names.join(", "),
        })
    }
}
