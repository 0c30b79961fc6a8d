//! Tests of the circles that packs allow.

mod decoder;

use std::assert_matches;

use bailiwick_core::circles::LearningCircles;
use bailiwick_core::policy::{PackFile, PackSet};

use super::*;
use crate::{PrivacyBudget, PrivacyCost};

const EU: &str = include_str!("../../../../deploy/policies/EU.toml");
const IN: &str = include_str!("../../../../deploy/policies/IN.2011.toml");
const US: &str = include_str!("../../../../deploy/policies/US.toml");
const CA: &str = include_str!("../../../../deploy/policies/CA.toml");
const QUEBEC: &str = include_str!("../../../../deploy/policies/CA-QC.toml");

fn compile(sources: &[&str]) -> PackSet {
    PackSet::compile(sources.iter().map(|source| PackFile::parse(source).unwrap())).unwrap()
}

fn law(packs: &PackSet) -> LearningLaw<'_> {
    LearningLaw { packs, day: jiff::civil::date(2026, 12, 1) }
}

fn plan(
    packs: &PackSet,
    domains: &str,
    named: Option<&str>,
    noise: Option<PlannedNoise>,
) -> CirclePlan {
    let domains = domains.split(' ').map(|domain| domain.parse().unwrap()).collect();
    law(packs).plan_circles(&domains, named.map(|text| text.parse().unwrap()).as_ref(), |_| noise)
}

fn names(plan: &CirclePlan) -> Vec<String> {
    plan.circles.iter().map(|terms| terms.circle.to_string()).collect()
}

fn holders(packs: &PackSet, terms: &CircleTerms) -> Vec<&'static str> {
    ["ca", "eu", "in", "us"]
        .into_iter()
        .filter(|domain| law(packs).may_hold(terms, &domain.parse().unwrap()))
        .collect()
}

fn with_bound(pack: &str, epsilon: f64) -> String {
    format!(
        "{pack}\n[[limits]]\ndp_epsilon_max = {epsilon:?}\ncite = \"a test\"\nstatus = \"firm\"\n"
    )
}

fn noise(epsilon: f64, spent: f64) -> Option<PlannedNoise> {
    Some(PlannedNoise {
        budget: PrivacyBudget::new(epsilon, 1e-6).unwrap(),
        spent: PrivacyCost(spent),
    })
}

#[test]
fn domains_join_the_first_circle_in_which_all_reach_one_another() {
    let packs = compile(&[EU, IN, US, CA]);
    assert_eq!(names(&plan(&packs, "eu in us", None, None)), ["eu", "in+us"]);
    assert_eq!(
        names(&plan(&packs, "ca eu in us lawless", None, None)),
        ["ca+eu", "in+us", "lawless"]
    );
}

#[test]
fn a_named_circle_that_the_law_refuses_falls_apart() {
    let packs = compile(&[EU, IN, US]);
    assert_eq!(names(&plan(&packs, "eu in us", Some("us"), None)), ["eu", "in", "us"]);
    for (named, reason) in
        [("eu+in+us", "no pack of eu reaches in;"), ("in+us+xx", "the cluster has no domain xx;")]
    {
        let found = plan(&packs, "eu in us", Some(named), noise(1.0, 0.0));
        assert_eq!(names(&found), ["eu", "in+us"]);
        assert!(found.refusals[0].1.to_string().starts_with(reason), "{found:?}");
    }
}

#[test]
fn people_of_quebec_stay_out_of_the_circle_of_canada() {
    let packs = compile(&[US, CA, QUEBEC]);
    let takes_part = |domains, home: &str| {
        law(&packs)
            .may_take_part(&plan(&packs, domains, None, None).circles[0], &home.parse().unwrap())
    };
    assert!(
        takes_part("ca us", "CA-ON") && !takes_part("ca us", "CA-QC") && takes_part("ca", "CA-QC")
    );
    assert_eq!(holders(&packs, &plan(&packs, "ca us", None, None).circles[0]), ["ca", "us"]);
}

#[test]
fn a_model_goes_home_when_a_pack_of_its_people_reaches_less() {
    let terms = plan(&compile(&[US, CA]), "ca us", None, None).circles.remove(0);
    assert_eq!(
        holders(&compile(&[US, CA, QUEBEC]), &terms),
        ["ca"],
        "a new pack for some of its people"
    );
    assert_eq!(holders(&compile(&[CA]), &terms), ["us"], "a pack that is gone");
    let alone = plan(&compile(&[EU]), "eu", None, None).circles.remove(0);
    assert_eq!(holders(&PackSet::empty(), &alone), ["eu"], "home needs no transfer");
}

#[test]
fn noise_widens_a_circle_only_within_the_bounds_of_the_pack_and_of_the_decoder() {
    let widen =
        |bound, noise| plan(&compile(&[&with_bound(EU, bound), US]), "eu us", Some("eu+us"), noise);
    let allowed = widen(3.0, noise(3.0, 0.0));
    assert_eq!(names(&allowed), ["eu+us"]);
    for refused in [None, noise(3.1, 0.0), noise(3.0, 0.01)] {
        assert_matches!(widen(3.0, refused).refusals[0].1, CircleRefusal::OutOfReach { .. });
    }
    assert_eq!(
        widen(100.0, noise(11.0, 0.0)).refusals[0].1,
        CircleRefusal::WeakNoise { epsilon_left: 10.02 }
    );
    assert_eq!(holders(&compile(&[&with_bound(EU, 3.0), US]), &allowed.circles[0]), ["eu", "us"]);
    assert_eq!(holders(&compile(&[&with_bound(EU, 2.0), US]), &allowed.circles[0]), ["eu"]);
}

#[test]
fn little_noise_promises_no_more_than_none() {
    let terms = plan(&compile(&[EU]), "eu", None, None).circles.remove(0);
    let sentence = |epsilon| describe_disclosure(&terms, PrivacyBudget::new(epsilon, 1e-6).ok());
    assert_eq!(sentence(1000.0), describe_disclosure(&terms, None));
    assert!(sentence(1.0).contains("at most 54 times in 100"), "{}", sentence(1.0));
}

#[test]
fn circles_are_read_as_operators_write_them() {
    assert_eq!("eu, us + in".parse::<LearningCircles>().unwrap().to_string(), "eu,in+us");
    for wrong in ["", "eu,", "eu+us,us", "eu us"] {
        assert!(wrong.parse::<LearningCircles>().is_err(), "{wrong}");
    }
}
