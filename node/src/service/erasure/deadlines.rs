//! Finds the erasures that near the deadline of their pack, and are not done.

use bailiwick_node_users::ErasureProgress;

use super::ErasureService;
use crate::service::UserShard;

impl ErasureService {
    /// Counts those of a group's erasures that may be late, and are not done.
    pub(crate) async fn count_late(
        &self,
        shard: &UserShard,
        mut erasures: Vec<ErasureProgress>,
    ) -> usize {
        let now = self.context.now();
        for erasure in &mut erasures {
            erasure.slices.retain(|(domain, _)| !self.context.policy.is_closed(domain));
        }
        erasures.sort_by_key(|erasure| erasure.log_index);
        // Members finish erasures in the order of the log, so a bisection finds the first open one.
        let known_done = self.upkeep.done_indexes.lock().get(shard.group.id()).copied();
        let mut done_below = erasures.partition_point(|it| Some(it.log_index) <= known_done);
        let mut open_from = erasures.len();
        while done_below < open_from {
            let middle = done_below.midpoint(open_from);
            let Some(erasure) = erasures.get(middle) else { break };
            if self.are_members_done(shard, erasure).await {
                done_below = middle + 1;
            } else {
                open_from = middle;
            }
        }
        // A member that is away for an hour must not reopen them.
        let last_done = done_below.checked_sub(1).and_then(|last| erasures.get(last));
        let done_index = last_done.map(|it| it.log_index).max(known_done);
        self.upkeep
            .done_indexes
            .lock()
            .extend(done_index.map(|index| (shard.group.id().clone(), index)));
        let waiting = erasures.iter().take(done_below).filter(|it| it.is_undelivered(now)).count();
        erasures.len() - open_from + waiting
    }
}
