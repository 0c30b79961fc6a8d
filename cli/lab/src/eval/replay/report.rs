//! The figures of a replay.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::history::ReplayHistory;
use super::{RequestKind, baselines};

pub(super) const PRODUCT: &str = "Bailiwick";

/// The figures of one recommender.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ReplayFigures {
    /// The recommender. A baseline has the setting with its best hit rate in this replay.
    pub name: &'static str,
    /// The share of the cases whose item was in the slate.
    pub hit_rate: f64,
    /// The NDCG of the slate.
    pub ndcg: f64,
    /// The hit rate of each day that has cases.
    pub daily_hit_rates: Vec<f64>,
}

/// The figures of one kind of request.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct RequestFigures {
    /// `user`, `session` or `in_view`.
    pub request: &'static str,
    /// The number of cases.
    pub cases: usize,
    /// The figures of the product, and then of each baseline.
    pub recommenders: Vec<ReplayFigures>,
}

/// The result of a replay.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ReplayReport {
    /// The number of events in the history.
    pub events: usize,
    /// The number of its items.
    pub items: usize,
    /// The length of the judged slates.
    pub slate_len: usize,
    /// The days of the history that make one day of the replay.
    pub days_per_day: f64,
    /// The figures of each kind of request that has cases.
    pub requests: Vec<RequestFigures>,
}

/// The day of each case, with the item's place in the product's slate and then in those of the baselines.
#[derive(Default)]
pub(super) struct ReplayTally(BTreeMap<RequestKind, Vec<(u16, Vec<usize>)>>);

impl ReplayTally {
    pub(super) fn add_case(&mut self, day: u16, kind: RequestKind, own: usize, others: &[usize]) {
        self.0.entry(kind).or_default().push((day, [&[own], others].concat()));
    }

    /// Returns `None` if there was no case.
    pub(super) fn into_report(
        self,
        history: &ReplayHistory,
        slate_len: usize,
    ) -> Option<ReplayReport> {
        let summarize = |(kind, cases): (RequestKind, Vec<_>)| {
            let names = std::iter::once(PRODUCT).chain(baselines::list_names());
            let all: Vec<_> = names
                .enumerate()
                .map(|(column, name)| measure(name, &cases, column, slate_len))
                .collect();
            let best = |settings: &[ReplayFigures]| {
                settings.iter().max_by(|a, b| a.hit_rate.total_cmp(&b.hit_rate)).cloned()
            };
            let request = match kind {
                RequestKind::User => "user",
                RequestKind::Session => "session",
                RequestKind::InView => "in_view",
            };
            let recommenders = all.chunk_by(|a, b| a.name == b.name).filter_map(best).collect();
            RequestFigures { request, cases: cases.len(), recommenders }
        };
        let requests: Vec<_> = self.0.into_iter().map(summarize).collect();
        let events = history.events.len();
        let items = history.items.len();
        let days_per_day = history.time_scale.recip();
        (!requests.is_empty()).then_some(ReplayReport {
            events,
            items,
            slate_len,
            days_per_day,
            requests,
        })
    }
}

fn measure(
    name: &'static str,
    cases: &[(u16, Vec<usize>)],
    column: usize,
    slate_len: usize,
) -> ReplayFigures {
    let mean = |cases: &[(u16, Vec<usize>)], gain: fn(f64) -> f64| {
        let hits = cases
            .iter()
            .filter_map(|(_, places)| places.get(column))
            .filter(|place| **place < slate_len);
        hits.fold(0.0, |sum, place| sum + gain(*place as f64)) / cases.len() as f64
    };
    ReplayFigures {
        name,
        hit_rate: mean(cases, |_| 1.0),
        ndcg: mean(cases, |place| 1.0 / (place + 2.0).log2()),
        daily_hit_rates: cases.chunk_by(|a, b| a.0 == b.0).map(|day| mean(day, |_| 1.0)).collect(),
    }
}

impl fmt::Display for ReplayReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} events about {} items, slates of {}",
            self.events, self.items, self.slate_len
        )?;
        if self.days_per_day > 1.0 {
            write!(f, "; a day stands for {:.1} days of the history", self.days_per_day)?;
        }
        for RequestFigures { request, cases, recommenders } in &self.requests {
            write!(
                f,
                "\n\n{:<24}hit rate    NDCG   hit rate of each day",
                format!("{request}, {cases} cases")
            )?;
            for ReplayFigures { name, hit_rate, ndcg, daily_hit_rates } in recommenders {
                write!(f, "\n  {name:<22}{hit_rate:>8.3}{ndcg:>8.3}  ")?;
                daily_hit_rates.iter().try_for_each(|rate| write!(f, " {rate:.2}"))?;
            }
        }
        Ok(())
    }
}
