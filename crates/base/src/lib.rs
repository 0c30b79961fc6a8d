//! The services of the operating system that every process needs: tasks, time, signals, settings and durable files.
//!
//! | module | job |
//! |---|---|
//! | `supervisor` | named tasks. Only this module spawns one |
//! | `durable`, `secret` | the one way to write a file; keys on disk and in memory |
//! | `config_file` | settings from a file and the environment |
//! | `clock`, `backoff`, `stagger` | the time, the pause between dials, and the spread of periodic calls |
//! | `signal` | the signals that stop a process |
//! | `tls` | the cryptography of TLS |
//! | `marker_watch` | finds planted markers in bytes that pass by, for the audit of residency |
//! | `mutant` | bugs that tests inject, and the macro [`injected_bug!`] that switches one on |

pub mod backoff;
pub mod clock;
pub mod config_file;
pub mod durable;
pub mod marker_watch;
pub mod mutant;
pub mod secret;
pub mod signal;
pub mod stagger;
pub mod supervisor;
pub mod tls;

pub use supervisor::TaskSupervisor;
