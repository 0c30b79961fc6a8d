//! The guarantees of a period.

use super::*;

#[test]
fn an_hour_of_a_pack_that_profiles_children_stays_in_the_report_of_its_period() {
    let mut cluster = TestCluster::new();
    let founded = cluster.now;
    let id = cluster.draft_pack(&germany(3, "all").replace("years = 16", "years = 14")).unwrap();
    cluster.loosen(&id);
    cluster.now.0 += HOUR_MS;
    cluster.tighten(&germany(4, "all"));
    let list_broken = |place: &str, period| {
        let mut checks =
            cluster.ledger.check_guarantees(&eu(), Some(&place.parse().unwrap()), period);
        assert!(checks.len() > 1 && checks.iter().all(|check| check.place.starts_with("EU")));
        checks.retain(|check| !check.holds);
        checks
    };
    let [broken] = &list_broken("EU", UnixMillis(0)..=cluster.now)[..] else { panic!("not one") };
    assert_eq!(
        broken.claim,
        "No user in Germany whose stated age is under 16 is profiled without a parent's consent."
    );
    let message = "On 2026-07-02, a user of age 14 in Germany has consented alone";
    assert!(broken.counterexample().starts_with(message), "{broken:?}");
    assert!(list_broken("FR", founded..=cluster.now).is_empty());
    assert!(list_broken("DE", founded..=founded.plus_ms(23 * HOUR_MS)).is_empty());
    assert!(list_broken("DE", cluster.now..=cluster.now.plus_ms(HOUR_MS)).is_empty());
}

#[test]
fn a_domain_owes_its_guarantees_once_it_has_its_first_files() {
    let mut cluster = TestCluster::empty();
    let before = cluster.now;
    let canada = include_str!("../../../../deploy/policies/CA.toml");
    cluster.join("ca", &[canada, include_str!("../../../../deploy/policies/CA-QC.toml")]);
    let check_until =
        |end| cluster.ledger.check_guarantees(&"ca".parse().unwrap(), None, UnixMillis(0)..=end);
    assert!(check_until(before).is_empty());
    assert_eq!(
        check_until(cluster.now).iter().map(|check| check.holds).collect::<Vec<_>>(),
        [true; 5]
    );
}

#[test]
fn a_domain_reports_its_own_changes_as_sentences() {
    let mut cluster = TestCluster::new();
    assert!(cluster.ledger.find_founding(&eu()).is_some_and(|at| at <= cluster.now));
    cluster.now.0 += HOUR_MS;
    cluster.tighten(&germany(3, "following"));
    let mut changes = cluster.ledger.report_changes(&eu());
    assert!(changes.iter().all(|change| change.pack.starts_with("EU")), "{changes:?}");
    changes.retain(|change| !change.is_initial);
    let [change] = &changes[..] else { panic!("{changes:?}") };
    assert_eq!((change.pack.as_str(), change.version), ("EU-DE", 3));
    assert!(change.added.iter().any(|it| it.starts_with("For everybody: ")), "{change:?}");
    assert!(!change.added.iter().any(|it| it.contains("consents alone")), "{change:?}");
}
