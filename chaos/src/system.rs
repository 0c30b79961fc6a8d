//! Runs programs of the system.

use std::process::Command;

use crate::ChaosError;

/// Runs a program to its end and returns what it printed.
///
/// # Errors
/// [`ChaosError`] with the program's error output, if it failed.
pub(crate) fn run_program(program: &str, arguments: &[&str]) -> Result<String, ChaosError> {
    run_command(Command::new(program).args(arguments))
}

/// Does the same for a command with a folder or variables of its own.
pub(crate) fn run_command(command: &mut Command) -> Result<String, ChaosError> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    Err(ChaosError::Command { line: words.join(" "), said })
}
