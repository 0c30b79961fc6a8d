//! The second secret of the world with the person: its items have private attributes.

use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};

use super::catalog::SECRET_ITEMS;
use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::shop::GERMANY;

const ROW_NAME: &str = "profitable";

/// Makes the same writes in both worlds. Only those with `has_secrets` have values, and a second private name.
pub(super) async fn store_private_attributes(
    world: &TwinWorld,
    has_secrets: bool,
) -> Result<(), SimError> {
    let staff = world.staff(GERMANY)?;
    let attributes = has_secrets.then(|| json!({"margin": "high", "tags": ["clearance"]}));
    let patches =
        SECRET_ITEMS.map(|item| json!({"item": item, "available": true, "attributes": attributes}));
    let patched = world.demand(&staff, Route::PatchItems, json!(patches)).await?;
    let names = if has_secrets { json!(["margin", "tags"]) } else { json!(["margin"]) };
    world
        .demand(&staff, Route::PutShop, json!({"name": "Twins", "private_attributes": names}))
        .await?;
    let row = json!({"kind": "new", "filter": {"attributes": {"margin": {"not": ["low"]}}}});
    let defined = world.call(&staff, Route::PutRow, ROW_NAME, &row).await;
    if patched.get("upserted") != Some(&SECRET_ITEMS.len().into()) || !defined.status.is_success() {
        world.record_violation("void", "the private attributes are not stored");
    }
    Ok(())
}

/// Returns the requests of a visitor who has guessed the names and a value.
pub(super) fn list_attribute_requests() -> [Value; 3] {
    [
        json!({"row": ROW_NAME, "include": ["margin", "misspelled"], "limit": 100}),
        json!({"row": "new", "fill": true, "filter": {"attributes": {"tags": {"any": ["clearance"]}}}}),
        json!({"context": {"query": "clearance"}, "fill": false, "limit": 100}),
    ]
}
