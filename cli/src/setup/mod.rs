//! The parts that an operator's `cluster` commands share with a machine's `join`: invitations, settings and errors.

mod error;
pub(crate) mod invitation;
pub(crate) mod places;
pub(crate) mod settings;

use std::io::Write as _;
use std::path::Path;

use bailiwick_base::secret::FileError;

pub(crate) use self::error::OperationError;

/// The file with the keys that sign tokens, in the folders of operators and of machines.
pub(crate) const JWKS_FILE: &str = "jwks.json";

/// Reads a text file. One that is missing counts as empty.
pub(crate) fn read_or_empty(path: &Path) -> Result<String, FileError> {
    match std::fs::read_to_string(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        read => {
            Ok(read.map_err(FileError::io("read", path))?.trim_start_matches('\u{feff}').to_owned())
        }
    }
}

/// Prints a result. A reader that has gone is no error.
pub(crate) fn print_line(text: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

/// Prints a key, an invitation or a login link.
pub(crate) fn print_secret(text: impl std::fmt::Display) {
    crate::local_secrets::close_output();
    print_line(text);
}
