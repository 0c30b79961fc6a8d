//! Prints what was understood, the rows of a dry run, and the summary.

use std::io::{self, Write};
use std::path::Path;

use bailiwick_import::{EventRow, Interpretation, ItemRow, ReadSummary, RowGroup};
use serde::Serialize;

use super::error::ImportError;
use super::feed::name_source;

/// The rows that a dry run shows without `--json`.
pub(super) const EXAMPLE_ROWS: u64 = 5;

/// The fate of the events that were given to the cluster.
#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct StoredEvents {
    pub(super) linked: u64,
    pub(super) counted: u64,
    pub(super) duplicates: u64,
    pub(super) left_out: u64,
    pub(super) undone: u64,
    pub(super) not_undone: u64,
    pub(super) conflicts: u64,
    pub(super) linked_ids: u64,
    /// The lines that had privacy choices, and no event.
    pub(super) choices: u64,
}

#[derive(Clone, Copy, Serialize)]
#[serde(untagged)]
pub(super) enum ImportOutcome {
    DryRun {
        /// The most ids that the import would link. It links only those that an earlier one has stored.
        #[serde(skip_serializing_if = "Option::is_none")]
        linked_ids: Option<u64>,
    },
    Events(StoredEvents),
    Items {
        upserted: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        hidden: Option<u64>,
    },
}

#[derive(Serialize)]
struct JsonSummary<'a> {
    events: u64,
    items: u64,
    people: u64,
    #[serde(flatten)]
    outcome: ImportOutcome,
    reported: Vec<ReportedLine<'a>>,
    reported_count: u64,
    reasons: &'a [RowGroup],
    notes: &'a [String],
}

#[derive(Serialize)]
struct ReportedLine<'a> {
    line: u64,
    reason: &'a str,
}

/// A row of a dry run.
#[derive(Clone, Copy, Serialize)]
#[serde(untagged)]
pub(super) enum FileRow<'a> {
    Event(&'a EventRow),
    Item(&'a ItemRow),
}

/// The receiver of an import's account: a terminal, or the page of an upload.
pub(super) trait ImportOutput {
    fn show_interpretation(
        &mut self,
        file: &Path,
        interpretation: &Interpretation,
    ) -> io::Result<()>;
    fn show_row(&mut self, row: FileRow<'_>) -> io::Result<()>;
    /// Takes each event that is read, also outside a dry run.
    fn count_home(&mut self, _event: &EventRow) {}
    /// Shows the summary. An import that took no row, or left doubtful ones out, is an error.
    fn show_summary(
        &mut self,
        summary: &ReadSummary,
        outcome: ImportOutcome,
    ) -> Result<(), ImportError>;
}

/// The two streams of the command. With `--json`, all sentences go to standard error.
pub(super) struct TerminalOutput<'a> {
    stdout: &'a mut dyn Write,
    stderr: &'a mut dyn Write,
    is_json: bool,
    row_count: u64,
}

impl<'a> TerminalOutput<'a> {
    pub(super) fn new(stdout: &'a mut dyn Write, stderr: &'a mut dyn Write, is_json: bool) -> Self {
        Self { stdout, stderr, is_json, row_count: 0 }
    }

    fn write_section(&mut self, heading: &str, lines: &[String]) -> io::Result<()> {
        if lines.is_empty() {
            Ok(())
        } else {
            writeln!(self.stdout, "{heading}:\n  {}", lines.join("\n  "))
        }
    }

    fn write_json(&mut self, value: &impl Serialize) -> io::Result<()> {
        serde_json::to_writer(&mut self.stdout, value)?;
        writeln!(self.stdout)
    }
}

impl ImportOutput for TerminalOutput<'_> {
    fn show_interpretation(
        &mut self,
        file: &Path,
        interpretation: &Interpretation,
    ) -> io::Result<()> {
        let out = if self.is_json { &mut self.stderr } else { &mut self.stdout };
        writeln!(out, "{}: {}", name_source(file).display(), interpretation.format)?;
        for (role, names) in &interpretation.columns {
            writeln!(out, "  {:<12} {names}", role.as_str())?;
        }
        interpretation.notes.iter().try_for_each(|note| writeln!(out, "{note}"))?;
        writeln!(out)?;
        out.flush()
    }

    fn show_row(&mut self, row: FileRow<'_>) -> io::Result<()> {
        let format = || match row {
            FileRow::Event(event) => super::events::format_row(event),
            FileRow::Item(item) => super::items::format_row(item),
        };
        self.row_count += 1;
        match self.row_count {
            _ if self.is_json => self.write_json(&row),
            1 => writeln!(self.stdout, "First rows:\n  {}", format()),
            ..=EXAMPLE_ROWS => writeln!(self.stdout, "  {}", format()),
            _ => Ok(()),
        }
    }

    fn show_summary(
        &mut self,
        summary: &ReadSummary,
        outcome: ImportOutcome,
    ) -> Result<(), ImportError> {
        let ReadSummary { events, items, people, ref reported, ref notes, .. } = *summary;
        if self.is_json {
            let lines = reported
                .list_lines()
                .into_iter()
                .map(|(line, reason)| ReportedLine { line, reason });
            self.write_json(&JsonSummary {
                events,
                items,
                people,
                outcome,
                reported: lines.collect(),
                reported_count: reported.row_count(),
                reasons: reported.groups(),
                notes,
            })?;
        } else {
            self.write_section("Notes", notes)?;
            self.write_section("Reported", &reported.to_sentences())?;
            writeln!(self.stdout, "{}\n{}", format_counts(summary), format_outcome(outcome))?;
            if matches!(outcome, ImportOutcome::Events(stored) if stored.linked + stored.counted > 0)
            {
                writeln!(
                    self.stdout,
                    "Next, `bailiwick learn` finds the items that go together in these events."
                )?;
            }
        }
        self.stdout.flush()?;
        require_rows(summary, outcome, self.row_count)
    }
}

/// Fails if no row was taken, or if some are in doubt. `shown_rows` are those of a dry run.
pub(super) fn require_rows(
    summary: &ReadSummary,
    outcome: ImportOutcome,
    shown_rows: u64,
) -> Result<(), ImportError> {
    if let Some(doubt) = &summary.doubt {
        return Err(ImportError::OpenDoubt(doubt.clone()));
    }
    let taken = match outcome {
        ImportOutcome::DryRun { .. } => shown_rows,
        ImportOutcome::Events(stored) => {
            let undos = stored.undone + stored.not_undone;
            stored.linked + stored.counted + stored.duplicates + stored.choices + undos
        }
        ImportOutcome::Items { upserted, .. } => upserted,
    };
    if taken > 0 {
        return Ok(());
    }
    let cause = summary.reported.groups().iter().max_by_key(|group| group.count);
    Err(ImportError::NothingImported(
        cause.map_or_else(|| "none that was read names an item".to_owned(), ToString::to_string),
    ))
}

pub(super) fn format_counts(summary: &ReadSummary) -> String {
    let count = |number: u64, one: &str, many: &str| {
        format!("{number} {}", if number == 1 { one } else { many })
    };
    let items = count(summary.items, "item", "items");
    let rows = count(summary.reported.row_count(), "row", "rows");
    match summary.events {
        0 => format!("{items}; {rows} reported."),
        events => format!(
            "{}, {items}, {}; {rows} reported.",
            count(events, "event", "events"),
            count(summary.people, "person", "people")
        ),
    }
}

/// Returns the line in which a dry run tells of the ids that the import would link.
pub(super) fn announce_links(count: Option<u64>) -> String {
    let ids = match count {
        None | Some(0) => return String::new(),
        Some(1) => "1 id".to_owned(),
        Some(count) => format!("{count} ids"),
    };
    format!(
        "The import would link up to {ids} with another spelling of the same id: those that are stored already.\n"
    )
}

pub(super) fn format_outcome(outcome: ImportOutcome) -> String {
    match outcome {
        ImportOutcome::DryRun { linked_ids } => {
            format!("{}This was a dry run. Nothing was sent.", announce_links(linked_ids))
        }
        ImportOutcome::Items { upserted, hidden: None } => format!("{upserted} stored."),
        ImportOutcome::Items { upserted, hidden: Some(hidden) } => {
            format!("{upserted} stored, and {hidden} hidden that the file lacks or keeps private.")
        }
        ImportOutcome::Events(StoredEvents {
            linked,
            counted,
            duplicates,
            left_out,
            undone,
            not_undone,
            conflicts,
            linked_ids,
            choices,
        }) => {
            let choices = match choices {
                0 => String::new(),
                1 => "\nThe privacy choices of 1 person were imported.".to_owned(),
                _ => format!("\nThe privacy choices of {choices} people were imported."),
            };
            let links = match linked_ids {
                0 => String::new(),
                1 => "\n1 id was linked with another spelling of the same id.".to_owned(),
                _ => {
                    format!("\n{linked_ids} ids were linked with another spelling of the same id.")
                }
            };
            let conflicts = match conflicts {
                0 => String::new(),
                _ => format!(
                    "\n{conflicts} rows refuse what their person has permitted later. The rows are treated as refused, and that permission stays. To withdraw it, call PUT /v1/me/consent."
                ),
            };
            let undone = match undone + not_undone {
                0 => String::new(),
                _ => format!(
                    "\nOf refunded and cancelled purchases, {undone} were undone. {not_undone} can't be, since their person's events are only counted. If an earlier import counted these, they stay."
                ),
            };
            let why = if counted > 0 {
                "\nA counted event is used only to find best sellers and what is bought together. It is too old for a profile, or its user's policy, age or consent allows no profile.\nWithout an order's number, it counts again if it is imported on another day."
            } else {
                ""
            };

            format!(
                "{linked} linked to their person, {counted} counted, {duplicates} stored before or repeated in the file, {left_out} left out.{choices}{links}{conflicts}{undone}{why}"
            )
        }
    }
}
