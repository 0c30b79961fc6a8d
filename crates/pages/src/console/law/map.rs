//! The map: one tile for each pack, roughly where its place lies. It shows no borders.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::policy::{
    AgeAssurance, AgeBand, AlgorithmVariant, Consent, HomeStatus, ListPurpose, PackFile,
    PersonalizationToggle, RequestFacts, Service, decide_with, describe_variant,
};
use maud::{Markup, html};

use crate::console::parts::NO_LEGAL_ADVICE;
use crate::console::text::{name_place, variant_to_shade};
use crate::console::{LawView, PageQuery};

/// The grid: `.` is sea, `+` is land, any other word is a pack.
const WORLD: &str = include_str!("world.txt");
/// Each line has a column, a row, and the other places that lie there.
const HOMES: &str = include_str!("homes.txt");
const COLUMNS: usize = 24;
/// The map has three strips. A phone shows that of the router's place first, and the others smaller.
const STRIP_COLUMNS: usize = 8;
const CELL: usize = 42;

/// A typical request of a resident. The map shows the answer of each place.
pub(super) struct MapLens {
    id: &'static str,
    pub(super) label: &'static str,
    facts: (Service, ListPurpose, AgeBand, Consent),
}

pub(super) const LENSES: [MapLens; 4] = {
    use {AgeBand::*, ListPurpose::*, Service::*};
    [
        MapLens {
            id: "adult",
            label: "Adult, not asked",
            facts: (General, Feed, Adult, Consent::None),
        },
        MapLens {
            id: "consent",
            label: "Adult who consents",
            facts: (General, Feed, Adult, Consent::Granted),
        },
        MapLens {
            id: "teen",
            label: "16, social feed",
            facts: (Social, Feed, SixteenSeventeen, Consent::Granted),
        },
        MapLens {
            id: "ads",
            label: "16, advertising",
            facts: (Social, Advertising, SixteenSeventeen, Consent::Granted),
        },
    ]
};

impl MapLens {
    pub(super) fn decide_variant(&self, law: &LawView, place: &PackFile) -> AlgorithmVariant {
        let (service, purpose, age_band, consent) = self.facts;
        let facts = RequestFacts {
            purpose,
            age_band,
            consent,
            age_assurance: AgeAssurance::Verified,
            toggle: PersonalizationToggle::Unset,
            home_status: HomeStatus::Reachable,
            ..RequestFacts::anonymous(service)
        };
        decide_with(&law.packs.resolve_policy(place.pack(), place.pack(), law.today), &facts)
            .variant
    }
}

/// Returns the index of the cell in which a place lies, or else the larger place around it.
fn find_home_cell(mut code: &str) -> Option<usize> {
    loop {
        if let Some(index) = WORLD.split_whitespace().position(|cell| cell == code) {
            return Some(index);
        }
        for line in HOMES.lines() {
            let mut words = line.split(' ');
            let column: usize = words.next()?.parse().ok()?;
            let row: usize = words.next()?.parse().ok()?;
            if words.any(|word| word == code.trim_start_matches("EU-")) {
                return Some(row * COLUMNS + column);
            }
        }
        code = code.rsplit_once('-')?.0;
    }
}

/// Returns the grid, with each further pack in the free cell that is nearest to its place. An unknown place goes below.
fn place_tiles<'a>(codes: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut cells: Vec<_> = WORLD.split_whitespace().collect();
    for code in codes {
        if cells.contains(&code) {
            continue;
        }
        let nearest = find_home_cell(code).and_then(|home| {
            let free = cells.iter_mut().enumerate().filter(|(_, cell)| matches!(**cell, "." | "+"));
            free.min_by_key(|(index, cell)| (measure_distance(*index, home), **cell == "."))
        });
        match nearest {
            Some((_, cell)) => *cell = code,
            None => cells.push(code),
        }
    }
    cells
}

/// Returns the square of the distance between two cells.
fn measure_distance(one: usize, other: usize) -> usize {
    (one % COLUMNS).abs_diff(other % COLUMNS).pow(2)
        + (one / COLUMNS).abs_diff(other / COLUMNS).pow(2)
}

/// Renders the map. A tile links to its pack below `pack_path`.
pub(super) fn render_map(law: &LawView, query: &PageQuery, pack_path: &str) -> Markup {
    let lens = LENSES
        .iter()
        .find(|lens| query.get("for").is_some_and(|id| id == lens.id))
        .unwrap_or(&LENSES[0]);
    let places = law.list_places();
    let cells = place_tiles(places.iter().map(|file| file.pack().as_str()));
    let find_strip = |index: usize| index % COLUMNS / STRIP_COLUMNS;
    let here = law.packs.resolve_policy(&law.location, &law.location, law.today);
    let own_pack = here.location.resolution.as_pack().map(|file| file.pack().as_str());
    let own_strip = cells.iter().position(|cell| Some(*cell) == own_pack).map_or(0, find_strip);
    let mut shades = BTreeMap::<_, Vec<_>>::new();
    for variant in places.iter().map(|file| lens.decide_variant(law, file)).collect::<BTreeSet<_>>()
    {
        shades.entry(variant_to_shade(variant)).or_default().push(describe_variant(variant).name);
    }
    html! { section.panel {
        .list-head {
            h2 { "What recommendations may use" }
            form.segments { @for choice in &LENSES {
                button name="for" value=(choice.id) aria-pressed=(choice.id == lens.id) { (choice.label) }
            } }
        }
        .map role="group" aria-label="Map of jurisdictions" { @for strip in 0..COLUMNS / STRIP_COLUMNS {
            svg.own[strip == own_strip] role="group"
                viewBox={ "0 0 " (STRIP_COLUMNS * CELL) " " (cells.len().div_ceil(COLUMNS) * CELL) } {
                @for (index, cell) in cells.iter().enumerate().filter(|(at, cell)| find_strip(*at) == strip && **cell != ".") {
                    g transform={ "translate(" (index % STRIP_COLUMNS * CELL) " " (index / COLUMNS * CELL) ")" } {
                        @match places.iter().find(|file| file.pack().as_str() == *cell) {
                            Some(file) => { (render_tile(file, lens.decide_variant(law, file), pack_path)) }
                            None => { path d="M7 7h29M7 21h29M7 35h29" {} }
                        }
                    }
                }
            }
        } }
        ul.legend {
            @for (shade, names) in &shades { li.variant data-shade=(shade) { (names.join(", ")) } }
            li.muted { "For residents of a verified age. At 16, with their own consent." }
            li.muted { (NO_LEGAL_ADVICE) }
        }
    } }
}

fn render_tile(file: &PackFile, variant: AlgorithmVariant, pack_path: &str) -> Markup {
    let name = describe_variant(variant).name;
    let shade = variant_to_shade(variant);
    html! {
        a href={ (pack_path) (file.pack()) } data-shade=(shade) {
            title { (name_place(file)) ": " (name) }
            rect x="2" y="2" width="38" height="38" rx="9" {}
            @match file.pack().as_str().rsplit_once('-') {
                Some((parent, own)) => { text.parent x="21" y="16" { (parent) } text x="21" y="31" { (own) } }
                None => { text x="21" y="26" { (file.pack()) } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bailiwick_core::places::{list_countries, resolve_jurisdiction};

    use super::*;

    #[test]
    fn the_world_is_a_rectangle() {
        assert!(WORLD.lines().all(|row| row.split_whitespace().count() == COLUMNS));
    }

    #[test]
    fn every_country_has_a_place_and_austria_lies_beside_germany() {
        let mut homeless = list_countries();
        homeless.retain(|code| {
            find_home_cell(resolve_jurisdiction(code, "").unwrap().as_str()).is_none()
        });
        assert!(homeless.is_empty(), "{homeless:?}");
        let cells = place_tiles(["EU-AT", "EU-DE-BY", "EU-SI"].into_iter());
        assert_eq!(cells.len(), WORLD.split_whitespace().count());
        for code in ["EU-AT", "EU-DE-BY", "EU-SI"] {
            let index = cells.iter().position(|cell| *cell == code).unwrap();
            assert!(measure_distance(index, find_home_cell("EU-DE").unwrap()) < 9, "{code}");
        }
    }
}
