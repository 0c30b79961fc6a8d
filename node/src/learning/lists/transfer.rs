//! The transfer of lists from their builder to the other nodes of its domain. They touch no disk.

use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::pinned::Pinned;
use bailiwick_core::policy::SupportFloor;
use bailiwick_core::ranking::{Blend, BlendPart, Blends, RelevanceScales};
use bailiwick_learning::{
    CountryLanguages, DomainLists, DomainSales, ItemNeighbors, ItemNumbering, ItemSales, ItemTrend,
    ItemTrends, LanguageReaders, PopularItem, PopularList, RoughCounts,
};
use bailiwick_net::{AnySender, FrameReceiver, RpcMethod, RpcTarget};
use bailiwick_node_ranking::models::ServedLists;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{
    ListsRequest, PopularCount, SharedBlend, SharedLists, SharedReaders, SharedSales, SharedTrend,
};
use prost::Message as _;
use tokio::time::timeout;

use crate::blob_transfer::open_bulk_stream;
use crate::learning::FederatedLearning;
use crate::learning::learner::CALL_TIMEOUT;

/// A build that begins this much later has confirmed its rows after the earlier one. If its positions are lower,
/// `cluster recover` has shortened a log.
const OVERLAP_MS_MAX: i64 = 30_000;

/// The version of the lists and of the meaning of their weights.
const FORMAT: u32 = 2;
/// The place of a weight that only releases up to 0.5 have. It belongs to [`BlendPart::Repeats`].
const RECENT_REPEATS_PLACE: usize = 14;
const NO_KIND: u32 = u32::MAX;
const CHUNK_BYTES: usize = 1 << 20;
/// The time after which a silent peer is given up.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

impl FederatedLearning {
    /// Sends the served lists to a node of this domain, unless it has them.
    pub async fn send_lists(self: &Arc<Self>, mut tx: AnySender, mut rx: FrameReceiver) {
        match self.try_send_lists(&mut tx, &mut rx).await {
            Ok(()) => tx.finish(),
            Err(failure) => {
                let _ = tx.fail(&failure).await;
            }
        }
    }

    async fn try_send_lists(
        self: &Arc<Self>,

        tx: &mut AnySender,
        rx: &mut FrameReceiver,
    ) -> Result<(), Failure> {
        let request = rx.recv().await.map_err(Failure::unavailable)?.unwrap_or_default();
        let request = ListsRequest::decode(request).map_err(Failure::unavailable)?;
        if request.format != FORMAT {
            return Err(Failure::unavailable("this node has no such lists for the caller"));
        }
        let lists = self.catalog.view().served_lists().map(|lists| lists.shared().into_own());
        let Some(lists) = lists.filter(|lists| lists.stamp.built_ms != request.built_ms) else {
            return Ok(());
        };
        let bytes = self.run_in_background(move || Ok(encode_lists(&lists))).await?;
        for chunk in bytes.chunks(CHUNK_BYTES) {
            tx.send_pinned(&Pinned::new(self.domain().clone(), chunk))
                .await
                .map_err(Failure::unavailable)?;
        }
        Ok(())
    }

    /// Serves the lists of the node that leads the domain, if they are newer.
    pub(super) async fn fetch_lists(self: &Arc<Self>) -> Result<(), Failure> {
        let own = self.lists_stamp().unwrap_or_default();
        let bytes = self.receive_lists(own.built_ms).await?;
        if bytes.is_empty() {
            return Ok(());
        }
        let lists = self.run_in_background(move || decode_lists(&bytes)).await?;
        // A new leader has older lists until its first build. They may hold a user who is erased.
        let positions = &lists.stamp.positions;
        let is_behind =
            own.positions.iter().any(|(group, index)| positions.get(group) < Some(index));
        if is_behind && lists.stamp.built_ms < own.built_ms + OVERLAP_MS_MAX {
            return Ok(());
        }
        for group in self.groups.users_groups() {
            let position = positions.get(&group.id().to_string());
            // A node with all groups takes the popular items from its own replicas.
            group.wait_applied(position.copied().unwrap_or_default(), CALL_TIMEOUT).await?;
        }
        self.serve_lists(lists).await
    }

    async fn receive_lists(&self, built_ms: i64) -> Result<Vec<u8>, Failure> {
        let leader = self.shards.first().group.find_leader().await;
        let leader = leader.ok_or_else(|| Failure::unavailable("no node leads the domain"))?;
        let link = self.mesh.get_or_dial(&leader).await.map_err(Failure::unavailable)?;
        let (mut tx, mut rx) =
            open_bulk_stream(&link, RpcTarget::without_group(RpcMethod::DomainLists)).await?;
        tx.send(&ListsRequest { format: FORMAT, built_ms }).await.map_err(Failure::unavailable)?;
        let mut bytes = Vec::new();
        loop {
            let chunk = timeout(CHUNK_TIMEOUT, rx.recv()).await.map_err(Failure::unavailable)?;
            let Some(chunk) = chunk.map_err(Failure::unavailable)? else { break };
            bytes.extend_from_slice(&chunk);
        }
        tx.finish();
        Ok(bytes)
    }
}

pub(in crate::learning) fn encode_lists(lists: &ServedLists) -> Vec<u8> {
    lists_to_proto(lists).encode_to_vec()
}

fn lists_to_proto(served: &ServedLists) -> SharedLists {
    let DomainLists {
        floor,
        user_counts,
        taste,
        next,
        adjacent,
        orders,
        baskets,
        sales,
        rough,
        popular,
        return_rate,
        languages,
    } = &served.lists;
    let (rough_users, kinds, kind_pairs) = rough.to_parts();
    let to_trend = |&ItemTrend { item, users, rate, liveliness, novelty }| SharedTrend {
        item,
        users,
        rate,
        liveliness,
        novelty,
    };
    let to_sales = |&ItemSales { buyers, recent, weight, repeat_rate }| SharedSales {
        buyers,
        recent,
        weight: Some(weight),
        repeat_rate,
    };
    SharedLists {
        stamp: Some(served.stamp.clone()),
        popular: popular_to_proto(popular, &served.numbering),
        return_rate: *return_rate,
        readers: languages.0.iter().cloned().map(readers_to_proto).collect(),
        items: served.numbering.item_ids().iter().map(ToString::to_string).collect(),
        item_support_min: floor.item_min,
        pair_support_min: floor.pair_min,
        user_counts: user_counts.clone(),
        together: taste.to_bytes(),
        next: next.to_bytes(),
        adjacent: adjacent.to_bytes(),
        orders: orders.to_bytes(),
        baskets: baskets.to_bytes(),
        sales: sales.items().iter().map(to_sales).collect(),
        rough_users: rough_users.into(),
        kinds: kinds.iter().map(|kind| kind.unwrap_or(NO_KIND)).collect(),
        kind_pairs: kind_pairs.to_bytes(),
        trends: served.trends.as_slice().iter().map(to_trend).collect(),
        blends: served.blends.0.map(blend_to_proto).into(),
    }
}

fn popular_to_proto(popular: &PopularList, numbering: &ItemNumbering) -> Vec<PopularCount> {
    let counts = popular.as_slice().iter().filter_map(
        |&PopularItem { item, users, weight, added_weight, played_share }| {
            let item = numbering.item_ids().get(item as usize)?.to_string();
            Some(PopularCount { item, users: users.into(), weight, added_weight, played_share })
        },
    );
    counts.collect()
}

/// A builder of release 0.5 also counts items that have left the catalog.
fn popular_from_proto(counts: Vec<PopularCount>, numbering: &ItemNumbering) -> PopularList {
    let items = counts.into_iter().filter_map(
        |PopularCount { item, users, weight, added_weight, played_share }| {
            let item = numbering.number_of(&item.parse().ok()?)?;
            Some(PopularItem {
                item,
                users: u32::try_from(users).unwrap_or(u32::MAX),
                weight,
                added_weight,
                played_share,
            })
        },
    );
    PopularList::new(items.collect())
}

pub(in crate::learning) fn decode_lists(bytes: &[u8]) -> Result<ServedLists, Failure> {
    let lists = SharedLists::decode(bytes).ok().and_then(lists_from_proto);
    lists.ok_or_else(|| Failure::broken("the lists are not well-formed"))
}

fn trend_from_proto(shared: SharedTrend) -> ItemTrend {
    let SharedTrend { item, users, rate, liveliness, novelty } = shared;
    ItemTrend { item, users, rate, liveliness, novelty }
}

fn blend_to_proto(Blend { weights, stale, powers }: Blend) -> SharedBlend {
    let mut weights = weights.to_vec();
    weights.insert(RECENT_REPEATS_PLACE, 0.0);
    SharedBlend { weights, stale, powers: powers.0.into() }
}

fn blend_from_proto(shared: SharedBlend) -> Option<Blend> {
    let SharedBlend { mut weights, stale, powers } = shared;
    let recent = *weights.get(RECENT_REPEATS_PLACE)?;
    weights.remove(RECENT_REPEATS_PLACE);
    *weights.get_mut(BlendPart::Repeats as usize)? += recent;
    Some(Blend {
        weights: weights.try_into().ok()?,
        stale,
        powers: RelevanceScales(powers.try_into().ok()?),
    })
}

fn readers_to_proto(readers: LanguageReaders) -> SharedReaders {
    let LanguageReaders { country, language, users } = readers;
    SharedReaders { country, language, users }
}

fn readers_from_proto(shared: SharedReaders) -> LanguageReaders {
    let SharedReaders { country, language, users } = shared;
    LanguageReaders { country, language, users }
}

fn sales_from_proto(shared: SharedSales) -> ItemSales {
    let SharedSales { buyers, recent, weight, repeat_rate } = shared;
    ItemSales { buyers, recent, weight: weight.unwrap_or(recent), repeat_rate }
}

fn lists_from_proto(shared: SharedLists) -> Option<ServedLists> {
    let read = ItemNeighbors::from_bytes;
    if shared.trends.iter().any(|trend| trend.item as usize >= shared.items.len()) {
        return None;
    }
    let items = shared.items.into_iter().map(|item| item.parse().ok());
    let kinds = shared.kinds.into_iter().map(|kind| (kind != NO_KIND).then_some(kind));
    let blends: Vec<Blend> =
        shared.blends.into_iter().map(blend_from_proto).collect::<Option<_>>()?;
    let numbering = Arc::new(ItemNumbering::new(items.collect::<Option<_>>()?));
    Some(ServedLists {
        lists: DomainLists {
            popular: popular_from_proto(shared.popular, &numbering),
            return_rate: shared.return_rate,
            languages: CountryLanguages(
                shared.readers.into_iter().map(readers_from_proto).collect(),
            ),
            floor: SupportFloor {
                item_min: shared.item_support_min,
                pair_min: shared.pair_support_min,
            },
            user_counts: shared.user_counts,
            taste: read(&shared.together)?,
            next: read(&shared.next)?,
            adjacent: read(&shared.adjacent)?,
            orders: read(&shared.orders)?,
            baskets: read(&shared.baskets)?,
            sales: DomainSales::from_items(
                shared.sales.into_iter().map(sales_from_proto).collect(),
            ),
            rough: RoughCounts::from_parts(
                shared.rough_users,
                kinds.collect(),
                read(&shared.kind_pairs)?,
            ),
        },
        trends: ItemTrends::new(shared.trends.into_iter().map(trend_from_proto).collect()),
        blends: Blends(blends.try_into().ok()?),
        stamp: shared.stamp?,
        numbering,
        unmixed: None,
    })
}
