//! The distances between domains. They last, while the faults of links come and go.

use std::time::Duration;

/// The time that a peer may take to acknowledge a packet. A sender waits for it too before it repeats one.
const ACKNOWLEDGMENT_DELAY: Duration = Duration::from_millis(25);

/// The way between two domains. The default is none.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Distance {
    pub round_trip: Duration,
    /// The share of packets that are lost in each direction, from 0 to below 1.
    pub loss_rate: f64,
}

impl Distance {
    /// Draws the delay of one message. As in QUIC and TCP, each loss doubles the pause before the next attempt.
    /// `draw` returns numbers from 0 to 1.
    pub fn draw_delay(self, mut draw: impl FnMut() -> f64) -> Duration {
        let mut delay = self.round_trip / 2;
        let mut pause = self.round_trip + ACKNOWLEDGMENT_DELAY;
        while self.loss_rate > 0.0 && draw() < self.loss_rate {
            delay += pause;
            pause *= 2;
        }
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_is_lost_twice_waits_three_pauses() {
        let distance = Distance { round_trip: Duration::from_millis(200), loss_rate: 0.05 };
        let mut draws = [0.01, 0.04, 0.5].into_iter();
        assert_eq!(distance.draw_delay(|| draws.next().unwrap()).as_millis(), 100 + 3 * 225);
    }
}
