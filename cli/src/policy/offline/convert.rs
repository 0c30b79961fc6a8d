//! `policy convert`: writes packs of schema 1 as files of schema 2.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use bailiwick_core::policy::{PackFile, PackSet, PackSource};
use serde_json::json;

use super::CommandReport;
use super::packs::{list_pack_files, load_neighbors, read_pack};

/// The packs to translate.
#[derive(Debug, clap::Args)]
pub struct ConvertArgs {
    /// Policy pack file, or folder of packs.
    path: PathBuf,
    /// File or folder to write; no file is overwritten. Without it, a single pack goes to standard output.
    #[arg(long, short)]
    out: Option<PathBuf>,
}

pub(super) fn convert_packs(args: &ConvertArgs, report: &mut CommandReport) -> Option<()> {
    if args.path.is_dir() {
        let out = report.check_file(
            &args.path,
            args.out.as_ref().ok_or("is a folder: name a new one with --out"),
        )?;
        report.check_file(out, fs::create_dir_all(out))?;
    }
    let mut files = Vec::new();
    let mut neighbors = None;
    for path in list_pack_files(&args.path, report)? {
        let Some(file) = read_pack(&path, report) else { continue };
        let translated =
            translate_file(&file, neighbors.get_or_insert_with(|| load_neighbors(&path, &file)));
        let Some(text) = report.check_file(&path, translated) else { continue };
        let notes = list_notes(&file);
        for note in &notes {
            report.add_remark(format_args!("warning: {}: {note}", path.display()));
        }
        if let Some(out) = &args.out {
            let target = if out.is_dir() {
                out.join(path.file_name().unwrap_or_default())
            } else {
                out.clone()
            };
            if report.check_file(&target, write_new_file(&target, &text)).is_some() {
                report.add_line(format_args!("wrote {}", target.display()));
            }
        } else {
            report.add_line(text.trim_end());
        }
        files.push(json!({"file": path.display().to_string(), "text": text, "warnings": notes}));
    }
    report.set_field("files", files);
    Some(())
}

fn write_new_file(path: &Path, text: &str) -> io::Result<()> {
    fs::File::create_new(path)?.write_all(text.as_bytes())
}

fn list_notes(file: &PackFile) -> Vec<String> {
    let stricter = file
        .translation_notes()
        .iter()
        .map(|note| format!("line {} becomes stricter: {}", note.line, note.text));
    let laxer = "unknown_age no longer binds the rules of parents and other jurisdictions; add proof_needed there if you need that";
    stricter.chain(file.has_unknown_age_as_minor().then(|| laxer.to_owned())).collect()
}

/// Returns the translation below the comments that the file begins with.
fn translate_file(file: &PackFile, neighbors: &PackSet) -> Result<String, &'static str> {
    if file.schema() != 1 {
        return Ok(file.text().to_owned());
    }
    if let Some(parent) = file.parent() {
        let root = std::iter::successors(neighbors.find_pack(parent, None), |pack| {
            neighbors.find_pack(pack.parent()?, None)
        });
        let inherited = root.take(neighbors.packs().count()).find_map(PackFile::domain);
        if file.domain().zip(inherited).is_some_and(|(own, inherited)| own != inherited) {
            return Err(
                "has another domain than its parent, which schema 2 can't say: write it as a root",
            );
        }
        if file.consent_age().is_some_and(|age| age.lowest.is_some()) {
            return Err(
                "delegates the age of consent, which in schema 2 begins at a root: move it there",
            );
        }
    }
    let others = neighbors.packs().filter(|other| other.pack() != file.pack());
    let (set, _) = PackSet::compile_lenient(
        others.chain([file]).map(|pack| PackSource::Read(pack.clone().into())),
    );
    let comments = file
        .text()
        .trim_start_matches('\u{feff}')
        .split_inclusive('\n')
        .take_while(|line| line.starts_with('#'));
    Ok(comments.collect::<String>().replace('\r', "")
        + &file.to_toml(&set.list_implied_codes(file.pack())))
}
