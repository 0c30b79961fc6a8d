//! Brings a user's blocked items to other records of the same person.

use std::collections::BTreeMap;

use bailiwick_core::hash::sha256_of;
use bailiwick_core::limits;
use bailiwick_node_users::{BlockedItem, CommandTime, EventKind, UserEvent};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ChangeOrigin, EventRecord};
use data_encoding::HEXLOWER;

use super::access::LocalUser;
use crate::service::UserAccess;

impl UserAccess {
    /// Stores blocks with their times. A later unblock or erasure of the receiver wins.
    pub(super) async fn copy_blocks(
        &self,
        blocks: &[BlockedItem],
        receiver: &LocalUser,
    ) -> Result<(), Failure> {
        let mut events = Vec::new();
        for block in blocks {
            let hash = sha256_of(format!("{} {}", block.at.0, block.item).as_bytes());
            events.push(UserEvent::from_record(&EventRecord {
                id: format!("moved-{:.32}", HEXLOWER.encode(&hash)),
                item: block.item.to_string(),
                kind: EventKind::Block.as_str().into(),
                at_ms: block.at.0,
                ..EventRecord::default()
            })?);
        }
        let receiver = receiver.with_origin(ChangeOrigin::Outbox);
        self.commit_instructions(&events, &receiver, self.context.now().into()).await
    }

    /// Gives each spelling of two ids the blocks of all others.
    pub(super) async fn unite_blocks(&self, ids: [&LocalUser; 2]) -> Result<(), Failure> {
        let mut spellings = BTreeMap::new();
        for user in ids {
            for spelling in self.list_aliases(user).await?.into_iter().chain([user.clone()]) {
                spellings.insert(spelling.key, spelling);
            }
        }

        let mut all = BTreeMap::new();
        for spelling in spellings.values() {
            let blocks = self.read_record(spelling)?.blocked_items;
            all.extend(blocks.into_iter().map(|block| (block.item.clone(), block)));
        }

        for spelling in spellings.values() {
            let own = self.read_record(spelling)?.blocked_items;
            let mut missing = all.clone();
            for block in &own {
                missing.remove(&block.item);
            }
            let room = limits::BLOCKED_ITEMS_MAX.saturating_sub(own.len());
            let missing: Vec<_> = missing.into_values().take(room).collect();
            self.copy_blocks(&missing, spelling).await?;
        }
        Ok(())
    }

    /// Stores the blocks and dislikes among a user's events under the other spellings of the id. They keep their ids
    /// and kinds, so that a repetition and an undo find them there too.
    pub(in crate::service) async fn share_blocks(
        &self,
        user: &LocalUser,
        events: &[UserEvent],
        when: CommandTime,
    ) -> Result<(), Failure> {
        let blocks: Vec<_> = events
            .iter()
            .filter(|event| matches!(event.kind, EventKind::Block | EventKind::Dislike))
            .map(|event| UserEvent { log_id: None, reason: None, ..event.clone() })
            .collect();
        if blocks.is_empty() {
            return Ok(());
        }
        let links = self.read_links(user).await?;
        if !links.is_renamed && links.renamed_at.is_none() {
            return Ok(());
        }
        for alias in self.list_aliases(user).await? {
            self.commit_instructions(&blocks, &alias.with_origin(ChangeOrigin::Link), when).await?;
        }
        Ok(())
    }

    async fn commit_instructions(
        &self,
        events: &[UserEvent],
        LocalUser { key, shard }: &LocalUser,
        when: CommandTime,
    ) -> Result<(), Failure> {
        for part in events.chunks(limits::EVENTS_MAX) {
            let build = || shard.builder.record_instructions(shard.group.reader(), key, part, when);
            self.commit_sealed(shard, &build).await?;
        }
        Ok(())
    }
}
