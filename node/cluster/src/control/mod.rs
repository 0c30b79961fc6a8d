//! The state machine of the `control` group, which every node replicates. It holds packs, nodes, domains,
//! versions, training runs and models. This state is small, and kept apart from items and users.

mod key;
mod learning;
mod machine;
mod proposal;
mod rows;
mod snapshot_audit;
mod state;
mod unsigned;
mod verdicts;

pub use bailiwick_ledger::{DomainRecord, NodeRecord};
pub(crate) use key::{ControlKey, domain_key_row};
pub use learning::{
    OptionOutOfBounds, check_options, cost_of_run, default_options, recent_privacy_costs,
    total_privacy_cost,
};
pub use learning::{
    apply_alone, is_automatic, is_running, is_training, list_manifests, needs_control, remove_model,
};
pub(crate) use machine::list_statements;
pub use machine::{ControlMachine, decode_control_command};
pub use proposal::{check_command_version, check_control_proposal};
pub use rows::FORMAT;
pub(crate) use snapshot_audit::SnapshotAudit;
pub use state::{ControlState, ControlView};
