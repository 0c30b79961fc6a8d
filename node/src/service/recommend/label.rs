//! The label under which the report counts a result. It records two random draws: the arm of an A/B test, and whether the
//! user is asked a survey question.

use bailiwick_core::ids::DomainId;
use bailiwick_core::policy::{AgeBand, ClosedEnum as _, Ratio, Signal, SignalSet};
use bailiwick_core::report::{BUCKETS, TestGoal, TrafficShare, TrafficSplit};
use bailiwick_core::rng::{CounterRng, hash_text};
use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::ListLabel;
use bailiwick_proto::validate::RecommendQuery;

use super::{RecommendContext, RecommendService};
use crate::service::report::name_counted_place;

/// The bytes of a row's name that the report keeps. With more, a `log_id` would be too long for an event.
const RECORD_BYTES_MAX: usize = 96;

/// The data by which the report tracks a result. They are fixed before the ranking.
pub(in crate::service) struct ResultTracking {
    pub(in crate::service) label: ListLabel,
    /// The random part of the `log_id`.
    pub(in crate::service) nonce: [u8; 8],
    /// A pseudonymous number for the user, if this domain counts the result.
    pub(in crate::service) user_pseudonym: Option<u32>,
    /// The id under which the user counts, if an import has renamed the caller's.
    pub(in crate::service) newest_id: Option<UserKey>,
}

impl ResultTracking {
    /// Returns the name of the arm, if the result is part of an A/B test.
    pub(super) fn arm_name(&self) -> Option<String> {
        if self.label.experiment == 0 {
            return None;
        }

        let name = if self.label.is_control { "control" } else { "main" };
        Some(name.to_owned())
    }
}

/// The settings of a row that need a random draw. They are copied, so that the catalog is not locked across an `await`.
#[derive(Default)]
struct RowTrials {
    /// The share of results that ask the user a survey question.
    ask_share: Option<Ratio>,
    test: Option<AbTest>,
}

#[derive(Clone, Copy)]
struct AbTest {
    id: u32,
    control_share: f64,
    goal: Option<TestGoal>,
}

fn key_to_rng(key: UserKey) -> CounterRng {
    CounterRng::new(key.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes))
}

/// Returns the number by which a label names a domain.
pub(in crate::service) fn hash_domain(domain: &DomainId) -> u32 {
    hash_text(domain.as_str()) as u32
}

/// Returns a row's name as the report has it.
pub(in crate::service) fn shorten_row_name(row: &str) -> &str {
    row.get(..row.floor_char_boundary(RECORD_BYTES_MAX)).unwrap_or(row)
}

impl RecommendService {
    /// Labels a result. Outside the user's home domain, the result is neither counted nor part of an A/B test, but its
    /// clicks still count at home.
    pub(super) async fn label_result(
        &self,
        ctx: RecommendContext<'_>,
        query: &RecommendQuery,
    ) -> Result<ResultTracking, Failure> {
        let RecommendContext { caller, user, policy, facts, decision } = ctx;

        let mut random = [[0; 8]; 2];
        self.context.entropy.fill(random.as_flattened_mut())?;
        let [nonce, seed] = random;

        let place = match policy.packs.first() {
            Some(pack) if policy.home.resolution.as_pack().is_some() => {
                name_counted_place(pack, caller.home())
            }
            _ => String::new(),
        };
        let mut label = ListLabel {
            day: u32::try_from(self.context.now().0 / DAY_MS).unwrap_or_default(),
            row: shorten_row_name(&query.row).to_owned(),
            purpose: query.purpose.index(),
            variant: decision.variant.index(),
            place,
            is_uncounted: !decision.granted_signals.contains(Signal::Context)
                || decision.epsilon_max().is_some(),
            ..ListLabel::default()
        };
        let newest_id = match &user.cached_user {
            Some(cached_user) => self.context.open_local(&cached_user.record)?.known.newest_id(),
            None => None,
        };

        let identity = caller.user_identity();
        let here = self.context.domain();
        let is_abroad = identity.is_some() && decision.home_domain.as_ref() != Some(here);
        if label.is_uncounted || is_abroad {
            return Ok(ResultTracking { label, nonce, user_pseudonym: None, newest_id });
        }

        // A known user always gets the same draws. They come from a keyed hash that only the home domain can compute.
        let request_rng = CounterRng::new(u64::from_le_bytes(seed));
        let user_rng = match identity {
            Some((issuer, subject)) => {
                key_to_rng(self.users.derive_person_key(issuer, subject, here))
            }
            None => request_rng,
        };

        let RowTrials { ask_share, test } = self.row_trials(&query.row);
        if let Some(share) = ask_share
            && request_rng.bernoulli(1, share.get().into())
        {
            label.asking_domain = Some(hash_domain(here));
        }

        if let Some(test) = test {
            let uses_profile =
                !decision.variant.required_signals().intersection(SignalSet::STORED).is_empty();
            let arm_rng = if !uses_profile {
                request_rng
            } else if let Some(home_record) = &user.home_record {
                // A user who began as a guest keeps the guest's arm after signing in.
                let first_guest = self.users.read_stored_links(home_record).await?.first_guest;
                first_guest.map_or(user_rng, key_to_rng)
            } else {
                user_rng
            };
            self.assign_arm(
                &mut label,
                test,
                arm_rng.derive_stream(test.id.into()),
                facts.age_band,
            );
        }

        let person = newest_id.map_or(user_rng, key_to_rng).draw_u64(0) as u32;
        Ok(ResultTracking { label, nonce, user_pseudonym: Some(person), newest_id })
    }

    fn row_trials(&self, row_name: &str) -> RowTrials {
        let catalog = self.catalog.view();
        let Some(row) = catalog.named_rows().get(row_name) else { return RowTrials::default() };

        let test = row.experiment.as_ref().map(|test| AbTest {
            id: test.id,
            control_share: test.share,
            goal: test.goal,
        });
        RowTrials { ask_share: row.ask, test }
    }

    fn assign_arm(&self, label: &mut ListLabel, test: AbTest, rng: CounterRng, age_band: AgeBand) {
        label.experiment = test.id;
        label.age_band = age_band.index();
        match test.goal {
            Some(goal) => self.draw_moving_arm(label, rng, goal, test.control_share, age_band),
            None => label.is_control = rng.bernoulli(0, test.control_share),
        }
        label.bucket = rng.draw_below(1, BUCKETS as u64) as u32;
    }

    /// Draws the arm in a test with a goal. A user's draw is fixed, so their arm changes only when the moving
    /// traffic split passes that draw.
    fn draw_moving_arm(
        &self,
        label: &mut ListLabel,
        rng: CounterRng,
        goal: TestGoal,
        start_share: f64,
        age_band: AgeBand,
    ) {
        let split = self
            .events
            .traffic_allocation
            .find_split(label.experiment)
            .unwrap_or_else(|| TrafficSplit::new(start_share).into());
        let control_share = split.find_control_share(&label.place, age_band.as_str());
        label.is_control = rng.bernoulli(0, control_share.to_probability());

        let chance = if label.is_control { control_share } else { control_share.complement() };
        label.arm_chance = TrafficShare::from_thousandths(chance.to_thousandths())
            .map(TrafficShare::to_thousandths);
        label.goal = goal.index();
    }
}
