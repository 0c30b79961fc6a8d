//! A/B tests of 28 days whose shares are updated hourly.

use bailiwick_core::report::{
    ArmCells, BUCKETS, TallyKind, TestArm, TestGoal, TrafficShare, TrafficSplit,
};
use bailiwick_core::rng::{CounterRng, SplitMix64};

use crate::{HOURS_PER_DAY, K_MIN, read_real_rates};

const DAYS: u32 = 28;
const AGE_BAND: &str = "adult";

/// The traffic of one place.
#[derive(Clone, Copy)]
struct PlaceTraffic {
    name: &'static str,
    main_rate: f64,
    control_rate: f64,
}

/// The traffic of a site.
#[derive(Clone, Copy)]
struct SiteTraffic {
    /// The results of each place.
    results_per_day: u32,
    /// Whether users come back, keep their arm as far as the share allows, and differ in their taste for clicking.
    has_returning_users: bool,
    /// The factor by which all rates grow during the test.
    drift: f64,
}

struct TestOutcome {
    split: TrafficSplit,
    /// The expected clicks over those of an even split, minus 1.
    gain: f64,
}

impl SiteTraffic {
    fn run_test(self, places: &[PlaceTraffic], seed: u64) -> TestOutcome {
        let mut rng = SplitMix64::new(seed);
        let mut cells = ArmCells::new();
        let mut split = TrafficSplit::new(0.5);
        let mut clicks = 0.0;
        let mut even_clicks = 0.0;
        for hour in 0..DAYS * HOURS_PER_DAY {
            let growth = self.drift.powf(f64::from(hour) / f64::from(DAYS * HOURS_PER_DAY));
            for place in places {
                let share = split.find_control_share(place.name, AGE_BAND);
                let [main_rate, control_rate] =
                    [place.main_rate * growth, place.control_rate * growth];
                clicks += main_rate + share.to_probability() * (control_rate - main_rate);
                even_clicks += (main_rate + control_rate) / 2.0;
                if TrafficShare::from_thousandths(share.to_thousandths()).is_some() {
                    let place = PlaceTraffic { main_rate, control_rate, ..*place };
                    self.serve_hour(&place, share, seed, &mut rng, &mut cells);
                }
            }
            split.follow_counts(TestGoal::Clicks, &cells, K_MIN);
        }
        TestOutcome { split, gain: clicks / even_clicks - 1.0 }
    }

    fn serve_hour(
        self,
        place: &PlaceTraffic,
        share: TrafficShare,
        seed: u64,
        rng: &mut SplitMix64,
        cells: &mut ArmCells,
    ) {
        let arms = cells.entry([place.name.into(), AGE_BAND.into()]).or_default();
        let arms = arms.each_mut().map(|arm| arm.weighted.get_or_insert_default());
        let users = CounterRng::new(seed).derive_stream(bailiwick_core::rng::hash_text(place.name));
        let mut counts = [[TallyKind::List.to_counts(0); BUCKETS]; 2];
        for _ in 0..self.results_per_day / HOURS_PER_DAY {
            // The mean user gets 28 results in the test, and a tenth of the users get a third of all.
            let user = if self.has_returning_users {
                (rng.next_f64().powi(2) * f64::from(self.results_per_day)) as u64
            } else {
                rng.next_u64()
            };
            let user = users.derive_stream(user);
            let is_control = user.bernoulli(0, share.to_probability());
            let taste =
                if self.has_returning_users { 1.0 + user.draw_centered_f32(2) } else { 1.0 };
            let rate = if is_control { place.control_rate } else { place.main_rate };
            let arm = usize::from(is_control);
            let own = &mut counts[arm][user.draw_below(1, BUCKETS as u64) as usize];
            own[TallyKind::List as usize] += 1;
            if rng.next_f64() < rate * f64::from(taste) {
                own[TallyKind::Click as usize] += 1;
                arms[arm].sums.people.add_person(user.draw_u64(3));
            }
        }
        for (arm, chance) in [share.complement(), share].into_iter().enumerate() {
            for (bucket, own) in counts[arm].iter().enumerate() {
                arms[arm].add_counts(bucket, own, chance);
            }
        }
    }
}

/// Returns the tests, and the results a day at which to run them.
fn list_tests(made_up_count: usize) -> (Vec<PlaceTraffic>, &'static [u32]) {
    let to_place =
        |main_rate, control_rate| PlaceTraffic { name: "EU-DE", main_rate, control_rate };
    if let Some(rates) = read_real_rates("pairs.txt") {
        let tests = rates.chunks(2).map(|pair| to_place(pair[0], pair[1])).collect();
        return (tests, &[1008, 10_008, 100_008]);
    }
    let mut rng = SplitMix64::new(1);
    let mut draw_rate = || 0.07 + 0.12 * rng.next_f64();
    ((0..made_up_count).map(|_| to_place(draw_rate(), draw_rate())).collect(), &[1008])
}

fn find_mean(tests: &[PlaceTraffic], measure: impl Fn(PlaceTraffic, u64) -> f64) -> f64 {
    (0..).zip(tests).map(|(seed, test)| measure(*test, seed)).sum::<f64>() / tests.len() as f64
}

#[test]
fn a_test_with_a_goal_gets_more_clicks_than_an_even_split() {
    let (tests, levels) = list_tests(40);
    let best = find_mean(&tests, |test, _| {
        (test.main_rate - test.control_rate).abs() / (test.main_rate + test.control_rate)
    });
    for &results_per_day in levels {
        for has_returning_users in [false, true] {
            let site = SiteTraffic { results_per_day, has_returning_users, drift: 1.0 };
            let gain = find_mean(&tests, |test, seed| site.run_test(&[test], seed).gain);
            println!(
                "{results_per_day} a day, returning {has_returning_users}: gain {gain:.4} of {best:.4}"
            );
            assert!(gain > 0.4 * best, "{gain} {best}");
        }
    }
}

#[test]
fn equal_arms_seldom_get_a_verdict_while_their_rates_double() {
    let (tests, levels) = list_tests(100);
    for &results_per_day in levels {
        for has_returning_users in [false, true] {
            let site = SiteTraffic { results_per_day, has_returning_users, drift: 2.0 };
            let wrong = find_mean(&tests, |test, seed| {
                let rate = (test.main_rate + test.control_rate) / 2.0;
                let equal = PlaceTraffic { main_rate: rate, control_rate: rate, ..test };
                site.run_test(&[equal], seed).split.verdicts.winner.is_some().into()
            });
            println!(
                "{results_per_day} a day, returning {has_returning_users}: false verdicts {wrong:.4}"
            );
            assert!(wrong <= 0.05, "{wrong}");
        }
    }
}

#[test]
fn a_country_that_loses_clicks_gets_the_control_and_others_do_not() {
    let (tests, levels) = list_tests(30);
    let results_per_day = levels[levels.len() / 2];
    let site = SiteTraffic { results_per_day, has_returning_users: false, drift: 1.0 };
    let run_test = |test: PlaceTraffic, seed, own_lift: f64, other_lift: f64| {
        let rate = (test.main_rate + test.control_rate) / 2.0;
        let places = ["EU-ES", "EU-DE", "EU-FR", "EU-IT", "EU-PL"].map(|name| {
            let lift = if name == "EU-ES" { own_lift } else { other_lift };
            PlaceTraffic { name, main_rate: rate * (1.0 + lift), control_rate: rate }
        });
        site.run_test(&places, seed).split.verdicts
    };
    for other_lift in [0.0, 0.3] {
        let stopped = find_mean(&tests, |test, seed| {
            let verdicts = run_test(test, seed, -0.3, other_lift);
            let has_control = verdicts.winner == Some(TestArm::Control);
            (has_control || verdicts.guarded_groups.contains("EU-ES")).into()
        });
        println!("the other countries gain {other_lift}: stopped {stopped:.4}");
        assert!(stopped >= 0.85, "{stopped}");
    }
    let wrong = find_mean(&tests, |test, seed| {
        run_test(test, seed, 0.0, 0.0).guarded_groups.contains("EU-ES").into()
    });
    println!("wrongly stopped {wrong:.4}");
    assert!(wrong <= 0.01, "{wrong}");
}
