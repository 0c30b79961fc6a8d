//! The one step from a domain's counters, baskets and histories to the counts that rankings may read.
//!
//! ```text
//! counters, baskets, histories ── CountRelease ──> DomainLists, ItemTrends    at each build
//! counters ── release_popular_items ──> the leading items of k_min people     each second
//! ```
//! INVARIANT: a count of fewer than `k_min` people has no sensitive item, and no aggregate event that only a browser has
//! stated. If a pack of the domain raises `k_min`, there is no such count.

mod item_sums;
pub(crate) mod pair_sums;
mod popular;
mod refading;
mod rewind;

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_base::injected_bug;
use bailiwick_core::ids::{ItemId, UnixMillis};
use bailiwick_core::policy::PrivacyThresholds;
use bailiwick_core::time::DAY_MS;
use bailiwick_learning::{
    CountedItem, CountryLanguages, DailyCount, DomainLists, DomainOrders, EventTimeline,
    ItemNumbering, ItemTrends, OrderCounts, OrderPair, PopularItem, PopularList, Purchase,
    TasteGroups, TimedHistory,
};

use self::item_sums::{ItemSum, sum_items};
use self::pair_sums::WitnessedOrders;
pub use self::popular::{ItemPopularity, release_popular_items};
use self::refading::weigh_histories;
pub use self::rewind::UnlinkedOrder;
use crate::read::{GroupCount, GroupCounts};
use crate::training::{TrainingDataError, UserHistory, count_takers, drop_unsupported_skips};

/// An item of the catalog.
pub struct ListedItem {
    pub id: ItemId,
    /// The time of its appearance.
    pub date: Option<UnixMillis>,
    /// The hash of its kind.
    pub kind: Option<u64>,
    /// The first part of its language tag, in lower case.
    pub language: Option<String>,
    pub is_sensitive: bool,
}

/// The counts of a domain. They leave it only as lists and trends that keep the floors.
#[derive(Default)]
pub struct CountRelease {
    thresholds: PrivacyThresholds,
    sensitive: BTreeSet<u32>,
    dates: Vec<(UnixMillis, u32)>,
    items: Vec<CountedItem>,
    popular: PopularList,
    return_rate: Option<f32>,
    languages: CountryLanguages,
    daily: Vec<DailyCount>,
    /// The day of the newest aggregate event.
    newest_day: Option<UnixMillis>,
    by_item: OrderCounts,
    by_kind: OrderCounts,
}

impl CountRelease {
    /// Adds up the groups' counts, and takes out of the histories what no list may learn. Computes for long.
    pub fn new(
        catalog: &[ListedItem],
        numbering: &ItemNumbering,
        groups: &[GroupCounts],
        users: &mut [UserHistory],
        thresholds: PrivacyThresholds,
    ) -> Self {
        let items = vec![CountedItem::default(); numbering.len()];
        let mut release = Self { thresholds, items, ..Self::default() };
        let kinds: BTreeSet<_> = catalog.iter().filter_map(|item| item.kind).collect();
        let kinds: BTreeMap<_, _> = kinds.into_iter().zip(0..).collect();
        for item in catalog {
            let Some(number) = numbering.number_of(&item.id) else { continue };
            release.dates.extend(item.date.map(|date| (date, number)));
            if item.is_sensitive {
                release.sensitive.insert(number);
            } else if let Some(own) = release.items.get_mut(number as usize) {
                own.kind = item.kind.and_then(|hash| kinds.get(&hash).copied());
            }
        }
        release.return_rate = average_returns(users, thresholds.k_min);
        release.languages = count_readers(catalog, numbering, users, thresholds.k_min);
        let histories_by_item = count_takers(numbering.len(), users);
        let renamed = count_missing_users(users, numbering);
        drop_unsupported_skips(numbering.len(), users, thresholds.for_ordinary_items().item_min);
        release.withhold_sensitive_items(users, &histories_by_item);
        release.add_counters(groups, &renamed, numbering, users, &histories_by_item);
        let sensitive = release.sensitive.clone();
        let is_sensitive = &|item: &str| {
            let find_number = || numbering.number_of(&item.parse().ok()?);
            !sensitive.is_empty() && find_number().is_some_and(|item| sensitive.contains(&item))
        };
        release.add_orders(
            WitnessedOrders { groups, is_unconfirmed: false, is_sensitive },
            numbering,
            &kinds,
        );
        release
    }

    /// Creates the release for other domains, from the groups' shareable counts. It has no sensitive item.
    pub fn for_other_domains(
        catalog: &[ListedItem],
        numbering: &ItemNumbering,
        groups: &[GroupCounts],
        users: &mut [UserHistory],
        thresholds: PrivacyThresholds,
    ) -> Self {
        let sensitive = catalog.iter().filter(|item| item.is_sensitive);
        let sensitive: BTreeSet<_> =
            sensitive.filter_map(|item| numbering.number_of(&item.id)).collect();
        for user in users.iter_mut() {
            user.retain_items(|item| !sensitive.contains(&item));
            user.uncounted = user.drop_skips().items.iter().copied().collect();
        }

        let release = Self::new(catalog, numbering, groups, users, thresholds);
        let popular = release.popular.as_slice().iter().filter(|it| !sensitive.contains(&it.item));
        let popular = PopularList::new(popular.copied().collect());
        Self { popular, languages: CountryLanguages::default(), ..release }
    }

    /// A sensitive item is in no order, and in histories only if enough of them have it.
    fn withhold_sensitive_items(&self, users: &mut [UserHistory], histories_by_item: &[u32]) {
        let item_min = self.thresholds.for_sensitive_items().item_min;
        let is_withheld = |item: &u32| {
            self.sensitive.contains(item) && histories_by_item.get(*item as usize) < Some(&item_min)
        };
        for user in users {
            user.purchases.retain(|line| !self.sensitive.contains(&line.item));
            user.retain_items(|item| !is_withheld(&item));
        }
    }

    fn add_counters(
        &mut self,
        groups: &[GroupCounts],
        renamed: &[(ItemId, GroupCount)],
        numbering: &ItemNumbering,
        users: &[UserHistory],
        histories_by_item: &[u32],
    ) {
        let k_min = self.thresholds.k_min;
        let counters = groups.iter().flat_map(|group| &group.items).chain(renamed);
        let today = counters.clone().map(|(_, count)| count.day).max().unwrap_or_default();
        let all = sum_items(counters, numbering, today);
        let confirmed = groups.iter().flat_map(|group| &group.confirmed_items).chain(renamed);
        let confirmed = sum_items(confirmed, numbering, today);
        let item_min = self.thresholds.for_ordinary_items().item_min;
        let is_supported = |item: u32| histories_by_item.get(item as usize) >= Some(&item_min);
        let of_histories = weigh_histories(numbering.len(), users, is_supported, today);
        let mut popular = Vec::new();
        for (item, (all, confirmed)) in (0..).zip(all.iter().zip(&confirmed)) {
            let refade = |sum: &ItemSum| match of_histories.get(item as usize) {
                Some(linked) => linked.refade(sum.weight(), sum.find_played_share()),
                None => sum.weight(),
            };
            let full_daily = all.find_daily().filter(|daily| daily.users >= k_min);
            let users = all.count_people(0).max(confirmed.count_people(0));
            if users >= k_min {
                let played_share = all.find_played_share();
                popular.push(PopularItem {
                    item,
                    users,
                    weight: refade(all).into(),
                    added_weight: (refade(all) - all.weight()).into(),
                    played_share,
                });
            }
            if self.sensitive.contains(&item) {
                self.daily.extend(full_daily);
                continue;
            }
            self.daily.extend(full_daily.or(confirmed.find_daily()));
            let histories = histories_by_item.get(item as usize).copied().unwrap_or_default();
            let sum = if all.count_people(histories) >= k_min { all } else { confirmed };
            if let Some(own) = self.items.get_mut(item as usize) {
                own.users = sum.count_people(histories);
                own.weight = refade(sum);
                if users < k_min && own.weight > 0.0 {
                    popular
                        .extend(own.round_popularity(item, self.thresholds.for_ordinary_items()));
                }
            }
        }
        let released = self.daily.iter().filter(|daily| daily.users >= item_min);
        self.newest_day = released.map(|daily| daily.day).max();
        // Of equally popular items, neither the alphabet nor the date prefers one.
        let ids = numbering.item_ids();
        popular.sort_by_cached_key(|own| ids.get(own.item as usize).map(ItemId::stable_hash));
        if injected_bug!(ReorderTies) {
            let people: u32 = histories_by_item.iter().sum();
            for (place, own) in (people..).zip(&mut popular) {
                own.weight *= 1.0 + 2e-4 * f64::from(place % 4);
            }
        }
        self.popular = PopularList::new(popular);
        self.by_item.item_users = self.items.iter().map(|item| item.users).collect();
    }

    fn add_orders(
        &mut self,
        of_shop: WitnessedOrders<'_>,
        numbering: &ItemNumbering,
        kinds: &BTreeMap<u64, u32>,
    ) {
        let k_min = self.thresholds.k_min;
        let of_browsers = WitnessedOrders { is_unconfirmed: true, ..of_shop };
        self.by_item.pairs = of_shop.sum_item_pairs(numbering);
        admit_pairs(&mut self.by_item.pairs, of_browsers.sum_item_pairs(numbering), k_min);
        self.by_kind = of_shop.sum_kind_orders(kinds);
        admit_pairs(&mut self.by_kind.pairs, of_browsers.sum_kind_orders(kinds).pairs, k_min);
    }

    /// Returns the floors that it keeps.
    pub fn thresholds(&self) -> PrivacyThresholds {
        self.thresholds
    }

    /// Builds the lists from all or a part of what [`Self::new`] has left of the histories. Computes for long.
    ///
    /// # Errors
    /// [`TrainingDataError`] if a history names an item outside the catalog.
    pub fn build_lists(
        &self,
        histories: &[TimedHistory<'_>],
        customers: &[Vec<Purchase>],
    ) -> Result<DomainLists, TrainingDataError> {
        let Self { thresholds, items, by_item, by_kind, .. } = self;
        let mut lists =
            DomainLists::build(items.len(), histories, thresholds.for_ordinary_items())?;
        lists.raise_pair_floor(&self.sensitive, thresholds.for_sensitive_items().pair_min);
        lists.popular = self.popular.clone();
        lists.return_rate = self.return_rate;
        lists.languages = self.languages.clone();
        Ok(lists.with_orders(&DomainOrders { items, by_item, by_kind, customers }))
    }

    /// Lets only those users count for a pair who have skipped neither item. The skips keep their weight.
    pub fn discount_skips(&self, lists: &mut DomainLists, users: &[UserHistory]) {
        if users.iter().all(|user| user.skipped.is_empty()) {
            return;
        }
        let taken: Vec<_> = users.iter().map(UserHistory::drop_skips).collect();
        lists.recount_pairs(&taken.iter().map(|user| user.timed()).collect::<Vec<_>>());
        lists.raise_pair_floor(&self.sensitive, self.thresholds.for_sensitive_items().pair_min);
    }

    /// Sorts the events of these histories, for the trends of past moments.
    pub fn build_timeline(&self, histories: &[TimedHistory<'_>]) -> EventTimeline {
        let item_min = self.thresholds.for_ordinary_items().item_min;
        EventTimeline::new(self.items.len(), histories, self.dates.clone(), item_min)
    }

    /// Returns the trends at the domain's newest event.
    pub fn build_trends(&self, histories: &[TimedHistory<'_>], now: UnixMillis) -> ItemTrends {
        let timeline = self.build_timeline(histories);
        let newest = timeline.newest_time().max(self.newest_day);
        timeline.trends_at(newest.unwrap_or(now), now, &self.daily)
    }
}

/// Returns the mean share of returns, if `k_min` users have one. Each user has the same say.
fn average_returns(users: &[UserHistory], k_min: u32) -> Option<f32> {
    let shares: Vec<_> = users.iter().filter_map(|user| user.return_share).collect();
    (shares.len() >= k_min as usize).then(|| shares.iter().sum::<f32>() / shares.len() as f32)
}

/// Counts the users by their country and their main language. Sensitive and skipped items have no say in it.
fn count_readers(
    catalog: &[ListedItem],
    numbering: &ItemNumbering,
    users: &[UserHistory],
    k_min: u32,
) -> CountryLanguages {
    let mut languages = vec![None; numbering.len()];
    for item in catalog.iter().filter(|item| !item.is_sensitive) {
        let number = numbering.number_of(&item.id);
        if let Some(own) = number.and_then(|number| languages.get_mut(number as usize)) {
            *own = item.language.as_deref();
        }
    }

    let readers = users.iter().filter_map(|user| {
        let taken = user.items.iter().filter(|item| !user.skipped.contains(item));
        let groups = taken.map(|item| TasteGroups {
            language: languages.get(*item as usize).copied().flatten(),
            origin: None,
        });
        let language = TasteGroups::from_items(groups).language?;
        Some((user.home.to_country(), language))
    });
    CountryLanguages::from_users(readers, k_min)
}

/// Returns a count of one person for each item of a history that no counter has.
fn count_missing_users(
    users: &[UserHistory],
    numbering: &ItemNumbering,
) -> Vec<(ItemId, GroupCount)> {
    let person = GroupCount { users: 1, linked_users: 1, weight: 1.0, ..GroupCount::default() };
    let mut counts = Vec::new();
    for user in users.iter().filter(|user| !user.uncounted.is_empty()) {
        for (item, at) in user.timed().events().filter(|(item, _)| user.uncounted.contains(item)) {
            if let Some(id) = numbering.item_ids().get(item as usize) {
                counts.push((id.clone(), GroupCount { day: at.0.div_euclid(DAY_MS), ..person }));
            }
        }
    }
    counts
}

/// Adds the browsers' pairs to the shop's sorted ones, where `k_min` people stand behind a pair. Both may have stated
/// the same orders, so the larger number holds, and not the sum.
fn admit_pairs(pairs: &mut Vec<OrderPair>, of_browsers: Vec<OrderPair>, k_min: u32) {
    let mut further = Vec::new();
    for pair in of_browsers {
        let place = pairs.binary_search_by_key(&pair.items, |own| own.items).ok();
        match place.and_then(|place| pairs.get_mut(place)) {
            Some(own) if own.users.max(pair.users) >= k_min => {
                own.users = own.users.max(pair.users);
                own.orders = own.orders.max(pair.orders);
                own.weight = own.weight.max(pair.weight);
            }
            None if pair.users >= k_min => further.push(pair),
            _ => {}
        }
    }
    pairs.extend(further);
}
