//! Counts lists and answers for the shop's report and the regulator's. The counts wait in memory for a few seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::injected_bug;
use bailiwick_core::limits;
use bailiwick_core::policy::{ClosedEnum as _, Consent, PersonalizationToggle};
use bailiwick_core::report::{CensusCell, Tally, TallyKind, day_to_month};
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::{ReportChanges, UserPrivacyState, census_to_record, counts_to_change};
use bailiwick_proto::store::{ListLabel, TallyChange};
use bailiwick_proto::v1;
use parking_lot::Mutex;
use prost::Message as _;

use super::census::{CensusName, MeasuredResult, name_counted_place};
use super::consent_answers::SWITCHED_OFF;
use super::exposure::{ResultExposure, UnsentExposure};
use crate::service::EventService;
use crate::service::caller::VerifiedCaller;
use crate::service::recommend::label::ResultTracking;

/// A node that dies loses the counts of this time.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// More people of one label would hardly set another bit.
const PEOPLE_MAX: usize = 2048;
const CENSUS_CELLS_PER_COMMAND: usize = 128;

/// The counts that the domain does not have yet.
#[derive(Default)]
pub(crate) struct UnsentCounts {
    cells: Mutex<CountedCells>,
    pub(super) exposure: UnsentExposure,
}

#[derive(Default)]
struct CountedCells {
    /// The counts of lists and their people, by encoded label.
    tallies: BTreeMap<Vec<u8>, (Tally, BTreeSet<u32>)>,
    /// By day and name.
    census: BTreeMap<(u32, CensusName), CensusCell>,
}

impl CountedCells {
    fn count_in_census(
        &mut self,
        day: u32,
        name: CensusName,
        person: Option<u64>,
    ) -> &mut CensusCell {
        let cell = self.census.entry((day, name)).or_default();
        cell.count += 1;
        if let Some(person) = person {
            cell.people.add_person(person);
        }
        cell
    }
}

impl EventService {
    /// Returns the number that stands for a user all month. The data directory must not show whose bit is set.
    fn number_person(
        &self,
        caller: &VerifiedCaller,
        newest_id: Option<UserKey>,
        day: u32,
    ) -> Option<u64> {
        let shards = &self.users.shards;
        let key = newest_id.unwrap_or(self.users.derive_key(caller.verified_token.as_ref()?));
        let month = *day_to_month(day).start();
        Some(u128::from_le_bytes(shards.case_id(&key, &[&month.to_be_bytes()])) as u64)
    }

    /// Counts a served list. Each request without a token counts as another person.
    pub(in crate::service) fn count_result(
        &self,
        caller: &VerifiedCaller,
        list: &ResultTracking,
        measured: Option<MeasuredResult>,
        exposure: &ResultExposure,
    ) {
        if caller.is_probe() {
            return;
        }
        let day = list.label.day;
        let label = list.label.encode_to_vec();
        let person = self
            .number_person(caller, list.newest_id, day)
            .unwrap_or(u64::from_le_bytes(list.nonce));
        if list.user_pseudonym.is_some() {
            let person = if injected_bug!(SteerByOnePerson) {
                u64::from_le_bytes(list.nonce)
            } else {
                person
            };
            self.unsent_counts.exposure.count_result(&list.label, exposure, person);
        }
        let is_compared = list.label.experiment != 0;
        let values = measured.as_ref().and_then(|measured| measured.values).filter(|_| is_compared);
        let mut unsent = self.unsent_counts.cells.lock();
        if let Some(mut measured) = measured {
            let name = std::mem::take(&mut measured.name);
            measured.add_to_cell(unsent.count_in_census(day, name, Some(person)));
        }
        if let Some(person) = list.user_pseudonym {
            let (tally, people) = unsent.tallies.entry(label).or_default();
            tally.add_counts(0, &TallyKind::List.to_counts(1));
            if list.label.asking_domain.is_some() {
                tally.add_counts(0, &TallyKind::Asked.to_counts(1));
            }
            if let Some([diversity, _, small_creators, _]) = values {
                tally.add_counts(0, &TallyKind::MeasuredList.to_counts(1));
                for (kind, share) in
                    [(TallyKind::Diversity, diversity), (TallyKind::SmallCreators, small_creators)]
                {
                    tally.add_counts(0, &kind.to_counts((100.0 * share).round() as u64));
                }
            }
            if people.len() < PEOPLE_MAX {
                people.insert(person);
            }
        }
    }

    /// Counts what a user has changed. A repeated answer is none.
    pub(in crate::service) fn count_answers(
        &self,
        caller: &VerifiedCaller,
        known: &UserPrivacyState,
        after: &v1::Consent,
    ) {
        let before = known.to_consent();
        let law = self.context.resolve_policy(caller.home(), caller.home());
        let day = self.today();
        let is_counted = law.policy.limits.dp_epsilon_max.is_none() && !caller.is_probe();
        let (true, Some(pack), Some(person)) =
            (is_counted, law.packs.first(), self.number_person(caller, known.newest_id(), day))
        else {
            return;
        };
        // One person may answer under many guests' ids, and the cell can't join them after a login.
        let person = (!caller.is_guest()).then_some(person);
        let is_off =
            after.toggle != before.toggle && after.toggle == PersonalizationToggle::Off.as_str();
        let consent = (after.consent != before.consent).then(|| after.consent.parse().ok());
        let consent = consent.flatten().map(Consent::as_str);
        for consent in consent.into_iter().chain(is_off.then_some(SWITCHED_OFF)) {
            self.context.consent_answers.count_answer(consent);
            let place = name_counted_place(pack, caller.home());
            let name = CensusName { place, consent, ..CensusName::default() };
            self.unsent_counts.cells.lock().count_in_census(day, name, person);
        }
    }

    pub(crate) async fn maintain_counts(self: Arc<Self>) {
        loop {
            tokio::time::sleep(FLUSH_INTERVAL).await;
            self.flush_counts().await;
        }
    }

    /// Proposes each count once. After an unknown outcome, a second try could count it twice.
    pub(crate) async fn flush_counts(&self) {
        let CountedCells { tallies, census } =
            std::mem::take(&mut *self.unsent_counts.cells.lock());
        let tallies: Vec<_> = tallies
            .into_iter()
            .map(|(label, (tally, people))| TallyChange {
                label: ListLabel::decode(label.as_slice()).ok(),
                counts: tally.buckets.iter().flat_map(counts_to_change).collect(),
                people: people.into_iter().collect(),
                ..TallyChange::default()
            })
            .collect();
        let context = &self.context;
        let mut k_min = None;
        let find_floor = || {
            context.require_policy_lease().ok()?;
            Some(context.policy.find_floors(context.now()).k_min)
        };
        let census: Vec<_> = census
            .into_iter()
            .map(|((day, name), cell)| {
                let k_min = *k_min.get_or_insert_with(find_floor);
                census_to_record(name.into_label(day), CensusCell { k_min, ..cell })
            })
            .collect();
        let mut tallies = tallies.chunks(limits::EVENTS_MAX);
        let mut census = census.chunks(CENSUS_CELLS_PER_COMMAND);
        while tallies.len() + census.len() > 0 {
            let changes = ReportChanges {
                tallies: tallies.next().unwrap_or_default(),
                census: census.next().unwrap_or_default(),
                ..ReportChanges::default()
            };
            if let Err(failure) = self.propose_tallies(0, changes).await {
                tracing::debug!(%failure, "the reports miss some counts");
            }
        }
    }
}
