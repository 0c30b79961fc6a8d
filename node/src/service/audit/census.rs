//! Counts lists and answers for the regulator's report. The counts wait in memory for up to a minute.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_core::ids::Jurisdiction;
use bailiwick_core::policy::{
    AgeBand, ClosedEnum as _, Decision, GlobalPrivacyControl, PackRef, PersonalizationToggle,
};
use bailiwick_core::ranking::{ItemLookup as _, RowId};
use bailiwick_core::report::{CensusCell, day_to_month, measure_list};
use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_ranking::catalog::CatalogView;
use bailiwick_node_users::decision_log::LogIdKey;
use bailiwick_node_users::{ConsentState, census_to_row};
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{CensusChange, CensusLabel};
use parking_lot::Mutex;
use prost::Message as _;

use super::{AuditService, is_probe};
use crate::service::UserAccess;
use crate::service::caller::VerifiedCaller;

/// A node looks this often whether the day has ended, and hands its counts in at every twelfth look.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
const LOOKS_PER_FLUSH: u64 = 12;
const CELLS_PER_COMMAND: usize = 128;

/// The counts that the domain does not have yet.
pub(in crate::service) struct UnsentCensus {
    /// Hashes items with a key that the data directory lacks.
    item_hashes: CounterRng,
    state: Mutex<CensusState>,
}

#[derive(Default)]
struct CensusState {
    /// By day and encoded label.
    cells: BTreeMap<(u32, Vec<u8>), CensusCell>,
    guests: u64,
    /// The time of the served lists, and the sum of their items' users.
    taken: (i64, u64),
}

impl UnsentCensus {
    pub(in crate::service) fn new(key: &LogIdKey) -> Self {
        let seed = u128::from_le_bytes(key.derive_id([0; 8], b"census")) >> 64;
        Self { item_hashes: CounterRng::new(seed as u64), state: Mutex::default() }
    }

    /// Returns each item's share of all that users took. An item without a count has one user.
    fn share_items<'a>(&self, catalog: &'a CatalogView<'_>) -> impl Fn(RowId) -> f64 + 'a {
        let (served, taken) = (catalog.served_lists(), &mut self.state.lock().taken);
        if let Some(served) = served.filter(|served| served.stamp.built_ms != taken.0) {
            let counts = served.lists.user_counts.iter().copied().map(u64::from);
            *taken = (served.stamp.built_ms, counts.sum());
        }
        let all = (taken.1 + catalog.len() as u64) as f64;
        move |row| {
            let users = served.and_then(|it| Some(it.lists.count_users(it.row_to_number(row)?)));
            f64::from(users.unwrap_or_default() + 1) / all
        }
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

impl UserAccess {
    /// Counts one person in a cell of today, and lets `add` change the cell further.
    fn count_in_cell(
        &self,
        caller: &VerifiedCaller,
        label: CensusLabel,
        add: impl FnOnce(&mut CensusCell),
    ) {
        if is_probe(caller) {
            return;
        }
        let now = self.context.now();
        let day = u32::try_from(now.0 / DAY_MS).unwrap_or_default();
        let key =
            caller.user_identity().map(|(issuer, subject)| self.shards.user_key(issuer, subject));
        // The data directory has the users' keys, and must not show whose bit is set.
        let month = day_to_month(day).start().to_be_bytes();
        let person =
            key.map(|key| u128::from_le_bytes(self.shards.case_id(&key, &[&month])) as u64);
        let (name, state) =
            (CensusLabel { day, ..label }.encode_to_vec(), &mut *self.census.state.lock());
        // Each request without a token counts as another person.
        state.guests += 1;
        let person =
            person.unwrap_or(CounterRng::new(now.0.cast_unsigned()).draw_u64(state.guests));
        let cell = state.cells.entry((day, name)).or_default();
        cell.count += 1;
        cell.people.add_person(person);
        add(cell);
    }

    /// Counts a list, unless the user's pack limits what sums may reveal.
    pub(in crate::service) fn count_served_list(
        &self,
        caller: &VerifiedCaller,
        decision: &Decision,
        catalog: &CatalogView<'_>,
        rows: &[RowId],
    ) {
        let pack = decision.packs.first().filter(|_| decision.epsilon_max().is_none());
        let Some(place) = pack.map(|pack| name_counted_place(pack, caller.home())) else { return };
        let values =
            measure_list(catalog, rows, pack_to_country(&place), self.census.share_items(catalog));
        let ages = match decision.facts.age_band {
            AgeBand::Adult => "adults",
            AgeBand::Unknown => "unknown",
            _ => "minors",
        };
        let label = CensusLabel {
            place,
            variant: decision.variant.as_str().into(),
            consent: decision.facts.consent.as_str().into(),
            gpc: decision.facts.gpc == GlobalPrivacyControl::Sent,
            ages: ages.into(),
            ..CensusLabel::default()
        };
        self.count_in_cell(caller, label, |cell| {
            let sums = cell.values.iter_mut();
            sums.zip(values.into_iter().flatten()).for_each(|(sum, value)| sum.add_value(value));
            for item in rows.iter().filter_map(|row| catalog.metadata(*row)) {
                cell.items.add_item(self.census.item_hashes.draw_u64(item.id.stable_hash()) as u32);
            }
        });
    }

    /// Counts what a user has changed. A repeated answer is none.
    pub(in crate::service) fn count_answers(
        &self,
        caller: &VerifiedCaller,
        before: &ConsentState,
        after: &ConsentState,
    ) {
        let law = self.context.resolve_law(caller.home(), caller.home());
        let pack = law.packs.first().filter(|_| law.policy.limits.dp_epsilon_max.is_none());
        let Some(pack) = pack else { return };
        let is_off = after.toggle != before.toggle && after.toggle == PersonalizationToggle::Off;
        let consent = (after.consent != before.consent).then(|| after.consent.as_str());
        for answer in consent.into_iter().chain(is_off.then_some("switched_off")) {
            let (place, consent) = (name_counted_place(pack, caller.home()), answer.into());
            self.count_in_cell(
                caller,
                CensusLabel { place, consent, ..Default::default() },
                |_| {},
            );
        }
    }

    /// Proposes each count once. After an unknown outcome, a second try could count it twice.
    async fn flush_census(&self) {
        let cells = std::mem::take(&mut self.census.state.lock().cells).into_iter();
        let rows = Vec::from_iter(cells.filter_map(|((_, label), cell)| {
            Some(census_to_row(CensusLabel::decode(label.as_slice()).ok()?, cell))
        }));
        let shard = &self.shards.first();
        for cells in rows.chunks(CELLS_PER_COMMAND) {
            let change = Change::Census(CensusChange { cells: cells.into() });
            if let Err(failure) = self.commit_plain(shard, change).await {
                tracing::debug!(%failure, "the regulator's report misses some counts");
            }
        }
    }
}

impl AuditService {
    /// Hands this node's counts to the domain now.
    pub(crate) async fn flush_census(&self) {
        self.parts.users.flush_census().await;
    }

    /// Hands this node's counts to the domain, again and again.
    pub(crate) async fn maintain_census(self: Arc<Self>) {
        let users = &self.parts.users;
        for look in 1.. {
            tokio::time::sleep(LOOK_INTERVAL).await;
            let oldest = users.census.state.lock().cells.keys().next().map(|(day, _)| *day);
            let has_ended =
                oldest.is_some_and(|day| i64::from(day) < self.context.now().0 / DAY_MS);
            if has_ended || look % LOOKS_PER_FLUSH == 0 {
                users.flush_census().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_member_of_the_union_is_a_country_and_a_state_is_not() {
        let countries = ["US-CA", "EU-DE-BY", "EU-DE", "EU", "IN"].map(super::pack_to_country);
        assert_eq!(countries, ["US", "EU-DE", "EU-DE", "EU", "IN"]);
    }
}
