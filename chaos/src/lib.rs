//! Attacks on whole clusters, in simulations and on real processes, disks and links. They check which promises
//! survive.
//!
//! A run puts a [`workload`] of users and items on a cluster, and keeps all acknowledgments in a [`write_history`].
//! It injects faults ([`power_loss`], [`process_faults`]) and then checks every promise in [`invariants`]. A
//! [`report`] shows the findings.
//!
//! The crate needs Linux's namespaces, timers and system calls. On other systems it is empty.
//!
//! | module | job |
//! |---|---|
//! | `sim` | the simulation: each `scenario` has its `faults`, and `checks` judges the run |
//! | `sim::shop` | the workload that uses every route that writes |
//! | `sim::twins` | two worlds that differ in one person, and the `observers` who must not tell them apart |
//! | `fault`, `disk`, `netns`, `proxy` | faults of real processes, disks and links |
//! | `domain_outage`, `load` | a whole domain that is gone; overload and floods |
//! | `soak` | days of traffic on a process with a shifted clock |
//! | `mutants` | the search for each planted bug |
#![cfg(target_os = "linux")]

pub mod command;
pub mod disk;
pub mod domain_outage;
pub mod error;
pub mod fault;
pub mod invariants;
pub mod load;
pub mod mutants;
pub mod netns;
pub mod power_loss;
pub mod process_faults;
pub mod proxy;
pub mod report;
pub mod short_run;
pub mod sim;
pub mod soak;
mod system;
pub mod workload;
pub mod write_history;

pub use error::ChaosError;
