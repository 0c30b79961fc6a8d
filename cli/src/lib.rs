//! The `bailiwick` program: the commands that run, operate and measure a cluster.

mod allocator;
pub mod bench;
pub mod client;
mod cluster;
pub mod command;
pub mod data;
pub mod dev;
pub mod eval;
mod https;
mod import;
pub mod learn;
mod machine;
pub mod pki;
pub mod policy;
pub mod serve;
mod telemetry;
