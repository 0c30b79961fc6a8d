//! A second secret person, whose id resembles that of the first. No import may make one person of the two.

use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};

use super::catalog::{LOOKALIKE_ITEM, SOUVENIR_PREFIX, rename_line};
use super::person::PERSON_ID;
use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::shop::UserHome;
use crate::sim::shop::calls::text_at;

/// Only a login, a move or another spelling of an id joins two ids.
pub const PEOPLE_STAY_APART: &str = "two people stay two";

const LOOKALIKE_ID: &str = "secret-person";

/// The second person, who stays in the first one's first home.
pub(super) struct Lookalike {
    pub(super) home: UserHome,
    pub(super) refuses: bool,
}

impl Lookalike {
    fn state_consent(&self) -> &'static str {
        if self.refuses { "withdrawn" } else { "granted" }
    }

    /// Stores one linked event, and then the choice that must hold to the end.
    pub(super) async fn settle(&self, world: &TwinWorld) -> Result<(), SimError> {
        let browser = world.log_in(LOOKALIKE_ID, self.home)?;
        world.demand(&browser, Route::PutConsent, json!({"consent": "granted"})).await?;
        let like = json!({"id": "own", "item": LOOKALIKE_ITEM, "kind": "like"});
        world.demand(&browser, Route::RecordEvents, json!({"events": [like]})).await?;
        world.demand(&browser, Route::PutConsent, json!({"consent": self.state_consent()})).await?;
        Ok(())
    }

    /// Returns a line of each person that names the other as its former person.
    pub(super) fn list_crossed_lines(&self, event: &Value, home: UserHome) -> Vec<Value> {
        let own = json!({"id": "imported", "item": LOOKALIKE_ITEM, "kind": "view"});
        let mut lines = vec![rename_line(event, [LOOKALIKE_ID, PERSON_ID], home)];
        if home == self.home {
            lines.push(rename_line(&own, [PERSON_ID, LOOKALIKE_ID], home));
        }
        lines
    }

    /// Returns the ways in which the first person's acts, or that person's export, have reached this one.
    pub(super) async fn find_mixing(
        &self,
        world: &TwinWorld,
        person_export: &Value,
    ) -> Result<Vec<&'static str>, SimError> {
        let browser = world.log_in(LOOKALIKE_ID, self.home)?;
        let export = world.demand(&browser, Route::Export, Value::Null).await?;
        let text = export.to_string();
        let mut found = Vec::new();
        if person_export.to_string().contains(LOOKALIKE_ITEM) {
            found.push("the person's export has the lookalike's item");
        }
        if text.contains(SOUVENIR_PREFIX) {
            found.push("the lookalike's export has an item of the person");
        }
        if !text.contains(LOOKALIKE_ITEM) {
            found.push("the lookalike has lost an item");
        }
        if text_at(&export, "/consent/consent") != self.state_consent() {
            found.push("the lookalike has another consent");
        }
        Ok(found)
    }
}
