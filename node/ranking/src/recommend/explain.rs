//! Explanations of a slate: the items in the response, and for each item the reasons why it is there.

use bailiwick_core::policy::ClosedEnum as _;
use bailiwick_core::ranking::{
    AttributeRef, BlendPart, ExplorationOptions, ItemIndex, ItemLookup, ItemMetadata, Occasion,
    PinnedItem, RankingParameter, RankingResult, ScoredItem, SourceScore, UnmetConstraint,
};
use bailiwick_languages::{TextCatalog, fill_placeholders};
use bailiwick_proto::store::ExploredItem;
use bailiwick_proto::v1;
use bailiwick_proto::validate::RecommendQuery;

use super::UserHistory;
use super::evidence::is_from_elsewhere;
use super::reasons::{
    SIMILAR_TO, choose_key_elsewhere, choose_key_with_title, choose_key_without_title,
};
use super::source_table::{self, SeededKind};
use crate::catalog::CatalogView;

/// Whether explanations may name items of the user's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryDisclosure {
    /// At home: items of the history are named.
    Named,
    /// In another domain: no item of the history is named.
    Hidden,
}

/// Converts the items of a slate to protobuf, for the response. `history` is the one that they were ranked by.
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
    for item in &ranking.items {
        items.extend(explainer.item_to_proto(item, &include));
    }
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
        if let Some(title) = title {
            why.values.insert("title".into(), title.into());
        }
        why
    }
}

fn name_signal(score: &SourceScore) -> &'static str {
    score.signal.map_or("editorial", |signal| signal.as_str())
}

fn find_title(item: &ItemMetadata) -> Option<&str> {
    if item.title.trim().is_empty() { None } else { Some(&item.title) }
}

/// The reason that was chosen for one seed and source.
struct KnownReason<'a> {
    seed: Option<ItemIndex>,
    source: &'static str,
    reason: ChosenReason<'a>,
}

struct SlateExplainer<'a> {
    catalog: &'a CatalogView<'a>,
    history: &'a UserHistory,
    disclosure: HistoryDisclosure,
    texts: &'a TextCatalog,
    /// The reasons chosen so far. They are cached because most items of a slate share a few reasons.
    known_reasons: Vec<KnownReason<'a>>,
}

impl<'a> SlateExplainer<'a> {
    /// Returns `None` if the item is no longer in the catalog.
    fn item_to_proto(&mut self, item: &ScoredItem, include: &[&String]) -> Option<v1::RankedItem> {
        let metadata = self.catalog.metadata(item.index)?;
        let why = self.list_reasons(item);
        let attributes = include
            .iter()
            .filter_map(|&name| Some((name.clone(), find_included(metadata, name)?.into())))
            .collect();

        Some(v1::RankedItem {
            item: metadata.id.as_str().into(),
            score: f64::from(item.score),
            title: metadata.title.to_string(),
            why,
            attributes,
        })
    }

    /// Returns the reasons for an item, the strongest first and without repetitions.
    fn list_reasons(&mut self, item: &ScoredItem) -> Vec<v1::Why> {
        let mut reasons: Vec<v1::Why> = Vec::new();
        for (score, contribution) in &item.contributions {
            if !ScoredItem::is_reason(*contribution, item.score) && !is_always_named(score.source) {
                continue;
            }

            let mut reason = self.find_reason(score);
            if is_from_elsewhere(self.catalog, item.index, score) {
                reason.key = choose_key_elsewhere(reason.key);
                reason.template = self.find_template(reason.key);
            }

            let is_repeated = reasons
                .iter()
                .any(|earlier| earlier.key == reason.key && earlier.signal == reason.signal);
            if !is_repeated {
                reasons.push(reason.to_proto());
            }
        }
        reasons
    }

    fn find_reason(&mut self, score: &SourceScore) -> ChosenReason<'a> {
        let seed = score.explanation_item;
        for known in &self.known_reasons {
            if known.seed == seed && known.source == score.source {
                return ChosenReason { signal: name_signal(score), ..known.reason };
            }
        }

        let reason = self.choose_reason(score);
        self.known_reasons.push(KnownReason { seed, source: score.source, reason });
        reason
    }

    fn choose_reason(&self, score: &SourceScore) -> ChosenReason<'a> {
        let source = SeededKind::from_name(score.source);
        let is_from_history = source.is_some_and(|source| source.occasion == Occasion::Profile);
        let can_name_seed = !is_from_history || self.disclosure == HistoryDisclosure::Named;

        let seed = match score.explanation_item {
            Some(index) if can_name_seed => self.catalog.metadata(index),
            _ => None,
        };
        let key = match seed {
            Some(seed) if find_title(seed).is_some() => self.choose_key_for_seed(source, seed),
            _ => choose_key_without_title(score.source),
        };

        ChosenReason { template: self.find_template(key), signal: name_signal(score), key, seed }
    }

    fn choose_key_for_seed(
        &self,
        source: Option<&SeededKind>,
        seed: &ItemMetadata,
    ) -> &'static str {
        let Some(source) = source else { return SIMILAR_TO };

        // Only the reasons of these sources say what the user did with the seed.
        let seed_event = match (source.occasion, source.part) {
            (Occasion::Profile, BlendPart::Model | BlendPart::Vectors) => {
                self.history.find_kind(&seed.id)
            }
            _ => None,
        };
        choose_key_with_title(source, seed_event)
    }

    fn find_template(&self, key: &'static str) -> &'a str {
        self.texts.find_in_section("reason", key).unwrap_or_default()
    }
}

/// Returns whether a source is named as a reason however little it adds to the score.
fn is_always_named(source: &str) -> bool {
    matches!(source, ExplorationOptions::NAME | PinnedItem::NAME | source_table::BOOST)
}

/// Returns an attribute, or else a field of this name.
fn find_included<'a>(item: &'a ItemMetadata, name: &str) -> Option<AttributeRef<'a>> {
    if let Some(value) = item.find_attribute(name).or_else(|| item.find_value(name)) {
        return Some(value);
    }
    if name == "description" && !item.description.is_empty() {
        return Some(AttributeRef::Text(&item.description));
    }
    None
}

/// Returns the sources that contributed to the slate with the weights that were used, largest first.
pub fn main_parameters(ranking: &RankingResult, texts: &TextCatalog) -> Vec<v1::MainParameter> {
    ranking
        .main_parameters
        .iter()
        .map(|&RankingParameter { source, weight }| v1::MainParameter {
            key: source.into(),
            name: texts.find_in_section("parameter", source).unwrap_or(source).into(),
            weight: weight.into(),
        })
        .collect()
}

/// Returns whether a pin or a boost has shaped the slate.
pub fn has_shop_choice(ranking: &RankingResult) -> bool {
    ranking
        .main_parameters
        .iter()
        .any(|parameter| matches!(parameter.source, PinnedItem::NAME | source_table::BOOST))
}

/// Converts the minimums that a slate could not reach to protobuf.
pub fn unmet_constraints_to_proto(ranking: &RankingResult) -> Vec<v1::FloorUnmet> {
    ranking.unmet_constraints.iter().map(unmet_constraint_to_proto).collect()
}

fn unmet_constraint_to_proto(constraint: &UnmetConstraint) -> v1::FloorUnmet {
    let (name, wanted, reached) = match constraint {
        UnmetConstraint::Diversity { wanted, reached } => ("diversity".into(), *wanted, *reached),
        UnmetConstraint::Origin { place, wanted, reached } => {
            (format!("local_share {place}"), *wanted, *reached)
        }
    };
    v1::FloorUnmet { floor: name, wanted: wanted.into(), reached: reached.into() }
}

/// Converts the items that exploration inserted to protobuf. They are logged at home, and no response shows them.
pub fn explored_to_proto(ranking: &RankingResult, catalog: &dyn ItemLookup) -> Vec<ExploredItem> {
    ranking
        .explored_items
        .iter()
        .filter_map(|draw| {
            Some(ExploredItem {
                item: catalog.metadata(draw.index)?.id.to_string(),
                place: u32::try_from(draw.place).ok()?,
                propensity: draw.propensity,
            })
        })
        .collect()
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
        let interaction = PastInteraction::new("u1".parse().unwrap(), kind, 1.0, UnixMillis(0));
        let history = UserHistory { behavior: vec![interaction], ..UserHistory::default() };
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
