//! Chooses the users that a domain trains on, and reads their items.

mod sample;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{ItemId, Jurisdiction, UnixMillis};
use bailiwick_core::pinned::{LocalDomain, PinnedError};
use bailiwick_core::policy::{ADULT_AGE, ApplicablePolicy, EventPlacement, decide_with};
use bailiwick_core::rng::CounterRng;
use bailiwick_learning::{
    InteractionMatrix, ItemNumbering, LearningError, Purchase, TimedHistory, TrainingOptions,
};
use bailiwick_proto::store::{ErasedLearning, UserRole};
use bailiwick_proto::validate::PlayOutcome;

pub use self::sample::{HistorySampler, INTERACTIONS_MAX, UserSample};
use crate::crypto::UserKey;
use crate::read::{ErasureCounts, EventReader, RecordReader, ScannedUser, UserReadError, UserScan};
use crate::{EventKind, RecordCipher, TrainingProfile, UserProfile, read};

/// The number of users of a sample whose events are read, since a profile does not tell a second view.
const RETURN_SAMPLE_USERS: usize = 480;
/// An event returns to an item if one of this many events before it has that item.
const RETURN_EVENTS_MAX: usize = 10;

/// The reason why users could not be read. An error never counts as a domain without users.
#[derive(Debug, thiserror::Error)]
pub enum TrainingDataError {
    /// A record could not be read.
    #[error(transparent)]
    Read(#[from] UserReadError),
    /// The records belong to another domain.
    #[error(transparent)]
    Pin(#[from] PinnedError),
    /// An item has a number that is not in the run.
    #[error(transparent)]
    Learning(#[from] LearningError),
}

impl TrainingDataError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Read(error) => error.kind(),
            Self::Pin(_) => ErrorKind::Refused,
            Self::Learning(error) => error.kind(),
        }
    }
}

/// Returns whether a user may be trained on now. The user must be an adult, and this domain must be the user's home.
/// The packs in force and the user's own choices must allow storing events linked to the user here. Otherwise no
/// event of the user counts, not even one stored while this was allowed. A merged guest is no person of its own.
///
/// A pack can bound what sums reveal about a user. Then `total_epsilon`, which all sums together reveal, must be
/// within the bound. `None` means that the sums have no noise and reveal more than any bound allows.
pub fn may_train_on(
    law: &ApplicablePolicy,
    person: &TrainingProfile,
    local_domain: &LocalDomain,
    total_epsilon: Option<f64>,
) -> bool {
    let decision = decide_with(law, &person.to_request_facts());
    law.home.domain.as_ref() == Some(local_domain.domain())
        && person.consent.left_at.is_none()
        && person.role != UserRole::Guest
        && decision.event_placement == EventPlacement::Linked(local_domain.domain().clone())
        && decision.trace.age >= ADULT_AGE
        && !decision.trace.terms.has_age_rule
        && decision
            .epsilon_max()
            .is_none_or(|most| total_epsilon.is_some_and(|epsilon| epsilon <= most))
}

/// The law's answer to whether training may read a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrainingPermission {
    /// Training may read the user.
    Granted,
    /// The law allowed it when the served model was learned, and has changed since.
    Ended,
    /// Neither law allows it, with the user's present choices.
    Denied,
}

/// The users who have left in any way since the served model was learned. The difference between two models would
/// reveal these few. So the next model leaves out others too, until `missing_users_min` users are missing together.
#[derive(Debug, Clone, Copy)]
pub struct DepartedUsers<'a> {
    /// Time at which the served model was learned. `None` if there is no model to compare with.
    pub model_learned_at: Option<UnixMillis>,
    /// Id of the run. It seeds the draws that choose the others to leave out.
    pub run: &'a [u8],
    /// Minimum number of users who must be missing together.
    pub missing_users_min: u32,
}

impl DepartedUsers<'_> {
    /// Returns whether a user who may not be trained on now could have been in the served model.
    fn weigh_user(
        &self,
        person: &TrainingProfile,
        permission: TrainingPermission,
    ) -> ErasedLearning {
        let taken = person.profile.entries().next().is_some();
        let Some(since) = self.model_learned_at.filter(|_| taken) else {
            return ErasedLearning::No;
        };
        let weight = read::weigh_departure(person.role, person.created_at, since);
        if person.consent.changed_at > since {
            weight
        } else if person.restated_at > Some(since) || permission == TrainingPermission::Ended {
            // The earlier facts, or the terms of that run, may have barred the user too.
            weight.min(ErasedLearning::Perhaps)
        } else {
            ErasedLearning::No
        }
    }

    /// The number of other users to leave out, besides those who left and those who were erased. Users who may not
    /// have been in the model do not count towards the minimum. But others must still be left out with them.
    fn count_to_exclude(&self, gone: ErasureCounts) -> usize {
        let sure = gone.trained_on;
        let anybody = sure > 0 || gone.maybe_trained_on > 0;
        let missing = if anybody { self.missing_users_min.saturating_sub(sure) } else { 0 };
        usize::try_from(missing).unwrap_or(usize::MAX)
    }

    fn draw_hash(&self, tag: u64) -> [u8; 32] {
        let parts = [self.run, &tag.to_be_bytes()].concat();
        sha256_of(&parts)
    }
}

/// The items of one user. They are personal data, so there is no `Debug`.
#[derive(Clone)]
pub struct UserHistory {
    /// The seed of the user's draws.
    pub tag: u64,
    /// The user's home.
    pub home: Jurisdiction,
    /// The numbers of the items, oldest first.
    pub items: Vec<u32>,
    /// The time at which the user last took each of them.
    pub times: Vec<UnixMillis>,
    /// The user's purchases, oldest first.
    pub purchases: Vec<Purchase>,
    /// The share of the user's views and plays that return to a recent item. Only a sample of users has it.
    pub return_share: Option<f32>,
    /// Whether the user has played an item.
    pub has_plays: bool,
    /// Those of `items` that the user has only skipped. They tell a taste, but lift nothing over a privacy threshold.
    pub skipped: BTreeSet<u32>,
    /// Those that the user has taken only under a renamed id. No counter has them.
    pub uncounted: BTreeSet<u32>,
}

impl UserHistory {
    /// Returns the items with their times.
    pub fn timed(&self) -> TimedHistory<'_> {
        TimedHistory { items: &self.items, times: &self.times }
    }

    /// Returns the history without the skipped items.
    pub fn drop_skips(&self) -> Cow<'_, Self> {
        if self.skipped.is_empty() {
            return Cow::Borrowed(self);
        }
        let taken = self.timed().events().filter(|(item, _)| !self.skipped.contains(item));
        let (items, times) = taken.unzip();
        Cow::Owned(Self { items, times, ..self.clone() })
    }

    /// Returns the number of interactions that the history counts as in memory.
    fn measure_size(&self) -> usize {
        self.items.len().max(self.purchases.len()).max(1)
    }

    /// Keeps the items that `is_kept` accepts.
    pub(crate) fn retain_items(&mut self, is_kept: impl Fn(u32) -> bool) {
        if !self.items.iter().all(|item| is_kept(*item)) {
            (self.items, self.times) =
                self.timed().events().filter(|(item, _)| is_kept(*item)).unzip();
        }
    }

    /// Adds the history of a renamed id of the same person.
    fn add_renamed(&mut self, other: Self) {
        let taken: BTreeSet<_> = self.drop_skips().items.iter().copied().collect();
        let other_taken: BTreeSet<_> = other.drop_skips().items.iter().copied().collect();
        self.uncounted.extend(other_taken.difference(&taken));
        self.skipped.extend(&other.skipped);
        self.skipped.retain(|item| !taken.contains(item) && !other_taken.contains(item));

        let mut events: Vec<_> = self.timed().events().chain(other.timed().events()).collect();
        events.sort_by_key(|(_, at)| *at);
        let last_places: BTreeMap<_, _> =
            events.iter().enumerate().map(|(place, (item, _))| (*item, place)).collect();
        let last = events
            .iter()
            .enumerate()
            .filter(|(place, (item, _))| last_places.get(item) == Some(place));
        (self.items, self.times) = last.map(|(_, event)| *event).unzip();

        self.purchases.extend(other.purchases);
        self.purchases.sort_unstable();
        self.purchases.dedup();
        self.has_plays |= other.has_plays;
        self.return_share = self.return_share.or(other.return_share);
    }
}

/// Returns the number of users who have taken each item. A skip does not count.
pub(crate) fn count_takers(item_count: usize, users: &[UserHistory]) -> Vec<u32> {
    let mut counts = vec![0; item_count];
    for user in users {
        for item in user.items.iter().filter(|item| !user.skipped.contains(item)) {
            if let Some(count) = counts.get_mut(*item as usize) {
                *count += 1;
            }
        }
    }
    counts
}

/// Drops the skips of each item that fewer than `item_min` users have taken, so they can't lift it over that threshold.
pub fn drop_unsupported_skips(item_count: usize, users: &mut [UserHistory], item_min: u32) {
    let takers = count_takers(item_count, users);
    for user in users {
        let skipped = user.skipped.clone();
        user.retain_items(|item| {
            !skipped.contains(&item) || takers.get(item as usize) >= Some(&item_min)
        });
    }
}

/// The records of one users group that training reads.
pub struct GroupRows<'a> {
    /// The reader of the records.
    pub reader: &'a RecordReader,
    /// The cipher that opens them.
    pub cipher: &'a RecordCipher,
    /// The number of groups that share the bound on interactions.
    pub group_count: usize,
    /// The bound on the interactions of all groups.
    pub interactions_max: usize,
    /// The last user of the part before.
    pub after: Option<UserKey>,
}

/// The users of some groups who may be learned from, and the number of those who have gone since the served model.
#[derive(Default)]
pub struct DomainHistories {
    kept: Vec<UserHistory>,
    /// The histories of renamed ids, each with the tag of its newest id.
    renamed: Vec<UserHistory>,
    gone: ErasureCounts,
    /// The user after whom the group's next part begins. `None` at the end of the group.
    pub next_after: Option<UserKey>,
}

impl DomainHistories {
    /// Reads the next users of a group, up to its share of the bound, with their items as numbers of the run. Only users
    /// that `permits` accepts are included, with the items that `permits_item` accepts. Blocks on the disk.
    ///
    /// # Errors
    /// [`TrainingDataError`]. A user who can't be read is left out; the daily scan reports that.
    pub fn read_group(
        GroupRows { reader, cipher, group_count, interactions_max, after }: GroupRows<'_>,
        local_domain: &LocalDomain,
        numbering: &ItemNumbering,
        permits: &dyn Fn(&TrainingProfile) -> TrainingPermission,
        permits_item: &dyn Fn(&TrainingProfile, &ItemId) -> bool,
        departed: Option<DepartedUsers<'_>>,
    ) -> Result<Self, TrainingDataError> {
        let mut found = Self::default();
        if after.is_none()
            && let Some(since) = departed.and_then(|departed| departed.model_learned_at)
        {
            found.gone = read::count_departures(reader, since)?;
        }
        let mut scan = UserScan::new(reader, cipher, after);
        let mut interactions = 0;
        while let Some((key, person)) =
            scan.read_next(ScannedUser::into_training_profile).map_err(UserReadError::from)?
        {
            let Some(person) = &person else { continue };
            let person = person.get_local(local_domain)?;
            let permission = permits(person);
            if permission == TrainingPermission::Granted {
                let find_number = |item: &ItemId| {
                    let number = numbering.number_of(item)?;
                    permits_item(person, item).then_some(number)
                };
                let (times, items): (_, Vec<_>) =
                    liked_items(&person.profile, user_tag(&key), find_number).into_iter().unzip();
                let purchases = list_purchases(&person.profile, find_number);
                let is_sampled = found.kept.len() * group_count < RETURN_SAMPLE_USERS;
                let history = UserHistory {
                    return_share: if is_sampled {
                        read_return_share(reader, cipher, &key, local_domain)?
                    } else {
                        None
                    },
                    has_plays: person
                        .profile
                        .behavior
                        .iter()
                        .any(|it| it.kind == EventKind::Play.as_str()),
                    skipped: list_skipped(&person.profile, find_number),
                    uncounted: BTreeSet::new(),
                    purchases,
                    tag: user_tag(&person.newest_id.unwrap_or(key)),
                    home: person.facts.home.clone(),
                    items,
                    times,
                };
                interactions += history.measure_size();
                let list =
                    if person.newest_id.is_some() { &mut found.renamed } else { &mut found.kept };
                list.push(history);
                if interactions >= interactions_max / group_count {
                    found.next_after = Some(key);
                    break;
                }
            } else if let Some(departed) = departed {
                found.gone.count_user(departed.weigh_user(person, permission));
            }
        }
        Ok(found)
    }

    /// Adds the users of another part.
    fn add_part(&mut self, other: Self) {
        self.kept.extend(other.kept);
        self.renamed.extend(other.renamed);
        let ErasureCounts { trained_on, maybe_trained_on } = &mut self.gone;
        *trained_on = trained_on.saturating_add(other.gone.trained_on);
        *maybe_trained_on = maybe_trained_on.saturating_add(other.gone.maybe_trained_on);
    }

    /// Adds each renamed id to its newest one, which may be in any group, or have nothing to learn from.
    fn join_renamed(&mut self) {
        let tags: BTreeSet<_> = self.renamed.iter().map(|user| user.tag).collect();
        let newest = self.kept.iter().enumerate().filter(|(_, user)| tags.contains(&user.tag));
        let mut places: BTreeMap<_, _> = newest.map(|(place, user)| (user.tag, place)).collect();
        for mut renamed in std::mem::take(&mut self.renamed) {
            if let Some(newest) =
                places.get(&renamed.tag).and_then(|place| self.kept.get_mut(*place))
            {
                newest.add_renamed(renamed);
            } else {
                renamed.uncounted = renamed.drop_skips().items.iter().copied().collect();
                places.insert(renamed.tag, self.kept.len());
                self.kept.push(renamed);
            }
        }
    }

    /// Returns one history for each person, without those who must be missing beside the departed ones.
    pub(crate) fn into_users(mut self, departed: Option<DepartedUsers<'_>>) -> Vec<UserHistory> {
        self.join_renamed();
        if let Some(departed) = departed {
            let others = departed.count_to_exclude(self.gone);
            exclude_random_users(&mut self.kept, &departed, others);
        }
        self.kept
    }
}

/// Returns the share of a user's views and plays that return to a recent item. It reads one page of events, which has all
/// of most users. Blocks on the disk.
fn read_return_share(
    reader: &RecordReader,
    cipher: &RecordCipher,
    user: &UserKey,
    local_domain: &LocalDomain,
) -> Result<Option<f32>, TrainingDataError> {
    let page = match EventReader::open(reader, cipher, user).and_then(|it| it.read_by_row(&[])) {
        Ok(page) => page,
        Err(error @ UserReadError::Store(_)) => return Err(error.into()),
        Err(_) => return Ok(None),
    };
    let events = page.get_local(local_domain)?.events.iter();
    let mut taken: Vec<_> = events
        .filter(|it| it.undo.is_none() && matches!(it.kind, EventKind::View | EventKind::Play))
        // A player reports one play many times, and only its end tells a second play.
        .filter(|it| {
            it.progress.is_none_or(|at| PlayOutcome::from_progress(at) == PlayOutcome::Finished)
        })
        .map(|event| (event.at, &event.item, event.kind == EventKind::Play))
        .collect();
    taken.sort_unstable();
    taken.dedup();
    let mut return_count = 0;
    for (place, (_, item, is_play)) in taken.iter().enumerate() {
        let mut recent = taken.iter().take(place).rev().take(RETURN_EVENTS_MAX);
        // A play after a view of the same film is no return.
        return_count += usize::from(recent.any(|(_, own, kind)| own == item && kind == is_play));
    }
    Ok((taken.len() > 1).then(|| return_count as f32 / (taken.len() - 1) as f32))
}

/// Leaves out `others` users, chosen by the run's draws. The rest keep their order.
fn exclude_random_users(kept: &mut Vec<UserHistory>, departed: &DepartedUsers<'_>, others: usize) {
    if others == 0 {
        return;
    }
    // A user without items is in no model, so leaving that user out hides no departure.
    kept.retain(|user| !user.items.is_empty());
    let mut draws: Vec<_> = kept.iter().map(|user| departed.draw_hash(user.tag)).collect();
    draws.sort_unstable();
    match draws.get(others) {
        Some(first_kept) => kept.retain(|user| departed.draw_hash(user.tag) >= *first_kept),
        None => kept.clear(),
    }
}

/// The tag that seeds a user's draws. It is a part of the keyed hash that stands for the user, and stays at home too.
fn user_tag(person: &UserKey) -> u64 {
    person.as_bytes().iter().take(8).fold(0, |tag, &byte| tag << 8 | u64::from(byte))
}

fn list_purchases(
    profile: &UserProfile,
    find_number: impl Fn(&ItemId) -> Option<u32>,
) -> Vec<Purchase> {
    let mut purchases = Vec::new();
    for entry in profile.behavior.iter().filter(|entry| !entry.purchase_times.is_empty()) {
        let Some(item) = find_number(&entry.item) else { continue };
        purchases.extend(entry.purchase_times.iter().map(|&at| Purchase { at, item }));
    }
    purchases.sort_unstable();
    purchases.dedup();
    purchases
}

fn list_skipped(
    profile: &UserProfile,
    find_number: impl Fn(&ItemId) -> Option<u32>,
) -> BTreeSet<u32> {
    let touches = profile.entries();
    let skips =
        touches.clone().filter(|it| it.weight <= 0.0 && it.kind == EventKind::Play.as_str());
    let mut skipped: BTreeSet<_> = skips.filter_map(|it| find_number(&it.item)).collect();
    if !skipped.is_empty() {
        for taken in touches.filter(|it| it.weight > 0.0).filter_map(|it| find_number(&it.item)) {
            skipped.remove(&taken);
        }
    }
    skipped
}

/// The items that a user liked or used, oldest first, without those that the user dislikes. The user's `tag`
/// shuffles the items of one moment, or lists would learn the order of ids.
fn liked_items(
    profile: &UserProfile,
    tag: u64,
    find_number: impl Fn(&ItemId) -> Option<u32>,
) -> Vec<(UnixMillis, u32)> {
    let dislikes = profile.explicit.iter().filter(|touch| touch.weight < 0.0);
    let disliked: BTreeSet<_> = dislikes.filter_map(|touch| find_number(&touch.item)).collect();
    let mut newest = BTreeMap::new();
    for touch in profile.entries() {
        // Users who start the same items have a like taste, also if they skip some.
        if (touch.weight > 0.0 || touch.kind == EventKind::Play.as_str())
            && let Some(number) = find_number(&touch.item)
            && !disliked.contains(&number)
        {
            let (at, _) = newest.entry(number).or_insert((touch.at, &touch.item));
            *at = touch.at.max(*at);
        }
    }
    let mut taken: Vec<_> = newest.into_iter().collect();
    let draw = |item: &ItemId| CounterRng::new(tag).draw_u64(item.stable_hash());
    taken.sort_by_cached_key(|(_, (at, item))| (*at, draw(item)));
    taken.into_iter().map(|(number, (at, _))| (at, number)).collect()
}

/// Builds the matrix of users with these tags and items.
///
/// # Errors
/// [`TrainingDataError::Learning`] if an item is not in `numbering`.
pub fn build_matrix(
    numbering: &ItemNumbering,
    users: impl IntoIterator<Item = (u64, Vec<u32>)>,
) -> Result<InteractionMatrix, TrainingDataError> {
    let mut matrix = InteractionMatrix::new(numbering.len());
    let most = TrainingOptions::default().person_items_max;
    users.into_iter().try_for_each(|(tag, items)| matrix.push_with_tag(tag, &items, most))?;
    Ok(matrix)
}
