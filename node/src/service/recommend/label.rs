//! The label by which the report counts a list, and the draw of its arm in an experiment.

use bailiwick_core::policy::{
    AgeBand, ApplicableLaw, ClosedEnum as _, Decision, Signal, SignalSet,
};
use bailiwick_core::report::BUCKETS;
use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::validate::RecommendQuery;

use super::RecommendService;
use crate::service::caller::VerifiedCaller;
use crate::service::user::context::UserContext;

/// The bytes of a row's name that the report keeps. With more, a `log_id` would be too long for an event.
const ROW_BYTES_MAX: usize = 96;

/// A list before it is ranked.
pub(in crate::service) struct LabeledList {
    pub(in crate::service) label: ListLabel,
    /// The random part of the `log_id`.
    pub(in crate::service) nonce: [u8; 8],
    /// The number that stands for the user, if this domain counts the list.
    pub(in crate::service) person: Option<u32>,
    /// The id under which the user counts, if an import has renamed the caller's.
    pub(in crate::service) newest_id: Option<UserKey>,
}

impl LabeledList {
    pub(super) fn name_arm(&self) -> Option<String> {
        let name = if self.label.is_control { "control" } else { "main" };
        (self.label.experiment != 0).then(|| name.to_owned())
    }
}

fn key_to_draws(key: UserKey) -> CounterRng {
    CounterRng::new(key.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes))
}

/// Returns a row's name as the report has it.
pub(in crate::service) fn shorten_row_name(row: &str) -> &str {
    row.get(..row.floor_char_boundary(ROW_BYTES_MAX)).unwrap_or(row)
}

impl RecommendService {
    /// Labels a list. Abroad a user's list is neither counted nor part of an experiment, but its clicks count at home.
    pub(super) async fn label_list(
        &self,
        caller: &VerifiedCaller,
        user: &UserContext,
        query: &RecommendQuery,
        law: &ApplicableLaw,
        decision: &Decision,
        age_band: AgeBand,
    ) -> Result<LabeledList, Failure> {
        let mut random = [[0; 8]; 2];
        self.context.entropy.fill(random.as_flattened_mut())?;
        let [nonce, chance] = random;
        let mut label = ListLabel {
            day: u32::try_from(self.context.now().0 / DAY_MS).unwrap_or_default(),
            row: shorten_row_name(&query.row).to_owned(),
            purpose: query.purpose.index(),
            variant: decision.variant.index(),
            place: law
                .home
                .resolution
                .as_pack()
                .map(|pack| pack.pack().to_string())
                .unwrap_or_default(),
            is_uncounted: !decision.granted_signals.contains(Signal::Context)
                || decision.epsilon_max().is_some(),
            ..ListLabel::default()
        };
        let open = user.person.as_ref().map(|open| self.context.open_local(&open.record));
        let newest_id = open.transpose()?.and_then(|record| record.known.newest_id());
        let identity = caller.user_identity();
        let here = self.context.domain();
        let is_at_home = decision.home_domain.as_ref() == Some(here);
        if label.is_uncounted || identity.is_some() && !is_at_home {
            return Ok(LabeledList { label, nonce, person: None, newest_id });
        }
        // The user's key is a keyed hash that only home can compute.
        let key =
            identity.map(|(issuer, subject)| self.users.derive_person_key(issuer, subject, here));
        let chance = CounterRng::new(u64::from_le_bytes(chance));
        let person = key.map_or(chance, key_to_draws);
        let experiment = self.catalog.view().named_rows().get(&query.row).and_then(|row| {
            row.experiment.as_ref().map(|experiment| (experiment.id, experiment.share))
        });
        if let Some((id, share)) = experiment {
            let has_profile =
                !decision.variant.required_signals().intersection(SignalSet::STORED).is_empty();
            let draws = if !has_profile {
                chance
            } else if let Some(user) = &user.at_home {
                let first_guest = self.users.read_stored_links(user).await?.first_guest;
                first_guest.map_or(person, key_to_draws)
            } else {
                person
            };
            let draws = draws.derive_stream(id.into());
            label.experiment = id;
            label.age_band = age_band.index();
            label.is_control = draws.bernoulli(0, share);
            label.bucket = draws.draw_below(1, BUCKETS as u64) as u32;
        }
        let person = newest_id.map_or(person, key_to_draws).draw_u64(0) as u32;
        Ok(LabeledList { label, nonce, person: Some(person), newest_id })
    }
}
