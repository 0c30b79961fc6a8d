//! Prints the result of a command, as text or as JSON.

use std::io::{self, Write};
use std::process::ExitCode;

use bailiwick_pages::console::reveal_controls;
use serde::Serialize;
use serde_json::{Value, json};

use super::error::{ChangeError, STILL_SPREADING};

/// The result of a command, in both forms.
pub(super) struct CommandReport {
    pub(super) json: Value,
    lines: Vec<String>,
}

impl CommandReport {
    pub(super) fn new(message: &impl Serialize, lines: Vec<String>) -> Self {
        Self { json: json!(message), lines }
    }
}

/// Writes lines that may hold a colleague's text. That text can't move the cursor, and so can't hide a rule.
pub(super) fn write_lines(mut out: impl Write, lines: &[String]) -> io::Result<()> {
    lines.iter().try_for_each(|line| writeln!(out, "{}", reveal_controls(line)))
}

pub(super) fn print_outcome(
    outcome: Result<CommandReport, ChangeError>,
    as_json: bool,
    mut out: impl Write,
    err: impl Write,
) -> ExitCode {
    let (report, code) = match outcome {
        Ok(report) if report.json.get("state") == Some(&json!("spreading")) => {
            (report, STILL_SPREADING)
        }
        Ok(report) => (report, 0),
        Err(error) => {
            let message = error.to_string();
            let code = error.exit_code();
            let lines: Vec<_> =
                format!("bailiwick: {message}").lines().map(str::to_owned).collect();
            let _ = write_lines(err, &lines);
            let error = json!({ "error": { "message": message, "exit_code": code } });
            (CommandReport::new(&error, Vec::new()), code)
        }
    };
    let written =
        if as_json { writeln!(out, "{:#}", report.json) } else { write_lines(out, &report.lines) };
    written.map_or(ExitCode::FAILURE, |()| ExitCode::from(code))
}
