//! The desk's requests in the regulator's report, and the floor under them.
//!
//! A cell of requests still changes after its day: staff answer a request, or enter one that arrived earlier. So a cell
//! counts only in whole groups of `k_min` people. Then any two numbers differ by whole groups, also across reports.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::report::{CensusPeriod, day_to_month};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::read::StoredCase;
use bailiwick_proto::store::CaseRow;
use bailiwick_proto::v1;

use crate::service::desk::CaseKind;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RequestCell<'a> {
    period: CensusPeriod,
    place: &'a str,
    is_answered: bool,
    is_late: bool,
}

impl<'a> RequestCell<'a> {
    /// Returns `None` for a request that arrived outside `days`. A month is one cell if `days` has all of it.
    fn from_case(row: &'a CaseRow, days: &RangeInclusive<u32>, now: UnixMillis) -> Option<Self> {
        let day = u32::try_from(row.received_ms / DAY_MS).ok().filter(|day| days.contains(day))?;
        let month = day_to_month(day);
        let has_month = days.contains(month.start()) && days.contains(month.end());
        Some(Self {
            period: if has_month {
                CensusPeriod::Month(*month.start())
            } else {
                CensusPeriod::Day(day)
            },
            place: &row.place,
            is_answered: row.answered_ms.is_some(),
            is_late: row.answered_ms.unwrap_or(now.0) > row.due_ms,
        })
    }
}

/// Keeps one case for each request: staff may act on it several times. The first answer counts.
fn keep_requests(cases: &mut Vec<StoredCase>) {
    // Release 0.4 has recorded each miss as an answered request. One that staff have closed has their reason.
    cases.retain(|StoredCase { row, .. }| row.found || row.remarks.is_some());
    let name_request = |StoredCase { user, id, row }: &StoredCase| {
        let complaint = (row.kind == CaseKind::Complaint.as_str()).then_some(*id);
        let user = complaint.is_none().then_some(*user.as_bytes());
        (user, row.kind.clone(), row.received_ms / DAY_MS, complaint)
    };
    cases.sort_by_cached_key(|case| (name_request(case), case.row.answered_ms.unwrap_or(i64::MAX)));
    cases.dedup_by_key(|case| name_request(case));
}

/// Adds up the whole groups of `cells`, which hold each person's time to an answer.
fn sum_groups(
    kind: CaseKind,
    cells: BTreeMap<RequestCell<'_>, Vec<i64>>,
    k_min: u32,
) -> v1::CaseFigures {
    let mut figures = v1::CaseFigures { kind: kind.as_str().to_owned(), ..Default::default() };
    let mut means_ms = Vec::new();
    for (cell, mut times_ms) in cells {
        times_ms.sort_unstable();
        // The rest that fills no group has the fastest answers, so the times flatter no shop.
        for group in times_ms.rchunks_exact(k_min as usize) {
            figures.received += k_min;
            if cell.is_late {
                figures.late += k_min;
            }
            if cell.is_answered {
                figures.answered += k_min;
                means_ms.push(group.iter().sum::<i64>() / i64::from(k_min));
            }
        }
    }
    means_ms.sort_unstable();
    let to_days = |ms: &i64| (*ms as f64 / DAY_MS as f64).round();
    figures.days_median = means_ms.get(means_ms.len() / 2).map(to_days);
    figures.days_max = means_ms.last().map(to_days);
    figures
}

/// Returns the figures of each kind, for the requests that arrived on `days`.
pub(super) fn count_requests(
    mut cases: Vec<StoredCase>,
    days: &RangeInclusive<u32>,
    k_min: u32,
    now: UnixMillis,
) -> Vec<v1::CaseFigures> {
    keep_requests(&mut cases);
    let count_kind = |kind: CaseKind| {
        let mut cells = BTreeMap::<_, Vec<i64>>::new();
        let mut people = BTreeSet::new();
        for StoredCase { user, row, .. } in cases.iter().filter(|it| it.row.kind == kind.as_str()) {
            if let Some(cell) = RequestCell::from_case(row, days, now)
                && people.insert((cell, user))
            {
                cells
                    .entry(cell)
                    .or_default()
                    .push(row.answered_ms.unwrap_or(now.0) - row.received_ms);
            }
        }
        sum_groups(kind, cells, k_min.max(1))
    };
    [CaseKind::Access, CaseKind::Erasure, CaseKind::Complaint].map(count_kind).into()
}

#[cfg(test)]
mod tests {
    use bailiwick_node_users::crypto::UserKey;

    use super::*;

    /// Returns a request of January 1970 that was answered after two days.
    fn build_case(person: u8, day: u8) -> StoredCase {
        let received_ms = i64::from(day) * DAY_MS;
        let row = CaseRow {
            kind: "erasure".into(),
            place: "EU-DE".into(),
            received_ms,
            due_ms: received_ms + 30 * DAY_MS,
            answered_ms: Some(received_ms + 2 * DAY_MS),
            found: true,
            ..CaseRow::default()
        };
        StoredCase { user: UserKey::from_bytes([person; 32]), id: [day; 16], row }
    }

    fn count_erasures(cases: &[StoredCase], days: RangeInclusive<u32>) -> v1::CaseFigures {
        count_requests(cases.to_vec(), &days, 20, UnixMillis(100 * DAY_MS)).remove(1)
    }

    #[test]
    fn one_more_person_changes_no_figure_whatever_their_day_place_or_outcome() {
        let crowd = Vec::from_iter((0..25).map(|person| build_case(person, 3)));
        let figures = count_erasures(&crowd, 0..=9);
        assert_eq!([figures.received, figures.answered, figures.late], [20, 20, 0]);
        assert_eq!(figures.days_max, Some(2.0));
        let changes: [fn(&mut CaseRow); 5] = [
            |_| (),
            |row| row.received_ms += DAY_MS,
            |row| row.place = "EU-AT".into(),
            |row| row.answered_ms = None,
            |row| row.answered_ms = Some(90 * DAY_MS),
        ];
        for change in changes {
            let mut cases = crowd.clone();
            cases.push(build_case(99, 3));
            change(&mut cases[25].row);
            assert_eq!(count_erasures(&cases, 0..=9), figures);
            assert_eq!(count_erasures(&cases[25..], 0..=9), count_erasures(&[], 0..=9));
        }
    }

    #[test]
    fn thin_days_join_in_their_whole_month_and_one_person_is_no_group() {
        let daily = Vec::from_iter((0..31).map(|day| build_case(day, day)));
        assert_eq!(count_erasures(&daily, 0..=30).received, 20);
        assert_eq!(count_erasures(&daily, 0..=29).received, 0);
        let repeated = Vec::from_iter((0..31).map(|day| build_case(1, day)));
        assert_eq!(count_erasures(&repeated, 0..=30).received, 0);
    }

    #[test]
    fn an_overdue_group_shows_and_a_miss_is_no_erasure() {
        let mut cases = Vec::from_iter((0..40).map(|person| build_case(person, 3)));
        cases[..20].iter_mut().for_each(|case| case.row.answered_ms = None);
        cases[20..].iter_mut().for_each(|case| case.row.found = false);
        let figures = count_erasures(&cases, 3..=3);
        assert_eq!([figures.received, figures.answered, figures.late], [20, 0, 20]);
    }
}
