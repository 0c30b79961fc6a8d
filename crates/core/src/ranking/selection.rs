//! Selects the slate from the table of candidates, while computing as few expensive scores as possible.
//!
//! A candidate's *bound* is the score that it would have if each expensive source gave it the highest score possible. Once
//! a full slate scores above that bound, the candidate can be dropped without asking the expensive sources.

use std::collections::BTreeSet;

use super::grouping::SlateGroups;
use super::slate::{compare_scored, to_indices};
use super::{
    CandidateScorer, CandidateSource, CandidateTable, ItemIndex, ItemLookup, RankingRequest, Slate,
    compose_slate, has_origin,
};

/// The number of candidates that are always scored in addition to a full slate. They are a safety margin, because
/// the bounds come from approximate searches.
const SPARE_CANDIDATES: usize = 20;

/// A slate, with the scores of its items.
pub(super) struct SlateSelection {
    pub(super) slate: Slate,
    /// Tables with exact scores. Each item of the slate is in one of them.
    pub(super) tables: Vec<CandidateTable>,
    pub(super) candidate_count: usize,
}

/// Chooses the slate.
///
/// Usually the best candidates by score are the slate. All candidates must be scored only if there are objectives or
/// duplicates, or if the best candidates miss a minimum.
pub(super) fn select_slate(
    request: &RankingRequest,
    mut table: CandidateTable,
    sources: &[&dyn CandidateSource],
    scorer: &dyn CandidateScorer,
    catalog: &dyn ItemLookup,
    groups: Option<&SlateGroups<'_>>,
) -> SlateSelection {
    let RankingRequest { limit, constraints, objectives, .. } = request;
    let has_copies = groups.is_some_and(|groups| groups.has_copies(table.indices()));
    let has_objectives = objectives.has_weights() || objectives.has_creator_limit();

    if scorer.can_score_batches() && !has_objectives && !has_copies {
        let best = select_by_score(*limit, &table, sources, scorer);
        if constraints.find_unmet(catalog, &to_indices(&best.slate.items)).is_empty() {
            return best;
        }
    }

    table.replace_bounds(sources);
    let mut scored = scorer.score_table(&table);
    if has_copies && let Some(groups) = groups {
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

        // Only a candidate whose bound beats the slate's last item can still get in.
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

/// Returns the best candidates, best first, with enough candidates from each place to fill its quota.
fn select_shortlist(
    request: &RankingRequest,
    catalog: &dyn ItemLookup,
    mut scored: Vec<(ItemIndex, f32)>,
) -> Vec<(ItemIndex, f32)> {
    let len_max = request.candidates_max();
    let quotas = &request.constraints.origin_quotas.0;

    if quotas.is_empty() && scored.len() > len_max {
        scored.select_nth_unstable_by(len_max, compare_scored);
        scored.truncate(len_max);
    }
    scored.sort_unstable_by(compare_scored);
    if scored.len() <= len_max {
        return scored;
    }

    let mut shortlist: BTreeSet<ItemIndex> =
        scored.iter().take(len_max).map(|(index, _)| *index).collect();
    for (place, share) in quotas {
        let best_local_items = scored
            .iter()
            .map(|(index, _)| *index)
            .filter(|&index| has_origin(catalog, index, place))
            .take(share.ceil_count(request.limit));
        shortlist.extend(best_local_items);
    }

    scored.retain(|(index, _)| shortlist.contains(index));
    scored
}
