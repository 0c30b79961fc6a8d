//! The pure core of Bailiwick: it takes values and returns values.
//!
//! The core does no IO and reads no clock and no random source. Time, seeds and topology are arguments. So the router
//! and the node decide the same way, and a decision can be replayed from a log.

pub mod circles;
pub mod error_kind;
pub mod hash;
pub mod ids;
pub mod limits;
pub mod math;
pub mod pinned;
mod place_code;
pub mod placement;
pub mod places;
pub mod policy;
pub mod ranking;
pub mod report;
pub mod rng;
pub mod routing;
pub mod simd;
pub mod time;
