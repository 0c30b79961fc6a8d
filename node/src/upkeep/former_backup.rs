//! The backups that a node has stopped writing to. Nothing expires there, so they keep erased users until the operator
//! deletes them.

use std::io;
use std::path::{Path, PathBuf};

use bailiwick_base::secret::replace_public_file;

use crate::backup::find_copy_kind;

/// The file with the place that the settings named at the last start.
const PRESENT_FILE: &str = "backup-place";
/// The file with the earlier places, one in each line. The operator deletes it to say that they are gone.
const FORMER_FILE: &str = "former-backups";

/// The list of a node's former backups.
#[derive(Debug)]
pub(crate) struct FormerBackups {
    data_dir: PathBuf,
}

fn read_lines(path: &Path) -> io::Result<Vec<String>> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(text.lines().map(str::to_owned).collect()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

fn write_lines(path: &Path, lines: &[String]) -> io::Result<()> {
    replace_public_file(path, lines.join("\n").as_bytes()).map_err(io::Error::other)
}

impl FormerBackups {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_owned() }
    }

    /// Notes the place of the backup at a start.
    pub(crate) fn note_place(&self, place: Option<String>) -> io::Result<()> {
        let present = Vec::from_iter(place);
        let last = read_lines(&self.data_dir.join(PRESENT_FILE))?;
        if present == last {
            return Ok(());
        }

        let mut former = read_lines(&self.data_dir.join(FORMER_FILE))?;
        former.extend(last);
        former.retain(|place| !present.contains(place));
        write_lines(&self.data_dir.join(FORMER_FILE), &former)?;
        write_lines(&self.data_dir.join(PRESENT_FILE), &present)
    }

    /// Returns what the operator must do, if a former backup may still exist. A copy of a node says nothing, because its
    /// former backup is that of its original.
    pub(crate) fn find_advice(&self) -> Option<String> {
        let path = self.data_dir.join(FORMER_FILE);
        let places = read_lines(&path).unwrap_or_else(|error| vec![error.to_string()]);
        (!places.is_empty() && find_copy_kind(&self.data_dir).is_none()).then(|| {
            format!(
                "no erasure is complete while the former backup at {} keeps erased users: \
                 delete that backup unless it is the present one under another name, and then the file {}",
                places.join(" and "),
                path.display()
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(backups: &FormerBackups, place: Option<&str>) -> Option<String> {
        backups.note_place(place.map(str::to_owned)).unwrap();
        backups.find_advice()
    }

    #[test]
    fn a_backup_that_was_left_counts_until_its_note_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let backups = FormerBackups::new(dir.path());
        assert_eq!([start(&backups, None), start(&backups, Some("/mnt/a"))], [None, None]);
        assert!(start(&backups, Some("s3://b/")).unwrap().contains("at /mnt/a keeps"));
        assert!(start(&backups, Some("/mnt/a")).unwrap().contains("at s3://b/ keeps"));
        assert!(start(&backups, None).unwrap().contains("s3://b/ and /mnt/a"));

        std::fs::remove_file(dir.path().join(FORMER_FILE)).unwrap();
        assert_eq!([start(&backups, None), start(&backups, Some("/mnt/c"))], [None, None]);
        crate::backup::mark_as_copy(dir.path()).unwrap();
        assert_eq!(start(&backups, Some("/mnt/d")), None);
        crate::backup::mark_as_original(dir.path(), 1).unwrap();
        assert!(backups.find_advice().unwrap().contains("at /mnt/c keeps"));
    }
}
