//! Neither the slip of one person nor a date that passes shortens a time of retention.

use bailiwick_core::policy::LimitKind;

use super::*;

fn with_days(pack: &str, version: u32, days: u32) -> String {
    let numbered = pack.lines().map(|line| {
        if line.starts_with("version = ") {
            format!("version = {version}\n")
        } else {
            format!("{line}\n")
        }
    });
    let limits = format!("[[limits]]\nevents_days = {days}\ncite = 'a test'\nstatus = 'firm'\n");
    numbered.chain([limits]).collect()
}

impl TestCluster {
    /// Returns the days of Germany's events, and the longest of the domain.
    fn count_days(&self, law: &RetentionLaw) -> (u32, u32) {
        let kind = LimitKind::EventsDays;
        let today = self.now.utc_date().unwrap();
        let german = law.find_days(&"DE".parse().unwrap(), kind, today).unwrap();
        (german, law.find_longest_days(&eu(), kind, today))
    }

    fn days_in_force(&self) -> (u32, u32) {
        self.count_days(&self.ledger.retention_in_force())
    }
}

#[test]
fn a_shorter_time_deletes_only_after_its_review() {
    let mut cluster = TestCluster::new();
    let slip = cluster.tighten(&with_days(EU_DE, 3, 18));
    assert_eq!(cluster.days_in_force(), (180, 180));
    let effect = cluster.ledger.retention_with_draft(&eu(), &slip).unwrap();
    assert_eq!(cluster.count_days(&effect), (18, 180));
    cluster.now.0 += 73 * HOUR_MS;
    assert_eq!(cluster.ledger.count_overdue_reviews(&eu(), cluster.now), 1);
    assert_eq!(cluster.days_in_force(), (180, 180));
    cluster.take_steps(&slip, "cleo approve").unwrap();
    assert_eq!(cluster.days_in_force(), (18, 180));
    assert_eq!(cluster.ledger.count_overdue_reviews(&eu(), cluster.now), 0);
}

#[test]
fn the_withdrawal_of_a_longer_time_needs_its_review_too() {
    let mut cluster = TestCluster::new();
    let longer = cluster.draft_pack(&with_days(EU, 90, 400)).unwrap();
    cluster.loosen(&longer);
    let withdrawal = DraftChange::Withdraw { pack: "EU".parse().unwrap(), version: 90 };
    let withdrawal = cluster.draft(withdrawal, None).unwrap();
    cluster.take_steps(&withdrawal, "ada submit, ben approve, ada activate").unwrap();
    cluster.settle();
    assert_eq!(cluster.days_in_force(), (400, 400));
    cluster.take_steps(&withdrawal, "cleo approve").unwrap();
    assert_eq!(cluster.days_in_force(), (180, 180));
}

#[test]
fn a_pack_that_lapses_or_is_withdrawn_keeps_its_times() {
    let mut cluster = TestCluster::empty();
    let root = lax_pack("pack = 'DE'\ndomain = 'eu'\nreview_by = 2026-07-01");
    cluster.join("eu", &[&with_days(&root, 1, 400)]);
    cluster.appoint_staff();
    cluster.now.0 += 100 * 24 * HOUR_MS;
    assert_eq!(
        (cluster.answer_in("DE").as_str(), cluster.days_in_force()),
        ("editorial@", (400, 400))
    );
    let withdrawal = DraftChange::Withdraw { pack: "DE".parse().unwrap(), version: 1 };
    let withdrawal = cluster.draft(withdrawal, None).unwrap();
    cluster.schedule(&withdrawal);
    if cluster.state_of(&withdrawal) == "scheduled" {
        cluster.start_after_hours(24, &withdrawal).unwrap();
    }
    cluster.settle();
    assert_eq!(cluster.days_in_force(), (400, 400));
}
