//! Holds the runs and models in `control` against today's law. Each node does this itself, before it sends or keeps
//! anything.

use std::sync::Arc;

use bailiwick_core::circles::{LearningCircle, LearningCircles};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_learning::{
    CirclePlan, CircleTerms, LearningLaw, PlannedNoise, PrivacyBudget, PrivacyCost, WIDE_COST_MAX,
};
use bailiwick_node_cluster::control::{
    ControlView, is_running, list_manifests, needs_control, remove_model, total_privacy_cost,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{
    LearningPhase, LearningRun, ModelManifest, Models, StoredCircleTerms,
};
use jiff::civil::Date;
use prost::Message;

use super::{FederatedLearning, privacy_budget};

pub(crate) fn terms_to_proto(terms: &CircleTerms) -> StoredCircleTerms {
    StoredCircleTerms {
        domains: terms.circle.domains().iter().map(ToString::to_string).collect(),
        included_packs: terms
            .included_packs
            .iter()
            .map(|(pack, home)| (pack.to_string(), home.to_string()))
            .collect(),
        excluded_packs: terms.excluded_packs.iter().map(ToString::to_string).collect(),
        wide_epsilon: terms.wide_epsilon,
    }
}

/// Terms that are missing or malformed become an empty circle, whose model no domain may hold.
pub(crate) fn terms_from_proto(terms: Option<&StoredCircleTerms>) -> CircleTerms {
    let parse = |terms: &StoredCircleTerms| {
        let included = terms
            .included_packs
            .iter()
            .map(|(pack, home)| pack.parse().ok().zip(home.parse().ok()));
        Some(CircleTerms {
            circle: terms
                .domains
                .iter()
                .map(|domain| domain.parse().ok())
                .collect::<Option<_>>()?,
            included_packs: included.collect::<Option<_>>()?,
            excluded_packs: terms
                .excluded_packs
                .iter()
                .map(|pack| pack.parse().ok())
                .collect::<Option<_>>()?,
            wide_epsilon: terms.wide_epsilon,
        })
    };
    terms.and_then(parse).unwrap_or_default()
}

/// The runs, the models and the law at one moment.
pub(crate) struct CircleView {
    pub(crate) control: Arc<ControlView>,
    pub(crate) now: UnixMillis,
    /// This node's domain, while it is alone.
    pub(crate) alone: Option<DomainId>,
}

impl CircleView {
    pub(crate) fn law(&self) -> LearningLaw<'_> {
        LearningLaw { packs: &self.control.packs, day: self.now.utc_date().unwrap_or(Date::ZERO) }
    }

    /// Returns whether the sums, checkpoints and models of a run may be in `domain` today.
    pub(crate) fn may_hold(&self, terms: Option<&StoredCircleTerms>, domain: &DomainId) -> bool {
        let law = self.law();
        let encoded = terms.map(Message::encode_to_vec).unwrap_or_default();
        let mut verdicts = self.control.verdicts.lock_day(law.day);
        let verdict = verdicts.may_hold.entry((encoded, domain.clone()));
        *verdict.or_insert_with(|| law.may_hold(&terms_from_proto(terms), domain))
    }

    pub(crate) fn latest_run(&self, domain: &DomainId) -> Option<&LearningRun> {
        self.control.learning_of(domain).run.as_ref()
    }

    /// The cost of the last year's runs for a domain's people.
    pub(crate) fn spent_privacy(&self, domain: &DomainId) -> PrivacyCost {
        let ledger = self.control.learning_of(domain).privacy.as_ref();
        ledger.map(|ledger| total_privacy_cost(ledger, self.now)).unwrap_or_default()
    }

    pub(crate) fn plan_circles(
        &self,
        named: Option<&LearningCircles>,
        budget: Option<PrivacyBudget>,
    ) -> CirclePlan {
        let noise = |circle: &LearningCircle| {
            let spent = circle
                .domains()
                .iter()
                .map(|domain| self.spent_privacy(domain).0)
                .fold(0.0, f64::max);
            budget.map(|budget| PlannedNoise { budget, spent: PrivacyCost(spent) })
        };
        let named = if self.alone.is_none() { named } else { None };
        self.law().plan_circles(&self.list_domains().cloned().collect(), named, noise)
    }

    /// Returns the domains that can learn now.
    pub(crate) fn list_domains(&self) -> impl Iterator<Item = &DomainId> {
        self.control
            .domains
            .keys()
            .filter(|domain| self.alone.as_ref().is_none_or(|own| own == *domain))
    }

    /// Returns a domain's run, if it is under way. One that needs `control` stands still while the domain is alone.
    pub(crate) fn running_run(&self, domain: &DomainId) -> Option<&LearningRun> {
        self.latest_run(domain)
            .filter(|run| is_running(run) && !(self.alone.is_some() && needs_control(run)))
    }

    fn list_models(&self, domain: &DomainId) -> impl Iterator<Item = &ModelManifest> {
        self.control.learning_of(domain).models.iter().flat_map(list_manifests)
    }

    /// The models that `control` still names for a domain, although it may no longer hold them.
    pub(crate) fn list_forbidden_models(
        &self,
        domain: &DomainId,
    ) -> impl Iterator<Item = &ModelManifest> {
        self.list_models(domain).filter(|model| !self.may_hold_model(model, domain))
    }

    /// A domain's models without the forbidden ones.
    pub(crate) fn lawful_models(&self, domain: &DomainId) -> Models {
        let mut models = self.control.learning_of(domain).models.clone().unwrap_or_default();
        for model in self.list_forbidden_models(domain) {
            remove_model(&mut models, &model.sha256);
        }
        models
    }

    pub(crate) fn may_hold_model(&self, model: &ModelManifest, domain: &DomainId) -> bool {
        let of_all_domains =
            StoredCircleTerms { domains: model.domains.clone(), ..Default::default() };
        (model.terms.is_none() && !self.has_learned_in_circles(domain))
            || self.may_hold(model.terms.as_ref().or(Some(&of_all_domains)), domain)
    }

    /// Returns whether the first run of circles is over for a domain. Until then it keeps a model of all domains. A
    /// run that failed everywhere does not count.
    fn has_learned_in_circles(&self, domain: &DomainId) -> bool {
        let has_model = |domain| self.list_models(domain).any(|model| model.terms.is_some());
        let has_failed =
            |run: &LearningRun| run.terms.is_some() && run.phase() == LearningPhase::Failed;
        has_model(domain)
            || self.latest_run(domain).is_some_and(has_failed)
                && self.control.domains.keys().any(has_model)
    }
}

impl FederatedLearning {
    pub(crate) fn circle_view(&self) -> CircleView {
        let alone = self.order.leases.is_alone().then(|| self.domain().clone());
        CircleView { control: self.control.view(), now: (self.clock)(), alone }
    }

    /// This domain's run, if it is under way and allowed.
    pub(crate) fn lawful_run(&self) -> Option<LearningRun> {
        self.circle_view()
            .latest_run(self.domain())
            .filter(|run| self.check_run(run).is_ok())
            .cloned()
    }

    /// Checks that this domain may go on with a run, by the law and by this node's setting.
    pub(crate) fn check_run(&self, run: &LearningRun) -> Result<(), Failure> {
        let view = self.circle_view();
        let own = self.domain();
        let refuse = |message: String| Err(Failure::new(ErrorKind::Refused, message));
        let is_same = |latest: &LearningRun| {
            (&latest.run, &latest.terms, latest.options) == (&run.run, &run.terms, run.options)
        };
        if !view.latest_run(own).is_some_and(|latest| is_running(latest) && is_same(latest)) {
            return refuse("this run is not under way".into());
        }
        let terms = terms_from_proto(run.terms.as_ref());
        let domains = terms.circle.domains();
        if let Some(barred) =
            domains.iter().chain([own]).find(|domain| !view.may_hold(run.terms.as_ref(), domain))
        {
            return refuse(format!(
                "the packs no longer let this run's sums go to {barred}; start a new run"
            ));
        }
        if self
            .settings
            .circles
            .as_ref()
            .is_some_and(|named| !domains.is_subset(named.circle_of(own).domains()))
        {
            return refuse(format!("learning.circles of {} does not allow this circle", self.node));
        }
        let has_its_noise = terms.wide_epsilon
            == run.options.as_ref().and_then(privacy_budget).map(PrivacyBudget::epsilon);
        if terms.is_wide() && !(has_its_noise && view.spent_privacy(own) <= WIDE_COST_MAX) {
            return refuse(format!("the year's privacy budget of {own} does not cover this run"));
        }
        Ok(())
    }

    /// Checks that this node's packs are fresh enough to send anything abroad by them.
    pub(crate) fn require_lease(&self) -> Result<(), Failure> {
        if self.policy.lease_left().is_zero() {
            Err(Failure::new(ErrorKind::Unavailable, "the lease on the packs has run out"))
        } else {
            Ok(())
        }
    }

    /// Returns whether a file with these terms may go to another domain now.
    pub(crate) fn may_send_abroad(&self, terms: &StoredCircleTerms, to: &DomainId) -> bool {
        let is_leased = |domain: &String| {
            domain.parse().is_ok_and(|it| !self.order.leases.left_of(&it).is_zero())
        };
        self.require_lease().is_ok()
            && terms.domains.iter().all(is_leased)
            && self.circle_view().may_hold(Some(terms), to)
    }

    /// Returns whether this node claims runs and reviews models for its domain. Other domains have no vote in that.
    pub(crate) fn leads_domain(&self) -> bool {
        self.shards.first().group.is_leader()
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::policy::{PackFile, PackSet};
    use bailiwick_proto::store::DomainLearning;

    use super::*;

    #[test]
    fn a_model_of_all_domains_is_served_until_the_first_run_and_then_stays_only_where_all_packs_reach()
     {
        let packs = [
            include_str!("../../../deploy/policies/EU.toml"),
            include_str!("../../../deploy/policies/US.toml"),
        ];
        let packs =
            Arc::new(PackSet::compile(packs.map(|text| PackFile::parse(text).unwrap())).unwrap());
        let old = ModelManifest {
            sha256: vec![1],
            domains: vec!["eu".into(), "us".into()],
            ..Default::default()
        };
        let count_lawful = |domain: &str, active, before| {
            let models = Some(Models { active: Some(active), before, ..Default::default() });
            let shared_learning = Arc::new(DomainLearning { models, ..Default::default() });
            let control = Arc::new(ControlView {
                packs: Arc::clone(&packs),
                shared_learning,
                ..Default::default()
            });
            let view = CircleView { control, now: UnixMillis(1_796_000_000_000), alone: None };
            list_manifests(&view.lawful_models(&domain.parse().unwrap())).count()
        };
        for (domain, afterwards) in [("eu", 2), ("us", 1)] {
            assert_eq!(count_lawful(domain, old.clone(), Vec::new()), 1);
            let terms =
                Some(StoredCircleTerms { domains: vec![domain.into()], ..Default::default() });
            let new = ModelManifest { sha256: vec![2], terms, ..Default::default() };
            assert_eq!(count_lawful(domain, new, vec![old.clone()]), afterwards);
        }
    }
}
