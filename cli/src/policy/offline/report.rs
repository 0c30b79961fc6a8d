//! The output of a command, as text or as one JSON object.

use std::fmt::Display;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use serde_json::{Map, Value, json};

#[derive(Default)]
pub(super) struct CommandReport {
    is_json: bool,
    text: String,
    fields: Map<String, Value>,
    /// The lines for standard error.
    messages: Vec<String>,
    errors: Vec<Value>,
}

impl CommandReport {
    pub(super) fn new(is_json: bool) -> Self {
        Self { is_json, ..Self::default() }
    }

    /// Adds a line to the text.
    pub(super) fn add_line(&mut self, line: impl Display) {
        self.text += &format!("{line}\n");
    }

    /// Sets a field of the JSON object.
    pub(super) fn set_field(&mut self, name: &str, value: impl serde::Serialize) {
        self.fields.insert(name.to_owned(), json!(value));
    }

    /// Adds a line to standard error, beside the text.
    pub(super) fn add_remark(&mut self, line: impl Display) {
        self.messages.push(line.to_string());
    }

    pub(super) fn add_error(&mut self, line: impl Display, details: Value) {
        self.add_remark(format_args!("error: {line}"));
        self.errors.push(details);
    }

    pub(super) fn add_file_error(&mut self, path: &Path, message: impl Display) {
        let file = path.display().to_string();
        let message = message.to_string();
        self.add_error(
            format_args!("{file}: {message}"),
            json!({"file": file, "message": message}),
        );
    }

    /// Returns the value, or reports the error as one of this file.
    pub(super) fn check_file<T>(
        &mut self,
        path: &Path,
        result: Result<T, impl Display>,
    ) -> Option<T> {
        result.map_err(|error| self.add_file_error(path, error)).ok()
    }

    pub(super) fn error_count(&self) -> usize {
        self.errors.len()
    }

    pub(super) fn write(
        mut self,
        out: &mut impl Write,
        err: &mut impl Write,
    ) -> io::Result<ExitCode> {
        let is_ok = self.errors.is_empty();
        if self.is_json {
            self.set_field("ok", is_ok);
            self.fields.insert("errors".to_owned(), self.errors.into());
            self.text = format!("{:#}\n", Value::Object(self.fields));
        } else {
            self.messages.iter().try_for_each(|line| writeln!(err, "{line}"))?;
        }
        out.write_all(self.text.as_bytes())?;
        out.flush()?;
        Ok(if is_ok { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
