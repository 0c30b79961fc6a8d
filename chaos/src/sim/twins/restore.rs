//! Both domains are lost, and restored to a moment before a wrong import.

use std::time::Duration;

use bailiwick_core::ids::UnixMillis;
use bailiwick_node::backup::{BackupPlace, BackupSettings};
use bailiwick_proto::edge::operation::Action;
use bailiwick_proto::edge::{BackupOrder, RestoreOrder};
use tokio::time::sleep;

use super::world::TwinWorld;
use crate::sim::SimError;

/// No change lies this close to the moment to which the domains go back.
const QUIET_TIME: Duration = Duration::from_secs(2);

impl TwinWorld {
    /// Starts a backup, and returns a moment to which it can go back. The worlds have one only for this step, since a
    /// backup makes erasures take a week and events expire earlier.
    pub(super) async fn begin_backup(&mut self) -> Result<UnixMillis, SimError> {
        for node in self.cluster.nodes.values_mut() {
            node.stop().await;
            let place = BackupPlace::Folder(node.data_dir().with_file_name("backup"));
            node.set_backup(Some(BackupSettings {
                place,
                kept_days: 7,
                interval: Duration::from_secs(60),
            }));
        }
        self.start_all().await?;
        self.back_up(BackupOrder::Full).await?;

        sleep(QUIET_TIME).await;
        let moment = self.now();
        sleep(QUIET_TIME).await;
        Ok(moment)
    }

    /// Restores both domains as `dev --restore` does: the first one brings the law and the catalog.
    pub(super) async fn restore_until(&mut self, moment: UnixMillis) -> Result<(), SimError> {
        self.back_up(BackupOrder::Now).await?;
        for node in self.cluster.nodes.values_mut() {
            node.stop().await;
        }
        for (number, node) in self.cluster.nodes.values_mut().enumerate() {
            node.restore(RestoreOrder {
                until_ms: Some(moment.0),
                whole_cluster: number == 0,
                ..RestoreOrder::default()
            })?;
            node.set_backup(None);
        }
        self.start_all().await
    }

    async fn back_up(&self, order: BackupOrder) -> Result<(), SimError> {
        for node in self.cluster.nodes.values() {
            self.give_order(node, Action::Backup(order.into())).await?;
        }
        Ok(())
    }
}
