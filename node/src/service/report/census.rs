//! The regulator's part of a list's counts: the cell that it belongs to, and its public value.

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::{AgeBand, ClosedEnum as _, Decision, GlobalPrivacyControl, PackRef};
use bailiwick_core::ranking::{ItemIndex, ItemLookup as _};
use bailiwick_core::report::{CensusCell, ListMeasure, measure_list};
use bailiwick_core::rng::CounterRng;
use bailiwick_node_ranking::catalog::CatalogView;
use bailiwick_node_users::decision_log::LogIdKey;
use bailiwick_proto::store::CensusLabel;
use parking_lot::Mutex;

/// The name of a cell within its day. A cell of answers has only a place, and the answer as its consent.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CensusName {
    pub(super) place: String,
    pub(super) variant: &'static str,
    pub(super) consent: &'static str,
    pub(super) gpc: bool,
    pub(super) ages: &'static str,
}

impl CensusName {
    pub(super) fn into_label(self, day: u32) -> CensusLabel {
        let [variant, consent, ages] = [self.variant, self.consent, self.ages].map(str::to_owned);
        CensusLabel { day, place: self.place, variant, consent, gpc: self.gpc, ages }
    }
}

/// The figures of one list.
#[derive(Default)]
pub(in crate::service) struct MeasuredResult {
    pub(super) name: CensusName,
    pub(super) values: Option<[f64; ListMeasure::ALL.len()]>,
    pub(super) item_hashes: Vec<u32>,
}

impl MeasuredResult {
    pub(super) fn add_to_cell(&self, cell: &mut CensusCell) {
        let values = self.values.into_iter().flatten();
        for (sum, value) in cell.values.iter_mut().zip(values) {
            sum.add_value(value);
        }
        for hash in &self.item_hashes {
            cell.items.add_item(*hash);
        }
    }
}

/// Measures the public value of lists.
pub(crate) struct ResultMeter {
    /// Hashes items with a key that the data directory lacks.
    item_hashes: CounterRng,
    /// The time of the served lists, and the sum of their items' users.
    taken: Mutex<(i64, u64)>,
}

impl ResultMeter {
    pub(crate) fn new(key: &LogIdKey) -> Self {
        let seed = u128::from_le_bytes(key.derive_id([0; 8], b"census")) >> 64;
        Self { item_hashes: CounterRng::new(seed as u64), taken: Mutex::default() }
    }

    /// Returns each item's share of all that users took. An item without a count has one user.
    fn share_items<'a>(&self, catalog: &'a CatalogView<'_>) -> impl Fn(ItemIndex) -> f64 + 'a {
        let served = catalog.served_lists();
        let mut taken = self.taken.lock();
        if let Some(served) = served.filter(|served| served.stamp.built_ms != taken.0) {
            let counts = served.lists.user_counts.iter().copied().map(u64::from);
            *taken = (served.stamp.built_ms, counts.sum());
        }
        let all = (taken.1 + catalog.len() as u64) as f64;
        move |row| {
            let users = served.and_then(|it| Some(it.lists.count_users(it.index_to_number(row)?)));
            f64::from(users.unwrap_or_default() + 1) / all
        }
    }

    /// Measures a list, unless the user's pack limits what sums may reveal.
    pub(in crate::service) fn measure_items(
        &self,
        home: &Jurisdiction,
        decision: &Decision,
        catalog: &CatalogView<'_>,
        rows: &[ItemIndex],
    ) -> Option<MeasuredResult> {
        if decision.epsilon_max().is_some() {
            return None;
        }
        let pack = decision.packs.first()?;
        let place = name_counted_place(pack, home);
        let items = rows.iter().filter_map(|row| catalog.metadata(*row));
        Some(MeasuredResult {
            values: measure_list(catalog, rows, pack_to_country(&place), self.share_items(catalog)),
            item_hashes: items
                .map(|item| self.item_hashes.draw_u64(item.id.stable_hash()) as u32)
                .collect(),
            name: CensusName {
                place,
                variant: decision.variant.as_str(),
                consent: decision.facts.consent.as_str(),
                gpc: decision.facts.gpc == GlobalPrivacyControl::Sent,
                ages: match decision.facts.age_band {
                    AgeBand::Adult => "adults",
                    AgeBand::Unknown => "unknown",
                    _ => "minors",
                },
            },
        })
    }
}

/// Returns the country of a pack: `US` for `US-CA`, but `EU-DE` for itself.
fn pack_to_country(pack: &str) -> &str {
    let parts = if pack.starts_with("EU-") { 2 } else { 1 };
    pack.match_indices('-').nth(parts - 1).and_then(|(end, _)| pack.get(..end)).unwrap_or(pack)
}

/// Returns the place under which a home is counted: its pack, but its country in the union.
pub(in crate::service) fn name_counted_place(pack: &PackRef, home: &Jurisdiction) -> String {
    let pack = pack.pack.to_string();
    let home = (pack == "EU").then(|| home.to_canonical());
    let mut places = home.iter().flat_map(Jurisdiction::prefixes);
    places.find(|place| place.len() == "EU-AT".len()).map_or(pack, str::to_owned)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_member_of_the_union_is_a_country_and_a_state_is_not() {
        let countries = ["US-CA", "EU-DE-BY", "EU-DE", "EU", "IN"].map(super::pack_to_country);
        assert_eq!(countries, ["US", "EU-DE", "EU-DE", "EU", "IN"]);
    }
}
