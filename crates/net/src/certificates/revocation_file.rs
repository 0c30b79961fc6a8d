//! The revocations that a process has heard of. A revoked certificate has months left, so a restart must not forget it.

use std::io::ErrorKind;
use std::path::Path;

use bailiwick_base::secret::{self, FileError};
use bailiwick_proto::edge::Revocation;
use prost::Message as _;

const REVOCATIONS_FILE: &str = "revocations";

#[derive(prost::Message)]
struct RevocationList {
    #[prost(message, repeated, tag = "1")]
    revocations: Vec<Revocation>,
}

pub(crate) fn read_revocations(dir: &Path) -> Result<Vec<Revocation>, FileError> {
    let path = dir.join(REVOCATIONS_FILE);
    let bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.map_err(FileError::io("read", &path))?,
    };
    RevocationList::decode(bytes.as_slice())
        .map(|list| list.revocations)
        .map_err(|error| FileError::content(&path, error, "delete it; the nodes tell them again"))
}

/// Replaces the revocations in the folder of a process's certificate.
///
/// # Errors
/// [`FileError`] if the file can't be written.
pub fn write_revocations(dir: &Path, revocations: Vec<Revocation>) -> Result<(), FileError> {
    let bytes = RevocationList { revocations }.encode_to_vec();
    secret::replace_public_file(&dir.join(REVOCATIONS_FILE), &bytes)
}
