//! The regulator's report on one domain, and the alerts that follow from it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::report::{CensusCell, CensusPeriod, day_to_month, release_cells};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::read::{RecordReader, read_census};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{CaseRecord, CensusLabel};
use bailiwick_proto::{v1, validate};
use prost::Message as _;

use super::AuditService;
use super::figures::ReleasedCells;
use super::requests::{cases_to_requests, count_cases};
use crate::service::desk::CaseKind;
use crate::service::report::{format_day, name_counted_place};
use crate::service::user_controls::time_to_rfc3339;

const DAYS_DEFAULT: u32 = 30;
/// No cell is kept longer.
const DAYS_MAX: u32 = 3700;
/// A day is closed this long after its end. All nodes have handed their counts in by then.
const CLOSING_MS: i64 = 120_000;
/// The alerts rest on this many closed days. If those are too thin, they rest on the last month.
const ALERT_DAYS: u32 = 7;
const ALERT_INTERVAL: Duration = Duration::from_secs(600);
/// An open case is late once this share of its time is left.
const LEFT_SHARE_DIVISOR: i64 = 6;

/// The days and the place that a report is about.
struct ReportScope {
    days: RangeInclusive<u32>,
    place: Option<Jurisdiction>,
}

impl ReportScope {
    fn has_place(&self, code: &str) -> bool {
        let is_within = |place| code.parse().is_ok_and(|own: Jurisdiction| own.is_within(place));
        self.place.as_ref().is_none_or(is_within)
    }

    fn has_time(&self, at_ms: i64) -> bool {
        u32::try_from(at_ms / DAY_MS).is_ok_and(|day| self.days.contains(&day))
    }

    fn has_written_time(&self, at: &str) -> bool {
        at.parse().is_ok_and(|at: jiff::Timestamp| self.has_time(at.as_millisecond()))
    }
}

/// Returns the cells of these days that rest on `k_min` people, by period and encoded label.
fn release_census(
    reader: &RecordReader,
    days: &RangeInclusive<u32>,
    last_closed_day: u32,
    k_min: u32,
) -> Result<BTreeMap<(CensusPeriod, Vec<u8>), CensusCell>, Failure> {
    let mut cells = Vec::new();
    for day in last_closed_day.saturating_sub(DAYS_MAX).max(*days.start())..=*days.end() {
        for (label, cell) in read_census(reader, day)? {
            cells.push((day, CensusLabel { day: 0, ..label }.encode_to_vec(), cell));
        }
    }
    Ok(release_cells(cells, days, k_min))
}

impl AuditService {
    pub(super) fn count_days(&self, before_ms: i64) -> u32 {
        u32::try_from((self.context.now().0 - before_ms) / DAY_MS).unwrap_or_default()
    }

    pub(super) async fn build_report(
        &self,
        request: &v1::AuditReportRequest,
    ) -> Result<v1::AuditReport, Failure> {
        let (first, last) = validate::parse_period(request.from(), request.to())?.into_inner();
        let last = if last == u32::MAX { self.count_days(0).max(first) } else { last };
        let first =
            if request.from().is_empty() { (last + 1).saturating_sub(DAYS_DEFAULT) } else { first };
        let place = Some(request.place()).filter(|place| !place.is_empty());
        let place = place.map(|place| validate::parse_place("place", place)).transpose()?;
        let scope = ReportScope { days: first..=last, place: place.map(|it| self.widen_place(it)) };
        let figures = self.sum_census(&scope).await?;
        let now = self.context.now();
        let mut cases = cases_to_requests(self.users.read_all_cases().await?);
        cases.retain(|it| scope.has_place(&it.place) && scope.has_time(it.received_ms));
        let kinds = [
            CaseKind::Access,
            CaseKind::Erasure,
            CaseKind::Complaint,
            CaseKind::Objection,
            CaseKind::Withdrawal,
            CaseKind::Correction,
        ];
        let shop = self.parts.users.shards.read_shop().await?;
        let is_silent = |node: &&_| {
            **node != self.context.identity.node_id() && !self.parts.mesh.is_connected(node)
        };
        let mut report = v1::AuditReport {
            domain: self.context.domain().to_string(),
            place: scope.place.as_ref().map(|place| place.to_canonical().to_string()),
            from: format_day(first),
            to: format_day(last),
            made_at: time_to_rfc3339(now).unwrap_or_default(),
            company: Some(shop.name.clone()).filter(|name| !name.is_empty()),
            contact: shop.contact.clone(),
            requests: kinds.map(|kind| count_cases(kind, &cases, now.0)).into(),
            counterfactuals: self.compare_histories(figures.k_min).await?,
            residents: self.list_residents(),
            holdings: self.list_holdings(),
            flows: self.list_flows(),
            silent_nodes: self
                .list_nodes()
                .iter()
                .filter(is_silent)
                .map(|node| node.name.to_string())
                .collect(),
            ..figures
        };
        let touches =
            |code: &str| scope.has_place(code) || self.is_ancestor(code, scope.place.as_ref());
        report.residents.retain(|home| {
            scope.has_place(&home.place) || self.is_pack_of(&home.place, scope.place.as_ref())
        });
        self.add_law(&scope, &mut report);
        report.suspensions.retain(|it| it.place.as_deref().is_none_or(touches));
        report.changes.retain(|it| touches(&it.pack));
        Ok(report)
    }

    /// A place that is counted under a larger one would show false zeros. So the report is about that one, and says so.
    fn widen_place(&self, place: Jurisdiction) -> Jurisdiction {
        let law = self.context.resolve_policy(&place, &place);
        let counted =
            law.packs.first().and_then(|pack| name_counted_place(pack, &place).parse().ok());
        counted.filter(|counted| place.is_within(counted)).unwrap_or(place)
    }

    fn is_ancestor(&self, code: &str, place: Option<&Jurisdiction>) -> bool {
        code.parse().is_ok_and(|whole| place.is_some_and(|place| place.is_within(&whole)))
    }

    /// A place without a pack of its own lives under another's.
    fn is_pack_of(&self, code: &str, place: Option<&Jurisdiction>) -> bool {
        let law = place.map(|place| self.context.resolve_policy(place, place));
        law.is_some_and(|law| law.packs.first().is_some_and(|pack| pack.pack.to_string() == code))
    }

    /// Adds the domain's statements, changes and suspensions of the period, and earlier suspensions that held in it.
    fn add_law(&self, scope: &ReportScope, report: &mut v1::AuditReport) {
        let ledger = self.context.policy.read_ledger();
        let domain = self.context.domain().as_str();
        let first_page = Some(ledger.report_log(0));
        let pages =
            std::iter::successors(first_page, |page| Some(ledger.report_log(page.next?.into())));
        report.law = pages.flat_map(|page| page.entries).collect();
        report.law.retain(|entry| entry.domain == domain && scope.has_written_time(&entry.at));
        let founded = ledger.find_founding(self.context.domain());
        report.first_day = founded.and_then(UnixMillis::utc_date).map(|day| day.to_string());
        report.changes = ledger.report_changes(self.context.domain());
        report.changes.retain(|change| scope.has_written_time(&change.at));
        report.suspensions = ledger.report_suspensions();
        report.suspensions.retain(|it| {
            let at = it.by.as_ref().map_or("", |step| &step.at);
            let first_ms = i64::from(*scope.days.start()) * DAY_MS;
            let held = ledger.find_lifting(&it.id).is_none_or(|lifted| lifted.0 >= first_ms);
            it.domain == domain && (scope.has_written_time(at) || held && at < report.to.as_str())
        });
    }

    /// Returns the figures about users, from the closed days of the scope.
    async fn sum_census(&self, scope: &ReportScope) -> Result<v1::AuditReport, Failure> {
        let context = &self.context;
        let shard = self.parts.users.shards.first();
        self.users.events.flush_counts().await;
        shard.group.read_barrier(context.time_limits.write_timeout).await?;
        // Without a lease the packs' own floors are not known.
        context.require_policy_lease()?;
        let k_min = context.policy.find_floors(context.now()).k_min;
        let last = self.count_days(CLOSING_MS).saturating_sub(1);
        let days = *scope.days.start()..=last.min(*scope.days.end());
        let scan = shard.group.scan(|reader| {
            let days = days.clone();
            self.scans.try_scan(move || release_census(&reader, &days, last, k_min))
        });
        let released = scan.await?.into_iter();
        let released = released.filter_map(|((period, name), cell)| {
            let label = CensusLabel::decode(name.as_slice()).ok()?;
            scope.has_place(&label.place).then_some((period, label, cell))
        });
        let items = self.parts.catalog.view().len();
        let bounds = &self.recommendations.ranking.bounds;
        Ok(v1::AuditReport { k_min, ..ReleasedCells(released.collect()).to_report(items, bounds) })
    }

    /// Raises the alerts, again and again.
    pub(crate) async fn watch_bounds(self: Arc<Self>) {
        loop {
            tokio::time::sleep(ALERT_INTERVAL).await;
            if let Err(failure) = self.raise_alerts().await {
                tracing::debug!(%failure, "the alerts of the report stay as they were");
            }
        }
    }

    /// Tells operators of figures outside their bounds, and of cases that near their deadline. One node does it for all.
    ///
    /// # Errors
    /// A [`Failure`] if the domain's rows or packs are not confirmed.
    pub async fn raise_alerts(&self) -> Result<(), Failure> {
        let mut alerts = Vec::new();
        let mut late = 0;
        let machine = &self.parts.machine;
        if self.parts.users.shards.first().group.is_leader() {
            let today = self.count_days(0);
            let now_ms = self.context.now().0;
            let last_month = day_to_month(day_to_month(today).start().saturating_sub(1));
            for days in [today.saturating_sub(ALERT_DAYS)..=today, last_month] {
                let figures = self.sum_census(&ReportScope { days, place: None }).await?;
                if !figures.periods.is_empty() {
                    alerts = figures.alerts;
                    break;
                }
            }
            let is_late = |case: &CaseRecord| {
                case.answered_ms.is_none()
                    && case.due_ms - now_ms < (case.due_ms - case.received_ms) / LEFT_SHARE_DIVISOR
            };
            late = self.users.read_all_cases().await?.iter().filter(|it| is_late(&it.row)).count();
        }
        machine.audit.value_alerts.store(alerts.len() as u64, Ordering::Relaxed);
        machine.audit.late_cases.store(late as u64, Ordering::Relaxed);
        // Warnings need no token, so they have no figures.
        let message =
            "figures of public value have left their bounds: run `bailiwick audit report`";
        machine.report("public value", (!alerts.is_empty()).then(|| message.to_owned()));
        let message = format!(
            "{late} requests near or pass their legal deadline: answer them in the console"
        );
        machine.report("requests", (late > 0).then_some(message));
        Ok(())
    }
}
