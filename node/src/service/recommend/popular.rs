//! The popular items of a request, and the task that does the periodic work of rankings so that no request has to.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::policy::{Decision, PrivacyThresholds, Signal};
use bailiwick_node_ranking::recommend::{PopularItems, PopularityCount};
use bailiwick_node_users::release_popular_items;
use tokio::time::sleep;

use super::RecommendService;

const REFRESH_INTERVAL: Duration = Duration::from_millis(500);

impl RecommendService {
    /// Returns the popular items that pass the privacy threshold, or none if the decision forbids aggregate counts.
    pub(in crate::service) fn popular_items(&self, decision: &Decision) -> Arc<PopularItems> {
        if !decision.granted_signals.contains(Signal::Aggregate) {
            return Arc::default();
        }

        let thresholds = self.privacy_thresholds(decision);
        self.popularity_cache
            .get_or_count(thresholds, self.find_lists_ms(), || self.count_popular(thresholds))
    }

    /// Counts the popular items and tests the catalog's vectors whenever that is due.
    pub(crate) async fn refresh_rankings(self: Arc<Self>) {
        loop {
            sleep(REFRESH_INTERVAL).await;
            let lists_ms = self.find_lists_ms();
            let due = self.popularity_cache.list_due(lists_ms);
            let tests_vectors = self.catalog.view().is_vector_share_outdated();
            if due.is_empty() && !tests_vectors {
                continue;
            }

            let this = Arc::clone(&self);
            let refreshed = self.events.offload.call(move || {
                for thresholds in due {
                    this.popularity_cache
                        .recount(thresholds, lists_ms, || this.count_popular(thresholds));
                }
                if tests_vectors {
                    this.catalog.view().refresh_vector_share();
                }
            });
            if let Err(error) = refreshed.await {
                tracing::error!(%error, "the popular items were not counted");
            }
        }
    }

    fn find_lists_ms(&self) -> i64 {
        self.catalog.view().served_lists().map_or(0, |lists| lists.stamp.built_ms)
    }

    fn count_popular(&self, thresholds: PrivacyThresholds) -> PopularityCount {
        let Some(groups) = self.users.shards.list_popularity() else {
            return PopularityCount::default();
        };
        PopularityCount {
            items: Some(release_popular_items(groups.iter().map(Arc::as_ref), thresholds.k_min)),
            counter_count: groups.iter().map(|group| group.count_counters()).sum(),
        }
    }
}
