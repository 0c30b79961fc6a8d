//! The time that a call gets for its way. Every time limit names only the work, and a call across a border adds this.

use std::time::Duration;

/// A lost packet is sent again after more than a round trip, and that pause doubles. So this outlasts two losses.
const ROUND_TRIPS: u32 = 4;
/// A longer round trip comes from a fault, and no caller should wait several of those.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// Returns the time for the way there and back on a link with this measured round trip.
pub fn allow_travel_time(round_trip: Duration) -> Duration {
    round_trip.min(ROUND_TRIP_MAX) * ROUND_TRIPS
}
