//! The refusal of a membership. The log, the state and the snapshots of a group all report it.

use bailiwick_core::placement::PlacementRefusal;

use super::LogVersion;

/// The reason why a node does not accept a membership.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipRefusal {
    /// A member stands where the group's data may not live.
    #[error(transparent)]
    Placement(#[from] PlacementRefusal),
    /// The log's next commands are of a version that this build can't apply.
    #[error(
        "the log has version {found}, and this release applies logs up to {newest}: install a newer one"
    )]
    LogVersion {
        /// The version that the log gets.
        found: LogVersion,
        /// The newest version that this build applies.
        newest: LogVersion,
    },
}
