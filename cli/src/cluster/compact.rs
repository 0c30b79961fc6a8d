//! `bailiwick cluster compact`: the daily expiry and rewrite, now.

use bailiwick_proto::edge::operation::Action;

use super::OperatorSession;
use crate::setup::{OperationError, print_line};

impl OperatorSession {
    pub(super) async fn compact(&self, accepts_clock: bool) -> Result<(), OperationError> {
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
        let survey = self.fetch_report().await?;
        // A node that is away must not keep the others from their rewrite.
        let expired = self.apply_everywhere(&survey, &Action::Expire(accepts_clock)).await;
        let rewritten = self.apply_everywhere(&survey, &Action::Rewrite(true)).await;
        expired.and(rewritten)?;
        print_line(format_args!(
            "Every node of {} is clean: its files hold nothing that was erased or has expired.",
            self.domain()
        ));
        Ok(())
    }
}
