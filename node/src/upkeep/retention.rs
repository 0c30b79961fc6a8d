//! The times after which each user's data expire, and the count of what is due.

use std::collections::HashMap;
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::DAY_MS;
use bailiwick_ledger::RetentionLaw;
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{DueData, RecordReader, ScannedUser, UserScan};
use bailiwick_node_users::{RecordCipher, RetentionLimits, StoredRequestFacts, UserReadError};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1;
use jiff::civil::Date;

use super::Upkeep;
use crate::service::UserShard;

/// The users of a group from which a count estimates.
const SAMPLED_USERS_MAX: usize = 10_000;
const NOTHING_DUE: RetentionLimits =
    RetentionLimits { events_before_ms: i64::MIN, unused_before_ms: i64::MIN };

/// The times of a draft, and the day from which they would hold.
pub(crate) type DraftRetention = (Arc<RetentionLaw>, Date);

/// The limits of each user at one moment.
pub(super) struct RetentionRules<'a> {
    law: Arc<RetentionLaw>,
    day: Date,
    domain: &'a DomainId,
    now: UnixMillis,
    afterlife_ms: i64,
    /// For users whose place never had a pack: the longest times of the domain.
    pub(super) fallback: RetentionLimits,
    by_places: HashMap<(Jurisdiction, Jurisdiction), RetentionLimits>,
}

/// Limits are maxima. So data expire early by the time that files and backups keep them, but by half at most.
fn to_limits(
    now: UnixMillis,
    afterlife_ms: i64,
    days_of: impl Fn(LimitKind) -> u32,
) -> RetentionLimits {
    let [events_before_ms, unused_before_ms] =
        [LimitKind::EventsDays, LimitKind::ProfileDays].map(|kind| {
            let kept_ms = i64::from(days_of(kind)) * DAY_MS;
            now.0 - kept_ms + afterlife_ms.min(kept_ms / 2)
        });
    RetentionLimits { events_before_ms, unused_before_ms }
}

impl<'a> RetentionRules<'a> {
    pub(super) fn new(upkeep: &'a Upkeep, now: UnixMillis) -> Self {
        let law = upkeep.parts.context.policy.read_retention();
        Self::with_law(upkeep, law, now.utc_date().unwrap_or_default(), now)
    }

    fn with_law(upkeep: &'a Upkeep, law: Arc<RetentionLaw>, day: Date, now: UnixMillis) -> Self {
        let domain = upkeep.parts.context.domain();
        let afterlife_ms = upkeep.status().afterlife_ms();
        let fallback =
            to_limits(now, afterlife_ms, |kind| law.find_longest_days(domain, kind, day));
        Self { law, day, domain, now, afterlife_ms, fallback, by_places: HashMap::new() }
    }

    /// A trip does not shorten the time at home. A visitor's slice obeys both places.
    pub(super) fn find_limits(&mut self, facts: Option<&StoredRequestFacts>) -> RetentionLimits {
        let Some(StoredRequestFacts { home, location, .. }) = facts else { return self.fallback };
        let law = &self.law;
        let day = self.day;
        let domain = self.domain;
        *self.by_places.entry((home.clone(), location.clone())).or_insert_with(|| {
            let visited = (!law.is_stored_in(home, domain, day)).then_some(location);
            to_limits(self.now, self.afterlife_ms, |kind| {
                let abroad = visited.and_then(|place| law.find_days(place, kind, day));
                match law.find_days(home, kind, day) {
                    Some(days) => days.min(abroad.unwrap_or(days)),
                    None => law.find_longest_days(domain, kind, day),
                }
            })
        })
    }
}

/// Scales a count among a group's first users up to all. Keys are spread evenly, so the last one tells the share.
fn scale_to_group<T>(sample: &[(UserKey, T)], count: u64) -> u64 {
    let last =
        sample.get(SAMPLED_USERS_MAX - 1).and_then(|(user, _)| user.as_bytes().first_chunk());
    let scale = last.map_or(1.0, |first| u64::MAX as f64 / u64::from_be_bytes(*first) as f64);
    (count as f64 * scale).round() as u64
}

impl Upkeep {
    /// Says how much of the domain's data is past its time.
    ///
    /// # Errors
    /// A [`Failure`] if the packs are not confirmed, or the store fails.
    pub async fn count_due(self: &Arc<Self>) -> Result<String, Failure> {
        let v1::ExpiringData { events, profiles, is_estimate } = self.estimate_due(None).await?;
        let about = if is_estimate { "about " } else { "" };
        Ok(format!("Past their time are {about}{events} events and {profiles} unused profiles."))
    }

    /// Counts the data that are past their time. With a draft, it counts those that only the draft would delete.
    pub(crate) async fn estimate_due(
        self: &Arc<Self>,
        draft: Option<DraftRetention>,
    ) -> Result<v1::ExpiringData, Failure> {
        let mut total = v1::ExpiringData::default();
        for UserShard { group, cipher, .. } in self.parts.users.shards().list() {
            let sample = |reader| {
                let cipher = Arc::clone(&cipher);
                let draft = draft.clone();
                self.run_blocking(move |upkeep| upkeep.sample_due(&reader, &cipher, draft))
            };
            let users = group.scan(sample).await?;
            let scale_up = |count| scale_to_group(&users, count);
            total.events += scale_up(users.iter().map(|(_, due)| due.events).sum());
            total.profiles += scale_up(users.iter().map(|(_, due)| due.profiles).sum());
            total.is_estimate |= users.len() == SAMPLED_USERS_MAX;
        }
        Ok(total)
    }

    /// Estimates the users of a group, with guests and visitors. A small group is counted exactly.
    pub(crate) async fn estimate_users(
        self: &Arc<Self>,
        shard: &UserShard,
    ) -> Result<u64, Failure> {
        let count = |reader: RecordReader| {
            let cipher = Arc::clone(&shard.cipher);
            self.run_blocking(move |_| {
                let mut scan = UserScan::new(&reader, &cipher, None);
                let users = std::iter::from_fn(|| scan.read_next(|_| Ok(())).transpose());
                let users: Vec<_> = users
                    .take(SAMPLED_USERS_MAX)
                    .collect::<Result<_, _>>()
                    .map_err(UserReadError::from)?;
                Ok(scale_to_group(&users, users.len() as u64 + scan.unreadable))
            })
        };
        shard.group.scan(count).await
    }

    fn sample_due(
        &self,
        reader: &RecordReader,
        cipher: &RecordCipher,
        draft: Option<DraftRetention>,
    ) -> Result<Vec<(UserKey, DueData)>, Failure> {
        self.parts.context.require_policy_lease()?;
        let now = self.now();
        let mut scan = UserScan::new(reader, cipher, None);
        let mut rules = RetentionRules::new(self, now);
        let mut drafted = draft.map(|(law, day)| RetentionRules::with_law(self, law, day, now));
        let mut count = |user: ScannedUser<'_>| {
            let limits = rules.find_limits(user.facts.as_ref());
            match drafted.as_mut().map(|rules| rules.find_limits(user.facts.as_ref())) {
                Some(changed) if changed == limits => Ok(DueData::default()),
                Some(changed) => user.count_due(changed, limits),
                None => user.count_due(limits, NOTHING_DUE),
            }
        };
        let users = std::iter::from_fn(|| scan.read_next(&mut count).transpose());
        Ok(users.take(SAMPLED_USERS_MAX).collect::<Result<_, _>>().map_err(UserReadError::from)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_expire_early_by_the_life_of_their_copies_but_keep_half_of_their_time() {
        let days_of = |kind| if kind == LimitKind::EventsDays { 10 } else { 400 };
        let limits = to_limits(UnixMillis(0), 9 * DAY_MS, days_of);
        assert_eq!(
            [limits.events_before_ms, limits.unused_before_ms],
            [-5 * DAY_MS, -391 * DAY_MS]
        );
    }
}
