//! Decides by the packs which domains may learn together, whose data count, and where a model may be.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::circles::{LearningCircle, LearningCircles};
use bailiwick_core::ids::{DomainId, Jurisdiction};
use bailiwick_core::policy::{PackFile, PackSet, PrivacyThresholds, Strictness as _};
use jiff::civil::Date;

use super::{PlannedNoise, WIDE_COST_MAX};

/// The terms of one run. They stay with its model, so that a later law can be held against them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CircleTerms {
    /// The domains that learn together.
    pub circle: LearningCircle,
    /// The packs whose people take part, each with its domain.
    pub included_packs: BTreeMap<Jurisdiction, DomainId>,
    /// The packs of these domains that don't reach the whole circle. Their people are only served.
    pub excluded_packs: BTreeSet<Jurisdiction>,
    /// The epsilon under which the circle is wider than the reach. `None` inside the reach.
    pub wide_epsilon: Option<f64>,
}

impl CircleTerms {
    /// Returns whether only noise allows the circle.
    pub fn is_wide(&self) -> bool {
        self.wide_epsilon.is_some()
    }
}

/// The reason why a circle may not learn together.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum CircleRefusal {
    /// The cluster lacks a domain of the circle.
    #[error("the cluster has no domain {0}; leave it out")]
    UnknownDomain(DomainId),
    /// One domain's data may not go to another.
    #[error(
        "no pack of {from} reaches {to}; split the circle, or learn with an epsilon that dp_epsilon_max of {from} allows"
    )]
    OutOfReach {
        /// The domain whose packs forbid it.
        from: DomainId,
        /// The domain outside their reach.
        to: DomainId,
    },
    /// The noise would not hide single people.
    #[error(
        "beyond the reach of the packs, this year's runs leave an epsilon of {epsilon_left}; lower it, or split the circle"
    )]
    WeakNoise {
        /// The largest epsilon that is still allowed.
        epsilon_left: f64,
    },
}

/// The circles of a cluster.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CirclePlan {
    /// The allowed circles. Each domain is in one.
    pub circles: Vec<CircleTerms>,
    /// The named circles that the law refuses. Their domains form smaller ones.
    pub refusals: Vec<(LearningCircle, CircleRefusal)>,
}

/// The packs of one day, as far as they concern learning.
#[derive(Debug, Clone, Copy)]
pub struct LearningLaw<'a> {
    pub packs: &'a PackSet,
    pub day: Date,
}

impl LearningLaw<'_> {
    /// Puts each domain into a circle: the named one if the law allows it, or else the first that it may join.
    pub fn plan_circles(
        &self,
        domains: &BTreeSet<DomainId>,
        named: Option<&LearningCircles>,
        noise: impl Fn(&LearningCircle) -> Option<PlannedNoise>,
    ) -> CirclePlan {
        let Some(named) = named else {
            return CirclePlan { circles: self.join_by_name(domains), refusals: Vec::new() };
        };
        let wanted = domains.iter().map(|domain| named.circle_of(domain));
        let mut plan = CirclePlan::default();
        for circle in wanted.chain(named.as_slice().iter().cloned()).collect::<BTreeSet<_>>() {
            let judged = match circle.domains().difference(domains).next() {
                Some(unknown) => Err(CircleRefusal::UnknownDomain(unknown.clone())),
                None => self.judge_circle(&circle, noise(&circle)),
            };
            match judged {
                Ok(terms) => plan.circles.push(terms),
                Err(refusal) => {
                    plan.circles.extend(self.join_by_name(&(circle.domains() & domains)));
                    plan.refusals.push((circle, refusal));
                }
            }
        }
        plan
    }

    /// Returns whether the sums, checkpoints and models of a run may be in `domain` today.
    pub fn may_hold(&self, terms: &CircleTerms, domain: &DomainId) -> bool {
        let epsilon = terms.wide_epsilon;
        // The people of a pack that is newer than the run took part under its parent.
        let mut packs = self.list_packs(&terms.circle);
        packs.retain(|pack, _| !self.is_excluded(terms, pack));
        // Those of a place that was not hosted yet took no part.
        packs.retain(|pack, _| {
            let rules = self.packs.resolve_place(pack, self.day);
            !rules.is_hosted()
                || rules.files().any(|file| terms.included_packs.contains_key(file.pack()))
        });
        // A host has no right of its own to what it learned.
        let is_own = |pack, home| {
            self.packs
                .resolve_place(pack, self.day)
                .resolution
                .domain()
                .is_none_or(|own| own == home)
        };
        packs.extend(terms.included_packs.clone());
        terms.circle.contains(domain)
            && terms
                .circle
                .domains()
                .iter()
                .all(|from| from == domain || packs.values().any(|home| home == from))
            && packs.iter().all(|(pack, home)| {
                home == domain && is_own(pack, home) || self.can_reach(pack, domain, epsilon)
            })
    }

    /// Returns whether a run may learn from the people who live in `home`.
    pub fn may_take_part(&self, terms: &CircleTerms, home: &Jurisdiction) -> bool {
        !self.is_excluded(terms, home)
            && self.can_reach_all(home, &terms.circle, terms.wide_epsilon)
    }

    /// Returns the strictest floors among the packs of a circle's domains. Their people are those who are learned from.
    pub fn meet_floors(&self, circle: &LearningCircle) -> PrivacyThresholds {
        let thresholds =
            circle.domains().iter().map(|domain| self.packs.find_floors(domain, self.day));
        thresholds.fold(PrivacyThresholds::default(), |all, own| all.meet(&own))
    }

    fn join_by_name(&self, domains: &BTreeSet<DomainId>) -> Vec<CircleTerms> {
        let mut circles: Vec<LearningCircle> = Vec::new();
        for domain in domains {
            match circles
                .iter_mut()
                .find(|circle| self.check_reach(&circle.with_domain(domain), None).is_ok())
            {
                Some(circle) => *circle = circle.with_domain(domain),
                None => circles.push(LearningCircle::default().with_domain(domain)),
            }
        }
        circles.iter().map(|circle| self.build_terms(circle, None)).collect()
    }

    fn judge_circle(
        &self,
        circle: &LearningCircle,
        noise: Option<PlannedNoise>,
    ) -> Result<CircleTerms, CircleRefusal> {
        let Err(refusal) = self.check_reach(circle, None) else {
            return Ok(self.build_terms(circle, None));
        };
        let noise = noise.ok_or(refusal)?;
        self.check_reach(circle, Some(noise.total_cost().to_epsilon(noise.budget.delta())))?;
        if noise.total_cost() > WIDE_COST_MAX {
            return Err(CircleRefusal::WeakNoise { epsilon_left: noise.epsilon_left() });
        }
        Ok(self.build_terms(circle, Some(noise.budget.epsilon())))
    }

    /// Checks that each domain has a pack that reaches all the others. A hosted one does not count, or it could lead
    /// the domain into a circle that leaves out its own people.
    fn check_reach(
        &self,
        circle: &LearningCircle,
        epsilon: Option<f64>,
    ) -> Result<(), CircleRefusal> {
        let mut packs = self.list_packs(circle);
        packs.retain(|pack, _| !self.packs.resolve_place(pack, self.day).is_hosted());
        for from in circle.domains() {
            let mut reaching: Vec<_> = packs.iter().filter(|(_, home)| *home == from).collect();
            for to in circle.domains().iter().filter(|to| *to != from) {
                reaching.retain(|(pack, _)| self.can_reach(pack, to, epsilon));
                if reaching.is_empty() {
                    return Err(CircleRefusal::OutOfReach { from: from.clone(), to: to.clone() });
                }
            }
        }
        Ok(())
    }

    fn build_terms(&self, circle: &LearningCircle, wide_epsilon: Option<f64>) -> CircleTerms {
        let (included_packs, excluded): (BTreeMap<_, _>, _) = self
            .list_packs(circle)
            .into_iter()
            .partition(|(pack, _)| self.can_reach_all(pack, circle, wide_epsilon));
        let excluded_packs = excluded.into_keys().collect();
        CircleTerms { circle: circle.clone(), included_packs, excluded_packs, wide_epsilon }
    }

    /// Lists the packs of a circle's domains that count today.
    fn list_packs(&self, circle: &LearningCircle) -> BTreeMap<Jurisdiction, DomainId> {
        let with_domain = |pack: &Jurisdiction| {
            let domain = self.packs.resolve_place(pack, self.day).domain?;
            circle.contains(&domain).then(|| (pack.clone(), domain))
        };
        self.packs.packs().map(PackFile::pack).filter_map(with_domain).collect()
    }

    /// The nearest pack that the terms name decides.
    fn is_excluded(&self, terms: &CircleTerms, place: &Jurisdiction) -> bool {
        let rules = self.packs.resolve_place(place, self.day);
        let chain = rules.resolution.files().iter().map(|file| file.pack());
        let mut chain = std::iter::once(place)
            .chain(chain)
            .take_while(|pack| !terms.included_packs.contains_key(pack));
        chain.any(|pack| terms.excluded_packs.contains(pack))
    }

    fn can_reach_all(
        &self,
        place: &Jurisdiction,
        circle: &LearningCircle,
        epsilon: Option<f64>,
    ) -> bool {
        circle.domains().iter().all(|domain| self.can_reach(place, domain, epsilon))
    }

    fn can_reach(&self, place: &Jurisdiction, domain: &DomainId, epsilon: Option<f64>) -> bool {
        let is_within_bound = |epsilon: f64| {
            let law = self.packs.resolve_policy(place, place, self.day);
            let bound = law.policy.limits.dp_epsilon_max;
            !law.jurisdiction_unknown && bound.is_some_and(|bound| epsilon <= bound.get())
        };
        self.packs.resolve_place(place, self.day).reach.contains(domain)
            || epsilon.is_some_and(is_within_bound)
    }
}
