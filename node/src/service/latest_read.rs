//! Reads of the catalog that see every write before them. A domain that is cut off still reads its own replica, and
//! the answer says so.

use bailiwick_proto::failure::Failure;
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::StateReader;
use tokio::time::timeout;

use super::CatalogService;
use super::caller::VerifiedCaller;
use super::degraded::Degradation;

/// The result of a read.
pub(super) struct LatestRead<T> {
    pub(super) value: T,
    /// The field of that name in the answer.
    pub(super) is_unconfirmed: Option<bool>,
}

impl<T> LatestRead<Option<T>> {
    /// Fails with `missing` if the read found nothing.
    pub(super) fn require_value(self, missing: fn() -> Failure) -> Result<LatestRead<T>, Failure> {
        let Some(value) = self.value else {
            let mut failure = missing();
            if self.is_unconfirmed.is_some() {
                failure.message += ", as far as this node knows; no leader confirmed that in time";
            }
            return Err(failure);
        };
        Ok(LatestRead { value, is_unconfirmed: self.is_unconfirmed })
    }
}

impl CatalogService {
    /// Has the leader confirm this replica, and reads it.
    pub(super) async fn read_latest<T>(
        &self,
        caller: &VerifiedCaller,
        read: impl FnOnce(&StateReader) -> Result<T, StoreError>,
    ) -> Result<LatestRead<T>, Failure> {
        let group = self.catalog_group()?;
        let within = self.context.time_limits.read_timeout;
        let limit = caller.time_for_peers().unwrap_or_else(|| within + group.travel_time());
        let is_confirmed = matches!(timeout(limit, group.read_barrier(within)).await, Ok(Ok(())));
        if !is_confirmed {
            self.context.degraded_answers.count_answer(Degradation::UnconfirmedRead);
        }
        let value =
            read(group.reader()).map_err(|error| Failure::new(error.kind(), error.to_string()))?;
        Ok(LatestRead { value, is_unconfirmed: (!is_confirmed).then_some(true) })
    }
}
