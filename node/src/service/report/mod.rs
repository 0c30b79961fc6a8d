//! The report of one domain: it adds the cells of all groups, applies the floor, and sums what is left.

mod census;
mod consent_answers;
mod counting;
mod days;
mod experiments;
pub(super) mod exposure;
mod made_up;
mod steering;

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::report::{RevenueTally, Tally, TallyKind};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_ranking::recommend::QualityTest;
use bailiwick_node_users::read::{read_revenue, read_tallies};
use bailiwick_node_users::{StoredTally, TallyPeriod};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{QualityResult, RowHits};
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::v1;
use bailiwick_proto::v1::reports_server::Reports;
use tonic::{Request, Response};

pub(crate) use self::census::ResultMeter;
pub(super) use self::census::{MeasuredResult, name_counted_place};
pub(crate) use self::consent_answers::ConsentAnswers;
pub(crate) use self::counting::UnsentCounts;
use self::days::DaySums;
use self::experiments::{RunningTest, StoredTests, report_experiments};
pub(crate) use self::steering::TrafficAllocation;
use self::steering::list_row_arms;
use super::grpc::RpcResult;
use super::recommend::label::shorten_row_name;
use super::{EventService, UserShard};
use crate::service::grpc_service::grpc_service;

const DAYS_DEFAULT: u32 = 30;

/// The stored revenue of all days and groups.
type StoredRevenue = [(ListLabel, RevenueTally)];

/// The days, the floor and the row of one report.
struct ReportTerms<'a> {
    first: u32,
    today: u32,
    k_min: u32,
    only_row: Option<&'a str>,
}

pub(super) fn format_day(day: u32) -> String {
    bailiwick_core::ids::UnixMillis(i64::from(day) * DAY_MS)
        .utc_date()
        .unwrap_or_default()
        .to_string()
}

fn tally_to_line(tally: &Tally) -> v1::ReportLine {
    v1::ReportLine {
        lists: tally.sum_kind(TallyKind::List),
        impressions: tally.sum_kind(TallyKind::Impression),
        clicks: tally.sum_kind(TallyKind::Click),
        purchases: tally.sum_kind(TallyKind::Purchase),
        plays: tally.sum_kind(TallyKind::Play),
        finished: tally.sum_kind(TallyKind::Finished),
        dislikes: tally.sum_kind(TallyKind::Dislike),
        revenue: tally
            .revenue
            .iter()
            .map(|(currency, revenue)| (currency.clone(), revenue.sum_amounts()))
            .collect(),
        ..v1::ReportLine::default()
    }
}

/// Returns the answers of a row or an arm that has asked, once `k_min` people have answered.
fn tally_to_satisfaction(tally: &Tally, k_min: u32) -> Option<v1::Satisfaction> {
    let asked = tally.sum_kind(TallyKind::Asked);
    let is_released = tally.respondents.count_people() >= k_min.max(1);
    let answers = is_released.then(|| tally.sum_kind(TallyKind::Answer));
    let useful = answers.map(|answers| tally.sum_kind(TallyKind::Useful) as f64 / answers as f64);
    (asked > 0).then_some(v1::Satisfaction { asked, answers, useful })
}

grpc_service!(
    /// Answers `/v1/report`.
    impl Reports for EventService {
        async fn get(&self, request: Request<v1::GetReportRequest>) -> RpcResult<v1::Report> {
            let (_, request) = self.context.accept(request)?;
            request.check()?;
            Ok(Response::new(self.build_report(&request).await?))
        }
    }
);

impl EventService {
    async fn build_report(&self, request: &v1::GetReportRequest) -> Result<v1::Report, Failure> {
        let context = &self.context;
        let now = self.context.now();
        self.flush_counts().await;
        self.flush_exposure(&self.unsent_counts.exposure.reported).await;
        let shards = self.users.shards.list_confirmed(context.time_limits.write_timeout).await?;
        // Without a lease the packs' own floors are not known.
        context.require_policy_lease()?;
        let k_min = context.policy.find_floors(now).k_min;
        let today = u32::try_from(now.0 / DAY_MS).unwrap_or_default();
        let first = (today + 1).saturating_sub(request.days.unwrap_or(DAYS_DEFAULT)).max(1);
        let only_row = request.row.as_deref().filter(|row| !row.is_empty()).map(shorten_row_name);
        let terms = ReportTerms { first, today, k_min, only_row };
        let report = if request.made_up() {
            made_up::simulate_shop(&terms).0
        } else {
            self.sum_cells(&shards, &terms).await?
        };
        let domain = context.domain().to_string();
        let from = format_day(first);
        let until = format_day(today);
        Ok(v1::Report { domain, from, until, k_min, ..report })
    }

    async fn sum_cells(
        &self,
        shards: &[UserShard],
        terms: &ReportTerms<'_>,
    ) -> Result<v1::Report, Failure> {
        let mut sums = DaySums::new(terms);
        let mut revenue = Vec::new();
        for shard in shards {
            revenue.extend(shard.group.scan(|rows| async move { Ok(read_revenue(&rows)?) }).await?);
        }
        for day in terms.first..=terms.today {
            sums.add_day(day, read_cells(shards, TallyPeriod::Day(day)).await?, &revenue);
            tokio::task::yield_now().await;
        }

        let cells = read_cells(shards, TallyPeriod::Experiment).await?;
        let running = RunningTest::list_all(&self.catalog.view());
        let mut states = BTreeMap::new();
        let counted = cells.iter().filter(|(_, own)| own.tally.weighted.is_some());
        let ids = running.keys().map(|(_, id)| *id).chain(counted.map(|(it, _)| it.experiment));
        for id in ids.collect::<BTreeSet<_>>() {
            states.insert(id, self.read_test_state(id).await?);
        }
        let stored = StoredTests { cells, revenue: &revenue, states };
        let experiments = report_experiments(stored, &running, terms);

        let result = self.catalog.view().served_lists().and_then(|it| it.stamp.quality.clone());
        let quality = Some(report_quality(result.unwrap_or_default(), terms.k_min));
        let mut report = v1::Report { experiments, quality, ..sums.into_report() };
        self.add_misplaced_attention(&mut report, terms.k_min).await?;
        Ok(report)
    }

    /// Adds the misplaced share to each row, and to the arms of running tests.
    async fn add_misplaced_attention(
        &self,
        report: &mut v1::Report,
        k_min: u32,
    ) -> Result<(), Failure> {
        for line in report.rows.iter_mut().filter(|line| line.purpose.is_none()) {
            line.misplaced_attention =
                self.measure_misplaced(&self.find_row_arms(line.row()), k_min).await?;
        }
        for test in report.experiments.iter_mut().filter(|test| test.is_running) {
            let Some(result) = &mut test.result else { continue };
            for arm in self.find_row_arms(&test.row) {
                let line = if arm.is_control { &mut result.control } else { &mut result.main };
                line.get_or_insert_default().misplaced_attention =
                    self.measure_misplaced(&[arm], k_min).await?;
            }
        }
        Ok(())
    }

    /// Returns the arms of the row that the report calls `name`.
    fn find_row_arms(&self, name: &str) -> Vec<exposure::RowArm> {
        let catalog = self.catalog.view();
        let row = catalog.named_rows().iter().find(|(own, _)| shorten_row_name(own) == name);
        list_row_arms(name, row.map(|(_, row)| row)).into_iter().map(|(arm, _)| arm).collect()
    }
}

/// Applies the floor again, since the law may have raised it after the test.
fn report_quality(result: QualityResult, k_min: u32) -> v1::QualityReport {
    let orders_min = QualityTest::find_orders_min(k_min);
    let to_row = |RowHits { row, orders, hits, best_seller_hits }| v1::RowQuality {
        row,
        orders,
        hits,
        best_seller_hits,
    };
    let rows: Vec<_> =
        result.rows.into_iter().filter(|row| row.orders >= orders_min).map(to_row).collect();
    let since =
        u32::try_from(result.cut_ms / DAY_MS).ok().filter(|_| !rows.is_empty()).map(format_day);
    v1::QualityReport {
        limit: QualityTest::LIST_ITEMS,
        orders_min,
        since,
        rows,
        is_of_plays: result.is_of_plays,
    }
}

async fn read_cells(
    shards: &[UserShard],
    period: TallyPeriod,
) -> Result<Vec<(ListLabel, StoredTally)>, Failure> {
    let mut cells = Vec::new();
    for shard in shards {
        cells.extend(
            shard.group.scan(|rows| async move { Ok(read_tallies(&rows, period)?) }).await?,
        );
    }
    Ok(cells)
}
