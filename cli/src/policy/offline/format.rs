//! `policy fmt`: rewrites pack files in their canonical form.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bailiwick_base::durable::{self, FileAccess};
use bailiwick_core::policy::PackFile;

use super::CommandReport;
use super::layout::format_pack;
use super::packs::{PACKS_DIR, list_pack_files, read_pack};

/// The packs to format.
#[derive(Debug, clap::Args)]
pub struct FormatArgs {
    /// Policy pack files, or folders of packs.
    #[arg(default_value = PACKS_DIR)]
    paths: Vec<PathBuf>,
    /// Change nothing, and fail if a file is not in its canonical form.
    #[arg(long)]
    check: bool,
}

pub(super) fn format_packs(args: &FormatArgs, report: &mut CommandReport) -> Option<()> {
    let paths: Vec<_> =
        args.paths.iter().filter_map(|path| list_pack_files(path, report)).flatten().collect();
    let mut changed = Vec::new();
    let mut skipped = Vec::new();
    for path in &paths {
        match read_pack(path, report) {
            Some(file) if file.schema() == 1 => skipped.push(path.display().to_string()),
            Some(file) if format_file(path, &file, args.check, report) == Some(true) => {
                changed.push(path.display().to_string())
            }
            _ => {}
        }
    }
    if !skipped.is_empty() {
        report.add_remark(format_args!(
            "warning: files of schema 1 stay as they are, see `policy convert` ({})",
            skipped.join(", ")
        ));
    }
    report.add_line(format_args!(
        "{} files, {} {}",
        paths.len(),
        changed.len(),
        if args.check { "to format" } else { "formatted" }
    ));
    report.set_field("changed", changed);
    report.set_field("skipped", skipped);
    Some(())
}

/// Returns whether the file differed from its canonical form.
fn format_file(
    path: &Path,
    file: &PackFile,
    is_check: bool,
    report: &mut CommandReport,
) -> Option<bool> {
    let text = format_pack(file.text())
        .filter(|text| PackFile::parse(text).is_ok_and(|new| new.hash() == file.hash()));
    let text =
        report.check_file(path, text.ok_or("can't be formatted without changing its content"))?;
    if report.check_file(path, fs::read(path))? == text.as_bytes() {
        return Some(false);
    }
    if is_check {
        report.add_file_error(path, "is not formatted: run `bailiwick policy fmt` on it")
    } else {
        report.check_file(path, replace_file(path, &text))?
    }
    Some(true)
}

/// Replaces a file at once, so that a full disk leaves the old one.
fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let path = path.canonicalize()?;
    let permissions = path.metadata()?.permissions();
    durable::replace_file_with(&path, FileAccess::Private, |file| {
        file.write_all(text.as_bytes())?;
        file.set_permissions(permissions)
    })
}
