//! The label by which the report counts a list, and the draw of its arm in an experiment.

use bailiwick_core::policy::{
    AgeBand, ApplicableLaw, ClosedEnum as _, Decision, Signal, SignalSet,
};
use bailiwick_core::report::BUCKETS;
use bailiwick_core::rng::CounterRng;
use bailiwick_core::time::DAY_MS;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ListLabel;

use super::RecommendService;
use crate::service::caller::VerifiedCaller;

/// The bytes of a row's name that the report keeps. With more, a `log_id` would be too long for an event.
const ROW_BYTES_MAX: usize = 96;

/// A list before it is ranked.
pub(super) struct LabeledList {
    pub(super) label: ListLabel,
    /// The random part of the `log_id`.
    pub(super) nonce: [u8; 8],
    /// The number that stands for the user, if this domain counts the list.
    pub(super) person: Option<u32>,
}

impl LabeledList {
    pub(super) fn name_arm(&self) -> Option<String> {
        let name = if self.label.is_control { "control" } else { "main" };
        (self.label.experiment != 0).then(|| name.to_owned())
    }
}

/// Returns a row's name as the report has it.
pub(in crate::service) fn shorten_row_name(row: &str) -> &str {
    row.get(..row.floor_char_boundary(ROW_BYTES_MAX)).unwrap_or(row)
}

impl RecommendService {
    /// Labels a list. Abroad a user's list is neither counted nor part of an experiment, but its clicks count at home.
    pub(super) fn label_list(
        &self,
        caller: &VerifiedCaller,
        row: &str,
        law: &ApplicableLaw,
        (decision, age_band): (&Decision, AgeBand),
    ) -> Result<LabeledList, Failure> {
        let mut random = [[0; 8]; 2];
        let drawn = self.context.entropy.fill(random.as_flattened_mut());
        drawn.map_err(|error| Failure::new(error.kind(), error.to_string()))?;
        let [nonce, chance] = random;
        let mut label = ListLabel {
            day: u32::try_from(self.context.now().0 / DAY_MS).unwrap_or_default(),
            row: shorten_row_name(row).to_owned(),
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
        let identity = caller.user_identity();
        let is_at_home = decision.home_domain.as_ref() == Some(self.context.domain());
        if label.is_uncounted || identity.is_some() && !is_at_home {
            return Ok(LabeledList { label, nonce, person: None });
        }
        // The user's key is a keyed hash that only home can compute.
        let key = identity.map(|(issuer, subject)| self.users.shards.user_key(issuer, subject));
        let person = key.and_then(|key| key.as_bytes().first_chunk().copied()).unwrap_or(chance);
        let [person, chance] =
            [person, chance].map(|bytes| CounterRng::new(u64::from_le_bytes(bytes)));
        let catalog = self.catalog.view();
        if let Some(experiment) =
            catalog.named_rows().get(row).and_then(|row| row.experiment.as_ref())
        {
            let has_profile =
                !decision.variant.required_signals().intersection(SignalSet::STORED).is_empty();
            let draws =
                if has_profile { person } else { chance }.derive_stream(experiment.id.into());
            (label.experiment, label.age_band) = (experiment.id, age_band.index());
            label.is_control = draws.bernoulli(0, experiment.share);
            label.bucket = draws.draw_below(1, BUCKETS as u64) as u32;
        }
        Ok(LabeledList { label, nonce, person: Some(person.draw_u64(0) as u32) })
    }
}
