//! `policy check`: checks every pack, alone and together with the others.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bailiwick_core::policy::WarningKind;
use serde_json::json;

use super::CommandReport;
use super::packs::{LoadedPacks, load_or_default};

/// The packs to check.
#[derive(Debug, clap::Args)]
pub struct CheckArgs {
    /// Folder of the `.toml` files; by default deploy/policies, or without that folder the packs in this program.
    dir: Option<PathBuf>,
    /// The same as DIR.
    #[arg(long, conflicts_with = "dir")]
    packs: Option<PathBuf>,
}

pub(super) fn check_packs(args: &CheckArgs, report: &mut CommandReport) -> Option<()> {
    let loaded = load_or_default(args.dir.as_deref().or(args.packs.as_deref()), report)?;
    let warning_count = report_warnings(&loaded, report);
    let mut packs = Vec::new();
    for pack in loaded.set.packs() {
        let id = pack.pack();
        let version = pack.version();
        let from = pack.effective_from().to_string();
        let hash = pack.hash().to_string();
        let until = pack.effective_to().map_or(String::new(), |day| format!(" to {day}"));
        report.add_line(format_args!("{id} version {version}, from {from}{until}, {hash}"));
        packs.push(json!({"pack": id, "version": version, "schema": pack.schema(), "effective_from": from, "hash": hash}));
    }
    report.add_line(format!(
        "{} packs, {} errors, {warning_count} warnings",
        packs.len(),
        report.error_count()
    ));
    report.set_field("packs", packs);
    Some(())
}

/// Reports all warnings with the same text as one line. Returns their number.
fn report_warnings(loaded: &LoadedPacks, report: &mut CommandReport) -> usize {
    let mut places = BTreeMap::<String, Vec<String>>::new();
    let mut details = Vec::new();
    for warning in loaded.set.warnings_on(super::today_utc()) {
        let file = loaded.name_file(warning.pack.as_str(), warning.version);
        let message = warning.note.to_string();
        let name = Path::new(&file).file_name().unwrap_or_default().display();
        let (line, place) = match &warning.note {
            WarningKind::StricterTranslation(note) => {
                (Some(note.line), format!("{name}:{}", note.line))
            }
            _ => (None, name.to_string()),
        };
        details.push(json!({"file": file, "line": line, "pack": warning.pack, "version": warning.version, "message": message}));
        places.entry(message).or_default().push(place);
    }
    for (message, places) in places {
        match places.as_slice() {
            [place] => report.add_remark(format_args!("warning: {place} {message}")),
            _ => report.add_remark(format_args!(
                "warning: each of these {} {message} ({})",
                places.len(),
                places.join(", ")
            )),
        }
    }
    report.set_field("warnings", &details);
    details.len()
}
