//! The report of one domain: it adds the cells of all groups, applies the floor, and sums what is left.

mod census;
mod counting;
mod days;
mod experiments;
mod made_up;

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

pub(crate) use self::census::ListMeter;
pub(super) use self::census::{MeasuredList, name_counted_place};
pub(crate) use self::counting::UnsentCounts;
use self::days::DaySums;
use self::experiments::report_experiments;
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
        revenue: tally
            .revenue
            .iter()
            .map(|(currency, revenue)| (currency.clone(), revenue.sum_amounts()))
            .collect(),
        ..v1::ReportLine::default()
    }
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
        let arms = read_cells(shards, TallyPeriod::Experiment).await?;
        let catalog = self.item_catalog.view();
        let running = catalog.named_rows().iter().filter_map(|(name, row)| {
            let experiment = row.experiment.as_ref()?;
            let name = (shorten_row_name(name).to_owned(), experiment.id);
            Some((name, [row.kind, experiment.control.kind]))
        });
        let experiments = report_experiments(arms, &revenue, &running.collect(), terms);
        let result = catalog.served_lists().and_then(|lists| lists.stamp.quality.clone());
        let quality = Some(report_quality(result.unwrap_or_default(), terms.k_min));
        Ok(v1::Report { experiments, quality, ..sums.into_report() })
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
