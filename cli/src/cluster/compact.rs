//! `bailiwick cluster compact`: the daily expiry and rewrite, now.

use bailiwick_proto::edge::operation::Action;

use super::OperatorSession;
use crate::setup::{OperationError, print_line};

/// A leader that hands its group over gives up its scan, and the next one must repeat it.
const EXPIRY_ATTEMPTS_MAX: usize = 3;

impl OperatorSession {
    async fn wait_for_leaders(&self) -> Result<(), OperationError> {
        let own = format!("users-{}-", self.domain());
        self.wait_until(|survey| {
            let leaderless = survey
                .status
                .groups
                .iter()
                .find(|group| group.group.starts_with(&own) && group.leader.is_none());
            leaderless.map(|group| format!("{} has no leader", group.group))
        })
        .await?;
        Ok(())
    }

    pub(super) async fn compact(&self, accepts_clock: bool) -> Result<(), OperationError> {
        self.wait_for_leaders().await?;
        let survey = self.fetch_report().await?;
        // A node that is away must not keep the others from their rewrite.
        let mut expired = Ok(());
        for _ in 0..EXPIRY_ATTEMPTS_MAX {
            expired = self.apply_everywhere(&survey, &Action::Expire(accepts_clock)).await;
            if expired.is_ok() || self.wait_for_leaders().await.is_err() {
                break;
            }
        }
        let rewritten = self.apply_everywhere(&survey, &Action::Rewrite(true)).await;
        expired.and(rewritten)?;
        print_line(format_args!(
            "Every node of {} is clean: its files hold nothing that was erased or has expired.",
            self.domain()
        ));
        Ok(())
    }
}
