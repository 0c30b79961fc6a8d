//! The short codes of a place that gets a pack of its own, such as `AT`. Only one pack may claim a code, so the larger
//! place must give it up first.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::PackFile;
use maud::{Markup, html};

use crate::console::LawView;
use crate::console::text::name_place;

pub(super) fn write_codes<'a>(codes: impl Iterator<Item = &'a Jurisdiction>) -> String {
    format!("codes = {}\n", serde_json::json!(Vec::from_iter(codes.map(Jurisdiction::as_str))))
}

/// Returns the codes of two letters that stand for a place, and that no pack claims.
pub(super) fn list_free_codes(law: &LawView, place: &Jurisdiction) -> Vec<Jurisdiction> {
    let places = law.list_places();
    let is_free = |code: &Jurisdiction| places.iter().all(|file| !file.codes().contains(code));
    let codes =
        ('A'..='Z').flat_map(|first| ('A'..='Z').map(move |second| format!("{first}{second}")));
    let codes = codes.filter_map(|code| code.parse::<Jurisdiction>().ok());
    codes.filter(|code| code != place && code.is_within(place) && is_free(code)).collect()
}

/// Warns if a code of the file's place still leads to its parent.
pub(super) fn render_kept_codes(law: &LawView, file: &PackFile) -> Option<Markup> {
    let parent = law.find_current(file.parent()?.as_str())?;
    let code = parent.codes().iter().find(|code| code.is_within(file.pack()))?;
    let first_step = format!("/console/drafts/new?pack={}&without={}", parent.pack(), file.pack());
    Some(html! { p.alert {
        b { "This would miss the apps that write " (code) ". " }
        "That code belongs to the pack “" (name_place(parent)) "”. First "
        a href=(first_step) { "take it out of that pack" }
        ", and then begin this draft again. In between, " (code) " has the strictest rules, and nothing is stored."
    } })
}
