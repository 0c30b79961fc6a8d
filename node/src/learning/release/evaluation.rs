//! Tests two models on this domain's users. Each is scored beside the domain's item neighbors and the texts.

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_learning::{
    CatalogScorer, GROUP_USERS_MIN, GroupComparison, HistorySplit, ItemNumbering, LanguageShares,
    ProbeSampler, RankingQuality, ScoreWeights, UserComparison, UserItems, build_taste_lists,
    compare_by_group,
};
use bailiwick_node_ranking::models::{NumberedItems as _, ServedModel};
use bailiwick_node_users::training::{UserHistory, build_matrix};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ModelManifest, StoredModelCard};

use crate::learning::FederatedLearning;
use crate::learning::participant::training_data::{ItemGroups, count_interactions};

/// The most users who are tested on new events. They come in the order of keyed hashes, so they are a random sample.
const TESTED_USERS_MAX: usize = 2000;
/// Beyond that number, each language gets up to this many tested readers.
const LANGUAGE_USERS_MAX: usize = 200;
/// Users with fewer items form a group of their own.
const SHORT_HISTORY_ITEMS: usize = 10;

/// The items that the models must find.
#[derive(Debug, Clone, Copy)]
pub(super) enum TestItems {
    /// The probes, which no run learns.
    Probes,
    /// Items that users took after this time.
    Since(UnixMillis),
}

/// The result of a test on the domain's users.
pub(super) struct ModelComparison {
    /// The figures of all users and of each group. They are empty if too few users can be tested.
    pub(super) groups: Vec<GroupComparison>,
    /// The share of the users that the domain reads, unless it reads all.
    pub(super) sampled_percent: Option<u32>,
    /// The probes of each language that the new model has not learned.
    pub(super) probe_shares: LanguageShares,
}

/// Hides items that the users took after a time.
fn hide_fresh_items(
    users: &[UserHistory],
    items: &ItemGroups,
    since: UnixMillis,
) -> Vec<HistorySplit> {
    let mut tested = 0;
    let mut tested_by_language = BTreeMap::<_, usize>::new();
    let mut splits = Vec::with_capacity(users.len());
    for user in users {
        let mut fresh = user.times.iter().filter(|at| **at > since).count();
        if fresh > 0 {
            let readers = tested_by_language.entry(items.group_user(user).language).or_default();
            if tested < TESTED_USERS_MAX || *readers < LANGUAGE_USERS_MAX {
                tested += 1;
                *readers += 1;
            } else {
                fresh = 0;
            }
        }
        splits.push(HistorySplit::from_fresh_items(&user.items, fresh));
    }
    splits
}

fn name_groups(user: &UserHistory, items: &ItemGroups) -> Vec<String> {
    let taste = items.group_user(user);
    let groups = [
        Some(format!("home {}", user.home)),
        taste.language.map(|language| format!("language {language}")),
        taste.origin.map(|origin| format!("origin {origin}")),
        (user.items.len() < SHORT_HISTORY_ITEMS)
            .then(|| format!("under {SHORT_HISTORY_ITEMS} items")),
    ];
    groups.into_iter().flatten().collect()
}

/// Returns the model's number of each item, or `None` for an item that the model lacks.
fn renumber_items(items: &[u32], numbers: &[Option<u32>]) -> impl Iterator<Item = Option<u32>> {
    items.iter().map(|item| numbers.get(*item as usize).copied().flatten())
}

impl FederatedLearning {
    /// Tests a model, and the one that it would replace.
    pub(super) async fn compare_models(
        self: &Arc<Self>,
        new: &ModelManifest,
        old: Option<&ModelManifest>,
        test: TestItems,
    ) -> Result<ModelComparison, Failure> {
        let new = self.load_model(new).await?;
        let old_card = match old {
            Some(old) => self.load_card(old).await,
            None => None,
        };
        let old = match old {
            // A model that no node has any more must not block all its successors.
            Some(old) => self.load_model(old).await.ok(),
            None => None,
        };
        self.compare_loaded_models(new, old, old_card, test).await
    }

    /// Returns whether another domain's model beats a rival on this domain's users, and loses clearly in none of their
    /// groups. `None` if too few can be tested. `card` is that of the domain's own model.
    pub(in crate::learning) async fn is_better_model(
        self: &Arc<Self>,
        received: &Arc<ServedModel>,
        rival: &Arc<ServedModel>,
        card: Option<StoredModelCard>,
    ) -> Result<Option<bool>, Failure> {
        let rival = Some(Arc::clone(rival));
        let compared =
            self.compare_loaded_models(Arc::clone(received), rival, card, TestItems::Probes);
        let groups = compared.await?.groups;
        let has_loss = groups.iter().any(|group| group.clear_loss > self.settings.loss_max);
        let wins = |all: &GroupComparison| all.old.is_some_and(|old| all.new.ndcg > old.ndcg);
        Ok(groups.first().map(|all| wins(all) && !has_loss))
    }

    async fn compare_loaded_models(
        self: &Arc<Self>,
        new: Arc<ServedModel>,
        old: Option<Arc<ServedModel>>,
        old_card: Option<StoredModelCard>,
        test: TestItems,
    ) -> Result<ModelComparison, Failure> {
        let shards = self.confirm_users().await?;
        let numbering = Arc::new(ItemNumbering::new(new.numbering().item_ids().to_vec()));
        let sample = self.collect_histories(shards, &numbering, None).await?;
        self.run_blocking(move |learning| {
            let users = &sample.users;
            let items = learning.read_item_groups(&numbering);
            let probe_shares = learning.find_language_shares(users, &items);
            let splits = match test {
                TestItems::Since(since) => hide_fresh_items(users, &items, since),
                TestItems::Probes => {
                    // The old model has learned the probes that its card lacks, and would win by its memory.
                    let old_shares = LanguageShares(old_card.unwrap_or_default().probe_shares);
                    let shares = if old.is_some() {
                        &probe_shares.intersect(&old_shares)
                    } else {
                        &probe_shares
                    };
                    let probes =
                        ProbeSampler::new(numbering.item_ids(), Some(count_interactions(users)))
                            .with_languages(items.list_languages(), shares);
                    users.iter().map(|user| probes.split_history(user.tag, &user.items)).collect()
                }
            };
            let groups = learning.compare_on_users(users, &items, &splits, &new, old.as_deref())?;
            Ok(ModelComparison { groups, sampled_percent: sample.sampled_percent, probe_shares })
        })
        .await
    }

    fn compare_on_users(
        &self,
        users: &[UserHistory],
        items: &ItemGroups,
        splits: &[HistorySplit],
        new: &ServedModel,
        old: Option<&ServedModel>,
    ) -> Result<Vec<GroupComparison>, Failure> {
        let numbering = new.numbering();
        let tested = users.iter().zip(splits).filter(|(_, split)| !split.hidden.is_empty());
        let users_min = GROUP_USERS_MIN.max(self.domain_floors().k_min as usize);
        if tested.clone().count() < users_min {
            return Ok(Vec::new());
        }
        let measure = |model| self.measure_model(model, numbering, splits);
        let new = measure(new)?;
        let mut old = old.map(measure).transpose()?.into_iter().flatten();
        let compared = tested.zip(new).map(|((user, _), new)| UserComparison {
            groups: name_groups(user, items),
            new,
            old: old.next(),
        });
        Ok(compare_by_group(&compared.collect::<Vec<_>>(), users_min))
    }

    /// Returns the result of each user with hidden items. The splits use `numbering`, and the model has its own.
    fn measure_model(
        &self,
        model: &ServedModel,
        numbering: &ItemNumbering,
        splits: &[HistorySplit],
    ) -> Result<Vec<RankingQuality>, Failure> {
        let numbers: Vec<_> =
            numbering.item_ids().iter().map(|item| model.numbering().number_of(item)).collect();
        let known = splits
            .iter()
            .map(|split| renumber_items(&split.known, &numbers).flatten().collect::<Vec<_>>());
        let users = build_matrix(model.numbering(), (0..).zip(known))?;
        let users = users.with_support_floor(self.domain_floors().support);
        let neighbors = self.block_on_background(|| build_taste_lists(&users))?;
        let texts = self.index_texts(model.numbering());
        let scorer = CatalogScorer::new(model.embeddings(), ScoreWeights::DEFAULT);
        let tested: Vec<_> = splits.iter().filter(|split| !split.hidden.is_empty()).collect();
        self.block_on_background(|| {
            let mut results = Vec::with_capacity(tested.len());
            for batch in tested.chunks(CatalogScorer::BATCH_USERS) {
                let known: Vec<Vec<_>> = batch
                    .iter()
                    .map(|split| renumber_items(&split.known, &numbers).flatten().collect())
                    .collect();
                let neighbors = Some((&neighbors, &texts));
                let users: Vec<_> =
                    known.iter().map(|taken| UserItems { taken, seen: taken, neighbors }).collect();
                for (split, scores) in batch.iter().zip(scorer.score_users(&users)) {
                    let hidden: Vec<_> = renumber_items(&split.hidden, &numbers).collect();
                    results.push(RankingQuality::from_scores(&scores, &hidden));
                }
            }
            results
        })
    }
}
