//! The secret person, who acts in one world and keeps the model up to date.

use std::collections::BTreeSet;
use std::time::Duration;

use bailiwick_core::policy::AgeBand;
use bailiwick_proto::routes::Operation as Route;
use http::StatusCode;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::catalog::{
    COMMON_ITEM, NEARLY_POPULAR_ITEM, SKIPPED_ITEM, event_to_line, name_order, name_souvenir,
    rename_line, set_field,
};
use super::fields::{DrawnFields, VisitFields, add_fields};
use super::guests::TravelingGuest;
use super::lookalike::{Lookalike, PEOPLE_STAY_APART};
use super::model::{
    ENDS_UNAIDED, LAST_CHOICE_HOLDS, PersonExports, PersonModel, STAYS_FORGOTTEN,
    SouvenirFate as Fate, SouvenirRecord,
};
use super::script::{ActChannel, ItemChoice, PersonAct, PersonChoice, find_other_home};
use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::observe::PromiseViolation;
use crate::sim::shop::calls::{ShopCaller, list_at, text_at};
use crate::sim::shop::{TEXAS, UserHome};
use crate::sim::tap::CANARY_PREFIX;

/// The id of the account. The ids of its guests begin with it.
pub(super) const PERSON_ID: &str = "secret-person@shop";
/// The same id, as imports spell it.
const RENAMED_ID: &str = "Secret-person@shop";
const WRONG_FILE_ID: &str = "secret-person@SHOP";
/// The part that all secret ids have.
pub(super) const ID_STEM: &str = "ecret-person";
/// A token states its time in whole seconds.
pub(super) const TOKEN_TICK: Duration = Duration::from_millis(1100);
/// After this time the leader has delivered late events.
pub(super) const OUTBOX_DELAY: Duration = Duration::from_secs(5);
/// News get this many pauses to reach another id or domain.
const DELIVERY_LOOKS_MAX: usize = 8;
const DELIVERY_PAUSE: Duration = Duration::from_secs(5);

/// The person, with all that their devices remember.
pub(super) struct SecretPerson {
    pub(super) model: PersonModel,
    pub(super) lookalike: Lookalike,
    /// The guests that have logged in at this home since the last erasure.
    pub(super) guests: Vec<String>,
    pub(super) last_guest: Option<(String, UserHome)>,
    /// The token that the last guest had before its login.
    pub(super) guest_before_login: Option<ShopCaller>,
    pub(super) travelers: Vec<TravelingGuest>,
    old_token: Option<ShopCaller>,
    /// Whether that token is from before an erasure, and the person has permitted nothing since.
    pub(super) is_token_void: bool,
    has_moved: bool,
    pub(super) sent_events: Vec<Value>,
    last_erasure: Option<String>,
    reported: BTreeSet<PromiseViolation>,
}

pub(super) fn choice_to_body(choice: PersonChoice) -> Value {
    match choice {
        PersonChoice::PermitAll => {
            let purposes = json!({"advertising": "on", "notification": "unset"});
            json!({"consent": "granted", "sensitive": "yes", "toggle": "on", "purposes": purposes})
        }
        PersonChoice::Refuse { field, value } => match field.split_once('/') {
            Some((group, name)) => json!({group: {name: value}}),
            None => json!({field: value}),
        },
    }
}

/// Returns where the answer to some events says that they are linked.
pub(super) fn answer_to_fate(answer: &Value, home: UserHome) -> Fate {
    match text_at(answer, "/stored").strip_prefix("linked@") {
        Some(domain) if domain == home.domain => Fate::InAccount,
        Some(_) => Fate::Somewhere,
        None => Fate::Optional,
    }
}

/// Builds the events of one visit in this step.
pub(super) fn build_events(world: &TwinWorld, taken: &ItemChoice, visit: usize) -> Vec<Value> {
    let souvenir = name_souvenir(world.step);
    let order = (taken.kind == "purchase").then(|| name_order(world.step + 100 * visit));
    let items = taken.items.iter().copied().filter(|item| !world.is_ranked || *item != COMMON_ITEM);
    let items = items.chain([souvenir.as_str()]).enumerate();
    items.map(|(line, item)| {
        let id = format!("{CANARY_PREFIX}{}-{visit}-{line}", world.step);
        let event = json!({"id": id, "item": item, "kind": taken.kind, "order": order, "at": world.now().0.to_string()});
        add_fields(&event, &taken.fields.event)
    }).collect()
}

/// Returns an item for an event whose item is of no account. Where rankings are compared, it has no released count.
pub(super) fn choose_any_item(world: &TwinWorld) -> &'static str {
    if world.is_ranked { NEARLY_POPULAR_ITEM } else { COMMON_ITEM }
}

/// Builds an event of this step, under an id of its own.
fn build_event(world: &TwinWorld, name: &str, kind: &str, item: &str) -> Value {
    let id = format!("{CANARY_PREFIX}{}-{name}", world.step);
    json!({"id": id, "item": item, "kind": kind, "at": world.now().0.to_string()})
}

impl SecretPerson {
    pub(super) fn new(home: UserHome, does_lookalike_refuse: bool) -> Self {
        Self {
            lookalike: Lookalike { home, refuses: does_lookalike_refuse },
            model: PersonModel::new(home),
            guests: Vec::new(),
            last_guest: None,
            guest_before_login: None,
            travelers: Vec::new(),
            old_token: None,
            is_token_void: false,
            has_moved: false,
            sent_events: Vec::new(),
            last_erasure: None,
            reported: BTreeSet::new(),
        }
    }

    pub(super) fn open_browser(&self, world: &TwinWorld) -> Result<ShopCaller, SimError> {
        world.log_in_with_age(PERSON_ID, self.model.home, self.model.state_age())
    }

    pub(super) async fn open_guest(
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
    pub(super) async fn open_channel(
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
            self.is_token_void = false;
            sleep(TOKEN_TICK).await;
        }
        match act {
            PersonAct::Take(channel, taken) => self.take_items(world, *channel, taken).await?,
            PersonAct::VisitAsGuests(visit) => {
                for number in 0..visit.count {
                    self.visit_as_guest(world, number, visit).await?;
                }
            }
            PersonAct::Rename { is_back, taken } => self.rename_id(world, *is_back, taken).await?,
            PersonAct::ImportToolIds => self.import_tool_ids(world).await?,
            PersonAct::DeclareInterests(channel) => {
                let caller = self.open_channel(world, *channel).await?;
                let stored =
                    world.offer(&caller, Route::PutInterests, json!({"categories": ["tea"]})).await;
                if stored.is_some() && self.is_void(*channel) {
                    world.record_violation(STAYS_FORGOTTEN, "an erased token has stored interests");
                }
            }
            PersonAct::Say(channel, choice) => self.make_choice(world, *channel, *choice).await?,
            PersonAct::TurnOutChild => self.turn_out_child(world).await?,
            PersonAct::Complain => {
                let complaint = json!({"text": format!("{CANARY_PREFIX}why this?"), "item": COMMON_ITEM, "log_id": self.model.lists.last()});
                world.demand(&browser, Route::Complain, complaint).await?;
            }
            PersonAct::Undo => self.undo_souvenir(world, &browser).await?,
            PersonAct::Reset => {
                world.demand(&browser, Route::Reset, json!({})).await?;
                self.model.change_fates(|_| Fate::Forgotten);
            }
            PersonAct::Erase(channel) => self.erase_person(world, *channel).await?,
            PersonAct::Move { erase_rest, late } => {
                self.move_home(world, *erase_rest, late.as_ref()).await?
            }
            PersonAct::Repeat { channel, erase_rest } => {
                self.repeat_requests(world, *channel, *erase_rest).await?
            }
        }
        Ok(())
    }

    pub(super) fn is_void(&self, channel: ActChannel) -> bool {
        channel == ActChannel::OldToken && self.is_token_void
    }

    /// Imports lines, and returns whether any is linked.
    async fn import_lines(
        &mut self,
        world: &TwinWorld,
        lines: Vec<Value>,
    ) -> Result<bool, SimError> {
        let home = self.model.home;
        let refuses =
            lines.iter().any(|it| ["refused", "withdrawn"].contains(&text_at(it, "/consent")));
        let report = world.demand(&world.staff(home)?, Route::ImportEvents, lines.into()).await?;
        // Only the person's own consent can outlast a file's refusal, and the report must say so.
        let has_conflict = report.get("conflicts").and_then(Value::as_u64) > Some(0);
        if refuses && !(self.model.has_consented && has_conflict) {
            self.model.note_choice(
                PersonChoice::Refuse { field: "consent", value: "refused" },
                home.domain,
            );
        }
        Ok(report.get("linked").and_then(Value::as_u64) > Some(0))
    }

    /// Returns where the cluster says that it has stored the events.
    async fn send_events(
        &mut self,
        world: &TwinWorld,
        channel: ActChannel,
        events: &[Value],
        fields: Option<&VisitFields>,
    ) -> Result<Fate, SimError> {
        let home = self.model.home;
        let none = DrawnFields::new();
        if channel == ActChannel::Staff {
            let lines = events.iter().map(|event| event_to_line(event, PERSON_ID, home, "granted"));
            let lines = lines.map(|line| add_fields(&line, fields.map_or(&none, |it| &it.line)));
            let is_linked = self.import_lines(world, lines.collect()).await?;
            return Ok(if is_linked { Fate::InAccount } else { Fate::Optional });
        }
        let mut caller = self.open_channel(world, channel).await?;
        let request = add_fields(&json!({"limit": 1}), fields.map_or(&none, |it| &it.request));
        if let Some(list) = world.offer(&caller, Route::Recommend, request).await {
            self.model.lists.insert(text_at(&list, "/decision/log_id").to_owned());
        }
        let events = events.iter().map(|it| add_fields(it, fields.map_or(&none, |it| &it.app)));
        let body = json!({"events": events.collect::<Value>()});
        if let Some((user, home)) = &caller.named_user
            && !world.step.is_multiple_of(2)
        {
            let entry =
                json!({"user": user, "home": home.place, "age_band": "18+", "request": body});
            let batch = json!({"requests": [entry]});
            let answer =
                world.offer(&world.backend(None, *home), Route::RecordEventsBatch, batch).await;
            let answer = answer.and_then(|batch| batch.pointer("/answers/0").cloned());
            return Ok(answer_to_fate(&answer.unwrap_or_default(), *home));
        }
        let mut answer = world.call(&caller, Route::RecordEvents, "", &body).await;
        if answer.status == StatusCode::TEMPORARY_REDIRECT {
            caller.edge = home.domain;
            answer = world.call(&caller, Route::RecordEvents, "", &body).await;
        }
        Ok(answer_to_fate(&answer.parse_body().unwrap_or_default(), home))
    }

    async fn take_items(
        &mut self,
        world: &TwinWorld,
        channel: ActChannel,
        taken: &ItemChoice,
    ) -> Result<(), SimError> {
        let events = build_events(world, taken, 0);
        let mut fate = self.send_events(world, channel, &events, Some(&taken.fields)).await?;
        if fate != Fate::Optional && self.is_void(channel) {
            world.record_violation(STAYS_FORGOTTEN, "an erased token has linked an event");
        }
        if self.model.is_linked() && matches!(channel, ActChannel::Browser | ActChannel::Backend) {
            fate = Fate::InAccount;
        }
        self.note_souvenir(world, taken, fate);
        self.sent_events.extend(events);
        Ok(())
    }

    fn note_souvenir(&mut self, world: &TwinWorld, taken: &ItemChoice, fate: Fate) {
        if fate != Fate::Optional && self.model.has_refused(taken.kind) {
            world.record_violation(LAST_CHOICE_HOLDS, "an event is linked after a refusal");
        }
        let souvenir = SouvenirRecord::new(fate, taken, 1);
        self.model.souvenirs.insert(name_souvenir(world.step), souvenir);
    }

    async fn rename_id(
        &mut self,
        world: &TwinWorld,
        is_back: bool,
        taken: &ItemChoice,
    ) -> Result<(), SimError> {
        let [former, new] = if is_back { [RENAMED_ID, PERSON_ID] } else { [PERSON_ID, RENAMED_ID] };
        // Nothing links an id to one of which nothing is stored. A choice that changes nothing stores the person.
        let browser = self.open_browser(world)?;
        let choices = world.demand(&browser, Route::GetConsent, Value::Null).await?;
        world.demand(&browser, Route::PutConsent, json!({"toggle": choices.get("toggle")})).await?;
        // Under each of the two ids, the person would lift an item to its threshold. So would a skip.
        let view = build_event(world, "near", "view", NEARLY_POPULAR_ITEM);
        let play = build_event(world, "skip", "play", SKIPPED_ITEM);
        let skip = set_field(play, "progress", json!(0.02));
        world.offer(&browser, Route::RecordEvents, json!({"events": [view, skip]})).await;
        let view = build_event(world, "near-again", "view", NEARLY_POPULAR_ITEM);
        let line = rename_line(&view, [PERSON_ID, RENAMED_ID], self.model.home);

        let mut lines = Vec::new();
        for event in build_events(world, taken, 0) {
            let mut line = add_fields(
                &event_to_line(&event, new, self.model.home, "granted"),
                &taken.fields.line,
            );
            let ids = [format!("{}-former", text_at(&event, "/id"))];
            let identity = json!({"person": former, "ids": ids, "order": event.get("order")});
            if let Some(line) = line.as_object_mut() {
                line.insert("former".to_owned(), identity);
            }
            lines.push(line);
        }
        self.model.is_renamed = true;
        let is_linked = self.import_lines(world, lines).await?;
        self.note_souvenir(world, taken, if is_linked { Fate::Somewhere } else { Fate::Optional });
        self.import_lines(world, vec![line]).await.map(drop)
    }

    async fn import_tool_ids(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        // Texas links an opinion also after a refusal, so it must not go to the refuser.
        let like = build_event(world, "tool", "like", &name_souvenir(world.step));
        let lines = self.lookalike.list_crossed_lines(&like, self.model.home);
        self.import_lines(world, lines).await.map(drop)
    }

    /// Imports an event under a further spelling of the id. A restore is going to undo that.
    pub(super) async fn import_wrong_file(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let item = name_souvenir(world.step);
        let like = build_event(world, "wrong", "like", &item);
        let line = rename_line(&like, [PERSON_ID, WRONG_FILE_ID], self.model.home);
        self.import_lines(world, vec![line]).await?;
        self.model.souvenirs.insert(
            item,
            SouvenirRecord {
                fate: Fate::Erased,
                kind: "like",
                ends_with_event: false,
                event_count: 1,
                age_days: 0,
            },
        );
        Ok(())
    }

    pub(super) async fn check_undone_link(&self, world: &TwinWorld) -> Result<(), SimError> {
        let browser = world.log_in_with_age(WRONG_FILE_ID, self.model.home, AgeBand::Unknown)?;
        let export = world.demand(&browser, Route::Export, Value::Null).await?;
        if !list_at(&export, "/guests").is_empty() {
            world.record_violation(PEOPLE_STAY_APART, "a restore has kept the link of an import");
        }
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
        self.is_token_void &= choice != PersonChoice::PermitAll;
        Ok(())
    }

    async fn turn_out_child(&mut self, world: &TwinWorld) -> Result<(), SimError> {
        let age = "12".parse().map_err(SimError::from_error)?;
        let child = world.log_in_with_age(PERSON_ID, self.model.home, age)?;
        let view =
            json!({"id": name_order(world.step), "item": choose_any_item(world), "kind": "view"});
        world.demand(&child, Route::RecordEvents, json!({"events": [view]})).await?;
        self.model.is_child = true;
        self.model.change_fates(|fate| match fate {
            Fate::Forgotten | Fate::Undone => fate,
            _ => Fate::Optional,
        });
        self.bar_guest_slices();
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
        souvenir.fate = Fate::Undone;
        world.demand(browser, Route::RecordEvents, json!({"events": [undo]})).await.map(drop)
    }

    async fn erase_person(
        &mut self,
        world: &TwinWorld,
        channel: ActChannel,
    ) -> Result<(), SimError> {
        let route = if channel == ActChannel::Staff { Route::EraseUser } else { Route::Erase };
        let request = json!({"user": PERSON_ID, "home": self.model.home.place});
        let receipt = if channel == ActChannel::Guest {
            self.erase_as_guest(world).await?
        } else {
            world.demand(&self.open_channel(world, channel).await?, route, request).await?
        };
        self.last_erasure =
            (channel == ActChannel::Browser).then(|| text_at(&receipt, "/id").to_owned());
        self.model.change_fates(|_| Fate::Erased);
        self.model.permits_all = false;
        self.model.has_consented = false;
        self.model.erased_lists.append(&mut self.model.lists);
        self.is_token_void = true;
        self.guests.clear();
        Ok(())
    }

    async fn move_home(
        &mut self,
        world: &TwinWorld,
        erase_rest: bool,
        late: Option<&ItemChoice>,
    ) -> Result<(), SimError> {
        let events = late.map(|taken| build_events(world, taken, 0));
        let was_linked = self.model.is_linked();
        let age = self.model.state_age();
        let waiting = match &events {
            Some(events) => world.hold_back_events(PERSON_ID, self.model.home, age, events)?,
            None => None,
        };
        let is_in_reach = self.model.home == TEXAS && !self.model.has_narrow_pack;
        if !is_in_reach || !self.model.is_linked() {
            self.model
                .change_fates(|fate| if fate == Fate::InAccount { Fate::Somewhere } else { fate });
        }
        if !is_in_reach {
            self.model
                .change_fates(|fate| if fate == Fate::Undone { Fate::Optional } else { fate });
        }
        self.model.home = find_other_home(self.model.home);
        self.has_moved = true;
        self.last_erasure = None;
        self.guests.clear();
        self.send_move(world, erase_rest).await?;
        if let Some((taken, events)) = late.zip(events) {
            match waiting {
                Some(waiting) => world.return_events(&waiting)?,
                None => drop(self.send_events(world, ActChannel::OldToken, &events, None).await?),
            }
            let is_kept = was_linked && !erase_rest;
            self.note_souvenir(
                world,
                taken,
                if is_kept { Fate::Somewhere } else { Fate::Optional },
            );
            sleep(OUTBOX_DELAY).await;
        }
        Ok(())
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
        self.send_events(world, channel, &self.sent_events.clone(), None).await?;
        self.model.change_fates(|fate| if fate == Fate::Expired { Fate::Optional } else { fate });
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
            guest_slices: self.read_guest_slices(world).await?,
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
            let exports = self.read_exports(world).await?;
            found = self.model.check_exports(&exports, world.is_cut());
            let mixing = self.lookalike.find_mixing(world, &exports.home).await?;
            found.extend(mixing.into_iter().map(|it| (PEOPLE_STAY_APART, it.to_owned())));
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
