//! Training runs, the names of their models, and the privacy budget spent. This state must survive a coordinator.
//!
//! Each domain has one row. All domains read it, so it holds no content of a model and no figure of its quality.

mod circles;
mod models;
mod options;
mod privacy;
mod runs;
mod shared_rows;

pub use circles::apply_alone;
pub(super) use circles::apply_circle_command;
pub use models::{list_manifests, remove_model};
pub use options::{OptionOutOfBounds, check_options, default_options};
pub use privacy::{cost_of_run, recent_privacy_costs, total_privacy_cost};
pub use runs::{is_automatic, is_running, is_training, needs_control};
pub(super) use shared_rows::{adopt_shared_row, apply_shared_command};

/// The outcome of a change: nothing, or the reason why it is refused.
type ChangeResult = Result<(), String>;

/// The most bytes of a text that a node may record.
const WHY_BYTES_MAX: usize = 512;

fn check_text(why: &str) -> ChangeResult {
    if why.len() > WHY_BYTES_MAX {
        Err(format!("why has {} bytes, at most {WHY_BYTES_MAX}", why.len()))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
