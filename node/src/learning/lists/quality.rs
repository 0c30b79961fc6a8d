//! Prepares the test of the rows. It holds back the latest orders, linked or not, and builds lists from the earlier ones.
//! In a media service, a user's plays in a row stand for an order.

use std::sync::Arc;

use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::limits::LEADING_POPULAR_ITEMS_MAX;
use bailiwick_core::policy::{
    AgeAssurance, AgeBand, Consent, Decision, HomeStatus, PersonalizationToggle, RequestFacts,
    Service, decide_with,
};
use bailiwick_core::ranking::Blends;
use bailiwick_core::rng::CounterRng;
use bailiwick_learning::{Purchase, split_orders};
use bailiwick_node_ranking::models::ServedLists;
use bailiwick_node_ranking::recommend::{HeldBackOrder, OrderTrainingData, QualityTest};
use bailiwick_node_users::read::GroupCounts;
use bailiwick_node_users::training::UserHistory;
use bailiwick_node_users::{CountRelease, UnlinkedOrder};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::QualityResult;

use super::build::ListsDraft;
use super::held_back::{
    HELD_BACK_MAX, choose_cut, list_later_orders, list_order_times, rewind_user, shuffle_items,
};
use crate::learning::FederatedLearning;

/// The test runs again when the number of orders has changed by this share.
const CHANGE_SHARE_MAX: f64 = 0.1;

impl FederatedLearning {
    /// Returns the lists of a draft with a recent result of the test. Its orders also teach the blends, if those still
    /// wait for a lesson. Computes for long.
    pub(super) fn update_quality(&self, mut draft: ListsDraft) -> Result<ServedLists, Failure> {
        let mut times = list_order_times(&draft.users);
        times.extend(draft.counts.iter().flat_map(GroupCounts::list_order_times));
        let is_of_plays = count_sittings(&draft.users) > times.len();
        if is_of_plays {
            for user in &mut draft.users {
                user.purchases = list_plays(user);
            }
            times = list_order_times(&draft.users);
        }
        let order_count = times.len() as u64;
        let is_recent = |last: &QualityResult| {
            last.order_count.abs_diff(order_count) as f64 <= CHANGE_SHARE_MAX * order_count as f64
        };
        if draft.lists.stamp.quality.as_ref().is_some_and(is_recent) {
            return Ok(draft.lists);
        }
        let mut result = QualityResult { order_count, is_of_plays, ..QualityResult::default() };
        let orders_min = QualityTest::find_orders_min(draft.release.thresholds().k_min) as usize;
        if let Some(cut) = choose_cut(&mut times)
            && let earlier = times.partition_point(|at| *at < cut)
            && earlier.min(times.len() - earlier) >= orders_min
            && let Some(home) = self.choose_test_home()
        {
            let decision = self.decide_for_adult(&home);
            let mut test = self.block_on_background(|| {
                prepare_test(&mut draft, cut, decision, home, is_of_plays)
            })??;
            if draft.needs_order_lesson && !is_of_plays {
                draft.lists.blends = self.learn_from_test(&mut test);
            }
            result.cut_ms = cut.0;
            result.rows = test.count_hits(&self.catalog)?;
        }
        draft.lists.stamp.quality = Some(result);
        Ok(draft.lists)
    }

    /// Improves the blends of a test by its orders, and returns them.
    fn learn_from_test(&self, test: &mut QualityTest) -> Blends {
        test.orders.truncate(HELD_BACK_MAX);
        let orders = std::mem::take(&mut test.orders);
        let lists = Arc::clone(&test.lists);
        let lesson = OrderTrainingData {
            lists,
            orders,
            teaches_profile: false,
            thresholds: test.thresholds,
        };
        let blends = lesson.improve_blends(test.lists.blends, &self.catalog);
        test.orders = lesson.orders;
        drop(lesson.lists);
        if let Some(lists) = Arc::get_mut(&mut test.lists) {
            lists.blends = blends;
        }
        blends
    }

    /// Returns the place that the domain is named after, or else any of its places.
    fn choose_test_home(&self) -> Option<Jurisdiction> {
        let homes = self.policy.list_homes(self.domain(), (self.clock)());
        homes
            .into_iter()
            .min_by_key(|home| !home.as_str().eq_ignore_ascii_case(self.domain().as_str()))
    }

    fn decide_for_adult(&self, home: &Jurisdiction) -> Decision {
        let facts = RequestFacts {
            age_band: AgeBand::Adult,
            age_assurance: AgeAssurance::Verified,
            consent: Consent::Granted,
            toggle: PersonalizationToggle::On,
            home_status: HomeStatus::Reachable,
            ..RequestFacts::anonymous(Service::General)
        };
        decide_with(&self.policy.resolve_last_known(home, home, (self.clock)()), &facts)
    }
}

fn list_plays(user: &UserHistory) -> Vec<Purchase> {
    user.timed()
        .events()
        .filter(|(item, _)| user.has_plays && !user.skipped.contains(item))
        .map(|(item, at)| Purchase { at, item })
        .collect()
}

/// Counts the runs of plays without a long pause.
fn count_sittings(users: &[UserHistory]) -> usize {
    users
        .iter()
        .filter(|user| user.has_plays)
        .map(|user| split_orders(&list_plays(user)).count())
        .sum()
}

/// Takes the orders from `cut` on out of the draft's counts and histories. Its lists stay as they are.
fn prepare_test(
    draft: &mut ListsDraft,
    cut: UnixMillis,
    decision: Decision,
    location: Jurisdiction,
    is_of_plays: bool,
) -> Result<QualityTest, Failure> {
    let ListsDraft { items, users, counts, release, mixer, .. } = draft;
    let numbering = Arc::clone(&draft.lists.numbering);
    let thresholds = release.thresholds();
    let mut unlinked = release.list_unlinked_orders(counts, &numbering);
    unlinked.retain(|_| !is_of_plays);
    let mut orders = Vec::new();
    for (seed, UnlinkedOrder { at, items }) in (0..).zip(unlinked.extract_if(.., |it| it.at >= cut))
    {
        orders.push(HeldBackOrder { items: shuffle_items(items, seed), at, history: Vec::new() });
    }
    for user in users.iter_mut() {
        orders.extend(list_later_orders(user, cut, &numbering).next());
        *user = rewind_user(user, cut);
    }
    for last in 1..orders.len() {
        orders.swap(last, CounterRng::new(0).draw_below(last as u64, last as u64 + 1) as usize);
    }
    for group in counts.iter_mut() {
        group.drop_later_orders(cut);
    }
    *release = CountRelease::new(items, &numbering, counts, users, thresholds);
    let sales = release.rewind_counters(&unlinked, users, cut);
    let mut popular: Vec<_> = numbering.item_ids().iter().cloned().zip(sales).collect();
    popular.retain(|(_, sales)| *sales > 0.0);
    popular.sort_by(|a, b| b.1.total_cmp(&a.1));
    popular.truncate(LEADING_POPULAR_ITEMS_MAX);
    let histories: Vec<_> = users.iter().map(UserHistory::timed).collect();
    // The served lists know no pairs of a sitting, so the tested ones get none.
    let customers: Vec<_> =
        users.iter().filter(|_| !is_of_plays).map(|user| user.purchases.clone()).collect();
    let lists = Arc::new(ServedLists {
        numbering,
        lists: mixer.mix_lists(release.build_lists(&histories, &customers)?),
        trends: release.build_trends(&histories, cut),
        blends: draft.lists.blends,
        ..ServedLists::default()
    });
    Ok(QualityTest {
        lists,
        popular: popular.into(),
        orders,
        decision,
        location,
        thresholds,
        is_of_plays,
    })
}
