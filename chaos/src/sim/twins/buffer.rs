//! Events that wait on a node which has lost its group, and come back after the person has acted.

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::policy::{AgeAssurance, AgeBand, GlobalPrivacyControl, Service};
use bailiwick_node_users::crypto::PersonId;
use bailiwick_node_users::event_buffer::{BufferedBatch, SenderReach};
use bailiwick_node_users::{StoredRequestFacts, UserEvent};
use bailiwick_proto::store::EventRecord;
use serde_json::Value;

use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::cluster::ISSUER;
use crate::sim::shop::UserHome;
use crate::sim::shop::calls::text_at;

/// A batch that was answered with 202.
pub(super) struct WaitingEvents {
    home: UserHome,
    batch: BufferedBatch,
}

fn parse_event(event: &Value, at: UnixMillis) -> Result<UserEvent, SimError> {
    let row = EventRecord {
        id: text_at(event, "/id").into(),
        item: text_at(event, "/item").into(),
        kind: text_at(event, "/kind").into(),
        value: event.get("value").and_then(Value::as_f64),
        at_ms: at.0,
        ..EventRecord::default()
    };
    UserEvent::from_record(&row).map_err(SimError::from_error)
}

impl TwinWorld {
    /// In every second step, returns the batch that a node would buffer now. In the others, an app sends the events late.
    pub(super) fn hold_back_events(
        &self,
        name: &str,
        home: UserHome,
        age_band: AgeBand,
        events: &[Value],
    ) -> Result<Option<WaitingEvents>, SimError> {
        if self.step.is_multiple_of(2) {
            return Ok(None);
        }
        let person = PersonId {
            issuer: &ISSUER.parse().map_err(SimError::from_error)?,
            subject: &name.parse().map_err(SimError::from_error)?,
            home: &home.domain.parse().map_err(SimError::from_error)?,
        };
        let now = self.now();
        let request_facts = StoredRequestFacts {
            home: home.place.parse().map_err(SimError::from_error)?,
            location: home.place.parse().map_err(SimError::from_error)?,
            service: Service::General,
            age_band,
            age_assurance: AgeAssurance::Declared,
            gpc: GlobalPrivacyControl::Absent,
            stated_at: now,
        };
        let batch = BufferedBatch {
            user_key: self.find_core(home)?.components().users.shards().user_key(person),
            received_at: now,
            requested_at: now,
            issued_at_max: None,
            is_from_backend: false,
            sender_reach: SenderReach::default(),
            name: None,
            request_facts,
            events: events.iter().map(|it| parse_event(it, now)).collect::<Result<_, _>>()?,
        };
        Ok(Some(WaitingEvents { home, batch }))
    }

    /// Gives a node the batch, as if it had been away with it. The node delivers it by itself.
    pub(super) fn return_events(&self, waiting: &WaitingEvents) -> Result<(), SimError> {
        let parts = self.find_core(waiting.home)?.components();
        let shard = parts.users.shards().shard_of(&waiting.batch.user_key);
        parts.event_buffer.store_batch(&shard.cipher, &waiting.batch).map_err(SimError::from_error)
    }
}
