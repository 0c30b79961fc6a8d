//! The orders about stored data: expiry, the copy of a decision log, and the backup.

use bailiwick_core::ids::NodeId;
use bailiwick_proto::edge::BackupOrder;
use bailiwick_proto::failure::Failure;

use super::operator::{OperatorService, to_failure};
use crate::backup::{BackupError, BackupRound, find_copy_kind, mark_as_original};
use crate::upkeep::ScanOrder;

impl OperatorService {
    pub(super) async fn expire(&self, accepts_clock: bool) -> Result<Vec<String>, Failure> {
        let expired = self
            .upkeep
            .expire(if accepts_clock { ScanOrder::NowByThisClock } else { ScanOrder::Now })
            .await?;
        self.cluster.machine.report("expiry", None);
        Ok((expired > 0)
            .then(|| format!("{expired} events have expired."))
            .into_iter()
            .collect::<Vec<_>>())
    }

    pub(super) async fn adopt_decisions(&self, name: &str) -> Result<(), Failure> {
        let node = NodeId {
            name: name.parse().map_err(to_failure)?,
            domain: self.cluster.context.domain().clone(),
        };
        self.users.decisions.adopt_logs(&node).await
    }

    pub(super) async fn take_backup(&self, claim_id: u64) -> Result<Vec<String>, Failure> {
        let data_dir = &self.cluster.context.data_dir;
        let Some(backup) = &self.upkeep.backup else {
            if find_copy_kind(data_dir) != Some("copy") {
                return Err(BackupError::not_configured().into());
            }
            mark_as_original(data_dir, claim_id)?;
            return Ok(vec!["This data directory no longer counts as a copy.".to_owned()]);
        };
        // A takeover also mends a claim that can't be read.
        let rival = backup.find_rival().await.unwrap_or_default();
        backup.take_over(claim_id).await?;
        Ok(Vec::from_iter(rival.map(|(rival, _)| format!("The backup is taken from {rival}."))))
    }

    pub(super) async fn handle_backup(&self, order: i32) -> Result<Vec<String>, Failure> {
        let backup = self.upkeep.backup.as_ref().ok_or_else(BackupError::not_configured)?;
        let list_warnings = |()| {
            backup
                .describe_undeleted()
                .map(|message| format!("warning: {message}"))
                .into_iter()
                .collect::<Vec<_>>()
        };
        Ok(match BackupOrder::try_from(order).map_err(to_failure)? {
            BackupOrder::List => backup.reader().describe().await?,
            BackupOrder::Verify => vec![backup.verify().await?],
            BackupOrder::Now => backup.copy_all(BackupRound::Now).await.map(list_warnings)?,
            BackupOrder::Ledger => backup
                .copy_ledger()
                .await?
                .then(|| "The backup has the ledger.".to_owned())
                .into_iter()
                .collect::<Vec<_>>(),
            BackupOrder::Rival => {
                let living = backup.find_rival().await?.filter(|(_, is_alive)| *is_alive);
                Vec::from_iter(living.map(|(rival, _)| rival))
            }
            BackupOrder::Full => backup.copy_all(BackupRound::Full).await.map(list_warnings)?,
        })
    }
}
