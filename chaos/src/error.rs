//! The error of an attack that could not run. A broken promise is not an error but a finding.

use bailiwick_cli_client::ClientError;
use bailiwick_cli_client::learning::LearnError;

/// An attack could not run.
#[derive(Debug, thiserror::Error)]
pub enum ChaosError {
    /// A system command failed.
    #[error("`{line}` failed: {said}")]
    Command {
        /// The command line.
        line: String,
        /// Its error output, or its exit status.
        said: String,
    },
    /// No disk can be made here. That needs root, loop devices and room.
    #[error("no disk can be made here: {0}")]
    NoDisk(Box<ChaosError>),
    /// No network namespaces can be made here. That needs root, `ip` and kernel support.
    #[error("no network namespaces can be made here: {0}")]
    NoNamespaces(Box<ChaosError>),
    /// The fault needs links between domains, but all domains share one loopback interface.
    #[error("link faults need network namespaces: run as root and without `--loopback`")]
    NeedsNamespaces,
    /// The clock of a process can't be shifted.
    #[error("install `faketime`, which shifts the clock: {0}")]
    NoFaketime(Box<ChaosError>),
    /// A request failed, and repeating it did not help.
    #[error("a request failed: {0}")]
    Request(#[from] ClientError),
    /// A request succeeded, but the run can't go on with its answer.
    #[error("a wrong answer: {0}")]
    WrongAnswer(String),
    /// A training run failed.
    #[error("no model was trained: {0}")]
    Training(#[from] LearnError),
    /// A file or process operation failed.
    #[error("the system refused: {0}")]
    Io(#[from] std::io::Error),
    /// A simulated seed could not run.
    #[error("{scenario} {seed}: {said}")]
    SeedFailed {
        scenario: String,
        seed: u64,
        /// The error output of the simulation.
        said: String,
    },
    /// This build contains no planted bugs.
    #[error(
        "this build has no planted bugs: build without `--release`, or with `--features mutants`"
    )]
    NoMutants,
}
