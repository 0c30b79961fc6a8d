//! `policy decide` and `policy test`: they answer a table of cases, or compare the answers with the expected ones.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bailiwick_core::policy::{ANSWER_COLUMNS, CaseColumns, decide, decision_to_cells};
use bailiwick_import::SmallTable;
use serde_json::json;

use super::CommandReport;
use super::packs::load_or_default;

/// The cases to decide.
#[derive(Debug, clap::Args)]
pub struct DecideArgs {
    /// Folder of the policy packs; by default deploy/policies, or without that folder the packs in this program.
    #[arg(long)]
    packs: Option<PathBuf>,
    /// Table of cases: CSV or a spreadsheet.
    #[arg(long)]
    cases: PathBuf,
}

/// The cases to test.
#[derive(Debug, clap::Args)]
pub struct TestArgs {
    /// Table of cases with columns such as `expected_variant`: CSV or a spreadsheet.
    file: PathBuf,
    /// Folder of the policy packs; by default the table's folder if it has packs, else as for `decide`.
    #[arg(long)]
    packs: Option<PathBuf>,
}

pub(super) fn decide_cases(args: &DecideArgs, report: &mut CommandReport) -> Option<()> {
    let packs = load_or_default(args.packs.as_deref(), report)?.set;
    let (columns, table) = read_table(&args.cases, report)?;
    let rows = map_rows(&table, report, |cells| {
        let case = columns.parse_case(cells)?;
        Ok([case.id]
            .into_iter()
            .chain(decision_to_cells(&decide(&packs, &case.input)))
            .collect::<Vec<_>>())
    });
    let header: Vec<_> = ["case_id"].into_iter().chain(ANSWER_COLUMNS).map(String::from).collect();
    let mut writer = csv::Writer::from_writer(Vec::new());
    report.check_file(
        &args.cases,
        [&header].into_iter().chain(&rows).try_for_each(|row| writer.write_record(row)),
    )?;
    let bytes = report.check_file(&args.cases, writer.into_inner())?;
    report.add_line(String::from_utf8_lossy(&bytes).trim_end());
    report.set_field(
        "cases",
        rows.iter().map(|row| header.iter().zip(row).collect()).collect::<Vec<BTreeMap<_, _>>>(),
    );
    Some(())
}

pub(super) fn test_cases(args: &TestArgs, report: &mut CommandReport) -> Option<()> {
    let beside = Path::new(".").join(args.file.parent().unwrap_or(Path::new("")));
    let dir = args.packs.as_deref().or_else(|| has_packs(&beside).then_some(&*beside));
    let packs = load_or_default(dir, report)?.set;
    let (columns, table) = read_table(&args.file, report)?;
    if let Some(name) = columns.find_misspelled_expectation() {
        report.add_file_error(
            &args.file,
            format!(
                "no such column: `{name}`; after `expected_` comes one of {}",
                ANSWER_COLUMNS.join(", ")
            ),
        );
    }
    if table.rows.is_empty() {
        report.add_file_error(&args.file, "has no cases");
    }
    let passed = map_rows(&table, report, |cells| {
        let pattern = columns.parse_pattern(cells)?;
        if pattern.expected.is_empty() {
            return Err(format!(
                "{} expects nothing: fill a column such as expected_variant",
                pattern.id
            ));
        }
        pattern
            .find_counter_example(&packs)
            .map_or(Ok(()), |found| Err(format!("{}: {found}", pattern.id)))
    });
    let passed = passed.len();
    let failed = table.rows.len() - passed;
    report.add_line(format_args!("{passed} passed, {failed} failed"));
    report.set_field("passed", passed);
    report.set_field("failed", failed);
    Some(())
}

fn has_packs(dir: &Path) -> bool {
    let ignored = &mut CommandReport::default();
    let is_pack = |path: &PathBuf| {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        bailiwick_core::policy::PackFile::guess_id(&text).is_some()
            || super::packs::read_pack(path, &mut CommandReport::default()).is_some()
    };
    super::packs::list_pack_files(dir, ignored).is_some_and(|paths| paths.iter().any(is_pack))
}

fn read_table(path: &Path, report: &mut CommandReport) -> Option<(CaseColumns, SmallTable)> {
    let table = report.check_file(path, SmallTable::read(path, CaseColumns::count_known_names))?;
    Some((report.check_file(path, CaseColumns::from_header(&table.header))?, table))
}

/// Returns the results of the good rows, and reports each other row by its number.
fn map_rows<T>(
    table: &SmallTable,
    report: &mut CommandReport,
    answer: impl Fn(&[String]) -> Result<T, String>,
) -> Vec<T> {
    let mut results = Vec::new();
    for (row, (line, cells)) in (1_u64..).zip(&table.rows) {
        match cells
            .as_deref()
            .map_err(|problem| format!("{problem}; {}", problem.advice()))
            .and_then(&answer)
        {
            Ok(result) => results.push(result),
            Err(message) => report.add_error(
                format_args!("row {row} (line {line}): {message}"),
                json!({"row": row, "line": line, "message": message}),
            ),
        }
    }
    results
}
