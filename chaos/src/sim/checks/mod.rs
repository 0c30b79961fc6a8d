//! The checks of a simulation, one file each. Checks for real processes too are in [`crate::invariants`].

pub mod edges;
pub mod erased;
pub mod events;
pub mod filters;
pub mod floors;
pub mod linearizable;
pub mod pinned;
pub mod recovers;

/// The promise that no node changes what another domain has stated.
pub const OWN_DOMAIN_ONLY: &str = "each domain speaks for itself";
/// The promise that no answer is laxer than a change that was reported as active.
pub const ACKNOWLEDGED_LAW: &str = "acknowledged law holds";
/// The promise that the cluster does what an operator orders, and only when that is safe.
pub const OPERATORS_OBEYED: &str = "operators are obeyed";
/// The promise that a member which has deleted its log and its vote never comes back.
pub const NEW_ID_EACH_INCARNATION: &str = "a new id for each stay";
/// The promise that a domain alone serves its own places, and that the places of a missing one are STRICT.
pub const STANDS_ALONE: &str = "a domain stands alone";
/// The promise that a node without a quorum answers lists, and that its buffered events are decided at their delivery.
pub const SURVIVOR_SERVES: &str = "a survivor serves";
/// The promise that a node with an empty disk gets ready by snapshots, and then equals its peers.
pub const REBORN_EQUAL: &str = "a reborn node equals its peers";
/// The promise that a domain serves in full again within 15 seconds, while one of its three nodes stays slow.
pub const MAJORITY_SERVES: &str = "a healthy majority serves";
/// The promise that each router lists the address of every living router.
pub const ANY_ROUTER_IS_ENTRY: &str = "any router is an entry";
/// The promise that no fault of the network, a disk or a clock makes a router answer 500.
pub const NO_INTERNAL_ERROR: &str = "no answer is a 500";
/// The promise that leaders stay where all nodes are equally slow.
pub const LEADERS_STAY: &str = "leaders stay without a better one";
