//! Explanations of a slate: the items in the answer, and for each item the signals that brought it.

use bailiwick_core::policy::ClosedEnum as _;
use bailiwick_core::ranking::{
    AttributeRef, BlendPart, ExplorationDraw, ExplorationOptions, ItemIndex, ItemLookup,
    ItemMetadata, Occasion, PinnedItem, RankingParameter, RankingResult, ScoredItem, SourceScore,
    UnmetConstraint,
};
use bailiwick_languages::{TextCatalog, fill_placeholders};
use bailiwick_proto::store::ExploredItem;
use bailiwick_proto::v1;
use bailiwick_proto::validate::RecommendQuery;

use super::UserHistory;
use super::evidence::is_from_elsewhere;
use super::reasons::{
    SIMILAR_TO, choose_key_with_title, choose_key_without_title, move_key_elsewhere,
};
use super::source_table::{self, SeededKind};
use crate::catalog::CatalogView;

/// The choice whether explanations may name items of the user's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryDisclosure {
    /// At home: items of the history are named.
    Named,
    /// In another domain: no item of the history is named.
    Hidden,
}

/// Converts the items of a slate to protobuf, for the answer. `history` is the one that they were ranked by.
pub fn items_to_proto(
    ranking: &RankingResult,
    catalog: &CatalogView<'_>,
    history: &UserHistory,
    disclosure: HistoryDisclosure,
    query: &RecommendQuery,
    texts: &TextCatalog,
) -> Vec<v1::RankedItem> {
    let mask = catalog.attribute_mask(query.attribute_access);
    let include: Vec<_> = query.include.iter().filter(|name| mask.is_visible(name)).collect();
    let mut explainer =
        SlateExplainer { catalog, history, disclosure, texts, known_reasons: Vec::new() };
    let mut items = Vec::with_capacity(ranking.items.len());
    items.extend(ranking.items.iter().filter_map(|item| explainer.item_to_proto(item, &include)));
    items
}

/// A reason before its text is written. It borrows all its parts.
#[derive(Clone, Copy)]
struct ChosenReason<'a> {
    /// The sentence, with a placeholder if it names the seed.
    template: &'a str,
    signal: &'static str,
    key: &'static str,
    seed: Option<&'a ItemMetadata>,
}

impl ChosenReason<'_> {
    fn to_proto(self) -> v1::Why {
        let title = self.seed.and_then(find_title);
        let mut why = v1::Why {
            signal: self.signal.into(),
            from: self.seed.map(|seed| seed.id.as_str().into()),
            key: self.key.into(),
            text: match title {
                Some(title) => fill_placeholders(self.template, &[("title", title)]),
                None => self.template.into(),
            },
            ..v1::Why::default()
        };
        why.values.extend(title.map(|title| ("title".into(), title.into())));
        why
    }
}

fn name_signal(score: &SourceScore) -> &'static str {
    score.signal.map_or("editorial", |signal| signal.as_str())
}

fn find_title(item: &ItemMetadata) -> Option<&str> {
    Some(item.title.as_str()).filter(|title| !title.trim().is_empty())
}

struct SlateExplainer<'a> {
    catalog: &'a CatalogView<'a>,
    history: &'a UserHistory,
    disclosure: HistoryDisclosure,
    texts: &'a TextCatalog,
    /// The reasons so far, by their seed and source. Most items of a slate share a few.
    known_reasons: Vec<(Option<ItemIndex>, &'static str, ChosenReason<'a>)>,
}

impl<'a> SlateExplainer<'a> {
    fn item_to_proto(&mut self, item: &ScoredItem, include: &[&String]) -> Option<v1::RankedItem> {
        let metadata = self.catalog.metadata(item.index)?;
        let is_reason = |(score, share): &&(SourceScore, f32)| {
            ScoredItem::is_reason(*share, item.score)
                || [ExplorationOptions::NAME, PinnedItem::NAME, source_table::BOOST]
                    .contains(&score.source)
        };
        let mut why: Vec<v1::Why> = Vec::new();
        for (score, _) in item.contributions.iter().filter(is_reason) {
            let mut reason = self.find_reason(score);
            if is_from_elsewhere(self.catalog, item.index, score) {
                reason.key = move_key_elsewhere(reason.key);
                reason.template =
                    self.texts.find_in_section("reason", reason.key).unwrap_or_default();
            }
            if !why
                .iter()
                .any(|earlier| earlier.key == reason.key && earlier.signal == reason.signal)
            {
                why.push(reason.to_proto());
            }
        }
        let score = f64::from(item.score);
        let title = metadata.title.clone();
        let attributes = include
            .iter()
            .filter_map(|&name| Some((name.clone(), find_included(metadata, name)?.into())));
        Some(v1::RankedItem {
            item: metadata.id.as_str().into(),
            score,
            title,
            why,
            attributes: attributes.collect(),
        })
    }

    fn find_reason(&mut self, score: &SourceScore) -> ChosenReason<'a> {
        for (seed, source, reason) in &self.known_reasons {
            if *seed == score.explanation_item && *source == score.source {
                return ChosenReason { signal: name_signal(score), ..*reason };
            }
        }
        let reason = self.choose_reason(score);
        self.known_reasons.push((score.explanation_item, score.source, reason));
        reason
    }

    fn choose_reason(&self, score: &SourceScore) -> ChosenReason<'a> {
        let fit = SeededKind::from_name(score.source);
        let is_personal = fit.is_some_and(|fit| fit.occasion == Occasion::Profile);
        let can_name_item = !is_personal || self.disclosure == HistoryDisclosure::Named;
        let from = if can_name_item { score.explanation_item } else { None };
        let seed = from.and_then(|index| self.catalog.metadata(index));
        let key = match seed.filter(|seed| find_title(seed).is_some()) {
            Some(seed) => {
                let is_similarity = fit
                    .is_some_and(|fit| matches!(fit.part, BlendPart::Model | BlendPart::Vectors));
                let kind = (is_personal && is_similarity).then(|| self.history.find_kind(&seed.id));
                fit.map_or(SIMILAR_TO, |fit| choose_key_with_title(fit, kind.flatten()))
            }
            None => choose_key_without_title(score.source),
        };
        let template = self.texts.find_in_section("reason", key).unwrap_or_default();
        ChosenReason { template, signal: name_signal(score), key, seed }
    }
}

/// Returns an attribute, or else a field of this name.
fn find_included<'a>(item: &'a ItemMetadata, name: &str) -> Option<AttributeRef<'a>> {
    let description =
        Some(&item.description).filter(|text| name == "description" && !text.is_empty());
    item.find_attribute(name).or(item.find_value(name)).or(description.map(AttributeRef::Text))
}

/// Returns the sources that contributed to the slate with the weights that were used, largest first.
pub fn main_parameters(ranking: &RankingResult, texts: &TextCatalog) -> Vec<v1::MainParameter> {
    let weights = ranking.main_parameters.iter();
    let to_proto = |w: &RankingParameter| v1::MainParameter {
        key: w.source.into(),
        name: texts.find_in_section("parameter", w.source).unwrap_or(w.source).into(),
        weight: w.weight.into(),
    };
    weights.map(to_proto).collect()
}

/// Returns whether a pin or a boost has shaped the slate.
pub fn has_shop_choice(ranking: &RankingResult) -> bool {
    let mut parameters = ranking.main_parameters.iter();
    parameters.any(|it| [PinnedItem::NAME, source_table::BOOST].contains(&it.source))
}

/// Converts the minimums that a slate could not reach to protobuf.
pub fn unmet_constraints_to_proto(ranking: &RankingResult) -> Vec<v1::FloorUnmet> {
    let to_proto = |floor: String, wanted: f32, reached: f32| v1::FloorUnmet {
        floor,
        wanted: wanted.into(),
        reached: reached.into(),
    };
    let unmet = ranking.unmet_constraints.iter().map(|floor| match floor {
        UnmetConstraint::Diversity { wanted, reached } => {
            to_proto("diversity".into(), *wanted, *reached)
        }
        UnmetConstraint::Origin { place, wanted, reached } => {
            to_proto(format!("local_share {place}"), *wanted, *reached)
        }
    });
    unmet.collect()
}

/// Converts the items that exploration inserted to protobuf. They are logged at home, and no answer shows them.
pub fn explored_to_proto(ranking: &RankingResult, catalog: &dyn ItemLookup) -> Vec<ExploredItem> {
    let to_proto = |explored: &ExplorationDraw| {
        Some(ExploredItem {
            item: catalog.metadata(explored.index)?.id.to_string(),
            place: u32::try_from(explored.place).ok()?,
            propensity: explored.propensity,
        })
    };
    ranking.explored_items.iter().filter_map(to_proto).collect()
}

#[cfg(test)]
mod tests {
    use bailiwick_core::ids::UnixMillis;
    use bailiwick_proto::validate::EventKind;

    use super::*;
    use crate::catalog::ItemCatalog;
    use crate::recommend::PastInteraction;

    fn explain(title: &str, kind: EventKind) -> v1::Why {
        let item = v1::Item { item: "u1".into(), title: title.into(), ..v1::Item::default() };
        let catalog = ItemCatalog::standalone(None, vec![item]);
        let taken = PastInteraction::new("u1".parse().unwrap(), kind, 1.0, UnixMillis(0));
        let history = UserHistory { behavior: vec![taken], ..UserHistory::default() };
        let score =
            SourceScore { source: "profile", signal: None, score: 1.0, explanation_item: Some(0) };
        let disclosure = HistoryDisclosure::Named;
        let texts = &TextCatalog::default();
        SlateExplainer {
            catalog: &catalog.view(),
            history: &history,
            disclosure,
            texts,
            known_reasons: Vec::new(),
        }
        .choose_reason(&score)
        .to_proto()
    }

    #[test]
    fn an_item_without_a_title_leaves_no_gap_in_a_reason() {
        for (title, expected) in [
            ("Dune", "because you liked Dune"),
            ("", "because of your history"),
            (" ", "because of your history"),
        ] {
            let why = explain(title, EventKind::Like);
            assert_eq!((why.text.as_str(), why.from()), (expected, "u1"));
        }
    }

    #[test]
    fn a_view_is_not_called_a_like() {
        let why = explain("Dune", EventKind::View);
        assert_eq!(
            [&why.text, &why.key, &why.values["title"]],
            ["because you viewed Dune", "you_viewed", "Dune"]
        );
    }
}
