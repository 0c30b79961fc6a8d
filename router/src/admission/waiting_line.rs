//! A short line for the next place that an overloaded router frees.
//!
//! Without it, the nodes would idle from each answer until the next request arrives. The newest request is served
//! first and pushes out the oldest. So those that are admitted have hardly waited, however long the overload lasts.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The most requests that wait. At the lowest limit, two answers often come together.
const WAITERS_MAX: usize = 2;
/// The longest wait, if no place is freed and no newer request comes.
const WAIT_MAX: Duration = Duration::from_millis(20);

/// The requests that wait for a place, the newest last.
#[derive(Debug)]
pub(crate) struct WaitingLine<P>(Mutex<VecDeque<oneshot::Sender<P>>>);

impl<P> WaitingLine<P> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    /// Gives a place to the newest request. Drops the place if none waits.
    pub(crate) fn offer_place(&self, mut place: P) {
        let mut waiters = self.0.lock();
        while let Some(newest) = waiters.pop_back() {
            let Err(unwanted) = newest.send(place) else { return };
            place = unwanted;
        }
    }

    /// Waits for a place. `None` if the request was pushed out, or has waited too long.
    pub(crate) async fn wait_for_place(&self) -> Option<P> {
        timeout(WAIT_MAX, self.add_waiter()).await.ok()?.ok()
    }

    fn add_waiter(&self) -> oneshot::Receiver<P> {
        let (sender, receiver) = oneshot::channel();
        let mut waiters = self.0.lock();
        if waiters.len() == WAITERS_MAX {
            waiters.pop_front();
        }
        waiters.push_back(sender);
        receiver
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn the_newest_request_is_served_first_and_pushes_out_the_oldest() {
        let line = WaitingLine::new();
        let mut requests = [line.add_waiter(), line.add_waiter(), line.add_waiter()];
        line.offer_place("place");
        let expected = [Err(TryRecvError::Closed), Err(TryRecvError::Empty), Ok("place")];
        assert_eq!(requests.each_mut().map(oneshot::Receiver::try_recv), expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_gave_up_takes_no_place() {
        let line = WaitingLine::new();
        let mut older = line.add_waiter();
        assert_eq!(line.wait_for_place().await, None);
        line.offer_place("place");
        assert_eq!(older.try_recv(), Ok("place"));
    }
}
