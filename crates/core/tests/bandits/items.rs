//! One explored place for 30 days. Ten items appear each day, the newest hundred are drawn, and weights are updated hourly.

use bailiwick_core::ranking::{ItemTrial, weigh_item_trials};
use bailiwick_core::report::PeopleSketch;
use bailiwick_core::rng::SplitMix64;

use crate::{HOURS_PER_DAY, K_MIN, read_real_rates};

const DAYS: u32 = 30;
const UNJUDGED_DAYS: u32 = 10;
const ITEMS_PER_DAY: usize = 10;
const POOL_ITEMS: usize = 100;
const RUN_ITEMS: usize = DAYS as usize * ITEMS_PER_DAY;
const RUNS: usize = 7;

#[derive(Clone, Default)]
struct CountedPeople {
    count: u64,
    people: PeopleSketch,
}

impl CountedPeople {
    fn add_person(&mut self, hash: u64) {
        self.count += 1;
        self.people.add_person(hash);
    }

    fn release_count(&self) -> Option<u64> {
        (self.people.count_people() >= K_MIN).then_some(self.count)
    }
}

fn release_total(counts: &[CountedPeople]) -> Option<u64> {
    let is_released = counts.iter().any(|own| own.release_count().is_some());
    is_released.then(|| counts.iter().map(|own| own.count).sum())
}

/// Returns the expected clicks as a multiple of those of an even draw.
fn explore_items(rates: &[f64], showings_per_day: u32, seed: u64) -> f64 {
    let mut rng = SplitMix64::new(seed);
    let mut showings = vec![CountedPeople::default(); rates.len()];
    let mut clicks = showings.clone();
    let mut won = 0.0;
    let mut even = 0.0;
    for hour in 0..DAYS * HOURS_PER_DAY {
        let day = hour / HOURS_PER_DAY;
        let end = (day as usize + 1) * ITEMS_PER_DAY;
        let pool = end.saturating_sub(POOL_ITEMS)..end;
        let to_trial = |item: usize| ItemTrial {
            showings: showings[item].release_count().unwrap_or_default(),
            clicks: clicks[item].release_count(),
        };
        let trials: Vec<_> = pool.clone().map(to_trial).collect();
        let all = ItemTrial {
            showings: release_total(&showings).unwrap_or_default(),
            clicks: release_total(&clicks),
        };
        let mut ends = Vec::new();
        let mut total = 0;
        for weight in weigh_item_trials(&trials, all, POOL_ITEMS, K_MIN) {
            total += u64::from(weight);
            ends.push(total);
        }

        let even_rate = rates[pool.clone()].iter().sum::<f64>() / pool.len() as f64;
        for _ in 0..showings_per_day / HOURS_PER_DAY {
            let point = rng.next_below(total);
            let item = pool.start + ends.partition_point(|end| *end <= point);
            let person = rng.next_u64();
            showings[item].add_person(person);
            if rng.next_f64() < rates[item] {
                clicks[item].add_person(person);
            }
            if day >= UNJUDGED_DAYS {
                won += rates[item];
                even += even_rate;
            }
        }
    }
    won / even
}

#[test]
fn exploration_finds_the_new_items_that_people_click() {
    let real = read_real_rates("items.txt");
    let levels: &[u32] = if real.is_some() { &[1008, 10_008, 100_008] } else { &[10_008] };
    let mut rng = SplitMix64::new(1);
    let draw_rate = |_| 0.004 + 0.05 * rng.next_f64().powi(4);
    let rates = real.unwrap_or_else(|| (0..2 * RUN_ITEMS).map(draw_rate).collect());
    for &showings_per_day in levels {
        let run = |number: usize| {
            let first = number * (rates.len() - RUN_ITEMS) / RUNS;
            explore_items(&rates[first..first + RUN_ITEMS], showings_per_day, number as u64)
        };
        let mut ratios: Vec<_> = (0..RUNS).map(run).collect();
        ratios.sort_by(f64::total_cmp);
        let median = ratios[RUNS / 2];
        println!("{showings_per_day} showings a day: {median:.2} times the clicks of an even draw");
        assert!(median >= if showings_per_day < 10_000 { 0.95 } else { 1.6 }, "{ratios:?}");
    }
}
