//! Books the prices of purchases to the lists that led to them, and takes refunds back.

use std::collections::BTreeMap;

use bailiwick_core::limits;
use bailiwick_node_users::{decode_anonymous_outcome, retry_time};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{EventRecord, RevenueChange};
use bailiwick_raft::types::LogVersion;
use prost::Message as _;

use super::cross_domain::error_to_failure;
use super::tallies::exclude_from_steering;
use super::{EventService, PendingEvents};

impl EventService {
    /// Books one user's purchases and refunds, each in the group that has the deduplication hashes of its list.
    pub(super) async fn book_revenue(
        &self,
        pending: &PendingEvents,
        purchases: &[EventRecord],
        refunds: &[EventRecord],
    ) -> Result<(), Failure> {
        let user = pending.key.as_bytes();
        let mut by_group = BTreeMap::<_, Vec<_>>::new();
        let purchases = purchases.iter().map(|event| (event, false));
        for (event, is_refund) in purchases.chain(refunds.iter().map(|event| (event, true))) {
            let opened =
                self.context.keys.cluster.open_stored(|keys| keys.log_ids.open_id(&event.log_id));
            let Some((id, mut label)) = opened else {
                continue;
            };
            if self.find_listed_item(&event.item).is_some_and(|(_, is_sensitive)| is_sensitive) {
                exclude_from_steering(&mut label);
            }
            let line = event.order_line.filter(|_| !is_refund).map(u64::to_be_bytes);
            let mut change = RevenueChange {
                label: Some(label.clone()),
                sale: event.sale.clone(),
                is_refund,
                ..RevenueChange::default()
            };
            // The mark has the cell and the price. So it keeps out only an amount that is booked already.
            let secret = &self.users.shards.secret;
            change.sale_mark = line.map(|line| {
                secret.hash_sale(&[&line[..], &id[..1], &change.encode_to_vec()].concat()).into()
            });
            change.buyer = user.last_chunk().copied().map_or(0, u32::from_le_bytes);
            let name = line.as_ref().map_or(event.id.as_bytes(), |line| line);
            change.mark = [user, &[is_refund.into()][..], name].concat();
            by_group.entry(self.choose_group(&id, &label)).or_default().push(change);
        }
        for (group, changes) in by_group {
            for part in changes.chunks(limits::EVENTS_MAX) {
                self.propose_revenue(group, part).await?;
            }
        }
        Ok(())
    }

    async fn propose_revenue(
        &self,
        group: usize,
        changes: &[RevenueChange],
    ) -> Result<(), Failure> {
        let shard = &self.users.shards.shard_at(group, None);
        shard.group.open().await?;
        shard.group.require_log_version(LogVersion::SALES)?;
        let now = self.clock_monitor.now()?;
        let build = |attempt| {
            shard.builder.record_revenue(shard.group.reader(), changes, retry_time(now, attempt))
        };
        let within = self.context.time_limits.events_timeout;
        let proposed =
            self.propose_events_with_retry(shard, within, build, decode_anonymous_outcome).await;
        proposed.map(drop).map_err(error_to_failure)
    }
}
