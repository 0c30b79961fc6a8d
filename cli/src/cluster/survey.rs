//! The answers of nodes about the whole cluster, and the choice among them.

use std::time::Duration;

use bailiwick_proto::address::HostAddress;
use bailiwick_proto::edge::ClusterReport;
use bailiwick_proto::v1;
use futures::{Stream, StreamExt as _};
use tokio::time::{Instant, timeout_at};

use crate::setup::OperationError;

/// The wait for a fuller answer, once a ready node has given one with gaps. The nodes of a domain are about
/// equally far from the operator, so the distance adds nothing.
const SECOND_OPINION_WAIT: Duration = Duration::from_secs(1);

/// The answer of one node about the whole cluster.
pub(super) struct ClusterSurvey {
    /// The node that has answered.
    pub(super) source: HostAddress,
    pub(super) status: v1::ClusterStatus,
    pub(super) report: ClusterReport,
}

fn describe_missing_holders(group: &v1::GroupStatus) -> String {
    format!(
        "no node that answers has a replica of {}: start its nodes; if all are lost, restore the domain",
        group.group
    )
}

/// A node that has just failed counts as reachable for some seconds more.
fn has_answered(node: &v1::NodeStatus) -> bool {
    node.reachable && (node.ready || node.key_epoch.is_some())
}

impl ClusterSurvey {
    /// Refuses while no node of some users group answers. Any silent node may then have its last copy.
    pub(super) fn require_holders(&self) -> Result<(), OperationError> {
        let mut groups = self.status.groups.iter();
        match groups.find(|group| group.group.starts_with("users-") && group.members.is_empty()) {
            Some(group) => Err(OperationError::refused(describe_missing_holders(group))),
            None => Ok(()),
        }
    }

    /// Returns what the nodes of a domain say of themselves.
    pub(super) fn statuses_in(&self, domain: &str) -> impl Iterator<Item = &v1::NodeStatus> {
        self.status
            .domains
            .iter()
            .filter(move |own| own.domain == domain)
            .flat_map(|own| &own.nodes)
    }

    fn all_statuses(&self) -> impl Iterator<Item = &v1::NodeStatus> {
        self.status.domains.iter().flat_map(|domain| &domain.nodes)
    }

    /// Returns a key by which a fuller answer is greater.
    pub(super) fn rate_fullness(&self) -> (bool, usize) {
        (self.report.is_ready, self.all_statuses().filter(|node| node.reachable).count())
    }
}

/// Returns the fullest answer, or the last error if there is no answer.
///
/// The first answer is often the poorest: a node that has not met a peer yet does not wait for it.
pub(super) async fn choose_survey<E>(
    mut answers: impl Stream<Item = Result<ClusterSurvey, E>> + Unpin,
) -> Result<ClusterSurvey, Option<E>> {
    let mut best = Err(None);
    let mut deadline = None;
    loop {
        let answer = match deadline {
            Some(deadline) => timeout_at(deadline, answers.next()).await.ok().flatten(),
            None => answers.next().await,
        };
        best = match (answer, best) {
            (None, best) => return best,
            (Some(Err(error)), best) => best.map_err(|_| Some(error)),
            (Some(Ok(new)), Ok(known))
                if ClusterSurvey::rate_fullness(&known) >= new.rate_fullness() =>
            {
                Ok(known)
            }
            (Some(Ok(new)), _) => Ok(new),
        };
        if let Some(ready) = best.as_ref().ok().filter(|survey| survey.report.is_ready) {
            if ready.all_statuses().all(has_answered) {
                return best;
            }
            deadline.get_or_insert_with(|| Instant::now() + SECOND_OPINION_WAIT);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;

    fn new_survey(source: &str, is_ready: bool, reached: [bool; 3]) -> ClusterSurvey {
        let nodes = reached.map(|reachable| v1::NodeStatus {
            reachable,
            ready: reachable,
            ..Default::default()
        });
        let domain = v1::DomainStatus { nodes: nodes.into(), ..Default::default() };
        ClusterSurvey {
            source: source.parse().unwrap(),
            status: v1::ClusterStatus { domains: vec![domain], ..Default::default() },
            report: ClusterReport { is_ready, ..Default::default() },
        }
    }

    /// A last node never answers.
    async fn time_choice(answers: Vec<ClusterSurvey>) -> (String, Duration) {
        let answers = stream::iter(answers).map(Ok::<_, String>).chain(stream::pending());
        let began = Instant::now();
        (choose_survey(answers).await.unwrap().source.to_string(), began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_has_not_met_a_peer_does_not_make_it_look_dead() {
        let gap = [true, true, false];
        let all = [true; 3];
        let answers = vec![new_survey("a:1", true, gap), new_survey("b:1", true, all)];
        assert_eq!(time_choice(answers).await, ("b:1".into(), Duration::ZERO));
        let answers = vec![new_survey("a:1", false, all), new_survey("b:1", true, gap)];
        assert_eq!(time_choice(answers).await, ("b:1".into(), SECOND_OPINION_WAIT));
    }
}
