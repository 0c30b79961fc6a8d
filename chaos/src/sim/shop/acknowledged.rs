//! The shop's acknowledged writes, and the search for those that are lost.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_proto::routes::Operation as Route;
use http::StatusCode;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::calls::{ShopCaller, list_at, text_at};
use super::{GERMANY, HOMES, NAMES, Shop, ShopHost, UserHome};
use crate::sim::observe::PromiseViolation;

const DELIVERY_SECONDS_MAX: u32 = 120;
/// The parts of an export that are stored. The others are made for each answer, or are one node's own.
const STORED_PARTS: [&str; 9] = [
    "/consent/consent",
    "/consent/toggle",
    "/interests/categories",
    "/events",
    "/blocked",
    "/visitor_slices",
    "/facts",
    "/profile",
    "/complaints",
];

/// A write that the cluster has acknowledged. It is noted under a name: a SKU, a row, an item, a key or a draft.
#[derive(Clone)]
pub(super) enum AcknowledgedWrite {
    /// The SKU or the former id belongs to this item, in every domain.
    Sku { item: String },
    /// The id is sensitive, although its item may be deleted.
    SensitiveMark,
    /// The attribute is private, and a feed can't publish it.
    ListedAttribute,
    /// The user has withdrawn their consent in the file of a former home.
    MovedRefusal { home: UserHome },
    /// The row is defined, in every domain.
    NamedRow,
    /// One of these users has an event about the item, and none has it twice.
    Event { holders: Vec<(String, UserHome)> },
    /// The user's purchase of the item was taken back.
    Undo { user: (String, UserHome) },
    /// The server key opens the cluster, unless it was revoked.
    ServerKey { key: String, is_revoked: bool },
    /// The ledger has the draft.
    Draft,
    /// The ledger has the key, and has revoked the lost one that it replaces.
    RecoveredKey { lost: String },
}

impl<H: ShopHost> Shop<H> {
    /// Notes a write, in place of an earlier one of the same name.
    pub(super) fn note_write(&self, name: &str, write: AcknowledgedWrite) {
        self.record.lock().writes.insert(name.to_owned(), write);
    }

    /// Returns the acknowledged writes that a healthy cluster does not have.
    pub async fn find_lost_writes(&self) -> Vec<PromiseViolation> {
        let writes = self.record.lock().writes.clone();
        let mut found = Vec::new();
        for (name, write) in writes {
            let lost = self.look_for_write(&name, &write).await.err();
            found.extend(
                lost.map(|message| ("acknowledged survives", format!("{name}: {message}"))),
            );
        }
        found
    }

    async fn read(&self, caller: &ShopCaller, route: Route, name: &str) -> Result<Value, String> {
        let answer = self.call(caller, route, name, &Value::Null).await;
        let answer =
            answer.ok_or_else(|| format!("{} at {} gets no answer", route.name(), caller.edge))?;
        answer.parse_body().ok_or_else(|| format!("at {}: {}", caller.edge, answer.summarize()))
    }

    async fn count_events(&self, user: &str, home: &UserHome, item: &str) -> Result<usize, String> {
        let export = self.read(&self.user(user, *home), Route::ExportLocal, "").await?;
        let is_counted =
            |event: &&Value| text_at(event, "/item") == item && text_at(event, "/kind") != "undo";
        Ok(list_at(&export, "/events").iter().filter(is_counted).count())
    }

    /// Stores an item without its marks, as a feed would, and deletes it again.
    async fn look_for_mark(&self, id: &str) -> Result<(), String> {
        let staff = self.staff(GERMANY);
        self.offer(&staff, Route::PutItems, "", json!([{"item": id, "title": id}])).await;
        let item = self.read(&staff, Route::GetItem, id).await?;
        self.offer(&staff, Route::DeleteItem, id, Value::Null).await;
        if list_at(&item, "/sensitive").is_empty() { Err(format!("it is {item}")) } else { Ok(()) }
    }

    /// Asks to publish an attribute as a feed. Only a name that staff have listed is refused.
    async fn look_for_attribute(&self, name: &str) -> Result<(), String> {
        let bearer = self.host.mint_token("feed", GERMANY.place, "catalog:write");
        let feed = ShopCaller { edge: GERMANY.domain, bearer, named_user: None };
        match self.call(&feed, Route::ChangeAttributes, "", &json!({"publish": [name]})).await {
            Some(answer) if answer.summarize().contains("items:write") => Ok(()),
            answer => Err(format!("a feed gets {:?}", answer.map(|it| it.summarize()))),
        }
    }

    /// A former home delivers a refusal in the background.
    async fn wait_for_refusal(&self, name: &str, home: UserHome) -> Result<(), String> {
        let user = self.user(name, home);
        for _ in 0..DELIVERY_SECONDS_MAX {
            let export = self.read(&user, Route::ExportLocal, "").await?;
            if text_at(&export, "/consent/consent") == "withdrawn" {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
        Err(format!("the refusal has not reached {}", home.domain))
    }

    async fn look_for_write(&self, name: &str, write: &AcknowledgedWrite) -> Result<(), String> {
        let require = |holds: bool, message: String| if holds { Ok(()) } else { Err(message) };
        match write {
            AcknowledgedWrite::Sku { item } => {
                for home in HOMES {
                    let found = self.read(&self.staff(home), Route::GetItem, name).await?;
                    require(text_at(&found, "/item") == item, format!("it is a SKU of {found}"))?;
                }
                Ok(())
            }
            AcknowledgedWrite::SensitiveMark => self.look_for_mark(name).await,
            AcknowledgedWrite::ListedAttribute => self.look_for_attribute(name).await,
            AcknowledgedWrite::MovedRefusal { home } => self.wait_for_refusal(name, *home).await,
            AcknowledgedWrite::NamedRow => {
                for home in HOMES {
                    self.read(&self.staff(home), Route::GetRow, name).await?;
                }
                Ok(())
            }
            AcknowledgedWrite::Event { holders } => {
                let mut counts = Vec::new();
                for (user, home) in holders {
                    counts.push(self.count_events(user, home, name).await?);
                }
                require(
                    counts.iter().max() == Some(&1),
                    format!("{holders:?} have its event {counts:?} times"),
                )
            }
            AcknowledgedWrite::Undo { user: (user, home) } => require(
                self.count_events(user, home, name).await? == 0,
                format!("{user} of {home:?} has its event again"),
            ),
            AcknowledgedWrite::ServerKey { key, is_revoked } => {
                let backend =
                    ShopCaller { edge: GERMANY.domain, bearer: key.clone(), named_user: None };
                let request = backend.build_request(Route::Recommend, "", &json!({}));
                let answer = self.host.send(backend.edge, request).await;
                let expected = if *is_revoked { StatusCode::UNAUTHORIZED } else { StatusCode::OK };
                require(answer.status == expected, format!("the key gets {}", answer.summarize()))
            }
            AcknowledgedWrite::Draft => {
                self.read(&self.staff(GERMANY), Route::GetDraft, name).await.map(drop)
            }
            AcknowledgedWrite::RecoveredKey { lost } => {
                let status = self.read(&self.staff(GERMANY), Route::LawStatus, "").await?;
                let keys = list_at(&status, "/keys");
                let has_new = keys.iter().any(|key| text_at(key, "/key") == name);
                let is_revoked = keys.iter().any(|key| {
                    text_at(key, "/key") == lost && key.get("revoked") == Some(&json!(true))
                });
                require(has_new && is_revoked, format!("the keys are {keys:?}"))
            }
        }
    }

    /// Reads all that the shop has stored, by where it stands.
    ///
    /// # Errors
    /// A text that names the read which failed.
    pub async fn describe_stored_data(&self) -> Result<BTreeMap<String, Value>, String> {
        let mut data = BTreeMap::new();
        for home in HOMES {
            let staff = self.staff(home);
            for route in [
                Route::ListItems,
                Route::ListRows,
                Route::GetShop,
                Route::ListCases,
                Route::ListPolicies,
            ] {
                data.insert(
                    format!("{} at {}", route.name(), home.domain),
                    self.read(&staff, route, "").await?,
                );
            }
            for name in NAMES {
                let item = self.offer(&staff, Route::GetItem, name, Value::Null).await;
                data.insert(format!("item {name} at {}", home.domain), item.unwrap_or_default());
            }
            let learning = self.read(&staff, Route::LearningStatus, "").await?;
            data.insert(
                format!("model at {}", home.domain),
                text_at(&learning, "/active/sha256").into(),
            );
        }
        let users = self.record.lock().users.clone();
        for (name, home) in users {
            let export = self.read(&self.user(&name, home), Route::ExportLocal, "").await?;
            for part in STORED_PARTS {
                let value = export.pointer(part).cloned().unwrap_or_default();
                data.insert(format!("user {name} of {}: {part}", home.place), value);
            }
        }
        Ok(data)
    }
}
