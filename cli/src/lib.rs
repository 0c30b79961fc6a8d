//! The `bailiwick` program: its command line, and the commands of operators and staff.
//!
//! | module | job |
//! |---|---|
//! | `command` | the list of commands. Their flags stand in each command's module |
//! | `serve` | `node` and `router` |
//! | `standalone` | `serve`: a domain of one node |
//! | `cluster`, `pki`, `setup` | the commands of a domain's operator; `cluster::status` names the causes of faults |
//! | `machine` | `join`, `doctor` and the others that run on a machine of the cluster |
//! | `import` | `import`, also for the console's uploads |
//! | `policy`, `rights` | the commands of compliance staff: `policy`, `user` and `audit` |
//! | `learn`, `bench` | `learn` and `bench` |
//! | `telemetry` | logs and traces |

mod allocator;
pub mod bench;
mod cluster;
pub mod command;
mod console;
mod export;
mod import;
mod learn;
mod local_secrets;
mod machine;
mod open_files;
pub mod pki;
pub mod policy;
mod rights;
pub mod serve;
mod setup;
mod standalone;
mod telemetry;
