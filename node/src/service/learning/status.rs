//! The status of learning, as one domain reports it.

use std::collections::BTreeMap;

use bailiwick_core::ids::{DomainId, NodeId, UnixMillis};
use bailiwick_core::ranking::{BlendPart, Blends, Occasion, RelevanceScale};
use bailiwick_learning::{CirclePlan, DomainLists, PrivacyCost, describe_disclosure};
use bailiwick_node_cluster::control;
use bailiwick_proto::peer::Serving;
use bailiwick_proto::store::{self, LearningPhase, ModelManifest};
use bailiwick_proto::v1;
use data_encoding::HEXLOWER;

use super::TrainingService;
use super::card::{model_to_proto, model_with_card};
use crate::join::join_all;
use crate::learning::circles::{CircleView, terms_from_proto};
use crate::learning::privacy_budget;

/// What each node serves. A node that has not answered has `None`.
type NodeAnswers = BTreeMap<NodeId, Option<Serving>>;

impl TrainingService {
    pub(super) async fn report_status(&self) -> v1::LearningStatus {
        let view = self.learning.circle_view();
        let own = self.learning.domain();
        let plan = view.plan_circles(self.learning.settings.circles.as_ref(), None);
        let answers = self.ask_nodes(&view).await;
        let domains: Vec<_> = view
            .list_domains()
            .map(|domain| report_domain(&view, &plan, domain, &answers))
            .collect();
        let mut flows = self.learning.describe_flows();
        for flow in &mut flows {
            add_progress(flow, &view, &answers);
        }
        let models = view.lawful_models(own);
        let (active, before, waiting) = tokio::join!(
            self.report_model(models.active.as_ref()),
            self.report_model(models.before.last()),
            self.report_model(models.waiting.as_ref()),
        );
        let hash =
            |model: &Option<v1::LearnedModel>| model.as_ref().map(|model| model.sha256.clone());
        let alike = domains.iter().filter(|domain| hash(&domain.active) == hash(&active));
        let ledger = view.control.learning_of(own).privacy.clone().unwrap_or_default();
        let lists = self.learning.catalog.view().served_lists().map(|lists| lists.shared());
        let catalog = &self.learning.catalog;
        v1::LearningStatus {
            vector_share: catalog.dimensions().map(|_| catalog.view().vector_share().into()),
            run: view.latest_run(own).map(run_to_proto),
            nodes: alike.flat_map(|domain| domain.nodes.clone()).collect(),
            active,
            before,
            waiting,
            privacy: Some(privacy_to_proto(&ledger, view.now)),
            domain: own.to_string(),
            domains,
            flows,
            weights: lists.as_ref().map(|lists| blends_to_proto(lists.blends)).unwrap_or_default(),
            lists: lists.map(|served| lists_to_proto(&served.lists)),
            refused_circles: plan
                .refusals
                .iter()
                .map(|(circle, why)| format!("{circle}: {why}"))
                .collect(),
        }
    }

    async fn report_model(&self, model: Option<&ModelManifest>) -> Option<v1::LearnedModel> {
        Some(model_with_card(model?, self.learning.load_card(model?).await))
    }

    async fn ask_nodes(&self, view: &CircleView) -> NodeAnswers {
        let nodes = view.control.nodes.keys();
        let nodes = nodes.filter(|node| view.list_domains().any(|domain| node.domain == *domain));
        let answers = nodes
            .map(|node| async move { (node.clone(), self.learning.fetch_serving(node).await) });
        join_all(answers.collect::<Vec<_>>()).await.into_iter().collect()
    }
}

fn report_domain(
    view: &CircleView,
    plan: &CirclePlan,
    domain: &DomainId,
    answers: &NodeAnswers,
) -> v1::DomainModels {
    let nodes = answers.iter().filter(|(node, _)| node.domain == *domain);
    let circle = plan.circles.iter().filter(|terms| terms.circle.contains(domain));
    let models = view.lawful_models(domain);
    v1::DomainModels {
        domain: domain.to_string(),
        circle: circle.flat_map(|terms| terms.circle.domains()).map(ToString::to_string).collect(),
        run: view.latest_run(domain).map(run_to_proto),
        active: models.active.as_ref().map(model_to_proto),
        waiting: models.waiting.as_ref().map(model_to_proto),
        nodes: nodes.map(|(node, answer)| report_node(node, answer.clone())).collect(),
        notice: Some(models.notice).filter(|notice| !notice.is_empty()),
    }
}

fn report_node(node: &NodeId, answer: Option<Serving>) -> v1::NodeModel {
    let Serving { sha256, lists_run, lists_ms, .. } = answer.unwrap_or_default();
    v1::NodeModel {
        node: node.name.to_string(),
        sha256: (!sha256.is_empty()).then(|| HEXLOWER.encode(&sha256)),
        lists_run: lists_run.map(|run| HEXLOWER.encode(&run)),
        lists_at: (lists_ms != 0).then(|| ms_to_rfc3339(lists_ms)),
    }
}

/// Adds what the receiver's nodes have of the sender.
fn add_progress(flow: &mut v1::LearningFlow, view: &CircleView, answers: &NodeAnswers) {
    let run = flow.from.parse().ok().and_then(|from| view.latest_run(&from));
    let awaited = run.filter(|run| run.phase() == LearningPhase::Done || run.lacks_people);
    let mut oldest_ms = None;
    for (node, answer) in answers.iter().filter(|(node, _)| node.domain.as_str() == flow.to) {
        let mut states = answer.iter().flat_map(|serving| &serving.received);
        let Some(state) = states.find(|state| state.sender == flow.from) else { continue };
        let stamp = state.stamp.as_ref();
        oldest_ms = stamp.map(|it| it.built_ms).into_iter().chain(oldest_ms).min();
        flow.serves_model |= state.serves_model;
        flow.problem = flow.problem.take().or(state.problem.clone());
        let is_behind =
            awaited.is_some_and(|run| !state.is_served || stamp.is_none_or(|it| it.run != run.run));
        if is_behind && state.is_connected && state.problem.is_none() {
            flow.waiting_nodes.push(node.name.to_string());
        }
    }
    flow.counts_at = oldest_ms.map(ms_to_rfc3339);
}

fn lists_to_proto(lists: &DomainLists) -> v1::LearnedLists {
    let (_, _, kind_pairs) = lists.rough.to_parts();
    v1::LearnedLists {
        popular_items: lists.popular.as_slice().len() as u32,
        item_pairs: lists.orders.count_pairs() as u32,
        kind_pairs: kind_pairs.count_pairs() as u32,
    }
}

fn blends_to_proto(blends: Blends) -> Vec<v1::OccasionWeights> {
    let to_proto = |occasion: Occasion| {
        let blend = blends.get(occasion);
        let parts =
            BlendPart::ALL.map(|part| (part.as_str().to_owned(), blend.weight(part).into()));
        v1::OccasionWeights {
            occasion: occasion.as_str().into(),
            parts: parts.into(),
            stale: blend.stale.into(),
            powers: RelevanceScale::ALL
                .map(|it| (it.as_str().to_owned(), blend.powers.get(it).into()))
                .into(),
        }
    };
    Occasion::ALL.map(to_proto).into()
}

pub(super) fn ms_to_rfc3339(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map(|at| at.to_string()).unwrap_or_default()
}

fn run_to_proto(run: &store::LearningRun) -> v1::LearningRun {
    let phase = match run.phase() {
        LearningPhase::None => "none",
        LearningPhase::Running => "running",
        LearningPhase::Done => "done",
        LearningPhase::Failed => "failed",
    };
    let why = if run.candidate.is_some() { "the domain reviews the model" } else { &run.why };
    let has_model = run.candidate.is_some() || run.phase() == LearningPhase::Done;
    let budget = run.options.as_ref().and_then(privacy_budget);
    v1::LearningRun {
        run: HEXLOWER.encode(&run.run),
        phase: phase.into(),
        done: run.done,
        rounds: if has_model { run.done } else { run.options.unwrap_or_default().rounds },
        attempts: run.attempts,
        items: run.items,
        domains: run.domains.clone(),
        why: Some(why.to_owned()).filter(|why| !why.is_empty()),
        started_at: ms_to_rfc3339(run.started_ms),
        changed_at: ms_to_rfc3339(run.changed_ms),
        epsilon: run.options.and_then(|options| options.epsilon),
        delta: run.options.and_then(|options| options.delta),
        balance: run.options.unwrap_or_default().balance,
        circle: run.terms.as_ref().map_or(&run.domains, |terms| &terms.domains).clone(),
        coordinator: Some(run.coordinator.clone()).filter(|node| !node.is_empty()),
        disclosure: run
            .terms
            .as_ref()
            .map(|terms| describe_disclosure(&terms_from_proto(Some(terms)), budget)),
        lacks_people: run.lacks_people,
        automatic: run.options.unwrap_or_default().automatic,
    }
}

/// Converts the privacy ledger. The total epsilon is reported for the largest delta of any run.
fn privacy_to_proto(ledger: &store::PrivacyLedger, now: UnixMillis) -> v1::PrivacyLedger {
    let deltas = control::recent_privacy_costs(ledger, now).filter(|spent| spent.rho.is_some());
    let delta = deltas.map(|spent| spent.delta).fold(0.0, f64::max);
    let spent_to_proto = |spent: &store::PrivacySpent| v1::PrivacySpent {
        run: HEXLOWER.encode(&spent.run),
        at: ms_to_rfc3339(spent.at_ms),
        epsilon: spent.rho.map(|rho| PrivacyCost(rho).to_epsilon(spent.delta)),
        delta: spent.delta,
    };
    v1::PrivacyLedger {
        unit: "a person with all that they took".into(),
        composition: "zero-concentrated: the rho of runs adds up (Bun and Steinke 2016)".into(),
        epsilon: if delta > 0.0 {
            control::total_privacy_cost(ledger, now).to_epsilon(delta)
        } else {
            0.0
        },
        delta,
        spent: control::recent_privacy_costs(ledger, now).map(spent_to_proto).collect(),
    }
}
