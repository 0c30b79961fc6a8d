//! The items and the other customers, which both worlds have.

use bailiwick_proto::routes::Operation as Route;
use serde_json::{Value, json};

use super::calls::token_to_caller;
use super::script::TwinScript;
use super::world::{HOMES, TwinWorld};
use crate::sim::SimError;
use crate::sim::shop::{GERMANY, UserHome};

/// The start of each item's id.
pub(super) const ITEM_PREFIX: &str = "item-";
pub(super) const SOUVENIR_PREFIX: &str = "item-x";
/// An item whose count is released. Its id sorts between those of the secret items and the souvenirs.
pub(super) const COMMON_ITEM: &str = "item-tea";
const SENSITIVE_ITEM: &str = "item-gel";
/// The rare items and the sensitive one. The person and the observers take them.
pub(super) const SECRET_ITEMS: [&str; 3] = ["item-axe", "item-bow", SENSITIVE_ITEM];
/// The item that only the second secret person takes.
pub(super) const LOOKALIKE_ITEM: &str = "item-hat";
/// Three people and the person take this item. So it stays one below `item_support_min`, unless ids count as people.
pub(super) const NEARLY_POPULAR_ITEM: &str = "item-fig";
/// One of those three has also bought it under this former id.
const FORMER_ID: &str = "item-fig-old";
/// Four people have viewed this one, and the person skips it.
pub(super) const SKIPPED_ITEM: &str = "item-ivy";
/// Equally popular items, whose order must not depend on the person.
const TIED_ITEMS: [&str; 4] = ["item-jam", "item-kit", "item-log", "item-map"];
/// Books that only the crowds of two countries read. The rare items are in a third language, so a count of its
/// few readers would change the scores of these.
const BOOKS: [(&str, &str, UserHome); 2] =
    [("item-oak", "de", GERMANY), ("item-yew", "fr", FRANCE)];
/// The readers of each book: the default of `k_min`.
const READER_COUNT: usize = 20;
const RARE_LANGUAGE: &str = "mt";
const FRANCE: UserHome = UserHome { place: "EU-FR", ..GERMANY };
/// The default of `item_support_min`.
const SUPPORT_MIN: usize = 5;
/// The buyers of the common item in each domain: more than `k_min`.
const CROWD_COUNT: usize = 22;
/// Those of them who also buy the sensitive item. One more reaches `item_support_min`, which must not suffice.
const NEIGHBOR_COUNT: usize = 4;
/// The anonymous requests of each morning: more than `k_min`, also if the hashes of some collide.
const ANONYMOUS_COUNT: usize = 30;

/// Returns the **souvenir** of a step: an item that only the person takes, and only in that step.
pub(super) fn name_souvenir(step: usize) -> String {
    format!("{SOUVENIR_PREFIX}{step:02}")
}

pub(super) fn list_items(step_count: usize) -> impl Iterator<Item = String> {
    let shared = [COMMON_ITEM, LOOKALIKE_ITEM, NEARLY_POPULAR_ITEM, SKIPPED_ITEM];
    let shared = SECRET_ITEMS.into_iter().chain(shared).chain(TIED_ITEMS);
    let shared = shared.chain(BOOKS.map(|(item, ..)| item)).map(String::from);
    shared.chain((0..step_count).map(name_souvenir))
}

/// Returns the items whose counts are released, or lack only a few people for that.
pub(super) fn list_counted_items() -> Vec<&'static str> {
    let single = [COMMON_ITEM, SENSITIVE_ITEM, NEARLY_POPULAR_ITEM, SKIPPED_ITEM];
    single.into_iter().chain(TIED_ITEMS).chain(BOOKS.map(|(item, ..)| item)).collect()
}

/// Returns the number of the person's order in a step. Observers guess it.
pub(super) fn name_order(step: usize) -> String {
    (1000 + step).to_string()
}

/// Turns an event into the line of an import.
pub(super) fn event_to_line(event: &Value, person: &str, home: UserHome, consent: &str) -> Value {
    let mut line = event.as_object().cloned().unwrap_or_default();
    let facts =
        [("person", person), ("home", home.place), ("age_band", "18+"), ("consent", consent)];
    line.extend(facts.map(|(field, value)| (field.to_owned(), value.into())));
    line.into()
}

/// Turns an event into a line without consent, whose person an earlier import has called `former`.
pub(super) fn rename_line(event: &Value, [former, new]: [&str; 2], home: UserHome) -> Value {
    set_field(event_to_line(event, new, home, "none"), "former", json!({"person": former}))
}

pub(super) fn set_field(mut object: Value, field: &str, value: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.insert(field.to_owned(), value);
    }
    object
}

/// Returns the purchases of the small crowds. Each of their people buys one item, so they make no pair.
fn list_crowd_lines(home: UserHome, is_ranked: bool) -> Vec<Value> {
    let mut crowds = vec![(NEARLY_POPULAR_ITEM, SUPPORT_MIN - 2), (SKIPPED_ITEM, SUPPORT_MIN - 1)];
    if is_ranked {
        crowds.extend(TIED_ITEMS.map(|item| (item, SUPPORT_MIN + 1)));
    }
    let mut lines = Vec::new();
    for (item, size) in crowds {
        let event = json!({"id": item, "item": item, "kind": "purchase"});
        for number in 0..size {
            lines.push(event_to_line(&event, &format!("fan-{number}-of-{item}"), home, "granted"));
        }
    }
    let event = json!({"id": FORMER_ID, "item": FORMER_ID, "kind": "purchase"});
    lines.push(event_to_line(&event, &format!("fan-0-of-{NEARLY_POPULAR_ITEM}"), home, "granted"));
    for (item, _, country) in BOOKS {
        if is_ranked && country.domain == home.domain {
            let event = json!({"id": item, "item": item, "kind": "purchase"});
            for number in 0..READER_COUNT {
                let reader = format!("reader-{number}-of-{item}");
                lines.push(event_to_line(&event, &reader, country, "granted"));
            }
        }
    }
    lines
}

fn find_language(item: &str) -> Option<&'static str> {
    match BOOKS.iter().find(|(book, ..)| *book == item) {
        Some((_, language, _)) => Some(language),
        None => (item != COMMON_ITEM && !TIED_ITEMS.contains(&item)).then_some(RARE_LANGUAGE),
    }
}

/// Uploads the items, and lets the other customers buy.
pub(super) async fn open_shop(world: &TwinWorld, script: &TwinScript) -> Result<(), SimError> {
    let items = list_items(script.steps.len()).map(|item| {
        let word = item.trim_start_matches(ITEM_PREFIX);
        let sensitive: Vec<_> = (item == SENSITIVE_ITEM).then_some("health").into_iter().collect();
        let former_ids = Vec::from_iter((item == NEARLY_POPULAR_ITEM).then_some(FORMER_ID));
        json!({
            "item": item, "former_ids": former_ids, "title": word, "category": [word], "origin": "EU", "sensitive": sensitive,
            "language": find_language(&item), "creator": word,
        })
    });
    world.demand(&world.staff(GERMANY)?, Route::PutItems, items.collect()).await?;
    world.wait_until_ready().await?;
    for home in HOMES {
        let mut lines = list_crowd_lines(home, world.is_ranked);
        for number in 0..CROWD_COUNT {
            let name = format!("customer-{number}");
            let is_neighbor = number < NEIGHBOR_COUNT;
            if is_neighbor && script.do_neighbors_consent {
                let choices = json!({"consent": "granted", "sensitive": "yes"});
                world.demand(&world.log_in(&name, home)?, Route::PutConsent, choices).await?;
            }
            let consent = if script.do_neighbors_consent { "granted" } else { "refused" };
            for item in [COMMON_ITEM].into_iter().chain(is_neighbor.then_some(SENSITIVE_ITEM)) {
                let event = json!({"id": item, "item": item, "kind": "purchase", "order": name});
                lines.push(event_to_line(&event, &name, home, consent));
            }
        }
        world.demand(&world.staff(home)?, Route::ImportEvents, lines.into()).await?;
    }
    // These lists fill one cell of the regulator's report.
    let home = script.first_home;
    let requests: Value = (0..CROWD_COUNT).map(|number| {
        json!({"user": format!("customer-{number}"), "home": home.place, "age_band": "18+", "request": {"limit": 1}})
    }).collect();
    let backend = world.backend(None, home);
    world.demand(&backend, Route::RecommendBatch, json!({"requests": requests})).await.map(drop)
}

/// Fills the day's cell of anonymous results in the regulator's report, and waits until it is stored.
///
/// Each such result counts as another person. So the visitor's requests alone could leave that cell one short of `k_min`,
/// and the person would then rightly release it. A domain whose staff observe gets no crowd: their report would race with
/// the storing of the crowd's attention, which takes longer.
pub(super) async fn send_anonymous_crowd(world: &TwinWorld, script: &TwinScript) {
    let homes: &[UserHome] = if script.is_secret_abroad() { &[GERMANY] } else { &HOMES };
    for &home in homes {
        for _ in 0..ANONYMOUS_COUNT {
            let request = json!({"row": "popular", "limit": 1});
            world.offer(&token_to_caller("", home), Route::Recommend, request).await;
        }
    }
    world.wait_for_tallies().await;
}
