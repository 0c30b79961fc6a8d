//! Judges a shop's rows on its own orders. A cluster learns from the earlier orders, and is asked for the later ones.

mod baselines;
mod report;
mod split;
#[cfg(test)]
mod tests;

pub use report::OrdersReport;

use std::path::Path;

use bailiwick_proto::v1;
use futures::{StreamExt as _, TryStreamExt as _};

use self::baselines::OrderBaselines;
use self::report::RowFigures;
use self::split::{OrderCase, OrderSplit, OrderTask};
use super::choose_end_ms;
use super::history::{EventChoice, NO_CUSTOMER, ReplayHistory};
use super::live_cluster::{LiveCluster, fetch_slate};
use crate::eval::{EvalArgs, EvalError};

const ROW_LEN: usize = 10;
/// A row with fewer cases is not judged.
const CASES_MIN: usize = 20;
const CONCURRENT_REQUESTS: usize = 4;

/// One way to ask for a row.
#[derive(Clone, Copy)]
struct JudgedRow {
    label: &'static str,
    row: &'static str,
    task: OrderTask,
    is_for_visitor: bool,
    hides_nothing: bool,
}

const JUDGED_ROWS: [JudgedRow; 7] = [
    JudgedRow::new("together, a visitor", "together", OrderTask::RestOfOrder).for_visitor(),
    JudgedRow::new("together, the customer", "together", OrderTask::RestOfOrder),
    JudgedRow::new("cart, a visitor", "cart", OrderTask::MissingItem).for_visitor(),
    JudgedRow::new("cart, the customer", "cart", OrderTask::MissingItem),
    JudgedRow::new("again", "again", OrderTask::NextOrder),
    JudgedRow::new("for_you, hide: []", "for_you", OrderTask::NextOrder).with_nothing_hidden(),
    JudgedRow::new("for_you, new items", "for_you", OrderTask::NewItems),
];

impl JudgedRow {
    const fn new(label: &'static str, row: &'static str, task: OrderTask) -> Self {
        Self { label, row, task, is_for_visitor: false, hides_nothing: false }
    }

    const fn for_visitor(self) -> Self {
        Self { is_for_visitor: true, ..self }
    }

    const fn with_nothing_hidden(self) -> Self {
        Self { hides_nothing: true, ..self }
    }

    fn build_request(&self, case: &OrderCase) -> v1::RecommendRequest {
        let mut given = case.given.iter().map(u32::to_string);
        let context = match self.task {
            OrderTask::RestOfOrder => {
                Some(v1::RequestContext { item: given.next(), ..Default::default() })
            }
            OrderTask::MissingItem => {
                Some(v1::RequestContext { items: given.collect(), ..Default::default() })
            }
            OrderTask::NextOrder | OrderTask::NewItems => None,
        };
        v1::RecommendRequest {
            row: Some(self.row.into()),
            limit: Some(ROW_LEN as u32),
            context,
            // One empty text stands for the empty list.
            hide: self.hides_nothing.then(String::new).into_iter().collect(),
            ..Default::default()
        }
    }
}

/// Judges the rows of a shop on the orders of `file`. `say` receives progress messages.
///
/// # Errors
/// [`EvalError`] if a file can't be read or has too few orders, or if the cluster fails.
pub fn judge_orders(
    file: &Path,
    args: &EvalArgs,
    mut say: impl FnMut(&str),
) -> Result<OrdersReport, EvalError> {
    let history =
        ReplayHistory::read(file, args.items.as_deref(), EventChoice::Purchases, &mut say)?;
    let split = OrderSplit::new(&history.events, choose_end_ms())?;
    let cases = draw_all_cases(&split, args.seed)?;
    let baselines = OrderBaselines::new(&split, history.items.len());
    LiveCluster::run_task(&history, args, async |cluster| {
        say(&format!("importing {} orders, and learning", split.known.len()));
        cluster.add_catalog();
        for event in split.list_known_events() {
            cluster.add_event(&event);
        }
        say(&cluster.learn().await?);
        let mut rows = Vec::new();
        for (row, mut cases) in JUDGED_ROWS.into_iter().zip(cases) {
            if cases.len() < CASES_MIN {
                say(&format!("{}: left out, with only {} cases", row.label, cases.len()));
                continue;
            }
            cases.truncate(args.cases as usize);
            say(&format!("{}: {} cases", row.label, cases.len()));
            let slates = fetch_slates(cluster, row, &cases).await?;
            rows.push(RowFigures::new(row.label, &cases, slates, &baselines));
        }
        Ok(OrdersReport::new(&split, rows))
    })
}

/// Returns the cases of each of the [`JUDGED_ROWS`], unless no row has enough.
fn draw_all_cases(split: &OrderSplit, seed: u64) -> Result<Vec<Vec<OrderCase>>, EvalError> {
    let all = JUDGED_ROWS.map(|row| {
        let mut cases = split.draw_cases(row.task, seed);
        if row.is_for_visitor {
            for case in &mut cases {
                case.customer = NO_CUSTOMER;
            }
        }
        cases
    });
    let found = all.iter().map(Vec::len).max().unwrap_or_default();
    if found < CASES_MIN {
        return Err(EvalError::TooFewOrders { found, needed: CASES_MIN });
    }
    Ok(all.into())
}

async fn fetch_slates(
    cluster: &LiveCluster<'_>,
    row: JudgedRow,
    cases: &[OrderCase],
) -> Result<Vec<Vec<u32>>, EvalError> {
    let slates = cases.iter().zip(0_u32..).map(|(case, place)| async move {
        // Each visitor is a new user, so that none meets the rate limit.
        let user = if case.customer == NO_CUSTOMER { NO_CUSTOMER - place } else { case.customer };
        fetch_slate(&cluster.sign_in(user)?, &row.build_request(case)).await
    });
    futures::stream::iter(slates).buffered(CONCURRENT_REQUESTS).try_collect().await
}
