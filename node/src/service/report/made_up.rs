//! A simulated shop with one experiment. Its month passes the same floors and sums as a real one, and nothing is stored.

use std::collections::BTreeMap;

use bailiwick_core::policy::{AgeBand, AlgorithmVariant, ClosedEnum as _, ListPurpose};
use bailiwick_core::report::{BUCKETS, RevenueTally, Tally, TallyKind};
use bailiwick_core::rng::{CounterRng, SplitMix64};
use bailiwick_node_users::{StoredTally, label_to_cells, label_to_revenue_cells};
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;
use bailiwick_proto::validate::RowKind;
use prost::Message as _;

use super::ReportTerms;
use super::days::DaySums;
use super::experiments::{RunningTest, StoredTests, report_experiments};

const DAYS: u32 = 30;
const SHOPPERS: u64 = 20_000;
/// The lists of a Monday. Each further day of the week has a twentieth more.
const LISTS_PER_DAY: u32 = 1100;
const CARDS_SEEN: u64 = 4;
const PLACES: [&str; 4] = ["EU-DE", "EU-DE", "EU-FR", "EU-IT"];
/// The row with the experiment.
const TESTED_ROW: &str = "home";
const EXPERIMENT_ID: u32 = 1;
const CURRENCY: &str = "EUR";

/// A row of the shop, with the chance that a list gets a click.
struct ShopRow {
    name: &'static str,
    purpose: ListPurpose,
    click_chance: f64,
}

const ROWS: [ShopRow; 5] = [
    ShopRow { name: TESTED_ROW, purpose: ListPurpose::Feed, click_chance: 0.34 },
    ShopRow { name: TESTED_ROW, purpose: ListPurpose::Feed, click_chance: 0.34 },
    ShopRow { name: "similar", purpose: ListPurpose::Feed, click_chance: 0.45 },
    ShopRow { name: "together", purpose: ListPurpose::Feed, click_chance: 0.4 },
    ShopRow { name: "for_you", purpose: ListPurpose::Advertising, click_chance: 0.08 },
];
/// The factors of that chance in the control arm, and without a profile.
const CONTROL_FACTOR: f64 = 0.8;
const NO_PROFILE_FACTOR: f64 = 0.75;
const PURCHASE_CHANCE: f64 = 0.4;

/// The cells of a simulation, by their encoded labels.
#[derive(Default)]
struct ShopCells {
    tallies: BTreeMap<Vec<u8>, (ListLabel, Tally)>,
    revenue: BTreeMap<Vec<u8>, (ListLabel, RevenueTally)>,
}

fn find_cell<T: Default>(
    cells: &mut BTreeMap<Vec<u8>, (ListLabel, T)>,
    label: ListLabel,
) -> &mut T {
    &mut cells.entry(label.encode_to_vec()).or_insert_with(|| (label, T::default())).1
}

impl ShopCells {
    /// Shows one list to a shopper. Returns the amount that the shopper pays.
    fn serve_list(&mut self, day: u32, rng: &mut SplitMix64) -> Option<f64> {
        let shopper = CounterRng::new(rng.next_below(SHOPPERS));
        let row = ROWS.get(rng.next_index(ROWS.len()))?;
        let has_profile = shopper.bernoulli(0, 0.6);
        let is_tested = row.name == TESTED_ROW;
        let variant = if has_profile {
            AlgorithmVariant::ProfileStandard
        } else {
            AlgorithmVariant::Contextual
        };
        let label = ListLabel {
            row: row.name.into(),
            purpose: row.purpose.index(),
            variant: variant.index(),
            place: (*PLACES.get(shopper.draw_below(1, PLACES.len() as u64) as usize)?).into(),
            age_band: AgeBand::Adult.index(),
            experiment: if is_tested { EXPERIMENT_ID } else { 0 },
            is_control: is_tested && shopper.bernoulli(2, 0.5),
            ..ListLabel::default()
        };
        let chance = row.click_chance
            * if label.is_control { CONTROL_FACTOR } else { 1.0 }
            * if has_profile { 1.0 } else { NO_PROFILE_FACTOR };
        let has_click = rng.next_f64() < chance;
        let is_bought = has_click && rng.next_f64() < PURCHASE_CHANCE;
        let price = is_bought.then(|| (9.0 + 110.0 * rng.next_f64().powi(2)).round() + 0.9);
        let bucket = shopper.draw_below(3, BUCKETS as u64) as usize;
        let person = shopper.draw_u64(4);
        let cells = label_to_cells(&label);
        let of_day = (ListLabel { day, ..cells.of_day }, 0);
        for (cell, bucket) in
            cells.of_experiment.map(|cell| (cell, bucket)).into_iter().chain([of_day])
        {
            let tally = find_cell(&mut self.tallies, cell);
            tally.people.add_person(person);
            for (kind, count) in [
                (TallyKind::List, 1),
                (TallyKind::Impression, CARDS_SEEN),
                (TallyKind::Click, has_click.into()),
                (TallyKind::Purchase, is_bought.into()),
            ] {
                tally.add_counts(bucket, &kind.to_counts(count));
            }
        }
        let price = price?;
        let cells = label_to_revenue_cells(&label, CURRENCY);
        for (cell, bucket) in
            cells.of_experiment.map(|cell| (cell, bucket)).into_iter().chain([(cells.of_day, 0)])
        {
            let revenue = find_cell(&mut self.revenue, ListLabel { day, ..cell });
            revenue.add_purchase(bucket, price);
        }
        Some(price)
    }
}

/// Returns the report of the days before today, and the sum that the shoppers have paid on them.
pub(super) fn simulate_shop(terms: &ReportTerms<'_>) -> (v1::Report, f64) {
    let first = terms.first.max(terms.today.saturating_sub(DAYS));
    let mut cells = ShopCells::default();
    let mut paid = 0.0;
    for day in first..terms.today {
        let mut rng = SplitMix64::new(day.into());
        let weekday = (day + 3) % 7;
        let lists = 0..LISTS_PER_DAY + LISTS_PER_DAY * weekday / 20;
        paid += lists.filter_map(|_| cells.serve_list(day, &mut rng)).sum::<f64>();
    }
    let mut days = BTreeMap::<_, Vec<_>>::new();
    let span = [first, terms.today.saturating_sub(1)];
    for (label, tally) in cells.tallies.into_values() {
        days.entry(label.day).or_default().push((label, StoredTally { days: span, tally }));
    }
    let arms = days.remove(&0).unwrap_or_default();
    let revenue: Vec<_> = cells.revenue.into_values().collect();
    let mut sums = DaySums::new(terms);
    for (day, stored) in days {
        sums.add_day(day, stored, &revenue);
    }
    let test =
        RunningTest { kinds: [RowKind::ForYou, RowKind::Popular], start_share: 0.5, goal: None };
    let running = [((TESTED_ROW.to_owned(), EXPERIMENT_ID), test)];
    let stored = StoredTests { cells: arms, revenue: &revenue, states: BTreeMap::new() };
    let experiments = report_experiments(stored, &running.into(), terms);
    (v1::Report { experiments, is_made_up: true, ..sums.into_report() }, paid)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The 1st of February 2027.
    const TODAY: u32 = 20_850;

    fn simulate(k_min: u32) -> (v1::Report, f64) {
        simulate_shop(&ReportTerms { first: TODAY - 30, today: TODAY, k_min, only_row: None })
    }

    #[test]
    fn the_revenue_is_what_the_shoppers_paid_and_the_better_arm_earns_more() {
        let (report, paid) = simulate(20);
        let sum = |lines: &[v1::ReportLine]| {
            lines.iter().flat_map(|line| line.revenue.values()).sum::<f64>()
        };
        for total in
            [report.revenue[CURRENCY], sum(&report.rows), sum(&report.places), sum(&report.days)]
        {
            assert!((total - paid).abs() < 0.01, "{total} {paid}");
        }
        let result = report.experiments[0].result.as_ref().unwrap();
        assert!(
            result.revenue[0].low < 0.25 && 0.25 < result.revenue[0].high,
            "{:?}",
            result.revenue
        );
        assert_eq!(result.clicks.as_ref().unwrap().verdict, "better");
    }

    #[test]
    fn mails_stand_apart_from_what_a_refusal_costs() {
        let (report, _) = simulate(20);
        let lists = |lines: &[v1::ReportLine]| lines.iter().map(|line| line.lists).sum::<u64>();
        let mails = report.rows.iter().find(|line| line.purpose() == "advertising").unwrap();
        let pages: Vec<_> =
            report.rows.iter().filter(|line| line.purpose.is_none()).cloned().collect();
        assert!(mails.lists > 5000 && lists(&report.variants) == lists(&pages));
    }

    #[test]
    fn under_any_floor_all_revenue_stands_beside_its_purchases() {
        for k_min in [20, 200, 2000] {
            let (report, paid) = simulate(k_min);
            assert!((report.revenue[CURRENCY] - paid).abs() < 0.01, "{k_min}");
            for line in report.cells.iter().chain(&report.days) {
                let amount: f64 = line.revenue.values().sum();
                let purchases = line.purchases as f64;
                assert!((9.0 * purchases..=120.0 * purchases).contains(&amount), "{line:?}");
                assert!(line.lists >= k_min.into() || line.lists + line.clicks == 0, "{line:?}");
            }
        }
    }
}
