//! `policy diff`: says for each difference whether it tightens the law, loosens it, or can't be compared.

use std::path::{Path, PathBuf};

use bailiwick_core::policy::{FieldChange, PackFile, PackSet, diff_packs, diff_sets};
use jiff::civil::Date;
use serde_json::json;

use super::CommandReport;
use super::packs::{load_neighbors, load_packs, read_pack};

/// The packs to compare.
#[derive(Debug, clap::Args)]
pub struct DiffArgs {
    /// Old policy pack file or folder.
    old: PathBuf,
    /// New policy pack file or folder.
    new: PathBuf,
    /// Folder with the parents of both packs. By default each file's own folder, else the packs in this program.
    #[arg(long)]
    packs: Option<PathBuf>,
    /// First day on which two folders are compared; by default today, in UTC.
    #[arg(long)]
    from: Option<Date>,
}

pub(super) fn compare_packs(args: &DiffArgs, report: &mut CommandReport) -> Option<()> {
    let [old, new] = [&args.old, &args.new].map(|path| report.check_file(path, path.metadata()));
    match (old?.is_dir(), new?.is_dir()) {
        (true, true) => compare_directories(args, report),
        (false, false) => compare_files(args, report),
        _ => report
            .check_file(&args.new, Err("compare two files or two directories, not one of each")),
    }
}

fn compare_files(args: &DiffArgs, report: &mut CommandReport) -> Option<()> {
    let [old, new] =
        [&args.old, &args.new].map(|path| read_with_parents(path, args.packs.as_deref(), report));
    let ((old, old_set), (new, new_set)) = old.zip(new)?;
    let fields = report.check_file(&args.new, diff_packs(&old, &old_set, &new, &new_set))?;
    let title = format!(
        "{} version {} -> {} version {}",
        old.pack(),
        old.version(),
        new.pack(),
        new.version()
    );
    print_fields(&title, &fields, report);
    report.set_field("change", FieldChange::combine_all(&fields));
    report.set_field("fields", fields);
    Some(())
}

fn read_with_parents(
    path: &Path,
    parents: Option<&Path>,
    report: &mut CommandReport,
) -> Option<(PackFile, PackSet)> {
    let file = read_pack(path, report)?;
    let set = match parents {
        Some(dir) => load_packs(dir, report)?.set,
        None => load_neighbors(path, &file),
    };
    Some((file, set))
}

fn compare_directories(args: &DiffArgs, report: &mut CommandReport) -> Option<()> {
    let [old, new] = [&args.old, &args.new].map(|dir| load_packs(dir, report));
    let changes = diff_sets(&old?.set, &new?.set, args.from.unwrap_or_else(super::today_utc));
    let mut details = Vec::new();
    for change in &changes {
        let places: Vec<_> = change.places.iter().map(|place| place.as_str()).collect();
        print_fields(&format!("{} from {}", places.join(" "), change.from), &change.fields, report);
        details.push(
            json!({"places": places, "from": change.from.to_string(), "fields": change.fields}),
        );
    }
    let whole = FieldChange::combine_all(changes.iter().flat_map(|change| &change.fields));
    report.add_line(format_args!("all packs: {whole}"));
    report.set_field("change", whole);
    report.set_field("places", details);
    Some(())
}

fn print_fields(title: &str, fields: &[FieldChange], report: &mut CommandReport) {
    report.add_line(format_args!("{title}: {}", FieldChange::combine_all(fields)));
    for FieldChange { field, change, old, new, example } in fields {
        let example =
            example.as_ref().map(|request| format!(" (such as {request})")).unwrap_or_default();
        report.add_line(format_args!("  {change:<14}{field}: {old} -> {new}{example}"));
    }
}
