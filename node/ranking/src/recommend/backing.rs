//! The scores which say that an item belongs in a row. All others only fill it.

use bailiwick_core::ranking::{BlendPart, Occasion, SourceScore};
use bailiwick_proto::validate::RowKind;

use super::source_table;
use crate::recommend::source_table::SeededKind;

/// Below this kinship two items share only a department.
const KINSHIP_MIN: f32 = 0.045;

/// Returns whether a score answers the row's own question.
pub(super) fn is_evidence(kind: RowKind, score: &SourceScore) -> bool {
    let seeded =
        SeededKind::from_name(score.source).filter(|seeded| seeded.occasion == Occasion::InView);
    let is_kin = [source_table::SAME_KIND, source_table::COMPLETES].contains(&score.source)
        && score.score >= KINSHIP_MIN;
    match kind {
        RowKind::Together | RowKind::Cart => {
            let by_users =
                [BlendPart::Orders, BlendPart::Baskets, BlendPart::Next, BlendPart::Adjacent];
            is_kin || seeded.is_some_and(|seeded| by_users.contains(&seeded.part))
        }
        RowKind::Similar | RowKind::Related => is_kin || seeded.is_some(),
        RowKind::Popular => score.source == source_table::POPULAR,
        RowKind::Trending => score.source == source_table::RISING,
        RowKind::ForYou | RowKind::New | RowKind::Again | RowKind::Continue => {
            ![source_table::CATALOG, source_table::CANDIDATES, source_table::NEW]
                .contains(&score.source)
        }
    }
}

/// Returns whether a score keeps its item in a row that may not be filled.
pub(super) fn is_backing(kind: RowKind, score: &SourceScore) -> bool {
    is_evidence(kind, score) || [source_table::BOOST, source_table::QUERY].contains(&score.source)
}

/// Returns whether a score says that orders have its item together with one in view.
pub(super) fn is_bought_together(score: &SourceScore) -> bool {
    SeededKind::from_name(score.source).is_some_and(|seeded| {
        seeded.occasion == Occasion::InView
            && matches!(seeded.part, BlendPart::Orders | BlendPart::Baskets)
    })
}
