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
        erasures.sort_by_key(|erasure| erasure.log_index);
        // Members finish erasures in the order of the log, so a bisection finds the first open one.
        let known_done = self.upkeep.done_indexes.lock().get(shard.group.id()).copied();
        let (mut done, mut open) =
            (erasures.partition_point(|it| Some(it.log_index) <= known_done), erasures.len());
        while done < open
            && let Some(erasure) = erasures.get(done.midpoint(open))
        {
            if self.are_members_done(shard, erasure).await {
                done = done.midpoint(open) + 1
            } else {
                open = done.midpoint(open)
            }
        }
        // A member that is away for an hour must not reopen them.
        let last_done = done.checked_sub(1).and_then(|last| erasures.get(last));
        let done_index = last_done.map(|it| it.log_index).max(known_done);
        self.upkeep
            .done_indexes
            .lock()
            .extend(done_index.map(|index| (shard.group.id().clone(), index)));
        erasures.len() - done + erasures.iter().take(done).filter(|it| it.waits_abroad(now)).count()
    }
}
