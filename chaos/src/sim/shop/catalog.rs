//! Changes of the catalog, from all domains: items, SKUs, partial changes, rows and experiments. Also each domain's shop.

use bailiwick_proto::routes::Operation as Route;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};

use super::acknowledged::AcknowledgedWrite;
use super::calls::ShopCaller;
use super::{Shop, ShopHost, pick_home, pick_name};

const DIMENSIONS: usize = 4;
/// Each of these rounds leaves a name in the list of private attributes, whose length is limited.
const LISTED_ATTRIBUTE_ROUNDS: u64 = 5;

fn draw_item(takes_vectors: bool, dice: &mut ChaCha8Rng) -> Value {
    let mut skus: Vec<_> = (0..dice.random_range(0..3)).map(|_| pick_name(dice)).collect();
    skus.dedup();
    let vector: [f32; DIMENSIONS] = dice.random();
    json!({
        "item": pick_name(dice), "title": pick_name(dice), "creator": pick_name(dice), "skus": skus, "category": [pick_name(dice)],
        "attributes": {"price": dice.random_range(1..100)},
        "vector": if takes_vectors { vector.as_slice() } else { &[] },
    })
}

/// Draws a change that an item or a SKU may get.
fn draw_patch(dice: &mut ChaCha8Rng) -> Value {
    let item = pick_name(dice);
    let other = pick_name(dice);
    match dice.random_range(0..8) {
        0 => json!({"item": item, "available": dice.random::<bool>()}),
        1 => json!({"item": item, "skus": [other], "create": true}),
        2 => json!({"item": item, "sku_details": {other: {"available": false}}}),
        3 => json!({"item": item, "available": false, "former_ids": [other], "create": true}),
        4 => json!({"item": item, "former_ids": []}),
        5 => json!({"item": item, "hidden": dice.random::<bool>()}),
        6 => json!({"item": item, "sensitive": ["health"]}),
        _ => json!({"item": item, "attributes": {other: item}}),
    }
}

impl<H: ShopHost> Shop<H> {
    pub(super) async fn change_catalog(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        self.stock_lasting_item(round, dice).await?;
        let staff = self.staff(pick_home(dice));
        let items: Value = (0..3).map(|_| draw_item(H::TAKES_VECTORS, dice)).collect();
        self.demand(&staff, Route::PutItems, "", items).await?;
        let patches: Value = (0..3).map(|_| draw_patch(dice)).collect();
        self.demand(&self.staff(pick_home(dice)), Route::PatchItems, "", patches).await?;
        let row = json!({"kind": "for_you", "pins": [{"item": pick_name(dice)}], "experiment": {"kind": "new", "fill": false}});
        self.demand(&staff, Route::PutRow, pick_name(dice), row).await?;
        let shop = json!({"name": format!("Shop {round}"), "texts": {"de": {"reason.popular": round.to_string()}},
            "private_attributes": [format!("margin-{round}")]});
        self.demand(&staff, Route::PutShop, "", shop).await?;
        let names = json!({"private_if_new": [format!("cost-{}", round % 3)], "publish": [format!("cost-{}", (round + 1) % 3)]});
        // A catalog that is not upgraded yet refuses this.
        let other = self.staff(pick_home(dice));
        if self.offer(&other, Route::ChangeAttributes, "", names).await.is_some() {
            self.delete_sensitive_item(&other, round).await;
            if round <= LISTED_ATTRIBUTE_ROUNDS {
                self.import_listed_attribute(&other, &format!("margin-{round}")).await;
            }
            if round == 1 {
                self.stock_large_item(&other).await;
            }
        }
        let dimensions = if dice.random_ratio(1, 4) { DIMENSIONS * 2 } else { DIMENSIONS };
        self.demand(&staff, Route::ResizeVectors, "", json!({"dimensions": dimensions})).await?;
        self.offer(&staff, Route::DeleteItem, pick_name(dice), Value::Null).await;
        self.offer(&staff, Route::DeleteRow, pick_name(dice), Value::Null).await;
        Some(())
    }

    /// Lets an import bring an attribute that staff have listed. The next round's list lacks its name.
    async fn import_listed_attribute(&self, staff: &ShopCaller, name: &str) -> Option<()> {
        self.offer(staff, Route::ChangeAttributes, "", json!({"private_if_new": [name]})).await?;
        self.note_write(name, AcknowledgedWrite::ListedAttribute);
        Some(())
    }

    /// Writes an item whose SKUs need rows of their own, and changes two of them.
    async fn stock_large_item(&self, staff: &ShopCaller) -> Option<()> {
        let details = json!({"attributes": {"care": "x".repeat(2000)}});
        let skus: Map<_, _> = (0..35).map(|n| (format!("large-{n}"), details.clone())).collect();
        let item = json!({"item": "large", "title": "Large", "sku_details": skus});
        self.demand(staff, Route::PutItems, "", json!([item])).await?;
        self.note_write("large-34", AcknowledgedWrite::Sku { item: "large".into() });
        let lines = ["large-0", "large-34"].map(|sku| json!({"item": sku, "available": false}));
        self.demand(staff, Route::PatchItems, "", lines.into()).await.map(drop)
    }

    async fn delete_sensitive_item(&self, staff: &ShopCaller, round: u64) -> Option<()> {
        let item = format!("remedy-{round}");
        let line = json!({"item": item, "title": item, "sensitive": ["health"]});
        self.demand(staff, Route::PutItems, "", json!([line])).await?;
        self.note_write(&item, AcknowledgedWrite::SensitiveMark);
        self.offer(staff, Route::DeleteItem, &item, Value::Null).await.map(drop)
    }

    /// Writes an item and a row that no later round touches. It also deletes a SKU and a row of its own.
    async fn stock_lasting_item(&self, round: u64, dice: &mut ChaCha8Rng) -> Option<()> {
        let home = pick_home(dice);
        let staff = self.staff(home);
        let item = format!("{}-{round}", pick_name(dice));
        let [sku, spare, former] = ["sku", "spare", "former"].map(|word| format!("{item}-{word}"));
        self.demand(
            &staff,
            Route::PutItems,
            "",
            json!([{"item": item, "title": item, "skus": [sku, spare], "former_ids": [former]}]),
        )
        .await?;
        for name in [&sku, &former] {
            self.note_write(name, AcknowledgedWrite::Sku { item: item.clone() });
        }
        self.demand(&staff, Route::PatchItem, &sku, json!({"available": false})).await?;
        for name in [&item, &spare] {
            self.demand(
                &staff,
                Route::PutRow,
                name,
                json!({"kind": "for_you", "ask": 1, "exploration": 0.4, "objectives": {"fair_attention": 0.2},
                    "experiment": {"kind": "new", "goal": "revenue"}}),
            )
            .await?;
        }
        self.note_write(&item, AcknowledgedWrite::NamedRow);
        let visitor = self.user("visitor", home);
        if let Some(list) = self.offer(&visitor, Route::Recommend, "", json!({"row": item})).await {
            self.answer_question(&visitor, &list, dice).await;
        }
        // A repeated deletion finds nothing.
        self.offer(&staff, Route::DeleteItem, &spare, Value::Null).await;
        self.offer(&staff, Route::DeleteRow, &spare, Value::Null).await;
        Some(())
    }
}
