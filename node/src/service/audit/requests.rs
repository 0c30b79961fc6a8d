//! The desk's requests in the regulator's report. They are counted exactly, since a floor would hide late answers.

use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::read::StoredCase;
use bailiwick_proto::store::CaseRecord;
use bailiwick_proto::v1;

use super::figures::round_figure;
use crate::service::desk::CaseKind;

/// Keeps one case for each request: staff may act on it several times. The first answer counts.
pub(super) fn cases_to_requests(mut cases: Vec<StoredCase>) -> Vec<CaseRecord> {
    // Release 0.4 has recorded each miss as an answered request. One that staff have closed has their reason.
    cases.retain(|StoredCase { row, .. }| row.found || row.remarks.is_some());
    let name_request = |StoredCase { user, id, row }: &StoredCase| {
        let complaint = (row.kind == CaseKind::Complaint.as_str()).then_some(*id);
        let user = complaint.is_none().then_some(*user.as_bytes());
        (user, row.kind.clone(), row.received_ms / DAY_MS, complaint)
    };
    cases.sort_by_cached_key(|case| (name_request(case), case.row.answered_ms.unwrap_or(i64::MAX)));
    cases.dedup_by_key(|case| name_request(case));
    cases.into_iter().map(|case| case.row).collect()
}

pub(super) fn count_cases(kind: CaseKind, cases: &[CaseRecord], now_ms: i64) -> v1::CaseFigures {
    let cases: Vec<_> = cases.iter().filter(|case| case.kind == kind.as_str()).collect();
    let times = cases.iter().filter_map(|case| Some(case.answered_ms? - case.received_ms));
    let mut times: Vec<_> = times.collect();
    times.sort_unstable();
    let to_days = |ms: &i64| round_figure(*ms as f64 / DAY_MS as f64);
    let late = cases.iter().filter(|case| case.answered_ms.unwrap_or(now_ms) > case.due_ms);
    v1::CaseFigures {
        kind: kind.as_str().to_owned(),
        received: cases.len() as u32,
        answered: times.len() as u32,
        late: late.count() as u32,
        days_median: times.get(times.len() / 2).map(to_days),
        days_max: times.last().map(to_days),
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_node_users::crypto::UserKey;

    use super::*;

    #[test]
    fn one_overdue_request_shows_and_a_miss_is_no_erasure() {
        let overdue = CaseRecord { kind: "erasure".into(), found: true, ..CaseRecord::default() };
        let miss = CaseRecord { found: false, answered_ms: Some(0), ..overdue.clone() };
        let cases = (0..).zip([overdue, miss]).map(|(number, row)| StoredCase {
            user: UserKey::from_bytes([number; 32]),
            id: [number; 16],
            row,
        });
        let figures = count_cases(CaseKind::Erasure, &cases_to_requests(cases.collect()), DAY_MS);
        assert_eq!([figures.received, figures.answered, figures.late], [1, 0, 1]);
    }
}
