//! Each node's copy of the domain's shop. It answers while the first users group is out of reach.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_node_users::read;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;

use super::{UserShard, UserShards};

const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
const BARRIER_TIMEOUT: Duration = Duration::from_millis(300);

impl UserShards {
    /// Returns the copy without waiting.
    pub fn cached_shop(&self) -> Arc<v1::Shop> {
        self.last_shop.lock().clone().unwrap_or_default().shop
    }

    /// Reads the shop. While its group has a leader, the result includes each acknowledged change.
    pub(crate) async fn read_shop(&self) -> Result<Arc<v1::Shop>, Failure> {
        let shard = self.first();
        if let Err(error) = shard.group.read_barrier(BARRIER_TIMEOUT).await {
            tracing::debug!(%error, "no leader confirms the shop");
        }
        self.refresh_shop(&shard).await
    }

    /// Reads the shop from any replica of the first group, and updates the copy.
    pub(crate) async fn refresh_shop(&self, first: &UserShard) -> Result<Arc<v1::Shop>, Failure> {
        let cached = self.last_shop.lock().clone();
        match first.group.read(|rows| read::read_shop(rows, cached.as_ref())).await {
            Ok(stored) => Ok(Arc::clone(&self.last_shop.lock().insert(stored).shop)),
            Err(failure) => cached.map(|stored| stored.shop).ok_or(failure),
        }
    }

    /// Keeps the copy current.
    pub(crate) async fn follow_shop(&self) {
        loop {
            if let Err(failure) = self.refresh_shop(&self.first()).await {
                tracing::debug!(%failure, "the shop can't be read yet");
            }
            tokio::time::sleep(REFRESH_INTERVAL).await;
        }
    }
}
