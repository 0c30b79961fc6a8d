//! The effect of a draft: on the guarantees and the worked cases, on the decisions that all nodes of the domain have
//! logged, and on its stored data.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::NodeId;
use bailiwick_core::time::DAY_MS;
use bailiwick_net::rpc;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{ReplayAnswer, ReplayRequest};
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::v1;
use tokio::time::{Instant, timeout};

use super::LawService;
use super::replay::{ChangeCounts, LawComparison};
use crate::join::join_all;

const DAYS_DEFAULT: u32 = 7;
/// A node begins no further file of its log after this time.
const REPLAY_TIME_MAX: Duration = Duration::from_secs(15);
const CALL_TIMEOUT: Duration = Duration::from_secs(25);

impl LawService {
    async fn compare_with_draft(&self, id: &str) -> Result<LawComparison, Failure> {
        let ledger = self.read_ledger().await;
        let (laws, day) = ledger.compare_draft(self.context.domain(), id, self.today())?;
        Ok(LawComparison::new(laws, day))
    }

    pub(super) async fn measure_effect(
        &self,
        asked: v1::DraftEffectRequest,
    ) -> Result<v1::DraftEffect, Failure> {
        asked.check()?;
        let request = ReplayRequest { draft: asked.id, days: asked.days.unwrap_or(DAYS_DEFAULT) };
        let comparison = self.compare_with_draft(&request.draft).await?;
        let today = self.today();
        let compared = self.offload.call(move || comparison.compare_packs(today));
        let mut effect = compared.await.map_err(Failure::broken)?;
        let ledger = self.rollout.ledger();
        let nodes: Vec<_> =
            ledger.nodes().keys().filter(|node| node.domain == *self.context.domain()).collect();
        let replays: Vec<_> = nodes.iter().map(|node| self.fetch_replay(node, &request)).collect();
        let day = effect.as_of.parse().unwrap_or(today);
        let times = ledger.retention_with_draft(self.context.domain(), &request.draft)?;
        let counting = timeout(CALL_TIMEOUT, self.upkeep.estimate_due(Some((times.into(), day))));
        let (parts, expiring) = futures::join!(join_all(replays), counting);
        effect.expiring = expiring.ok().and_then(Result::ok);
        let mut counts = ChangeCounts::default();
        for (node, part) in nodes.into_iter().zip(parts) {
            let Some(part) = part else {
                effect.incomplete_nodes.push(node.name.to_string());
                continue;
            };
            effect.decisions += part.decisions;
            effect.incomplete_nodes.extend(part.incomplete_nodes);
            for changed in part.groups {
                counts.add(changed);
            }
        }
        Ok(v1::DraftEffect { days: request.days, changed_decisions: counts.into_rows(), ..effect })
    }

    async fn fetch_replay(&self, node: &NodeId, request: &ReplayRequest) -> Option<ReplayAnswer> {
        if *node == self.context.identity.node_id() {
            return timeout(CALL_TIMEOUT, self.replay_own_log(request)).await.ok()?.ok();
        }
        self.rollout.mesh.call::<rpc::DecisionReplay>(node, request, CALL_TIMEOUT).await.ok()
    }

    /// Replays this node's log with a draft. The counts stay in the domain, since they may be small.
    pub(crate) async fn replay_own_log(
        &self,
        request: &ReplayRequest,
    ) -> Result<ReplayAnswer, Failure> {
        let deadline = Instant::now() + REPLAY_TIME_MAX;
        let mut comparison = self.compare_with_draft(&request.draft).await?;
        let since = self.context.now().plus_ms(-i64::from(request.days) * DAY_MS);
        let permit = Arc::clone(&self.replay_permit).acquire_owned().await;
        let dir = self.decisions_dir.clone();
        let replayed = self.offload.call(move || {
            let _permit = permit;
            comparison.replay_log(&dir, since, || Instant::now() < deadline)
        });
        let replayed = replayed.await.map_err(Failure::broken)?;
        Ok(ReplayAnswer {
            decisions: replayed.decisions,
            groups: replayed.changes.into_groups(),
            incomplete_nodes: replayed
                .is_incomplete
                .then(|| self.context.identity.name.to_string())
                .into_iter()
                .collect(),
        })
    }
}
