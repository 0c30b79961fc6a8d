//! Keeps one client from crowding out the others.
//!
//! The client that sends most of the requests is *dominant*, as long as others ask too. The others may then exceed the
//! admission limit a little, so the dominant one is refused first. A refusal is cheap, but a client that asks again at
//! once can fill a core with them. So the dominant client gets the router's own answers at a bounded rate, and its
//! connections wait instead of asking. Answers of nodes are never delayed.

use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use http::Response;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::client_address::ClientAddress;

/// A client dominates if it is this many requests ahead of all others together.
const LEAD_MIN: u32 = 64;
/// The largest lead that is counted. So a client that calms down is soon forgotten.
const LEAD_MAX: u32 = 256;
/// Other clients count as present for this long after their last request.
const CONTENTION_TIME: Duration = Duration::from_secs(2);
/// The time between two of the router's own answers to the dominant client: 500 a second.
const ANSWER_INTERVAL: Duration = Duration::from_millis(2);
/// The answers of this time may go out at once.
const BURST_TIME: Duration = Duration::from_millis(200);
/// The longest delay. It bounds the waiting answers to 5,000.
const DELAY_MAX: Duration = Duration::from_secs(10);

/// The standing of a client among all that ask.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ClientStanding {
    /// No client dominates.
    #[default]
    Equal,
    /// This client dominates.
    Dominant,
    /// Another client dominates.
    Outnumbered,
}

/// The mark of a response that is never delayed.
#[derive(Debug, Clone, Copy)]
struct NodeAnswer;

/// Marks a response as a node's, unless its failure is one that a router finds alone.
pub(crate) fn mark_node_answer<B>(response: &mut Response<B>, failure: Option<ErrorKind>) {
    if !matches!(failure, Some(ErrorKind::Invalid | ErrorKind::Overloaded | ErrorKind::Refused)) {
        response.extensions_mut().insert(NodeAnswer);
    }
}

/// Finds the dominant client of one port by the majority vote of Boyer and Moore, which needs no list of clients.
#[derive(Debug, Default)]
pub(crate) struct ClientFairness(Mutex<MajorityVote>);

#[derive(Debug, Default)]
struct MajorityVote {
    /// `None` stands for proxies, which never dominate.
    leader: Option<ClientAddress>,
    lead: u32,
    others_asked_at: Option<Instant>,
    /// The time up to which the leader has used its rate of answers.
    rate_used_until: Option<Instant>,
}

impl ClientFairness {
    /// Counts a request, and returns the standing of its client.
    pub(crate) fn count_request(&self, client: Option<ClientAddress>) -> ClientStanding {
        let now = Instant::now();
        let mut vote = self.0.lock();
        if vote.lead == 0 {
            vote.leader = client;
            vote.rate_used_until = None;
        }
        let standing = if vote.leader == client {
            vote.lead = (vote.lead + 1).min(LEAD_MAX);
            ClientStanding::Dominant
        } else {
            vote.lead -= 1;
            vote.others_asked_at = Some(now);
            ClientStanding::Outnumbered
        };
        let is_contended = vote.others_asked_at.is_some_and(|at| now < at + CONTENTION_TIME);
        if is_contended && vote.leader.is_some() && vote.lead >= LEAD_MIN {
            standing
        } else {
            ClientStanding::Equal
        }
    }

    /// Returns how long an answer must wait. `None` if too many wait already: then its connection is to be closed.
    pub(crate) fn schedule_answer<B>(
        &self,
        standing: ClientStanding,
        response: &Response<B>,
    ) -> Option<Duration> {
        if standing != ClientStanding::Dominant
            || response.extensions().get::<NodeAnswer>().is_some()
        {
            return Some(Duration::ZERO);
        }
        let now = Instant::now();
        let mut vote = self.0.lock();
        let next = vote.rate_used_until.map_or(now, |until| until.max(now)) + ANSWER_INTERVAL;
        let delay = Some(next.saturating_duration_since(now + BURST_TIME));
        delay.filter(|delay| *delay <= DELAY_MAX).inspect(|_| vote.rate_used_until = Some(next))
    }
}

#[cfg(test)]
mod tests {
    use super::ClientStanding::{Dominant, Equal, Outnumbered};
    use super::*;
    use crate::admission::client_address::ClientAddresses;

    #[tokio::test(start_paused = true)]
    async fn a_client_dominates_only_while_others_ask_and_a_proxy_never() {
        let fairness = ClientFairness::default();
        let ask = |address: &str, count| {
            let client = ClientAddresses::default().identify(address.parse().ok());
            (0..count).fold(Equal, |_, _| fairness.count_request(client))
        };
        assert_eq!(ask("192.0.2.1", 1000), Equal);
        assert_eq!([ask("192.0.2.2", 1), ask("192.0.2.1", 1)], [Outnumbered, Dominant]);
        tokio::time::advance(CONTENTION_TIME).await;
        assert_eq!(ask("192.0.2.1", 1), Equal);
        assert_eq!([ask("a proxy", 1000), ask("192.0.2.2", 1)], [Equal, Equal]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_refusals_of_the_dominant_client_wait() {
        let fairness = ClientFairness::default();
        let refusal = Response::new(());
        let mut slate = Response::new(());
        mark_node_answer(&mut slate, None);
        let refuse =
            |count| (0..count).fold(None, |_, _| fairness.schedule_answer(Dominant, &refusal));
        assert_eq!(refuse(100), Some(Duration::ZERO));
        assert_eq!(refuse(500), Some(Duration::from_secs(1)));
        assert_eq!(refuse(5000), None);
        assert_eq!(fairness.schedule_answer(Dominant, &slate), Some(Duration::ZERO));
        assert_eq!(fairness.schedule_answer(Outnumbered, &refusal), Some(Duration::ZERO));
    }
}
