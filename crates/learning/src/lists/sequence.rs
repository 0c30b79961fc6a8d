//! The items that users take next. These are sequential rules: an item counts by how soon it followed another one.
//!
//! Items that users take in a row have much the same followers. A plain sum over a session counts these followers
//! again for each item. So each list of `next` loses a part of the mean list of its adjacent items. That is the first
//! step of a ridge regression from the past to the future, without its inverse of items x items.

#![expect(clippy::indexing_slicing, reason = "`list_steps` keeps only items that have a count")]

use super::history::TimedHistory;
use crate::neighbors::{ItemNeighbors, Neighbor, PairSums, keep_heaviest};

/// The way in which one kind of list weighs a pair.
struct RuleOptions {
    /// The farthest distance in a history that counts.
    steps_max: usize,
    /// An item `d` steps away counts `d^-step_exponent`.
    step_exponent: f32,
    /// The weight of an earlier item. A later one counts 1.
    backward: f32,
    /// A user with `n` items counts `n^-user_exponent`.
    user_exponent: f32,
    /// A neighbor with `n` users counts `n^-item_exponent`.
    item_exponent: f32,
    /// The power to which the weight is then raised.
    power: f32,
    length_max: usize,
}

const NEXT: RuleOptions = RuleOptions {
    steps_max: 100,
    step_exponent: 0.6,
    backward: 0.45,
    user_exponent: 0.15,
    item_exponent: 0.2,
    power: 0.85,
    length_max: 200,
};
const ADJACENT: RuleOptions = RuleOptions {
    steps_max: 40,
    step_exponent: 1.0,
    backward: 0.7,
    user_exponent: 0.3,
    item_exponent: 0.1,
    power: 1.0,
    length_max: 100,
};
/// The part of its adjacent items' mean list that a list of `next` loses, and the number of these items.
const SHARED_PART: f32 = 0.45;
const SHARING_ITEMS_MAX: usize = 50;

/// One supported item of a history. Items of the same moment have no order.
#[derive(Clone, Copy)]
struct HistoryStep {
    item: u32,
    moment: u32,
}

/// Returns the lists `next` and `adjacent`. `user_counts` is 0 for an item below the floor.
pub(super) fn build_lists(
    histories: &[TimedHistory<'_>],
    user_counts: &[u32],
    pair_min: u32,
) -> [ItemNeighbors; 2] {
    let options = [NEXT, ADJACENT];
    let users: Vec<_> = histories.iter().map(|user| list_steps(*user, user_counts)).collect();
    let mut places: Vec<Vec<(u32, u32)>> = vec![Vec::new(); user_counts.len()];
    for (user, steps) in (0..).zip(&users) {
        for (place, step) in (0..).zip(steps) {
            places[step.item as usize].push((user, place));
        }
    }
    let by_distance: Vec<_> = (0..=NEXT.steps_max)
        .map(|steps| options.each_ref().map(|by| by.weigh_distance(steps)))
        .collect();
    let by_item = options.each_ref().map(|by| {
        user_counts.iter().map(|count| (*count as f32).powf(-by.item_exponent)).collect::<Vec<_>>()
    });
    let mut sums = PairSums::new(user_counts.len());
    let mut all = <[ItemNeighbors; 2]>::default();
    for (item, places) in (0..).zip(&places) {
        for &(user, place) in places {
            add_history(&mut sums, &users[user as usize], place as usize, &by_distance);
        }
        let lists = sums.take_lists(item, pair_min).into_iter().zip(&mut all);
        for ((mut list, all), (by, by_item)) in lists.zip(options.iter().zip(&by_item)) {
            for to in &mut list {
                to.weight *= by_item[to.item as usize];
            }
            keep_heaviest(&mut list, by.length_max);
            for to in &mut list {
                to.weight = to.weight.powf(by.power);
            }
            normalize_list(&mut list);
            all.push_list(&list);
        }
    }
    let [next, adjacent] = all;
    [remove_shared_part(&next, &adjacent), adjacent]
}

impl RuleOptions {
    fn weigh_distance(&self, steps: usize) -> f32 {
        if (1..=self.steps_max).contains(&steps) {
            (steps as f32).powf(-self.step_exponent)
        } else {
            0.0
        }
    }
}

fn list_steps(history: TimedHistory<'_>, user_counts: &[u32]) -> Vec<HistoryStep> {
    let supported = history.events().filter(|(item, _)| user_counts.get(*item as usize) > Some(&0));
    let mut moment = 0;
    let mut before = None;
    let to_step = |(item, at)| {
        moment += u32::from(before.replace(at) != Some(at));
        HistoryStep { item, moment }
    };
    supported.map(to_step).collect()
}

/// Adds the pairs of the item at `place`. An item too far away adds no weight, but its user counts for the floor.
fn add_history(
    sums: &mut PairSums<2>,
    steps: &[HistoryStep],
    place: usize,
    by_distance: &[[f32; 2]],
) {
    let own = steps[place];
    let later = [NEXT, ADJACENT].map(|by| (steps.len() as f32).powf(-by.user_exponent));
    let earlier = [later[0] * NEXT.backward, later[1] * ADJACENT.backward];
    let at_once = [later[0].midpoint(earlier[0]), later[1].midpoint(earlier[1])];
    for (at, other) in steps.iter().enumerate() {
        let direction = match other.moment.cmp(&own.moment) {
            std::cmp::Ordering::Greater => later,
            std::cmp::Ordering::Less => earlier,
            std::cmp::Ordering::Equal => at_once,
        };
        let near = by_distance.get(at.abs_diff(place)).unwrap_or(&[0.0; 2]);
        sums.add_user(other.item, [near[0] * direction[0], near[1] * direction[1]]);
    }
}

/// Scales a list to length 1, so that a popular item of a session does not drown the others.
fn normalize_list(list: &mut [Neighbor]) {
    let length = list.iter().map(|to| to.weight * to.weight).sum::<f32>().sqrt();
    for to in list.iter_mut() {
        to.weight /= length;
    }
}

fn remove_shared_part(next: &ItemNeighbors, adjacent: &ItemNeighbors) -> ItemNeighbors {
    let mut shared = vec![0.0_f32; next.item_count()];
    let mut all = ItemNeighbors::default();
    for item in 0..next.item_count() as u32 {
        let mut list: Vec<Neighbor> = next.list_entries(item).collect();
        // Only the places of this list are read, so only they are cleared.
        for to in &list {
            shared[to.item as usize] = 0.0;
        }
        let sharing = || adjacent.neighbors_of(item).iter().take(SHARING_ITEMS_MAX);
        let total: f32 = sharing().map(|(_, weight)| weight).sum();
        for &(other, nearness) in sharing() {
            let share = SHARED_PART * nearness / total;
            for &(to, weight) in next.neighbors_of(other) {
                shared[to as usize] += share * weight;
            }
        }
        for to in &mut list {
            to.weight -= shared[to.item as usize];
        }
        list.retain(|to| to.weight > 0.0);
        keep_heaviest(&mut list, usize::MAX);
        normalize_list(&mut list);
        all.push_list(&list);
    }
    all
}
