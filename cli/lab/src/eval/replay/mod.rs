//! The replay of a history in time. A cluster meets the events as they came, and is asked for some of them first.
//!
//! An item enters the catalog with its first event, and the cluster learns a model every day. The baselines know every
//! earlier event. The cluster knows the user's own at once, and those of others after at most half an hour.

mod baselines;
mod fading_site;
mod history;
mod last_items;
mod live_cluster;
mod orders;
mod report;

pub use last_items::judge_last_items;
pub use orders::{OrdersReport, judge_orders};
pub use report::ReplayReport;

use std::path::Path;

use bailiwick_core::time::DAY_MS;

use self::baselines::LiveBaselines;
use self::fading_site::SiteSize;
use self::history::{EventChoice, ReplayEvent, ReplayHistory};
use self::live_cluster::LiveCluster;
use self::report::ReplayTally;
use super::{EvalArgs, EvalError, SLATE_LEN};

/// The times a day at which the cluster gets the events of all users.
const STEPS_PER_DAY: i64 = 48;
/// A pause of this length ends a visit.
const VISIT_PAUSE_MS: i64 = 30 * 60 * 1000;
/// The most items of a visit that are sent as the session.
const SESSION_ITEMS_MAX: usize = 5;

/// The way in which the next item is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RequestKind {
    /// With the user's token.
    User,
    /// Without a token, with the last items of the visit.
    Session,
    /// Without a token, with the last item in view.
    InView,
}

/// Replays the events of `file`. `say` receives progress messages.
///
/// # Errors
/// [`EvalError`] if a file can't be read or has no times, or if the cluster fails.
pub fn replay_history(
    file: &Path,
    args: &EvalArgs,
    mut say: impl FnMut(&str),
) -> Result<ReplayReport, EvalError> {
    let history = match file.to_str() {
        Some("fading") => fading_site::make_history(SiteSize::USUAL, args.seed),
        Some("small") => fading_site::make_history(SiteSize::SMALL, args.seed),
        _ => ReplayHistory::read(file, args.items.as_deref(), EventChoice::All, &mut say)?,
    };
    let history = history.shuffle_ties().ending_at(choose_end_ms())?;
    LiveCluster::run_task(&history, args, async |cluster| {
        replay_days(&history, cluster, args, &mut say).await
    })
}

/// Returns the time of the last event that a cluster gets: a minute ago.
fn choose_end_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond() - 60_000
}

async fn replay_days(
    history: &ReplayHistory,
    cluster: &mut LiveCluster<'_>,
    args: &EvalArgs,
    say: &mut impl FnMut(&str),
) -> Result<ReplayReport, EvalError> {
    let mut baselines = LiveBaselines::new(history);
    let mut tally = ReplayTally::default();
    // A short history is judged on its second half, in as many shorter days.
    let (first, last) = history.span();
    let day_ms = DAY_MS.min((last - first) / 2 / i64::from(args.days)).max(1);
    let start = last + 1 - day_ms * i64::from(args.days);
    for event in history.events_between(i64::MIN, start) {
        baselines.add_event(event);
        cluster.add_event(event);
    }
    for day in 0..args.days {
        say(&cluster.learn().await?);
        let begin = start + day_ms * i64::from(day);
        let events = history.events_between(begin, begin + day_ms);
        let every = events.len().div_ceil(args.cases as usize).max(1);
        let mut step = 0;
        for (place, event) in events.iter().enumerate() {
            let own_step = (event.at - begin) * STEPS_PER_DAY / day_ms;
            if std::mem::replace(&mut step, own_step) != own_step {
                cluster.catch_up().await?;
            }
            if place.is_multiple_of(every) && baselines.is_next_item(event) {
                for (kind, known) in
                    list_requests(baselines.history_of(event.user), event, history.time_scale)
                {
                    let own = cluster.find_place(kind, event, &known).await?;
                    tally.add_case(day, kind, own, &baselines.find_places(&known, event.item));
                }
            }
            baselines.add_event(event);
            cluster.add_event(event);
        }
        say(&format!("day {} of {}: {} events", day + 1, args.days, events.len()));
    }
    tally.into_report(history, SLATE_LEN).ok_or(EvalError::NoTestItems)
}

/// Returns the requests that could come before an event, each with the items that it knows, oldest first.
fn list_requests(
    taken: &[(u32, i64)],
    event: &ReplayEvent,
    time_scale: f64,
) -> Vec<(RequestKind, Vec<u32>)> {
    let last = |count: usize| {
        taken.iter().skip(taken.len() - count).map(|(item, _)| *item).collect::<Vec<_>>()
    };
    let mut later = event.at;
    let is_in_visit = |(_, at): &&(u32, i64)| {
        (std::mem::replace(&mut later, *at) - at) as f64 <= VISIT_PAUSE_MS as f64 * time_scale
    };
    let visit = taken.iter().rev().take(SESSION_ITEMS_MAX).take_while(is_in_visit).count();
    let mut requests = vec![(RequestKind::User, last(taken.len()))];
    if visit > 0 {
        requests.extend([(RequestKind::Session, last(visit)), (RequestKind::InView, last(1))]);
    }
    requests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_ends_at_a_pause_of_half_an_hour() {
        let taken = [(1, 0), (2, 2 * VISIT_PAUSE_MS), (3, 3 * VISIT_PAUSE_MS)];
        let known = |at| {
            let requests = list_requests(&taken, &ReplayEvent::view(0, 4, at), 1.0);
            requests.into_iter().map(|(_, items)| items).collect::<Vec<_>>()
        };
        assert_eq!(known(4 * VISIT_PAUSE_MS), [vec![1, 2, 3], vec![2, 3], vec![3]]);
        assert_eq!(known(4 * VISIT_PAUSE_MS + 1), [vec![1, 2, 3]]);
    }
}
