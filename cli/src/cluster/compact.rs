//! `bailiwick cluster compact`: the daily expiry and rewrite, now.

use std::collections::BTreeMap;

use bailiwick_proto::edge::operation::Action;

use super::OperatorSession;
use crate::setup::{OperationError, print_line};

/// A leader that hands its group over gives up its scan, and the next one must repeat it.
const EXPIRY_ATTEMPTS_MAX: usize = 8;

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

    /// Returns the term of each of the domain's users groups.
    async fn fetch_terms(&self) -> Result<BTreeMap<String, u64>, OperationError> {
        let own = format!("users-{}-", self.domain());
        let groups = self.fetch_report().await?.status.groups.into_iter();
        let groups = groups.filter(|group| group.group.starts_with(&own));
        Ok(groups.map(|group| (group.group, group.term)).collect())
    }

    /// Lets each node scan the groups that it leads. A group whose lead moves meanwhile may be scanned by none.
    async fn expire_all_groups(&self, accepts_clock: bool) -> Result<(), OperationError> {
        let terms = self.fetch_terms().await?;
        self.wait_for_leaders().await?;
        self.apply_everywhere(&self.fetch_report().await?, &Action::Expire(accepts_clock)).await?;
        if self.fetch_terms().await? != terms {
            return Err(OperationError::refused(
                "a group changed its leader during the expiry: run the command again",
            ));
        }
        Ok(())
    }

    pub(super) async fn compact(&self, accepts_clock: bool) -> Result<(), OperationError> {
        self.wait_for_leaders().await?;
        let survey = self.fetch_report().await?;
        // A node that is away must not keep the others from their rewrite.
        let mut expired = Ok(());
        for _ in 0..EXPIRY_ATTEMPTS_MAX {
            expired = self.expire_all_groups(accepts_clock).await;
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
