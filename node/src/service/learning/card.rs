//! A model as operators see it, with its card.

use bailiwick_learning::describe_disclosure;
use bailiwick_proto::store::{ModelBlend, ModelManifest, StoredGroupFigures, StoredModelCard};
use bailiwick_proto::v1;
use data_encoding::HEXLOWER;

use super::status::ms_to_rfc3339;
use crate::learning::circles::terms_from_proto;
use crate::learning::privacy_budget;

fn weights_to_proto(blend: ModelBlend) -> v1::LearnedBlend {
    let ModelBlend { pooled, spectral, lists, judges, ndcg, recall, filter, texts } = blend;
    v1::LearnedBlend { pooled, spectral, lists, judges, ndcg, recall, filter, texts }
}

pub(super) fn model_to_proto(model: &ModelManifest) -> v1::LearnedModel {
    v1::LearnedModel {
        blend: None,
        card: None,
        sha256: HEXLOWER.encode(&model.sha256),
        length: model.length,
        items: model.items,
        dimensions: model.dimensions,
        people: model.people,
        rounds: model.rounds,
        learned_at: ms_to_rfc3339(model.learned_ms),
        domains: model.domains.clone(),
    }
}

pub(super) fn model_with_card(
    model: &ModelManifest,
    stored: Option<StoredModelCard>,
) -> v1::LearnedModel {
    let limits = list_limits(model, stored.as_ref());
    let options = model.options.unwrap_or_default();
    let StoredModelCard { blend, groups, compared_with, .. } = stored.unwrap_or_default();
    let is_released = model.released_ms != 0;
    let released_by =
        if model.released_by.is_empty() { "the review at home" } else { &model.released_by };
    let card = v1::ModelCard {
        data: format!("linked events of adults at home in {}", model.domains.join("+")),
        excluded_packs: model.terms.iter().flat_map(|terms| terms.excluded_packs.clone()).collect(),
        epsilon: options.epsilon,
        delta: options.delta,
        balance: options.balance,
        disclosure: match &model.terms {
            Some(terms) => describe_disclosure(&terms_from_proto(Some(terms)), privacy_budget(&options)),
            None => "The model may reveal items of single people, and all domains hold it until the next run.".into(),
        },
        compared_with: groups.iter().any(|group| group.served_ndcg.is_some()).then(|| HEXLOWER.encode(&compared_with)),
        groups: groups.into_iter().map(group_to_proto).collect(),
        limits,
        released_by: is_released.then(|| released_by.to_owned()),
        released_at: is_released.then(|| ms_to_rfc3339(model.released_ms)),
    };
    v1::LearnedModel {
        blend: blend.or(model.blend).map(weights_to_proto),
        card: Some(card),
        ..model_to_proto(model)
    }
}

fn list_limits(model: &ModelManifest, stored: Option<&StoredModelCard>) -> Vec<String> {
    let figures = match stored {
        None if model.terms.is_none() => "An older release learned it, without a review.",
        None => "No reachable node of this domain has its figures.",
        Some(card) if card.groups.is_empty() => {
            "Fewer than 20 people of this domain could test it, so it has no figures."
        }
        Some(_) => "Children, and groups of fewer than 20 tested people, have no figures.",
    };
    let lacks_domain = model.terms.as_ref().is_some_and(|terms| terms.domains != model.domains);
    let sample = stored.and_then(|card| card.sampled_percent).map(|percent| {
        format!("This domain learns from a sample of about {percent} % of its users, which prefers those who were active lately.")
    });
    let limits = [
        Some(figures),
        sample.as_deref(),
        Some("It knows no newer items, and keeps what it learned from people who have left since."),
        lacks_domain
            .then_some("A domain of the circle could not be reached at the end of the run."),
    ];
    limits.into_iter().flatten().map(str::to_owned).collect()
}

fn group_to_proto(figures: StoredGroupFigures) -> v1::GroupFigures {
    let StoredGroupFigures { group, people, ndcg, recall, served_ndcg, served_recall, clear_loss } =
        figures;
    v1::GroupFigures { group, people, ndcg, recall, served_ndcg, served_recall, loss: clear_loss }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_card_gives_the_share_only_of_a_sample() {
        let list = |sampled_percent| {
            let stored = StoredModelCard { sampled_percent, ..StoredModelCard::default() };
            model_with_card(&ModelManifest::default(), Some(stored)).card.unwrap().limits.concat()
        };
        assert!(list(Some(4)).contains("a sample of about 4 % of its users"));
        assert!(!list(None).contains("sample"));
    }
}
