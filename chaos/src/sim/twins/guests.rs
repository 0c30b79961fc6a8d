//! The guests of the secret person: their visits, their travels and their logins.

use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::catalog::{event_to_line, name_souvenir, set_field};
use super::model::{STAYS_FORGOTTEN, SouvenirFate as Fate, SouvenirRecord};
use super::person::{
    OUTBOX_DELAY, PERSON_ID, SecretPerson, TOKEN_TICK, answer_to_fate, build_events,
    choice_to_body, choose_any_item,
};
use super::script::{GuestVisit, PersonChoice, find_other_home};
use super::world::TwinWorld;
use crate::sim::SimError;
use crate::sim::shop::UserHome;
use crate::sim::shop::calls::{ShopCaller, text_at};

/// A guest whose souvenir is in a slice abroad.
pub(super) struct TravelingGuest {
    name: String,
    home: UserHome,
    souvenir: String,
}

fn send_abroad(caller: &ShopCaller, home: UserHome) -> ShopCaller {
    ShopCaller { edge: find_other_home(home).domain, ..caller.clone() }
}

impl SecretPerson {
    pub(super) async fn visit_as_guest(
        &mut self,
        world: &TwinWorld,
        number: usize,
        visit: &GuestVisit,
    ) -> Result<(), SimError> {
        let home = self.model.home;
        let name = format!("{PERSON_ID}-{}-{number}", world.step);
        if visit.is_erased_first {
            let guest = self.open_guest(world, &name, home).await?;
            let list = world.demand(&guest, Route::Recommend, json!({"limit": 1})).await?;
            self.model.erased_lists.insert(text_at(&list, "/decision/log_id").to_owned());
            world.demand(&guest, Route::Erase, json!({})).await?;
            sleep(TOKEN_TICK).await;
        }
        let guest = self.open_guest(world, &name, home).await?;
        if let Some(choice) = visit.choice {
            world.demand(&guest, Route::PutConsent, choice_to_body(choice)).await?;
            // A guest's permission stays the guest's.
            if choice != PersonChoice::PermitAll {
                self.model.note_choice(choice, home.domain);
            }
        }
        let events = build_events(world, &visit.taken, number);
        let body = json!({"events": events});
        let mut answer = None;
        if visit.is_abroad && !world.is_cut() {
            answer =
                world.offer(&send_abroad(&guest, home), Route::RecordEvents, body.clone()).await;
        }
        if answer.is_none() && !visit.is_late {
            answer = Some(world.demand(&guest, Route::RecordEvents, body.clone()).await?);
        }
        let waiting = match answer {
            Some(_) => None,
            None if visit.is_imported => None,
            None => world.hold_back_events(&name, home, self.model.state_age(), &events)?,
        };
        // The law may treat this kind of event differently. A traveler has nothing at home.
        if !visit.is_abroad {
            let like =
                json!({"events": [{"id": "like", "item": choose_any_item(world), "kind": "like"}]});
            world.demand(&guest, Route::RecordEvents, like).await?;
        }
        self.log_in_guest(world, &guest, visit).await?;
        let is_linked = visit.choice == Some(PersonChoice::PermitAll) && self.model.is_linked();
        let late_fate = if is_linked { Fate::InAccount } else { Fate::Optional };
        let sent_fate = match (answer, &waiting) {
            (Some(answer), _) => answer_to_fate(&answer, home),
            (None, None) if visit.is_imported => {
                let mut lines = Vec::new();
                for event in &events {
                    let line = event_to_line(event, &name, home, "none");
                    lines.push(set_field(
                        line,
                        "age_band",
                        self.model.state_age().to_string().into(),
                    ));
                }
                world.demand(&world.staff(home)?, Route::ImportEvents, lines.into()).await?;
                late_fate
            }
            (None, None) => {
                answer_to_fate(&world.demand(&guest, Route::RecordEvents, body).await?, home)
            }
            (None, Some(waiting)) => {
                world.return_events(waiting)?;
                sleep(OUTBOX_DELAY).await;
                late_fate
            }
        };
        let souvenir = name_souvenir(world.step);
        let fate = match sent_fate {
            Fate::Somewhere => {
                self.travelers.push(TravelingGuest {
                    name: name.clone(),
                    home,
                    souvenir: souvenir.clone(),
                });
                Fate::Somewhere
            }
            Fate::InAccount if self.model.is_child => Fate::Optional,
            Fate::InAccount if !self.model.is_linked() => Fate::Somewhere,
            Fate::InAccount if self.model.is_renamed && visit.is_late => Fate::Somewhere,
            fate => fate,
        };
        self.model.souvenirs.insert(souvenir, SouvenirRecord::new(fate, &visit.taken, number + 1));
        // Only an order is the same under another id.
        if visit.taken.kind == "purchase" && !visit.is_abroad && waiting.is_none() {
            self.sent_events.extend(events);
        }
        self.guests.push(name.clone());
        self.last_guest = Some((name, home));
        self.guest_before_login = Some(guest);
        if self.model.is_child {
            self.bar_guest_slices();
            sleep(OUTBOX_DELAY).await;
        }
        Ok(())
    }

    /// Logs in by the visit's way, or with a new token if the old one has ended.
    async fn log_in_guest(
        &self,
        world: &TwinWorld,
        guest: &ShopCaller,
        visit: &GuestVisit,
    ) -> Result<(), SimError> {
        let request = json!({"token": guest.bearer});
        let account = self.open_channel(world, visit.login).await?;
        match world.offer(&account, Route::Merge, request.clone()).await {
            Some(merged)
                if self.is_void(visit.login) && merged.get("events") != Some(&0.into()) =>
            {
                world.record_violation(
                    STAYS_FORGOTTEN,
                    "an erased token has taken a guest's events",
                );
            }
            Some(_) => {}
            None => drop(world.demand(&self.open_browser(world)?, Route::Merge, request).await?),
        }
        Ok(())
    }

    /// Erases the person with a guest's token from before the login, since a later one is refused. Once that token has
    /// ended, the account's token does it.
    pub(super) async fn erase_as_guest(&self, world: &TwinWorld) -> Result<Value, SimError> {
        if !self.guests.is_empty()
            && let Some(guest) = &self.guest_before_login
            && let Some(receipt) = world.offer(guest, Route::Erase, json!({})).await
        {
            return Ok(receipt);
        }
        world.demand(&self.open_browser(world)?, Route::Erase, json!({})).await
    }

    /// Notes that a child's law lets no guest of this home keep what it has abroad.
    pub(super) fn bar_guest_slices(&mut self) {
        for traveler in self.travelers.iter().filter(|it| self.guests.contains(&it.name)) {
            if let Some(souvenir) = self.model.souvenirs.get_mut(&traveler.souvenir) {
                souvenir.fate = Fate::Erased;
            }
        }
    }

    pub(super) async fn read_guest_slices(
        &self,
        world: &TwinWorld,
    ) -> Result<Vec<Value>, SimError> {
        let mut slices = Vec::new();
        for TravelingGuest { name, home, .. } in &self.travelers {
            let guest = send_abroad(&self.open_guest(world, name, *home).await?, *home);
            slices.push(world.demand(&guest, Route::ExportLocal, Value::Null).await?);
        }
        Ok(slices)
    }
}
