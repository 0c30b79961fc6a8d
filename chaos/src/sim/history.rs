//! The histories of registers: reads and writes, with the times when they began and ended. The check for
//! linearizability needs them.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// The most operations that a register's history holds. Clients leave a full register alone.
pub const OPERATIONS_MAX: usize = 100;

/// A read or a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegisterAction {
    /// A write of this value.
    Write(u64),
    /// A read that found this value. `None` if nothing was ever written.
    Read(Option<u64>),
}

/// One operation on a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegisterOperation {
    /// The read or write.
    pub action: RegisterAction,
    /// The time when it began, in microseconds. For a read that may be stale, the time is earlier by as much.
    pub began_us: u64,
    /// The time of the answer. `None` if the outcome is unknown: it may take effect at any time, or never.
    pub ended_us: Option<u64>,
}

/// The histories of all registers, by name.
#[derive(Debug, Default)]
pub struct RegisterHistories(Mutex<BTreeMap<String, Vec<RegisterOperation>>>);

impl RegisterHistories {
    /// Adds an operation to a register's history.
    pub fn add(&self, register: &str, operation: RegisterOperation) {
        self.0.lock().entry(register.to_owned()).or_default().push(operation);
    }

    /// Returns whether the register's history is full.
    pub fn is_full(&self, register: &str) -> bool {
        self.0.lock().get(register).is_some_and(|history| history.len() >= OPERATIONS_MAX)
    }

    /// Returns all histories.
    pub fn to_map(&self) -> BTreeMap<String, Vec<RegisterOperation>> {
        self.0.lock().clone()
    }
}
