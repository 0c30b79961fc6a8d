//! Decides between which domains counts and models flow, and tells who still has a copy.

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{DomainId, NodeId, UnixMillis};
use bailiwick_core::policy::DomainSet;
use bailiwick_proto::store::StoredCircleTerms;
use bailiwick_proto::v1;
use bailiwick_raft::types::LogVersion;

use super::{CLOCK_SKEW_MS_MAX, RELEASE_LIFE_MS};
use crate::join::join_all;
use crate::learning::FederatedLearning;
use crate::learning::circles::terms_from_proto;

/// The answer to whether one domain's counts go to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FlowState {
    On,
    /// A pack of the sender does not reach the receiver.
    Barred,
    /// The sender does not share.
    Off,
    /// The receiver refuses the sender.
    Refused,
    /// A node of release 0.6 may still run.
    NotUpgraded,
}

impl FlowState {
    fn as_str(self) -> &'static str {
        match self {
            Self::On => "on",
            Self::Barred => "barred",
            Self::Off => "off",
            Self::Refused => "refused",
            Self::NotUpgraded => "not_upgraded",
        }
    }
}

impl FederatedLearning {
    /// Returns the other domains that all packs of a domain reach today.
    pub(super) fn find_sharing_reach(&self, from: &DomainId) -> DomainSet {
        if injected_bug!(ShareBeyondReach) {
            return DomainSet::AllExcept([from.clone()].into());
        }
        self.policy.find_sharing_law(from, (self.clock)()).reach.clone()
    }

    pub(super) fn judge_flow(&self, from: &DomainId, to: &DomainId) -> FlowState {
        let ledger = self.policy.read_ledger();
        if !self.policy.has_domain(to) || !self.find_sharing_reach(from).contains(to) {
            FlowState::Barred
        } else if !ledger.is_sharing(from) {
            FlowState::Off
        } else if ledger.is_refused(from, to) {
            FlowState::Refused
        } else if self.order.client.group.reader().log_version() < LogVersion::SHARING {
            FlowState::NotUpgraded
        } else {
            FlowState::On
        }
    }

    pub(super) fn can_flow(&self, from: &DomainId, to: &DomainId) -> bool {
        self.judge_flow(from, to) == FlowState::On
    }

    /// Returns whether `from` may send a model with these terms. Each domain of its circle must send to the receiver.
    pub(super) fn can_model_flow(
        &self,
        terms: Option<&StoredCircleTerms>,
        from: &DomainId,
        to: &DomainId,
    ) -> bool {
        let terms = terms_from_proto(terms);
        let now = (self.clock)();
        // A place may have moved to another domain since its people trained the model.
        let is_reached =
            |pack| self.policy.resolve_last_known(pack, pack, now).home.reach.contains(to);
        terms.circle.contains(from)
            && terms.circle.domains().iter().all(|domain| self.can_flow(domain, to))
            && terms.included_packs.keys().all(is_reached)
    }

    /// Lists the domains that get this domain's release.
    pub(super) fn list_receivers(&self) -> Vec<DomainId> {
        let view = self.control.view();
        view.domains.keys().filter(|to| self.can_flow(self.domain(), to)).cloned().collect()
    }

    /// Describes the flow from each domain to each other one, with its legal basis.
    pub(crate) fn describe_flows(&self) -> Vec<v1::LearningFlow> {
        let view = self.control.view();
        let mut flows = Vec::new();
        for from in view.domains.keys() {
            let law = self.policy.find_sharing_law(from, (self.clock)());
            for to in view.domains.keys().filter(|to| *to != from) {
                let state = self.judge_flow(from, to);
                let citations = (state != FlowState::Barred).then(|| law.cite_transfers(to));
                flows.push(v1::LearningFlow {
                    from: from.to_string(),
                    to: to.to_string(),
                    state: state.as_str().into(),
                    legal_basis: citations.into_iter().flatten().collect(),
                    barring_packs: law.list_barring_packs(to).map(ToString::to_string).collect(),
                    ..v1::LearningFlow::default()
                });
            }
        }
        flows
    }

    /// Returns whether a node abroad may still have counts from before an erasure at this log index. A node that does not
    /// answer may, until its copy has expired.
    pub(crate) async fn is_shared_abroad(
        &self,
        group: &str,
        log_index: u64,
        erased_at: UnixMillis,
    ) -> bool {
        let now = (self.clock)();
        let oldest_copy = now.plus_ms(-RELEASE_LIFE_MS - CLOCK_SKEW_MS_MAX);
        let view = self.control.view();
        if erased_at < oldest_copy || !view.ledger.has_shared_since(self.domain(), oldest_copy) {
            return false;
        }
        // A receiver that was cut off has not heard that the reach has shrunk.
        let law = self.policy.find_sharing_law(self.domain(), now);
        let is_receiver = |node: &&NodeId| {
            node.domain != *self.domain() && law.reach_of_all_versions.contains(&node.domain)
        };
        let nodes = view.nodes.keys().filter(is_receiver);
        let answers =
            join_all(nodes.map(|node| self.fetch_serving(node)).collect::<Vec<_>>()).await;
        answers.into_iter().any(|answer| {
            let Some(serving) = answer else { return true };
            let own = serving.received.into_iter().filter(|it| it.sender == self.domain().as_str());
            own.filter_map(|it| it.stamp).any(|it| it.positions.get(group) < Some(&log_index))
        })
    }
}
