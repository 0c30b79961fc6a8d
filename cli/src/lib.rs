//! The `bailiwick` program: its command line, and the commands of operators and staff.

mod allocator;
pub mod bench;
mod cluster;
pub mod command;
mod console;
mod import;
mod learn;
mod machine;
mod open_files;
pub mod pki;
pub mod policy;
mod rights;
pub mod serve;
mod setup;
mod standalone;
mod telemetry;
