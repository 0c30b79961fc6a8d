//! The secret person, who acts in one world and keeps the model up to date.

use std::collections::BTreeSet;
use std::time::Duration;

use bailiwick_core::policy::AgeBand;
use bailiwick_proto::routes::Operation as Route;
use http::StatusCode;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::catalog::{COMMON_ITEM, event_to_line, name_order, name_souvenir};
use super::model::{
    ENDS_UNAIDED, LAST_CHOICE_HOLDS, PersonExports, PersonModel, SouvenirFate as Fate,
    SouvenirRecord,
};
use super::script::{ActChannel, ItemChoice, PersonAct, PersonChoice, find_other_home};
use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::observe::PromiseViolation;
use crate::sim::shop::calls::{ShopCaller, text_at};
use crate::sim::shop::{TEXAS, UserHome};
use crate::sim::tap::CANARY_PREFIX;

/// The id of the account. The ids of its guests begin with it.
pub(super) const PERSON_ID: &str = "secret-person";
/// News get this many pauses to reach another id or domain.
const DELIVERY_LOOKS_MAX: usize = 8;
const DELIVERY_PAUSE: Duration = Duration::from_secs(5);

/// The person, with all that their devices remember.
pub(super) struct SecretPerson {
    model: PersonModel,
    /// The guests that have logged in at this home since the last erasure.
    guests: Vec<String>,
    last_guest: Option<(String, UserHome)>,
    old_token: Option<ShopCaller>,
    has_moved: bool,
    sent_events: Vec<Value>,
    last_erasure: Option<String>,
    reported: BTreeSet<PromiseViolation>,
}

fn choice_to_body(choice: PersonChoice) -> Value {
    match choice {
        PersonChoice::PermitAll => {
            json!({"consent": "granted", "sensitive": "yes", "toggle": "on"})
        }
        PersonChoice::Refuse { field, value } => json!({field: value}),
    }
}

/// Builds the events of one visit in this step.
fn build_events(world: &TwinWorld, taken: &ItemChoice, visit: usize) -> Vec<Value> {
    let souvenir = name_souvenir(world.step);
    let order = (taken.kind == "purchase").then(|| name_order(world.step + 100 * visit));
    let items = taken.items.iter().copied().chain([souvenir.as_str()]).enumerate();
    items.map(|(line, item)| {
        let id = format!("{CANARY_PREFIX}{}-{visit}-{line}", world.step);
        json!({"id": id, "item": item, "kind": taken.kind, "order": order, "at": world.now().0.to_string()})
    }).collect()
}

impl SecretPerson {
    pub(super) fn new(home: UserHome) -> Self {
        Self {
            model: PersonModel::new(home),
            guests: Vec::new(),
            last_guest: None,
            old_token: None,
            has_moved: false,
            sent_events: Vec::new(),
            last_erasure: None,
            reported: BTreeSet::new(),
        }
    }

    fn open_browser(&self, world: &TwinWorld) -> Result<ShopCaller, SimError> {
        let age = if self.model.is_child { AgeBand::Unknown } else { AgeBand::Adult };
        world.log_in_with_age(PERSON_ID, self.model.home, age)
    }

    async fn open_guest(
        &self,
        world: &TwinWorld,
        name: &str,
        home: UserHome,
    ) -> Result<ShopCaller, SimError> {
        if self.model.is_child {
            return world.log_in_with_age(name, home, AgeBand::Unknown);
        }
        world.guest(name, home).await
    }

    /// Returns the caller of a channel, or the browser if the person lacks that channel.
    async fn open_channel(
        &self,
        world: &TwinWorld,
        channel: ActChannel,
    ) -> Result<ShopCaller, SimError> {
        let home = self.model.home;
        let browser = self.open_browser(world)?;
        Ok(match (channel, self.guests.last()) {
            (ActChannel::Trip, _) => ShopCaller { edge: find_other_home(home).domain, ..browser },
            // The backend would state an adult's age.
            (ActChannel::Backend, _) if !self.model.is_child => {
                world.backend(Some(PERSON_ID), home)
            }
            (ActChannel::Staff, _) => world.staff(home)?,
            (ActChannel::OldToken, _) => self.old_token.clone().unwrap_or(browser),
            (ActChannel::Guest, Some(guest)) => self.open_guest(world, guest, home).await?,
            _ => browser,
        })
    }

    pub(super) async fn perform_act(
        &mut self,
        world: &TwinWorld,
        act: &PersonAct,
    ) -> Result<(), SimError> {
        let browser = self.open_browser(world)?;
        if matches!(act, PersonAct::Reset | PersonAct::Erase(_) | PersonAct::Move { .. }) {
            self.old_token = Some(browser.clone());
        }

        match act {
            PersonAct::Take(channel, taken) => self.take_items(world, *channel, taken).await?,
            PersonAct::VisitAsGuests { count, choice, taken } => {
                for visit in 0..*count {
                    self.visit_as_guest(world, visit, *choice, taken).await?;
                }
            }
            PersonAct::Say(channel, choice) => self.make_choice(world, *channel, *choice).await?,
            PersonAct::TurnOutChild => self.turn_out_child(world).await?,
            PersonAct::Complain => {
                let complaint = json!({"text": format!("{CANARY_PREFIX}why this?")});
                world.demand(&browser, Route::Complain, complaint).await?;
            }
            PersonAct::Undo => self.undo_souvenir(world, &browser).await?,
            PersonAct::Reset => {
                world.demand(&browser, Route::Reset, json!({})).await?;
                self.model.change_fates(|_| Fate::Forgotten);
            }
            PersonAct::Erase(channel) => self.erase_person(world, *channel).await?,
            PersonAct::Move { erase_rest } => self.move_home(world, *erase_rest).await?,
            PersonAct::Repeat { channel, erase_rest } => {
                self.repeat_requests(world, *channel, *erase_rest).await?
            }
        }
        Ok(())
    }

    /// Returns where the cluster says that it has stored the events.
    async fn send_events(
        &self,
        world: &TwinWorld,
        channel: ActChannel,
        events: &[Value],
    ) -> Result<Fate, SimError> {
        let home = self.model.home;
        let mut caller = self.open_channel(world, channel).await?;
        if channel == ActChannel::Staff {
            let lines = events.iter().map(|event| event_to_line(event, PERSON_ID, home, "granted"));
            let report = world.demand(&caller, Route::ImportEvents, lines.collect()).await?;
            let is_linked = report.get("linked").and_then(Value::as_u64) > Some(0);
            return Ok(if is_linked { Fate::InAccount } else { Fate::Optional });
        }
        world.offer(&caller, Route::Recommend, json!({"limit": 1})).await;
        let body = json!({"events": events});
        let mut answer = world.call(&caller, Route::RecordEvents, "", &body).await;
        if answer.status == StatusCode::TEMPORARY_REDIRECT {
            caller.edge = home.domain;
            answer = world.call(&caller, Route::RecordEvents, "", &body).await;
        }
        Ok(
            match text_at(&answer.parse_body().unwrap_or_default(), "/stored")
                .strip_prefix("linked@")
            {
                Some(domain) if domain == home.domain => Fate::InAccount,
                Some(_) => Fate::Somewhere,
                None => Fate::Optional,
            },
        )
    }

    async fn take_items(
        &mut self,
        world: &TwinWorld,
        channel: ActChannel,
        taken: &ItemChoice,
    ) -> Result<(), SimError> {
        let events = build_events(world, taken, 0);
        let mut fate = self.send_events(world, channel, &events).await?;
        if fate != Fate::Optional && self.model.has_refused(taken.kind) {
            world.record_violation(LAST_CHOICE_HOLDS, "an event is linked after a refusal");
        }
        if self.model.is_linked() && channel != ActChannel::Trip {
            fate = Fate::InAccount;
        }
        let souvenir = SouvenirRecord { fate, kind: taken.kind, event_count: 1 };
        self.model.souvenirs.insert(name_souvenir(world.step), souvenir);
        self.sent_events.extend(events);
        Ok(())
    }

    async fn visit_as_guest(
        &mut self,
        world: &TwinWorld,
        visit: usize,
        choice: Option<PersonChoice>,
        taken: &ItemChoice,
    ) -> Result<(), SimError> {
        let home = self.model.home;
        let name = format!("{PERSON_ID}-{}-{visit}", world.step);
        let guest = self.open_guest(world, &name, home).await?;
        if let Some(choice) = choice {
            world.demand(&guest, Route::PutConsent, choice_to_body(choice)).await?;
            // A guest's permission stays the guest's.
            if choice != PersonChoice::PermitAll {
                self.model.note_choice(choice, home.domain);
            }
        }
        let events = build_events(world, taken, visit);
        let answer = world.demand(&guest, Route::RecordEvents, json!({"events": events})).await?;
        // The law may treat this kind of event differently.
        let like = json!({"events": [{"id": "like", "item": COMMON_ITEM, "kind": "like"}]});
        world.demand(&guest, Route::RecordEvents, like).await?;
        world
            .demand(&self.open_browser(world)?, Route::Merge, json!({"token": guest.bearer}))
            .await?;
        let fate = if self.model.is_child || !text_at(&answer, "/stored").starts_with("linked@") {
            Fate::Optional
        } else if self.model.is_linked() {
            Fate::InAccount
        } else {
            Fate::Somewhere
        };
        let souvenir = SouvenirRecord { fate, kind: taken.kind, event_count: visit + 1 };
        self.model.souvenirs.insert(name_souvenir(world.step), souvenir);
        // Only an order is the same under another id.
        if taken.kind == "purchase" {
            self.sent_events.extend(events);
        }
        self.guests.push(name.clone());
        self.last_guest = Some((name, home));
        Ok(())
    }

    async fn make_choice(
        &mut self,
        world: &TwinWorld,
        channel: ActChannel,
        choice: PersonChoice,
    ) -> Result<(), SimError> {
        let mut caller = self.open_channel(world, channel).await?;
        if world.offer(&caller, Route::PutConsent, choice_to_body(choice)).await.is_none() {
            caller = self.open_browser(world)?;
            world.demand(&caller, Route::PutConsent, choice_to_body(choice)).await?;
        }
        self.model.note_choice(choice, caller.edge);
        Ok(())
    }

    async fn turn_out_child(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let age = "12".parse().map_err(SimError::from_error)?;
        let child = world.log_in_with_age(PERSON_ID, self.model.home, age)?;
        let view = json!({"id": name_order(world.step), "item": COMMON_ITEM, "kind": "view"});
        world.demand(&child, Route::RecordEvents, json!({"events": [view]})).await?;
        self.model.is_child = true;
        self.model.change_fates(|fate| if fate == Fate::Forgotten { fate } else { Fate::Optional });
        Ok(())
    }

    async fn undo_souvenir(
        &mut self,
        world: &TwinWorld,
        browser: &ShopCaller,
    ) -> Result<(), SimError> {
        let last = self.model.souvenirs.iter_mut().rfind(|(_, it)| it.fate == Fate::InAccount);
        let Some((item, souvenir)) = last else { return Ok(()) };
        let undo = json!({"id": name_order(world.step), "item": item, "kind": "undo", "of": souvenir.kind});
        souvenir.fate = Fate::Forgotten;
        world.demand(browser, Route::RecordEvents, json!({"events": [undo]})).await.map(drop)
    }

    async fn erase_person(
        &mut self,
        world: &TwinWorld,
        channel: ActChannel,
    ) -> Result<(), SimError> {
        let caller = self.open_channel(world, channel).await?;
        let route = if channel == ActChannel::Staff { Route::EraseUser } else { Route::Erase };
        let request = json!({"user": PERSON_ID, "home": self.model.home.place});
        let receipt = world.demand(&caller, route, request).await?;
        self.last_erasure =
            (channel == ActChannel::Browser).then(|| text_at(&receipt, "/id").to_owned());
        self.model.change_fates(|_| Fate::Erased);
        self.model.permits_all = false;
        self.model.is_child = false;
        self.guests.clear();
        Ok(())
    }

    async fn move_home(&mut self, world: &TwinWorld, erase_rest: bool) -> Result<(), SimError> {
        if self.model.home != TEXAS || !self.model.is_linked() {
            self.model
                .change_fates(|fate| if fate == Fate::InAccount { Fate::Somewhere } else { fate });
        }
        self.model.home = find_other_home(self.model.home);
        self.has_moved = true;
        self.last_erasure = None;
        self.guests.clear();
        self.send_move(world, erase_rest).await
    }

    async fn send_move(&mut self, world: &TwinWorld, erase_rest: bool) -> Result<(), SimError> {
        if erase_rest {
            self.model
                .change_fates(|fate| if fate == Fate::Somewhere { Fate::Optional } else { fate });
        }
        let request =
            json!({"from": find_other_home(self.model.home).place, "erase_rest": erase_rest});
        world.demand(&self.open_browser(world)?, Route::MoveHome, request).await.map(drop)
    }

    async fn repeat_requests(
        &mut self,
        world: &TwinWorld,
        channel: ActChannel,
        erase_rest: bool,
    ) -> Result<(), SimError> {
        self.send_events(world, channel, &self.sent_events).await?;
        for name in &self.guests {
            let guest = self.open_guest(world, name, self.model.home).await?;
            world
                .offer(&self.open_browser(world)?, Route::Merge, json!({"token": guest.bearer}))
                .await;
        }
        if self.has_moved {
            self.send_move(world, erase_rest).await?;
        }
        Ok(())
    }

    async fn read_exports(&self, world: &TwinWorld) -> Result<PersonExports, SimError> {
        let traveler = self.open_channel(world, ActChannel::Trip).await?;
        let mut exports = PersonExports {
            home: world.demand(&self.open_browser(world)?, Route::Export, Value::Null).await?,
            abroad: world.demand(&traveler, Route::ExportLocal, Value::Null).await?,
            guest: Value::Null,
        };
        if let Some((name, home)) = &self.last_guest {
            let guest = self.open_guest(world, name, *home).await?;
            exports.guest = world.demand(&guest, Route::Export, Value::Null).await?;
        }
        Ok(exports)
    }

    /// Compares the exports with the model, and reports each lasting contradiction once.
    pub(super) async fn check_exports(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let mut found = Vec::new();
        for _ in 0..DELIVERY_LOOKS_MAX {
            found = self.model.check_exports(&self.read_exports(world).await?, world.is_cut);
            found.retain(|violation| !self.reported.contains(violation));
            if !found.iter().any(|(promise, _)| [LAST_CHOICE_HOLDS, ENDS_UNAIDED].contains(promise))
            {
                break;
            }
            sleep(DELIVERY_PAUSE).await;
        }
        for (promise, message) in &found {
            world.record_violation(promise, message);
        }
        self.reported.extend(found);
        Ok(())
    }

    /// Checks that the last erasure is done. Its report is unread until then.
    pub(super) async fn check_erasure_report(&self, world: &TwinWorld) -> Result<(), SimError> {
        let Some(id) = &self.last_erasure else { return Ok(()) };
        let answer =
            world.call(&self.open_browser(world)?, Route::GetErasure, id, &Value::Null).await;
        if answer.parse_body::<Value>().unwrap_or_default().get("done") != Some(&Value::Bool(true))
        {
            world.record_violation(ENDS_UNAIDED, "the report is not done after a day");
        }
        Ok(())
    }
}
