//! The leave-one-out test of papers on sequential recommendation: a known user's last item is wanted.

use std::path::Path;

use bailiwick_core::rng::CounterRng;

use super::baselines::LiveBaselines;
use super::history::{EventChoice, ReplayEvent, ReplayHistory};
use super::live_cluster::LiveCluster;
use super::report::ReplayTally;
use super::{ReplayReport, RequestKind, choose_end_ms};
use crate::eval::{EvalArgs, EvalError};

/// Published tables judge the first ten items.
const JUDGED_ITEMS: usize = 10;

/// The events that are imported, and those that are asked for.
struct LastItemSplit {
    known: Vec<ReplayEvent>,
    wanted: Vec<ReplayEvent>,
}

/// Asks random users of `file` for their last item. `say` receives progress messages.
///
/// # Errors
/// [`EvalError`] if a file can't be read or has no times, or if the cluster fails.
pub fn judge_last_items(
    file: &Path,
    args: &EvalArgs,
    mut say: impl FnMut(&str),
) -> Result<ReplayReport, EvalError> {
    let history = ReplayHistory::read(file, args.items.as_deref(), EventChoice::All, &mut say)?
        .ending_at(choose_end_ms())?;
    let split = split_last_items(&history, args.cases as usize, args.seed);
    let mut baselines = LiveBaselines::new(&history);
    LiveCluster::run_task(&history, args, async |cluster| {
        cluster.add_catalog();
        for event in &split.known {
            baselines.add_event(event);
            cluster.add_event(event);
        }
        say(&cluster.learn().await?);
        let mut tally = ReplayTally::default();
        for event in split.wanted.iter().filter(|event| baselines.is_next_item(event)) {
            let known: Vec<_> = baselines.history_of(event.user).iter().map(|it| it.0).collect();
            let own = cluster.find_place(RequestKind::User, event, &known).await?;
            tally.add_case(0, RequestKind::User, own, &baselines.find_places(&known, event.item));
        }
        tally.into_report(&history, JUDGED_ITEMS).ok_or(EvalError::NoTestItems)
    })
}

/// Holds back the last event of `cases` users with at least three. The other users lose their last two, since papers train
/// on neither.
#[expect(clippy::indexing_slicing, reason = "users are numbered from 0")]
fn split_last_items(history: &ReplayHistory, cases: usize, seed: u64) -> LastItemSplit {
    let mut later_counts = vec![0; history.user_count];
    for event in &history.events {
        later_counts[event.user as usize] += 1;
    }
    let mut asked: Vec<_> = (0..history.user_count).filter(|at| later_counts[*at] > 2).collect();
    asked.sort_by_key(|user| CounterRng::new(seed).draw_u64(*user as u64));
    asked.truncate(cases);
    asked.sort_unstable();
    let mut split = LastItemSplit { known: Vec::new(), wanted: Vec::new() };
    for event in &history.events {
        let user = event.user as usize;
        later_counts[user] -= 1;
        match (later_counts[user], asked.binary_search(&user).is_ok()) {
            (0, true) => split.wanted.push(*event),
            (0 | 1, false) => {}
            _ => split.known.push(*event),
        }
    }
    split
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_asked_user_keeps_the_item_before_the_last() {
        let events = (0..8).map(|at| ReplayEvent::view(at % 2, at / 2, at.into())).collect();
        let history = ReplayHistory { items: Vec::new(), user_count: 2, events, time_scale: 1.0 };
        let LastItemSplit { known, wanted } = split_last_items(&history, 1, 1);
        let [wanted] = wanted[..] else { panic!("one case") };
        let items_of = |user| -> Vec<_> {
            known.iter().filter(|event| event.user == user).map(|event| event.item).collect()
        };
        assert_eq!(wanted.item, 3);
        assert_eq!([items_of(wanted.user), items_of(1 - wanted.user)], [vec![0, 1, 2], vec![0, 1]]);
    }
}
