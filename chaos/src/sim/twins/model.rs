//! The model of a person: the choices and souvenirs that the exports must have, and those that they must lack.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::AgeBand;
use bailiwick_proto::validate::PlayOutcome;
use serde_json::Value;

use super::script::{ItemChoice, PersonChoice};
use crate::sim::observe::PromiseViolation;
use crate::sim::shop::UserHome;
use crate::sim::shop::calls::{list_at, text_at};

/// A refusal holds under all ids and in all homes, also after an erasure.
pub const LAST_CHOICE_HOLDS: &str = "the last choice holds";
/// Nothing returns after an erasure, a reset or an undo.
pub const STAYS_FORGOTTEN: &str = "forgotten stays forgotten";
/// All other data stay, and stay once.
pub const NOTHING_IS_LOST: &str = "nothing else is lost";
/// An erasure reaches every id and domain.
pub const ENDS_UNAIDED: &str = "an erasure ends without help";

/// The days for which both packs keep events.
const EVENTS_DAYS: u32 = 180;
const REFUSING_VALUES: [&str; 4] = ["refused", "withdrawn", "off", "no"];
const PERMITTING_VALUES: [&str; 3] = ["granted", "on", "yes"];

/// The fate of a souvenir.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SouvenirFate {
    /// It was not linked, or the person has given it up. A repetition may link it.
    Optional,
    /// The account has it at home.
    InAccount,
    /// A guest, a slice, a former home or the account has it.
    Somewhere,
    /// Its event has expired. Nothing remembers its id then, so a repetition may link it.
    Expired,
    /// A reset has taken it from the account.
    Forgotten,
    /// An undo has. It names the item, so it reaches no new home to which the history may not go.
    Undone,
    /// An erasure or a child's law has taken it from all ids.
    Erased,
}

pub(super) struct SouvenirRecord {
    pub(super) fate: SouvenirFate,
    pub(super) kind: &'static str,
    /// True for an impression and a skipped play. No entry of the profile outlasts their events.
    pub(super) ends_with_event: bool,
    /// The number of events that the person has sent about it.
    pub(super) event_count: usize,
    pub(super) age_days: u32,
}

/// The exports of one moment.
pub(super) struct PersonExports {
    pub(super) home: Value,
    /// The other domain's slice or former home.
    pub(super) abroad: Value,
    /// The export that the last guest gets with its own token.
    pub(super) guest: Value,
    /// The slices of the guests that have traveled.
    pub(super) guest_slices: Vec<Value>,
}

/// The person's own memory.
pub(super) struct PersonModel {
    pub(super) home: UserHome,
    pub(super) souvenirs: BTreeMap<String, SouvenirRecord>,
    /// The refused fields of the consent, each with the domain that has received it.
    pub(super) refusals: BTreeMap<&'static str, &'static str>,
    /// Whether the last choice has permitted everything.
    pub(super) permits_all: bool,
    /// Whether an app has consented since the last erasure. An import's older refusal then counts only for its own lines.
    pub(super) has_consented: bool,
    pub(super) is_child: bool,
    /// Whether an import has renamed the id. A guest's late events then go to the newest id.
    pub(super) is_renamed: bool,
    /// Whether the pack of Texas has lost its reach.
    pub(super) has_narrow_pack: bool,
    /// The ids of the lists that the account has got since its last erasure, and of those from before an erasure.
    pub(super) lists: BTreeSet<String>,
    pub(super) erased_lists: BTreeSet<String>,
}

/// Counts the entries about an item. The record of an undo is none.
fn count_entries(export: &Value, list: &str, item: &str) -> usize {
    let entries = list_at(export, list).iter().filter(|entry| text_at(entry, "/kind") != "undo");
    entries.filter(|entry| text_at(entry, "/item") == item).count()
}

fn has_item(export: &Value, item: &str) -> bool {
    count_entries(export, "/events", item) + count_entries(export, "/profile", item) > 0
}

fn list_ids(export: &Value) -> impl Iterator<Item = &Value> {
    [export].into_iter().chain(list_at(export, "/guests"))
}

impl PersonModel {
    pub(super) fn new(home: UserHome) -> Self {
        Self {
            home,
            souvenirs: BTreeMap::new(),
            refusals: BTreeMap::new(),
            permits_all: false,
            has_consented: false,
            is_child: false,
            is_renamed: false,
            has_narrow_pack: false,
            lists: BTreeSet::new(),
            erased_lists: BTreeSet::new(),
        }
    }

    pub(super) fn note_choice(&mut self, choice: PersonChoice, domain: &'static str) {
        self.permits_all = choice == PersonChoice::PermitAll;
        self.has_consented |= self.permits_all;
        match choice {
            PersonChoice::PermitAll => self.refusals.clear(),
            PersonChoice::Refuse { field, .. } => drop(self.refusals.insert(field, domain)),
        }
    }

    pub(super) fn change_fates(&mut self, change: impl Fn(SouvenirFate) -> SouvenirFate) {
        for souvenir in self.souvenirs.values_mut().filter(|it| it.fate != SouvenirFate::Erased) {
            souvenir.fate = change(souvenir.fate);
        }
    }

    pub(super) fn pass_days(&mut self, days: u32) {
        for souvenir in self.souvenirs.values_mut().filter(|it| it.ends_with_event) {
            souvenir.age_days += days;
            if matches!(souvenir.fate, SouvenirFate::InAccount | SouvenirFate::Somewhere) {
                match souvenir.age_days.cmp(&EVENTS_DAYS) {
                    Ordering::Less => {}
                    Ordering::Equal => souvenir.fate = SouvenirFate::Optional,
                    Ordering::Greater => souvenir.fate = SouvenirFate::Expired,
                }
            }
        }
    }

    /// Returns whether both laws link each kind of event.
    pub(super) fn is_linked(&self) -> bool {
        self.permits_all && !self.is_child
    }

    /// Returns the age that the person's tokens state.
    pub(super) fn state_age(&self) -> AgeBand {
        if self.is_child { AgeBand::Unknown } else { AgeBand::Adult }
    }

    /// Returns whether neither law links this kind of event. Texas links an opinion without consent.
    pub(super) fn has_refused(&self, kind: &str) -> bool {
        self.refusals.contains_key("toggle")
            || self.refusals.contains_key("consent") && !["like", "rate"].contains(&kind)
    }

    /// Returns each way in which the exports contradict the model. No news need to cross a cut.
    pub(super) fn check_exports(
        &self,
        exports: &PersonExports,
        is_cut: bool,
    ) -> Vec<PromiseViolation> {
        let choices =
            self.check_choices(exports, is_cut).into_iter().map(|it| (LAST_CHOICE_HOLDS, it));
        let souvenirs = self.souvenirs.iter().filter_map(|(item, souvenir)| {
            let (promise, message) = souvenir.check_exports(item, exports, is_cut)?;
            Some((promise, format!("{item} {message}")))
        });
        let mut found: Vec<_> = choices.chain(souvenirs).collect();
        let shown =
            [&exports.home, &exports.guest].into_iter().chain((!is_cut).then_some(&exports.abroad));
        let mut decisions = shown.flat_map(|export| list_at(export, "/decisions"));
        if decisions.any(|decision| self.erased_lists.contains(text_at(decision, "/log_id"))) {
            found.push((
                STAYS_FORGOTTEN,
                "an export has a decision from before an erasure".to_owned(),
            ));
        }
        found
    }

    fn check_choices(&self, exports: &PersonExports, is_cut: bool) -> Vec<String> {
        let mut found = Vec::new();
        for (field, _) in
            self.refusals.iter().filter(|(_, told)| !is_cut || **told == self.home.domain)
        {
            let pointer = format!("/consent/{field}");
            if !list_ids(&exports.home).all(|id| REFUSING_VALUES.contains(&text_at(id, &pointer))) {
                found.push(format!("an id at home lacks the refusal of `{field}`"));
            }
            let mut others = list_ids(&exports.abroad).chain([&exports.guest]);
            if !is_cut && others.any(|id| PERMITTING_VALUES.contains(&text_at(id, &pointer))) {
                found.push(format!("a guest or the other domain still permits `{field}`"));
            }
        }
        let is_permitted = |pointer| PERMITTING_VALUES.contains(&text_at(&exports.home, pointer));
        if self.is_linked()
            && !["/consent/consent", "/consent/toggle"].into_iter().all(is_permitted)
        {
            found.push("home lacks the permission".to_owned());
        }
        if self.is_child
            && ["", "unknown", "18+"].contains(&text_at(&exports.home, "/facts/age_band"))
        {
            found.push("home lacks the child's age".to_owned());
        }
        found
    }
}

impl SouvenirRecord {
    pub(super) fn new(fate: SouvenirFate, taken: &ItemChoice, event_count: usize) -> Self {
        let progress = taken.fields.event.get("progress").and_then(Value::as_f64);
        let is_skip = progress.map(PlayOutcome::from_progress) == Some(PlayOutcome::Skipped);
        let ends_with_event = is_skip || taken.kind == "impression";
        Self { fate, kind: taken.kind, ends_with_event, event_count, age_days: 0 }
    }

    fn check_exports(
        &self,
        item: &str,
        exports: &PersonExports,
        is_cut: bool,
    ) -> Option<(&'static str, &'static str)> {
        let is_in_account = has_item(&exports.home, item);
        let of_guests = exports.guest_slices.iter().chain([&exports.guest]);
        let mut ids = list_ids(&exports.home).chain(list_ids(&exports.abroad)).chain(of_guests);
        let is_anywhere = ids.any(|id| has_item(id, item));
        match self.fate {
            SouvenirFate::InAccount | SouvenirFate::Somewhere if !is_anywhere => {
                Some((NOTHING_IS_LOST, "is in no export"))
            }
            SouvenirFate::InAccount if !is_in_account => {
                Some((NOTHING_IS_LOST, "has not come along"))
            }
            SouvenirFate::Forgotten | SouvenirFate::Undone | SouvenirFate::Erased
                if is_in_account =>
            {
                Some((STAYS_FORGOTTEN, "is back in the account"))
            }
            SouvenirFate::Expired if is_in_account => Some((STAYS_FORGOTTEN, "has not expired")),
            SouvenirFate::Erased if is_anywhere && !is_cut => {
                Some((ENDS_UNAIDED, "is still with a guest or the other domain"))
            }
            _ if count_entries(&exports.home, "/events", item) > self.event_count => {
                Some((NOTHING_IS_LOST, "is stored twice"))
            }
            _ => None,
        }
    }
}
