//! The figures of a shop's rows.

use std::fmt;

use bailiwick_core::time::DAY_MS;
use serde::Serialize;

use super::ROW_LEN;
use super::baselines::{BaselineKind, OrderBaselines};
use super::split::{OrderCase, OrderSplit};
use crate::eval::replay::report::PRODUCT;
use crate::eval::report::metrics::{mean, ndcg_at};

/// The figures of all rows that have enough cases.
#[derive(Debug, Serialize)]
pub struct OrdersReport {
    known_orders: usize,
    held_back_orders: usize,
    held_back_days: f64,
    rows: Vec<RowFigures>,
}

/// The figures of one row. A ratio is to the best baseline in its measure, if any baseline has a hit.
#[derive(Debug, Serialize)]
pub(super) struct RowFigures {
    row: &'static str,
    cases: usize,
    /// The figures of the product, and then of each baseline.
    recommenders: Vec<SlateFigures>,
    hit_rate_ratio: Option<f64>,
    ndcg_ratio: Option<f64>,
}

#[derive(Debug, Serialize)]
struct SlateFigures {
    name: &'static str,
    hit_rate: f64,
    ndcg: f64,
}

impl SlateFigures {
    fn new(name: &'static str, cases: &[OrderCase], slates: Vec<Vec<u32>>) -> Self {
        let ndcgs =
            cases.iter().zip(slates).map(|(case, slate)| ndcg_at(ROW_LEN, &slate, &case.wanted));
        let ndcgs: Vec<_> = ndcgs.collect();
        let hit_rate = mean(ndcgs.iter().map(|ndcg| f64::from(*ndcg > 0.0)));
        Self { name, hit_rate, ndcg: mean(ndcgs.into_iter()) }
    }
}

impl RowFigures {
    pub(super) fn new(
        row: &'static str,
        cases: &[OrderCase],
        slates: Vec<Vec<u32>>,
        baselines: &OrderBaselines<'_>,
    ) -> Self {
        let own = SlateFigures::new(PRODUCT, cases, slates);
        let others = BaselineKind::ALL.map(|kind| {
            let slates = cases.iter().map(|case| baselines.rank_items(kind, case)).collect();
            SlateFigures::new(kind.as_str(), cases, slates)
        });
        let find_ratio = |measure: fn(&SlateFigures) -> f64| {
            let best = others.iter().map(measure).fold(0.0, f64::max);
            (best > 0.0).then(|| measure(&own) / best)
        };
        let hit_rate_ratio = find_ratio(|figures| figures.hit_rate);
        let ndcg_ratio = find_ratio(|figures| figures.ndcg);
        let recommenders = std::iter::once(own).chain(others).collect();
        Self { row, cases: cases.len(), recommenders, hit_rate_ratio, ndcg_ratio }
    }
}

impl OrdersReport {
    pub(super) fn new(split: &OrderSplit, rows: Vec<RowFigures>) -> Self {
        Self {
            known_orders: split.known.len(),
            held_back_orders: split.held_back.len(),
            held_back_days: split.held_back_ms as f64 / DAY_MS as f64,
            rows,
        }
    }
}

impl fmt::Display for OrdersReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { known_orders, held_back_orders, held_back_days, rows } = self;
        write!(f, "learned from {known_orders} orders, ")?;
        write!(f, "judged on the {held_back_orders} of the last {held_back_days:.1} days")?;
        for RowFigures { row, cases, recommenders, hit_rate_ratio, ndcg_ratio } in rows {
            write!(f, "\n\n{:<38}hit rate  NDCG@{ROW_LEN}", format!("{row}, {cases} cases"))?;
            for SlateFigures { name, hit_rate, ndcg } in recommenders {
                write!(f, "\n  {name:<36}{hit_rate:>8.3}{ndcg:>9.3}")?;
            }
            if let Some((hit_rate, ndcg)) = hit_rate_ratio.zip(*ndcg_ratio) {
                write!(f, "\n  {:<36}{hit_rate:>8.2}{ndcg:>9.2}", "ratio to the best baseline")?;
            }
        }
        Ok(())
    }
}
