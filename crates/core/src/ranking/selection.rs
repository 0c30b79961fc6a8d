//! The way from the table of candidates to a slate, with as few expensive scores as possible.
//!
//! A candidate's bound is its score if each expensive source gives it the most that it can. A candidate whose bound is
//! below the scores of a full slate needs no expensive score.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::grouping::SlateGroups;
use super::{
    CandidateScorer, CandidateSource, CandidateTable, ItemIndex, ItemLookup, RankingRequest, Slate,
    compose_slate, is_from_place,
};

/// The candidates beyond a slate that are scored in any case. A search is approximate, and so is its bound.
const SPARE_CANDIDATES: usize = 20;

/// A slate, with the scores of its items.
pub(super) struct SlateSelection {
    pub(super) slate: Slate,
    /// Tables without bounds. Each item of the slate is in one of them.
    pub(super) tables: Vec<CandidateTable>,
    pub(super) candidate_count: usize,
}

/// Chooses the slate. Objectives, copies, and minimums that the best candidates miss, need the scores of all candidates.
pub(super) fn select_slate(
    request: &RankingRequest,
    mut table: CandidateTable,
    sources: &[&dyn CandidateSource],
    scorer: &dyn CandidateScorer,
    catalog: &dyn ItemLookup,
    groups: Option<&SlateGroups<'_>>,
) -> SlateSelection {
    let RankingRequest { limit, constraints, objectives, .. } = request;
    let copies = groups.filter(|groups| groups.has_copies(table.indices()));
    let has_objectives = objectives.has_weights() || objectives.has_creator_limit();
    if scorer.can_score_batches() && !has_objectives && copies.is_none() {
        let best = select_by_score(*limit, &table, sources, scorer);
        let indices: Vec<_> = best.slate.items.iter().map(|(index, _)| *index).collect();
        if constraints.find_unmet(catalog, &indices).is_empty() {
            return best;
        }
    }
    table.replace_bounds(sources);
    let mut scored = scorer.score_table(&table);
    if let Some(groups) = copies {
        let mut admit = groups.admit_once(&[]);
        scored.sort_unstable_by(compare_scored);
        scored.retain(|(index, _)| admit(*index));
    }
    let candidate_count = scored.len();
    let shortlist = select_shortlist(request, catalog, scored);
    let slate = compose_slate(catalog, &shortlist, *limit, constraints, objectives);
    SlateSelection { slate, tables: vec![table], candidate_count }
}

/// Finds the `limit` highest scores. It scores batches of candidates, those with the highest bounds first.
fn select_by_score(
    limit: usize,
    table: &CandidateTable,
    sources: &[&dyn CandidateSource],
    scorer: &dyn CandidateScorer,
) -> SlateSelection {
    let mut bounds = scorer.score_table(table);
    let candidate_count = bounds.len();
    let mut tables = Vec::new();
    let mut items = Vec::new();
    let mut batch_len = limit.saturating_add(SPARE_CANDIDATES);
    while !bounds.is_empty() {
        if bounds.len() > batch_len {
            bounds.select_nth_unstable_by(batch_len, compare_scored);
        }
        let indices = bounds.drain(..batch_len.min(bounds.len())).map(|(index, _)| index);
        let mut batch = table.select_items(indices.collect());
        batch.replace_bounds(sources);
        items.extend(scorer.score_table(&batch));
        items.sort_unstable_by(compare_scored);
        items.truncate(limit);
        bounds.retain(|bound| items.last().is_some_and(|last| compare_scored(bound, last).is_lt()));
        tables.push(batch);
        batch_len = batch_len.saturating_mul(2);
    }
    SlateSelection {
        slate: Slate { items, unmet_constraints: Vec::new() },
        tables,
        candidate_count,
    }
}

fn compare_scored(a: &(ItemIndex, f32), b: &(ItemIndex, f32)) -> Ordering {
    b.1.total_cmp(&a.1).then(a.0.cmp(&b.0))
}

/// Returns the best candidates, best first, with enough candidates from each place to fill its quota.
fn select_shortlist(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    mut scored: Vec<(ItemIndex, f32)>,
) -> Vec<(ItemIndex, f32)> {
    let most = request.candidates_max();
    if request.constraints.origin_quotas.0.is_empty() && scored.len() > most {
        scored.select_nth_unstable_by(most, compare_scored);
        scored.truncate(most);
    }
    scored.sort_unstable_by(compare_scored);
    if scored.len() <= most {
        return scored;
    }
    let mut listed: BTreeSet<ItemIndex> =
        scored.iter().take(most).map(|(index, _)| *index).collect();
    for (place, share) in &request.constraints.origin_quotas.0 {
        let local = scored.iter().map(|(index, _)| *index);
        let local = local.filter(|index| is_from_place(catalog, *index, place));
        listed.extend(local.take(share.ceil_count(request.limit)));
    }
    scored.retain(|(index, _)| listed.contains(index));
    scored
}
