//! One build of a domain's lists, trends and blends.

use std::sync::Arc;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits::LEADING_POPULAR_ITEMS_MAX;
use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_core::ranking::{Blends, ItemLookup as _, tag_to_language_key};
use bailiwick_learning::{DomainLists, ItemNumbering, Purchase, TimedHistory, count_test_items};
use bailiwick_node_ranking::catalog::CatalogView;
use bailiwick_node_ranking::models::ServedLists;
use bailiwick_node_ranking::recommend::{
    BlendTrainingData, OrderTrainingData, choose_order_priors,
};
use bailiwick_node_users::read::{CountScope, GroupCounts, RecordReader};
use bailiwick_node_users::training::UserHistory;
use bailiwick_node_users::{CountRelease, ListedItem};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::ListsStamp;

use super::held_back::{OrderSplit, are_histories_orders};
use super::read_positions;
use crate::learning::FederatedLearning;
use crate::learning::sharing::ListMixer;
use crate::shards::UserShard;

/// Lists that are not served yet, with the data that they were built from.
pub(super) struct ListsDraft {
    /// The lists, with the blends of those before them.
    pub(super) lists: ServedLists,
    pub(super) items: Vec<ListedItem>,
    pub(super) users: Vec<UserHistory>,
    pub(super) counts: Vec<GroupCounts>,
    pub(super) release: CountRelease,
    /// Lessons and tests must see the lists as requests will.
    pub(super) mixer: ListMixer,
    /// Whether the blends are new, and too few linked orders could teach them.
    pub(super) needs_order_lesson: bool,
}

/// All that a build has read.
struct ListSources {
    items: Vec<ListedItem>,
    blends: Blends,
    numbering: Arc<ItemNumbering>,
    /// The same numbers, also for the items' former ids.
    all_ids: Arc<ItemNumbering>,
    users: Vec<UserHistory>,
    counts: Vec<GroupCounts>,
}

impl ListsDraft {
    /// Builds lists from a part of the histories, and mixes in those of other domains. Computes for long.
    pub(super) fn build_trial_lists(
        &self,
        histories: &[TimedHistory<'_>],
        customers: &[Vec<Purchase>],
    ) -> Result<DomainLists, Failure> {
        Ok(self.mixer.mix_lists(self.release.build_lists(histories, customers)?))
    }
}

/// Computes for long.
fn build_from_all_users(
    release: &CountRelease,
    users: &[UserHistory],
) -> Result<DomainLists, Failure> {
    let histories: Vec<_> = users.iter().map(UserHistory::timed).collect();
    let customers: Vec<_> = users.iter().map(|user| user.purchases.clone()).collect();
    let mut lists = release.build_lists(&histories, &customers)?;
    release.discount_skips(&mut lists, users);
    Ok(lists)
}

/// Returns the items, the latest publication first, and the served blends. Without a publication, an upload after
/// the catalog's first ones dates an item.
fn list_catalog(catalog: &CatalogView<'_>) -> (Vec<ListedItem>, Blends) {
    let items = catalog.newest_items().filter_map(|row| Some((row, catalog.metadata(row)?)));
    let items = items.filter(|(_, item)| !catalog.is_replaced(&item.id));
    let filled_at = catalog.filled_at();
    let items = items.map(|(row, item)| ListedItem {
        id: item.id.clone(),
        date: item.published.or(item.added.filter(|at| *at > filled_at)),
        kind: catalog.name_kind(row),
        language: item.language.as_deref().map(tag_to_language_key),
        is_sensitive: item.is_sensitive,
    });
    (items.collect(), catalog.served_lists().map(|lists| lists.blends).unwrap_or_default())
}

impl FederatedLearning {
    /// Reads the counters of each group.
    pub(in crate::learning) async fn collect_counts(
        self: &Arc<Self>,
        shards: &[UserShard],
        scope: CountScope,
    ) -> Result<Vec<GroupCounts>, Failure> {
        let mut all = Vec::new();
        let lines_max = GroupCounts::BASKET_LINES_MAX / self.shards.parts.len();
        for UserShard { group, cipher, .. } in shards {
            let read = |rows: RecordReader| {
                let cipher = Arc::clone(cipher);
                self.run_blocking(move |node| {
                    Ok(GroupCounts::read(&rows, &cipher, node.play_weighting, lines_max, scope)?)
                })
            };
            all.push(group.scan(read).await?);
        }
        Ok(all)
    }

    /// Reads all groups and builds the lists and trends.
    pub(super) async fn draft_lists(
        self: &Arc<Self>,
        shards: Vec<UserShard>,
        thresholds: PrivacyThresholds,
        stamp: ListsStamp,
    ) -> Result<ListsDraft, Failure> {
        let sources = self.read_sources(shards, CountScope::All).await?;
        self.run_blocking(move |learning| learning.build_lists(sources, thresholds, stamp)).await
    }

    /// Reads all groups and builds the lists that may go to other domains.
    pub(in crate::learning) async fn build_shared_lists(
        self: &Arc<Self>,
        thresholds: PrivacyThresholds,
        stamp: ListsStamp,
    ) -> Result<ServedLists, Failure> {
        let shards = self.confirm_users().await?;
        let stamp = ListsStamp { positions: read_positions(&shards), ..stamp };
        let ListSources { items, numbering, all_ids, mut users, counts, .. } =
            self.read_sources(shards, CountScope::Shareable).await?;
        self.run_in_background(move || {
            let release =
                CountRelease::for_other_domains(&items, &all_ids, &counts, &mut users, thresholds);
            let lists = build_from_all_users(&release, &users)?;
            Ok(ServedLists { numbering, lists, stamp, ..ServedLists::default() })
        })
        .await
    }

    async fn read_sources(
        self: &Arc<Self>,
        shards: Vec<UserShard>,
        scope: CountScope,
    ) -> Result<ListSources, Failure> {
        let read_catalog = |learning: &Self| {
            let (items, blends) = learning.catalog.scan(list_catalog);
            let numbering = ItemNumbering::new(items.iter().map(|item| item.id.clone()).collect());
            Ok((items, blends, Arc::new(numbering)))
        };
        let (items, blends, numbering) = self.run_blocking(read_catalog).await?;
        let counts = self.collect_counts(&shards, scope).await?;
        let users = self.collect_histories(shards, &numbering, None).await?.users;
        let all_ids = self.add_former_ids(&numbering);
        Ok(ListSources { items, blends, numbering, all_ids, users, counts })
    }

    /// Computes for long.
    fn build_lists(
        &self,
        sources: ListSources,
        thresholds: PrivacyThresholds,
        stamp: ListsStamp,
    ) -> Result<ListsDraft, Failure> {
        let ListSources { items, blends, numbering, all_ids, mut users, counts } = sources;
        let release = self.block_on_background(|| {
            CountRelease::new(&items, &all_ids, &counts, &mut users, thresholds)
        })?;
        let lists = self.block_on_background(|| build_from_all_users(&release, &users))??;
        let taken: Vec<_> = users.iter().map(UserHistory::drop_skips).collect();
        let histories: Vec<_> = taken.iter().map(|user| user.timed()).collect();
        let trends = self
            .block_on_background(|| release.build_trends(&histories, UnixMillis(stamp.built_ms)))?;
        let is_trainable = |user: &&UserHistory| {
            user.items.iter().filter(|item| lists.count_users(**item) > 0).count() > 1
        };
        let stamp = ListsStamp {
            trainable_users: users.iter().filter(is_trainable).count() as u32,
            interactions: users.iter().map(|user| user.items.len() as u64).sum(),
            ..stamp
        };
        let mixer = self.prepare_mixer(&numbering);
        let lists = ServedLists { numbering, lists, trends, blends, stamp, unmixed: None };
        Ok(ListsDraft { lists, items, users, counts, release, mixer, needs_order_lesson: false })
    }

    /// Learns the blends of all occasions. Computes for long.
    pub(super) fn learn_blends(&self, draft: &mut ListsDraft) -> Result<Blends, Failure> {
        let blends =
            choose_order_priors(self.learn_next_items(draft)?, &draft.lists, &self.catalog);
        let numbering = Arc::clone(&draft.lists.numbering);
        let Some(split) = OrderSplit::from_users(&draft.users, &numbering) else {
            draft.needs_order_lesson = true;
            return Ok(blends);
        };
        let histories: Vec<_> = split.earlier.iter().map(UserHistory::timed).collect();
        let customers: Vec<_> = split.earlier.iter().map(|user| user.purchases.clone()).collect();
        let lists =
            self.block_on_background(|| draft.build_trial_lists(&histories, &customers))??;
        let lesson = OrderTrainingData {
            lists: Arc::new(ServedLists { numbering, lists, ..ServedLists::default() }),
            orders: split.held_back,
            teaches_profile: are_histories_orders(&draft.users),
            thresholds: draft.release.thresholds(),
        };
        Ok(lesson.improve_blends(blends, &self.catalog))
    }

    /// Builds the lists again without the users' last items, and learns the blends that find these.
    fn learn_next_items(&self, draft: &ListsDraft) -> Result<Blends, Failure> {
        let numbering = Arc::clone(&draft.lists.numbering);
        let histories: Vec<_> = draft.users.iter().map(UserHistory::timed).collect();
        let tested = || histories.iter().copied().zip(count_test_items(&histories));
        let known: Vec<TimedHistory<'_>> =
            tested().map(|(user, count)| user.without_last(count)).collect();
        let customers: Vec<_> = draft
            .users
            .iter()
            .zip(&known)
            .map(|(user, known)| {
                let left_out = user.items.get(known.items.len()..).unwrap_or_default();
                user.purchases
                    .iter()
                    .copied()
                    .filter(|line| !left_out.contains(&line.item))
                    .collect()
            })
            .collect();
        let lists = self.block_on_background(|| draft.build_trial_lists(&known, &customers))??;
        let leading = lists.popular.as_slice().iter().take(LEADING_POPULAR_ITEMS_MAX);
        let popular: Vec<_> = leading
            .filter_map(|it| Some((numbering.item_ids().get(it.item as usize)?.clone(), it.weight)))
            .collect();
        let taken: Vec<_> = draft.users.iter().map(UserHistory::drop_skips).collect();
        let taken: Vec<_> = taken.iter().map(|user| user.timed()).collect();
        let lesson = BlendTrainingData {
            timeline: &draft.release.build_timeline(&taken),
            lists: Arc::new(ServedLists { numbering, lists, ..ServedLists::default() }),
            cases: tested()
                .flat_map(|(user, count)| (0..count).map(move |later| user.without_last(later)))
                .collect(),
            popular: popular.into(),
            thresholds: draft.release.thresholds(),
        };
        Ok(lesson.learn_blends(&self.catalog))
    }
}
