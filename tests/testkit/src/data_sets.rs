//! The public data sets that some tests read. They are not part of the repository.

use std::io::Write as _;
use std::path::PathBuf;

/// The variable that names the folder of the data sets. `docs/reference/quality.md` says where to get them.
const DATA_SETS_VARIABLE: &str = "BAILIWICK_DATA_SETS";

/// Returns the folder of the data sets. Without one, says on standard error that `test` is skipped.
pub fn find_data_sets(test: &str) -> Option<PathBuf> {
    let folder = std::env::var_os(DATA_SETS_VARIABLE).map(PathBuf::from);
    if folder.is_none() {
        // Unlike `eprintln!`, this passes the test harness's capture.
        let _ = writeln!(std::io::stderr(), "SKIP {test}: {DATA_SETS_VARIABLE} is not set");
    }
    folder
}
