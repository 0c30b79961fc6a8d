//! A user who sends a few events during an overload. Each may be refused, but none that was acknowledged may be lost.

use std::time::Duration;

use bailiwick_cli_client::ApiClient;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_proto::v1;
use bailiwick_tests::catalog::item_id;
use serde_json::json;
use tokio::time::{Instant, sleep};

/// The pause between two events. They are too few to change the load.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct EventWriter {
    /// It keeps its connection. The load generator has the same address, and can take all that a router allows it.
    client: ApiClient,
    sent: usize,
    acknowledged: Vec<String>,
    errors: Vec<String>,
}

impl EventWriter {
    pub(super) fn new(client: ApiClient) -> Self {
        Self { client, sent: 0, acknowledged: Vec::new(), errors: Vec::new() }
    }

    pub(super) async fn write_for(&mut self, duration: Duration) {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            self.sent += 1;
            let id = format!("overload-{}", self.sent);
            let events =
                json!({"events": [{"id": id, "kind": "view", "item": item_id("drama", 0)}]});
            match self.client.post::<_, v1::RecordEventsResponse>("/v1/events", &events).await {
                Ok(_) => self.acknowledged.push(id),
                Err(error) if error.kind() == ErrorKind::Overloaded => {}
                Err(error) => self.errors.push(error.to_string()),
            }
            sleep(PAUSE).await;
        }
    }

    pub(super) fn count_acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// Reads the user's events back.
    pub(super) async fn find_violations(self) -> Vec<String> {
        let mut violations = Vec::new();
        if let Some(first) = self.errors.first() {
            violations
                .push(format!("{} events failed, the first with: {first}", self.errors.len()));
        }
        match self.client.get::<v1::ExportResponse>("/v1/me/export").await {
            Ok(export) => {
                let is_lost = |id: &&String| export.events.iter().all(|event| event.id != **id);
                let lost = self.acknowledged.iter().filter(is_lost);
                violations.extend(lost.map(|id| format!("the acknowledged event {id} is lost")));
            }
            Err(error) => violations.push(format!("the events can't be read back: {error}")),
        }
        violations
    }
}
