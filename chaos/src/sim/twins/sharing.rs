//! The counts that domains share: `us` sends to `eu` until its pack narrows, and `eu` sends to nobody.

use std::time::Duration;

use bailiwick_proto::caller::write_caller;
use bailiwick_proto::edge::Caller;
use bailiwick_proto::v1;
use bailiwick_proto::v1::events_server::Events as _;
use tokio::time::sleep;

use super::catalog::{LOOKALIKE_ITEM, SKIPPED_ITEM};
use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::shop::{GERMANY, TEXAS, UserHome};

pub const COUNTS_FLOW_LAWFULLY: &str = "counts flow where the packs allow, and nowhere else";

/// More than `k_min`.
const VISITOR_COUNT: usize = 22;
const LOOKS_MAX: usize = 60;
const LOOK_PAUSE: Duration = Duration::from_millis(500);

impl TwinWorld {
    /// Counts the running nodes of a domain that have the counts of a sender, and those that lack them.
    fn count_copies(&self, sender: UserHome, receiver: UserHome) -> Result<[usize; 2], SimError> {
        let sender = sender.domain.parse().map_err(SimError::from_error)?;
        let cores = self.cluster.nodes_in(receiver.domain).filter_map(|node| node.core());
        let (with, without): (Vec<_>, Vec<_>) =
            cores.partition(|core| core.components().learning.has_release_of(&sender));
        Ok([with.len(), without.len()])
    }

    /// Waits until each node of `eu` has the counts of `us`, or none if they may not be there.
    pub(super) async fn check_sharing(&self, is_narrow: bool) -> Result<(), SimError> {
        let [in_us, _] = self.count_copies(GERMANY, TEXAS)?;
        if in_us > 0 {
            self.record_violation(COUNTS_FLOW_LAWFULLY, "a node of us has the counts of eu");
        }
        if self.is_cut() {
            return Ok(());
        }
        for _ in 0..LOOKS_MAX {
            let [with, without] = self.count_copies(TEXAS, GERMANY)?;
            if if is_narrow { with == 0 } else { without == 0 } {
                return Ok(());
            }
            sleep(LOOK_PAUSE).await;
        }
        let message =
            if is_narrow { "eu keeps the counts of us" } else { "eu lacks the counts of us" };
        self.record_violation(COUNTS_FLOW_LAWFULLY, message);
        Ok(())
    }

    /// Lets a crowd from Germany view a rare item in Texas, another one in each world. Their pack does not reach all that
    /// `us` may send to, so they count neither there nor in what it shares. They call a node as the router in Texas does
    /// while their home is out of reach.
    pub(super) async fn send_visitors(&self, has_person: bool) -> Result<(), SimError> {
        let events = &self.find_core(TEXAS)?.services().events;
        for number in 0..VISITOR_COUNT {
            let token = Some(self.log_in(&format!("tourist-{number}"), GERMANY)?.bearer);
            let location = TEXAS.place.into();
            let caller = Caller { token, location, asked_ms: self.now().0, ..Caller::default() };
            let item = if has_person { LOOKALIKE_ITEM } else { SKIPPED_ITEM }.into();
            let view =
                v1::Event { id: "1".into(), item, kind: "view".into(), ..Default::default() };
            let mut request =
                tonic::Request::new(v1::RecordEventsRequest { events: vec![view], receipt: None });
            write_caller(request.metadata_mut(), caller);
            events.record(request).await.map_err(SimError::from_error)?;
        }
        Ok(())
    }
}
