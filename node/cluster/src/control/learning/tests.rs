//! Tests of what one domain can do to the runs and models of others.

use std::collections::BTreeMap;

use bailiwick_proto::store::circle_command::Action;
use bailiwick_proto::store::{
    AdoptModel, ClaimRun, DomainLearning, ModelManifest, RollBackModel, StartLearning, StopRun,
    StoredCircleTerms,
};

use super::circles::{CircleChange, apply_alone};
use crate::control::default_options;

struct ThreeDomains(BTreeMap<String, DomainLearning>);

impl ThreeDomains {
    fn new() -> Self {
        Self(["eu", "in", "us"].map(|domain| (domain.into(), DomainLearning::default())).into())
    }

    fn is_accepted(&mut self, node: &str, action: &Action) -> bool {
        let mut change =
            CircleChange { rows: self.0.clone(), proposer: &node.parse().unwrap(), at_ms: 1 };
        change.apply_action(action).map(|()| self.0 = change.rows).is_ok()
    }

    fn list_active(&self) -> Vec<Option<u8>> {
        self.0.values().map(|row| Some(row.models.as_ref()?.active.as_ref()?.sha256[0])).collect()
    }
}

fn start(run: u8, domains: &str) -> Action {
    let terms = StoredCircleTerms {
        domains: domains.split('+').map(str::to_owned).collect(),
        ..Default::default()
    };
    Action::Start(StartLearning {
        run: vec![run; 16],
        options: Some(default_options()),
        terms: Some(terms),
    })
}

fn claim(run: u8, claims: u64) -> Action {
    Action::Claim(ClaimRun { run: vec![run; 16], claims })
}

fn finish(run: u8) -> Action {
    Action::Finish(ModelManifest {
        run: vec![run; 16],
        sha256: vec![run; 32],
        length: 1,
        items: 1,
        ..Default::default()
    })
}

fn adopt(run: u8) -> Action {
    Action::Adopt(AdoptModel { run: vec![run; 16], ..Default::default() })
}

#[test]
fn a_domain_outside_the_circle_can_neither_claim_nor_stop_its_run() {
    let mut domains = ThreeDomains::new();
    let stop = Action::Stop(StopRun { run: vec![1; 16], why: String::new() });
    assert!(domains.is_accepted("us/a", &start(1, "eu")));
    let before = domains.0["eu"].clone();
    assert!(!domains.is_accepted("us/a", &claim(1, 0)) && !domains.is_accepted("us/a", &stop));
    for under_the_same_id in [start(1, "eu+us"), claim(1, 0), stop] {
        assert!(domains.is_accepted("us/a", &under_the_same_id));
    }
    assert_eq!(domains.0["eu"], before);
}

#[test]
fn one_claim_wins_and_a_former_coordinator_has_no_say() {
    let mut domains = ThreeDomains::new();
    assert!(
        domains.is_accepted("eu/a", &start(1, "in+us"))
            && domains.is_accepted("in/a", &claim(1, 0))
    );
    assert!(
        !domains.is_accepted("us/a", &claim(1, 0)) && domains.is_accepted("us/a", &claim(1, 1))
    );
    assert!(!domains.is_accepted("in/a", &finish(1)) && domains.is_accepted("us/a", &finish(1)));
}

#[test]
fn each_domain_adopts_a_model_itself_and_a_rollback_holds_for_the_circle() {
    let mut domains = ThreeDomains::new();
    for (run, before) in [(1, None), (2, Some(1))] {
        for action in [start(run, "in+us"), claim(run, 0), finish(run), adopt(run)] {
            assert!(domains.is_accepted("in/a", &action));
        }
        assert_eq!(domains.list_active(), [None, Some(run), before]);
        assert!(domains.is_accepted("us/a", &adopt(run)));
    }
    let back = Action::RollBack(RollBackModel { from: vec![2; 32] });
    assert!(!domains.is_accepted("eu/a", &back) && domains.is_accepted("us/a", &back));
    assert_eq!(domains.list_active(), [None, Some(1), Some(1)]);
}

#[test]
fn a_person_s_run_replaces_an_automatic_one_and_no_other() {
    let automatic = |run| match start(run, "eu") {
        Action::Start(mut start) => {
            start.options.get_or_insert_default().automatic = true;
            Action::Start(start)
        }
        other => other,
    };
    let mut domains = ThreeDomains::new();
    let accepted = [
        automatic(1),
        claim(1, 0),
        automatic(2),
        start(3, "eu"),
        finish(1),
        automatic(4),
        start(5, "eu"),
    ]
    .map(|action| domains.is_accepted("eu/a", &action));
    assert_eq!(accepted, [true, true, false, true, false, false, false]);
}

#[test]
fn a_domain_alone_replaces_a_joint_run_and_control_takes_its_model_once() {
    let mut domains = ThreeDomains::new();
    assert!(domains.is_accepted("us/a", &start(1, "eu+us")));
    let apply =
        |row: &DomainLearning, action| apply_alone(row, &"eu/a".parse().unwrap(), &action, 2);
    assert_eq!(
        apply(&domains.0["eu"], claim(1, 0)).unwrap_err(),
        "this run needs the other domains"
    );
    let actions = [start(2, "eu"), claim(2, 0), finish(2), adopt(2)];
    let alone = actions
        .into_iter()
        .try_fold(domains.0["eu"].clone(), |row, action| apply(&row, action))
        .unwrap();
    assert!(domains.is_accepted("eu/b", &Action::Resume(alone.clone())));
    assert_eq!(domains.list_active(), [Some(2), None, None]);
    for action in [start(3, "eu"), claim(3, 0), finish(3), adopt(3), Action::Resume(alone)] {
        assert!(domains.is_accepted("eu/a", &action));
    }
    assert_eq!(domains.list_active(), [Some(3), None, None]);
}

#[test]
fn a_domain_that_comes_back_can_not_join_another_circle_s_run() {
    let mut domains = ThreeDomains::new();
    assert!(domains.is_accepted("eu/a", &start(1, "eu")));
    let copy = DomainLearning { home_revision: 1, ..domains.0["eu"].clone() };
    assert!(domains.is_accepted("us/a", &Action::Resume(copy)));
    assert!(!domains.is_accepted("us/a", &claim(1, 0)));
}
