//! Plain words for times, places and variants.

use bailiwick_core::places::{name_domain, name_place_code};
use bailiwick_core::policy::{AlgorithmVariant, PackFile, Signal, describe_variant};
use bailiwick_proto::v1;

/// Shortens a time of the API to `2027-01-25 09:30 UTC`.
pub fn format_time(at: &str) -> String {
    let time = at.parse::<jiff::Timestamp>();
    time.map_or_else(|_| at.to_owned(), |time| time.strftime("%F %H:%M UTC").to_string())
}

/// Spells out the characters that move the cursor or turn the direction of a line. They could hide a part of it.
pub fn reveal_controls(line: &str) -> String {
    let mut shown = String::with_capacity(line.len());
    for letter in line.chars() {
        let is_layout = matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_layout || letter.is_control() && letter != '\t' {
            shown.extend(letter.escape_default())
        } else {
            shown.push(letter)
        }
    }
    shown
}

pub(super) fn format_wait(seconds: u32) -> String {
    if seconds > 3600 && seconds.is_multiple_of(3600) {
        format!("{} hours", seconds / 3600)
    } else {
        format!("{seconds} s")
    }
}

pub(super) fn shorten_id(id: &str) -> String {
    format!("{id:.12}")
}

pub(super) fn capitalize(text: &str) -> String {
    text.chars().take(1).flat_map(char::to_uppercase).chain(text.chars().skip(1)).collect()
}

/// Returns a title without its remark: `India` for `India (from 2027)`.
pub(super) fn name_place(file: &PackFile) -> &str {
    file.title()
        .split(['(', ','])
        .map(str::trim)
        .find(|name| !name.is_empty())
        .unwrap_or(file.title())
}

/// Names a place by its code. Other words stay.
pub(super) fn name_code(code: &str) -> String {
    name_place_code(code).unwrap_or_else(|| code.to_owned())
}

/// Names an age band as a sentence has it.
pub(super) fn name_age(band: &str) -> String {
    match band {
        "18+" => "18 or older".to_owned(),
        years => years.replace('-', " to "),
    }
}

pub(super) fn name_suspension(suspension: &v1::PolicySuspension) -> String {
    let place =
        suspension.place.as_deref().map_or_else(|| name_domain(&suspension.domain), name_code);
    let target = suspension
        .target
        .parse()
        .ok()
        .map(|variant| format!("“{}”", describe_variant(variant).name));
    format!("No {} in {place}", target.as_ref().unwrap_or(&suspension.target))
}

pub(super) fn name_signal(signal: Signal) -> &'static str {
    match signal {
        Signal::Catalog => "catalog",
        Signal::Aggregate => "popularity",
        Signal::Context => "context",
        Signal::Session => "session",
        Signal::Follows => "follows",
        Signal::Explicit => "own choices",
        Signal::Behavior => "behaviour",
        Signal::ThirdParty => "other services",
        Signal::Sensitive => "sensitive traits",
    }
}

/// Replaces the codes of signals in a text: `cat agg` becomes `catalog, popularity`.
pub(super) fn spell_out_signals(text: &str) -> String {
    let words: Vec<_> =
        text.split(' ').map(|word| (word, word.parse().ok().map(name_signal))).collect();
    let runs = words.chunk_by(|one, next| one.1.and(next.1).is_some());
    let runs = runs.map(|run| {
        run.iter().map(|(word, name)| name.unwrap_or(word)).collect::<Vec<_>>().join(", ")
    });
    runs.collect::<Vec<_>>().join(" ")
}

fn spell_out_code(word: &str) -> Option<String> {
    Some(match (word, word.split_once('@')) {
        (_, Some(("linked", domain))) => {
            format!("stored with the person in {}", name_domain(domain))
        }
        (_, Some(("buffer", domain))) => format!("held for home in {}", name_domain(domain)),
        ("<-", _) => "within".to_owned(),
        ("opt_in", _) => "consent".to_owned(),
        ("parental_opt_in", _) => "a parent's consent".to_owned(),
        ("opt_out", _) => "no objection".to_owned(),
        ("aggregate", _) => "only counted".to_owned(),
        _ => describe_variant(word.parse().ok()?).name.to_owned(),
    })
}

/// Replaces the codes in a step of a decision by the names that the other pages use.
pub(super) fn spell_out_codes(text: &str) -> String {
    let spell_out = |word: &str| {
        let code = word.trim_end_matches([':', ',', ';']);
        spell_out_code(code).map_or_else(|| word.to_owned(), |name| word.replacen(code, &name, 1))
    };
    spell_out_signals(&text.replace('`', ""))
        .split(' ')
        .map(spell_out)
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns the shade of a variant on the map: 0 uses the most data, 3 sends nothing.
pub(super) fn variant_to_shade(variant: AlgorithmVariant) -> u8 {
    use AlgorithmVariant as Variant;
    match variant {
        Variant::ProfileFull | Variant::ProfileStandard => 0,
        Variant::ExplicitOnly | Variant::Following => 1,
        Variant::SessionOnly | Variant::Contextual | Variant::PopularK | Variant::Editorial => 2,
        Variant::Silent => 3,
    }
}
