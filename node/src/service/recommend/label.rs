//! The label by which the report counts a list, and the draws of its arm and of its question.

use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::{
    AgeBand, ApplicableLaw, ClosedEnum as _, Decision, Signal, SignalSet,
};
use bailiwick_core::report::{BUCKETS, TestGoal, TrafficShare, TrafficSplit};
use bailiwick_core::rng::{CounterRng, hash_text};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::validate::RecommendQuery;

use super::RecommendService;
use crate::service::caller::VerifiedCaller;
use crate::service::report::name_counted_place;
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

/// Returns the number by which a label names a domain.
pub(in crate::service) fn hash_domain(domain: &DomainId) -> u32 {
    hash_text(domain.as_str()) as u32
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
                .and(law.packs.first())
                .map(|pack| name_counted_place(pack, caller.home()))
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
        let (ask, experiment) =
            self.catalog.view().named_rows().get(&query.row).map_or((None, None), |row| {
                (row.ask, row.experiment.as_ref().map(|test| (test.id, test.share, test.goal)))
            });
        if ask.is_some_and(|share| chance.bernoulli(1, share.get().into())) {
            label.asking_domain = Some(hash_domain(here));
        }
        if let Some((id, share, goal)) = experiment {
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
            match goal {
                Some(goal) => self.draw_moving_arm(&mut label, draws, goal, share, age_band),
                None => label.is_control = draws.bernoulli(0, share),
            }
            label.bucket = draws.draw_below(1, BUCKETS as u64) as u32;
        }
        let person = newest_id.map_or(person, key_to_draws).draw_u64(0) as u32;
        Ok(LabeledList { label, nonce, person: Some(person), newest_id })
    }

    /// Draws the arm in a test with a goal. A user's draw is fixed, so the arm changes only when the share passes it.
    fn draw_moving_arm(
        &self,
        label: &mut ListLabel,
        draws: CounterRng,
        goal: TestGoal,
        start_share: f64,
        age_band: AgeBand,
    ) {
        let split = self.events.steering.find_split(label.experiment);
        let split = split.unwrap_or_else(|| TrafficSplit::new(start_share).into());
        let control_share = split.find_control_share(&label.place, age_band.as_str());
        label.is_control = draws.bernoulli(0, control_share.to_probability());

        let chance = if label.is_control { control_share } else { control_share.complement() };
        label.arm_chance = TrafficShare::from_thousandths(chance.to_thousandths())
            .map(TrafficShare::to_thousandths);
        label.goal = goal.index();
    }
}
