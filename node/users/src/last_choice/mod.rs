//! A user's privacy choices, and the rules for merging them.
//!
//! Consent, refusals, ages, resets and erasures arrive from many sources and in any order: an app, a token, the event
//! buffer, an import, another home domain, or another id of the same person. All of them go through
//! [`KnownUser::merge`], and every use of a user's data is checked with [`KnownUser::judge`].
//!
//! The user's last choice wins. If the order of two choices is unknown, the stricter one wins.

mod imported;
mod in_force;
mod messages;
mod purposes;
mod verdict;

use bailiwick_core::ids::UnixMillis;
use bailiwick_core::limits;
use bailiwick_core::policy::{
    AgeAssurance, AgeBand, Consent, GlobalPrivacyControl, PersonalizationToggle, SensitiveConsent,
};
use bailiwick_proto::store::UserRole;
use bailiwick_proto::validate::ConsentChange;

pub(crate) use self::in_force::ChoiceHistory;
pub use self::in_force::ChoicesInForce;
use self::purposes::DatedSwitch;
pub use self::purposes::PurposeSwitches;
pub use self::verdict::{Datum, DatumFate, DatumSource, DatumVerdict};
use super::{
    AnswerMeaning, CommandRefusal, ConsentPatch, ConsentState, StoredRequestFacts, UserAnswer,
};
use crate::crypto::UserKey;

/// The timestamp of imported consent. It is older than any choice or erasure that the user has made here.
pub const BEFORE_ANY_CHOICE: UnixMillis = UnixMillis(1);

/// The choices, facts and erasure of a user, as one domain knows them.
///
/// ```
/// # use bailiwick_node_users::{Datum, KnownUser};
/// let _ = KnownUser::default().judge(Datum::from_request(None)).choices.consent;
/// ```
/// The fields are private, so that no other crate can bypass [`KnownUser::judge`]:
/// ```compile_fail,E0616
/// let _ = bailiwick_node_users::KnownUser::default().choices;
/// ```
/// ```compile_fail,E0616
/// let _ = bailiwick_node_users::KnownUser::default().erased_at;
/// ```
/// ```compile_fail,E0616
/// let _ = bailiwick_node_users::ConsentState::default().consent;
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KnownUser {
    pub(crate) has_records: bool,
    pub(crate) choices: ConsentState,
    pub(crate) facts: Option<StoredRequestFacts>,
    /// The time at which the user last asked for an erasure.
    pub(crate) erased_at: Option<UnixMillis>,
    /// The time up to which the history is forgotten: that of the last reset or erasure, in any home.
    pub(crate) forgotten_at: Option<UnixMillis>,
    pub(crate) role: UserRole,
    /// The id to which an import has renamed this one.
    pub(crate) newest_id: Option<UserKey>,
    pub(crate) tombstone: Option<TombstoneTimes>,
    /// The time up to which the user's events belong to an account or a new home.
    pub(crate) handed_over_at: Option<UnixMillis>,
    /// The time after which the account sees nothing of this guest.
    pub(crate) shown_until: Option<UnixMillis>,
}

/// The times of a user's last erasure and reset in this domain. A login erases the guest, and a move erases the
/// user at the former home, so these leave a tombstone too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct TombstoneTimes {
    /// By the edge's clock; 0 after a reset alone.
    pub(crate) asked_ms: i64,
    /// By the leader's clock; 0 after a reset alone.
    pub(crate) applied_ms: i64,
    pub(crate) reset_until: Option<UnixMillis>,
    /// False before log version 9, which did not note why a user was erased.
    pub(crate) has_cause: bool,
    /// Whether the user asked for the erasure.
    pub(crate) is_wished: bool,
    /// The later of both times, for an erasure by a login or a move.
    pub(crate) moved_at: Option<UnixMillis>,
}

/// The changes that must be stored after a merge.
pub struct RecordChange {
    pub patch: Option<ConsentPatch>,
    /// The time up to which the history must be deleted.
    pub reset_until: Option<UnixMillis>,
}

/// New information about a user, by its source.
#[derive(Debug, Clone, Copy)]
pub enum UserClaim<'a> {
    /// A choice in an app.
    App(&'a ConsentPatch),
    /// The facts of a token. They may have waited in the buffer.
    Token(&'a StoredRequestFacts),
    /// The facts from a caller who may not correct them, such as a mailing list. They can only make things stricter.
    Hint(&'a StoredRequestFacts),
    /// The facts and the choices from an import.
    Import(&'a StoredRequestFacts, ConsentChange),
    /// What the former home knows, when the user moves here.
    Arrival(&'a KnownUser),
    /// What another home knows, without a move. Its permissions are ignored.
    OtherHome(&'a KnownUser),
    /// The time at which the user moved away, and left records behind.
    Departure(UnixMillis),
    /// The state of this guest's account. Its refusals, age, reset and departure override the guest's choices.
    Account(&'a KnownUser),
    /// The state of one of this account's guests. The app no longer uses that id, so a later choice of the account wins.
    Guest(&'a KnownUser),
    /// The state of a guest who joins this account at the given time. All its refusals apply.
    NewGuest(&'a KnownUser, UnixMillis),
    /// The state of the id that an import has renamed to this one. The later answer wins, even if it is a permission.
    FormerId(&'a KnownUser),
    /// The user was wrongly linked with another person, so any permission may be that person's, and may have replaced a
    /// refusal.
    FalseLink,
    /// An erasure from another home. It may be months old.
    Erasure {
        asked_at: UnixMillis,
        /// True if the sender knows of a slice, and these records are one.
        is_known_slice: bool,
    },
}

impl KnownUser {
    /// Returns the user's state after merging a claim into it.
    ///
    /// # Errors
    /// [`CommandRefusal`] for a choice or an erasure that is older than the user's last choice. A request can be
    /// delayed until after the app has given up on it, and it must not undo a later one.
    pub fn merge(&self, claim: UserClaim<'_>) -> Result<Self, CommandRefusal> {
        let mut merged = self.clone();
        match claim {
            UserClaim::App(patch) => merged.merge_choice(patch)?,
            UserClaim::Token(facts) => merged.merge_facts(facts),
            UserClaim::Hint(facts) => merged.merge_hint(facts),
            UserClaim::Import(facts, choices) => merged.merge_import(facts, choices),
            UserClaim::Arrival(former) => {
                merged.merge_all_answers(former, self.has_left());
                merged.choices.left_at = None;
            }
            UserClaim::FormerId(former) => merged.merge_all_answers(former, true),
            UserClaim::FalseLink => merged.withdraw_permissions(),
            UserClaim::Erasure { asked_at, is_known_slice } => {
                self.check_erasure(asked_at, is_known_slice)?;
            }
            UserClaim::Departure(at) => merged.end_permissions(at),
            UserClaim::Account(account) => merged.follow_account(account),
            UserClaim::Guest(guest) => {
                merged.merge_later_choice(guest);
                merged.answer_open_consent(guest);
            }
            UserClaim::OtherHome(other) => {
                merged.merge_later_choice(other);
                merged.merge_forgotten_at(other);
            }
            UserClaim::NewGuest(guest, joined_at) => {
                merged.merge_refusals(&guest.choices, RefusalRule::Since(joined_at));
            }
        }
        Ok(merged)
    }

    /// Returns whether the user has moved to another domain, and has not come back.
    pub fn has_left(&self) -> bool {
        self.choices.left_at.is_some()
    }

    /// Returns whether the user has left or was erased, and has permitted nothing since.
    pub fn is_gone(&self) -> bool {
        self.has_left() || (self.erased_at.is_some() && !self.choices.has_permission())
    }

    /// Returns the changes that lead from this state to `merged`.
    pub fn plan_change(&self, merged: &Self) -> RecordChange {
        let has_new_reset = merged.forgotten_at > self.forgotten_at;
        RecordChange {
            patch: self.choices.derive_patch(&merged.choices),
            reset_until: if has_new_reset { merged.forgotten_at } else { None },
        }
    }

    /// Returns whether the domain has any records of the user.
    pub fn has_records(&self) -> bool {
        self.has_records
    }

    /// Returns whether the user has answered any question. Only a home stores an answer.
    pub fn has_chosen(&self) -> bool {
        self.choices.asked_at.0 != 0
    }

    /// Returns the home and the age.
    pub fn facts(&self) -> Option<&StoredRequestFacts> {
        self.facts.as_ref()
    }

    /// Returns the user's part in merges.
    pub fn role(&self) -> UserRole {
        self.role
    }

    /// Returns the id under which a renamed one counts.
    pub fn newest_id(&self) -> Option<UserKey> {
        self.newest_id
    }

    /// Returns the log index of the last change of an answer.
    pub fn revision(&self) -> u64 {
        self.choices.revision
    }

    /// Returns whether the user has made a choice after `asked_at`. The shard would refuse a request from that time.
    pub fn has_chosen_after(&self, asked_at: UnixMillis) -> bool {
        self.choices.asked_at > asked_at
    }

    /// Returns whether the user is an account, and so can't be merged into another user as a guest.
    ///
    /// Imported users count as accounts. Their facts have no timestamp, but neither have those from releases before
    /// 0.3, so a user who has made a choice in an app doesn't count as imported.
    pub fn is_account(&self) -> bool {
        let has_undated_facts = self.facts.as_ref().is_some_and(|facts| facts.stated_at.0 == 0);
        let is_imported = has_undated_facts && self.choices.asked_at <= BEFORE_ANY_CHOICE;
        self.role == UserRole::Account || is_imported
    }

    /// Returns the stored age, if it is a child's.
    pub fn child_age(&self) -> Option<(AgeBand, AgeAssurance)> {
        match &self.facts {
            Some(facts) if facts.is_minor() => Some((facts.age_band, facts.age_assurance)),
            _ => None,
        }
    }

    fn facts_stated_at(&self) -> Option<UnixMillis> {
        self.facts.as_ref().map(|facts| facts.stated_at)
    }

    /// Refuses an outdated erasure: one from before the user made a choice here, became a resident, or was erased.
    fn check_erasure(&self, asked_at: UnixMillis, is_slice: bool) -> Result<(), CommandRefusal> {
        let became_resident = !is_slice && self.facts_stated_at().is_some_and(|at| at > asked_at);
        let is_outdated = match self.choices.left_at {
            Some(left_at) => left_at > asked_at.plus_ms(limits::CLOCK_SKEW_MS_MAX),
            None => became_resident || self.has_chosen_after(asked_at),
        };
        let is_erased_since = self.tombstone.is_some_and(|times| times.asked_ms > asked_at.0);

        if is_outdated || is_erased_since {
            return Err(CommandRefusal::too_late());
        }
        Ok(())
    }

    fn follow_account(&mut self, account: &Self) {
        self.merge_refusals(&account.choices, RefusalRule::Always);
        self.merge_child_age(account);
        self.merge_forgotten_at(account);
        if let Some(left_at) = account.choices.left_at {
            self.end_permissions(left_at);
        }
    }

    /// Merges the refusals and the child's age of `other`, unless this user's own are more recent.
    fn merge_later_choice(&mut self, other: &Self) {
        self.merge_refusals(&other.choices, RefusalRule::UnlessOlder);
        if other.facts_stated_at() > self.facts_stated_at() {
            self.merge_child_age(other);
        }
    }

    /// Applies a guest's undated refusal if the account has not answered yet. Comparing timestamps would miss it,
    /// because an imported refusal has none, while an erasure gives one even to an unanswered question.
    fn answer_open_consent(&mut self, guest: &Self) {
        let is_open = self.choices.consent == Consent::None && !self.has_left();
        let is_undated =
            guest.choices.answered_at.consent <= guest.erased_at.unwrap_or(BEFORE_ANY_CHOICE);

        if is_open && is_undated && guest.choices.consent.meaning() == AnswerMeaning::Refuses {
            self.choices.consent = guest.choices.consent;
            self.choices.asked_at = self.choices.asked_at.max(BEFORE_ANY_CHOICE);
        }
    }

    fn merge_forgotten_at(&mut self, other: &Self) {
        self.forgotten_at = self.forgotten_at.max(other.forgotten_at);
    }

    /// Merges the refusals of `other` that `rule` accepts. Its permissions are ignored.
    fn merge_refusals(&mut self, other: &ConsentState, rule: RefusalRule) {
        let own = &mut self.choices;
        let own_at = &mut own.answered_at;
        let other_at = other.answered_at;

        rule.merge(&mut own.consent, &mut own_at.consent, other.consent, other_at.consent);
        rule.merge(&mut own.sensitive, &mut own_at.sensitive, other.sensitive, other_at.sensitive);
        rule.merge(&mut own.toggle, &mut own_at.toggle, other.toggle, other_at.toggle);
        own.merge_purposes(other, |own, other| {
            rule.merge(&mut own.toggle, &mut own.at, other.toggle, other.at);
        });

        own.asked_at = own.asked_at.max(own.find_last_answer());
    }

    fn merge_child_age(&mut self, other: &Self) {
        if let Some(facts) = &other.facts
            && facts.is_minor()
        {
            self.merge_hint(&StoredRequestFacts {
                gpc: GlobalPrivacyControl::Absent,
                ..facts.clone()
            });
        }
    }

    /// Merges only what makes the facts stricter: a younger age, and an opt-out signal.
    fn merge_hint(&mut self, hint: &StoredRequestFacts) {
        let Some(own) = &mut self.facts else {
            if hint.is_minor() {
                self.facts = Some(hint.clone());
            }
            return;
        };

        if is_younger(hint.age_band, own.age_band) {
            own.keep_younger_age(hint);
            own.stated_at = own.stated_at.max(hint.stated_at);
        }
        if hint.gpc == GlobalPrivacyControl::Sent {
            own.gpc = hint.gpc;
        }
    }

    /// Applies the choices that the user made in an app, unless there are later ones.
    fn merge_choice(&mut self, patch: &ConsentPatch) -> Result<(), CommandRefusal> {
        let own = &mut self.choices;
        // A patch that results from a move brings its own timestamps, which may be older than a departure.
        let is_before_departure =
            patch.merged.is_none() && own.left_at.is_some_and(|left_at| patch.asked_at < left_at);
        if patch.asked_at < own.asked_at || is_before_departure {
            return Err(CommandRefusal::too_late());
        }

        own.asked_at = patch.asked_at;
        if let Some(consent) = patch.consent {
            own.consent = consent;
            own.answered_at.consent = patch.asked_at;
        }
        if let Some(sensitive) = patch.sensitive {
            own.sensitive = sensitive;
            own.answered_at.sensitive = patch.asked_at;
        }
        if let Some(toggle) = patch.toggle {
            own.toggle = toggle;
            own.answered_at.toggle = patch.asked_at;
        }
        for (purpose, switch) in patch.purposes.iter() {
            let at = if patch.merged.is_some() { switch.at } else { patch.asked_at };
            own.purposes.set(purpose, DatedSwitch { at, ..switch });
        }

        if let Some((answered_at, left_at)) = patch.merged {
            own.answered_at = answered_at;
            own.left_at = left_at;
        } else if patch.has_permission() {
            // A user who gives a permission here has come back.
            own.left_at = None;
        }
        Ok(())
    }

    /// Merges the facts of a token. Newer facts replace the stored ones, and older ones can only make them stricter.
    fn merge_facts(&mut self, claimed: &StoredRequestFacts) {
        // A guest may have got a child's age from its account, and the guest's token must not raise it.
        if self.role == UserRole::Guest && self.child_age().is_some() {
            self.merge_hint(claimed);
            return;
        }

        let own = self.facts.get_or_insert_with(|| claimed.clone());
        if claimed.stated_at < own.stated_at {
            own.keep_younger_age(claimed);
            if claimed.gpc == GlobalPrivacyControl::Sent {
                own.gpc = claimed.gpc;
            }
            return;
        }

        let mut newer = StoredRequestFacts { stated_at: own.stated_at, ..claimed.clone() };
        // A token without an age doesn't turn a child into an adult.
        if newer.age_band == AgeBand::Unknown {
            newer.keep_younger_age(own);
        }
        // The timestamp protects a child's age from a delayed token. An adult's unchanged facts don't need a new one,
        // which saves a write.
        if newer != *own || claimed.is_minor() {
            newer.stated_at = claimed.stated_at;
        }
        *own = newer;
    }

    /// Merges both the refusals and the permissions of a former home or id. [`AnswerOrder`] has the rules.
    fn merge_all_answers(&mut self, former: &Self, is_return: bool) {
        self.erased_at = self.erased_at.max(former.erased_at);
        self.merge_forgotten_at(former);

        let own = &mut self.choices;
        let other = &former.choices;
        let order = AnswerOrder {
            erased_at: self.erased_at.unwrap_or(UnixMillis(0)),
            has_chosen_since: own.asked_at > other.asked_at,
            is_return,
        };

        let own_at = &mut own.answered_at;
        let other_at = other.answered_at;
        order.merge(&mut own.consent, &mut own_at.consent, other.consent, other_at.consent);
        order.merge(&mut own.sensitive, &mut own_at.sensitive, other.sensitive, other_at.sensitive);
        order.merge(&mut own.toggle, &mut own_at.toggle, other.toggle, other_at.toggle);
        own.merge_purposes(other, |own, other| {
            order.merge(&mut own.toggle, &mut own.at, other.toggle, other.at);
        });

        own.asked_at = own.asked_at.max(own.find_last_answer());
    }

    /// Turns every answer that may have come from another person into a refusal. The timestamps stay as they are, so
    /// that any later answer of the user wins.
    fn withdraw_permissions(&mut self) {
        // A move has ended the permissions already.
        if self.has_left() {
            return;
        }

        let erased_at = self.erased_at.unwrap_or(BEFORE_ANY_CHOICE);
        let own = &mut self.choices;
        if may_hide_refusal(own.consent, own.answered_at.consent, erased_at) {
            own.consent = Consent::Withdrawn;
        }
        if may_hide_refusal(own.sensitive, own.answered_at.sensitive, erased_at) {
            own.sensitive = SensitiveConsent::No;
        }
        if may_hide_refusal(own.toggle, own.answered_at.toggle, erased_at) {
            own.toggle = PersonalizationToggle::Off;
        }
        for (purpose, switch) in own.purposes.iter() {
            if may_hide_refusal(switch.toggle, switch.at, erased_at) {
                let off = DatedSwitch { toggle: PersonalizationToggle::Off, ..switch };
                own.purposes.set(purpose, off);
            }
        }
    }

    /// Ends all permissions when the user moves away, because a withdrawal at the new home would not reach this domain.
    fn end_permissions(&mut self, at: UnixMillis) {
        self.choices.end_permissions();
        self.choices.left_at.get_or_insert(at);
    }
}

impl ConsentState {
    pub(crate) fn end_permissions(&mut self) {
        self.consent = self.consent.without_permission();
        self.sensitive = self.sensitive.without_permission();
        self.toggle = self.toggle.without_permission();
        for (purpose, switch) in self.purposes.iter() {
            let toggle = switch.toggle.without_permission();
            self.purposes.set(purpose, DatedSwitch { toggle, ..switch });
        }
    }

    /// Calls `merge` with both switches of each purpose that `other` has set, and keeps the result.
    fn merge_purposes(&mut self, other: &Self, merge: impl Fn(&mut DatedSwitch, DatedSwitch)) {
        for (purpose, switch) in other.purposes.iter() {
            let mut own = self.purposes.get(purpose).unwrap_or(DatedSwitch::UNSET);
            merge(&mut own, switch);
            if own != DatedSwitch::UNSET {
                self.purposes.set(purpose, own);
            }
        }
    }
}

impl StoredRequestFacts {
    /// Returns whether the age is known, and below 18.
    pub fn is_minor(&self) -> bool {
        is_child(self.age_band)
    }

    fn keep_younger_age(&mut self, other: &Self) {
        if is_younger(other.age_band, self.age_band) {
            self.age_band = other.age_band;
            self.age_assurance = other.age_assurance;
        }
    }
}

fn is_child(age: AgeBand) -> bool {
    !matches!(age, AgeBand::Adult | AgeBand::Unknown)
}

/// Returns whether `age` is a child's, and `other` is higher or unknown.
pub fn is_younger(age: AgeBand, other: AgeBand) -> bool {
    is_child(age) && (!is_child(other) || age.lower_bound() < other.lower_bound())
}

/// Returns whether an answer may have replaced a refusal. Reopening a question does that just as a permission does. An
/// erasure also leaves a timestamp on an open question, but it removes no refusal.
fn may_hide_refusal(answer: impl UserAnswer, at: UnixMillis, erased_at: UnixMillis) -> bool {
    match answer.meaning() {
        AnswerMeaning::Permits => true,
        AnswerMeaning::Open => at > erased_at,
        AnswerMeaning::Refuses => false,
    }
}

/// The rule for when a refusal from another id or home replaces the user's own answer.
#[derive(Clone, Copy)]
enum RefusalRule {
    /// It always does, and keeps its timestamp.
    Always,
    /// It always does, and counts as given at this time at the earliest.
    Since(UnixMillis),
    /// It does unless it is older than the user's own answer.
    UnlessOlder,
}

impl RefusalRule {
    fn merge<T: UserAnswer>(
        self,
        own: &mut T,
        own_at: &mut UnixMillis,
        other: T,
        other_at: UnixMillis,
    ) {
        if other.meaning() != AnswerMeaning::Refuses || own.meaning() == AnswerMeaning::Refuses {
            return;
        }

        *own_at = match self {
            Self::UnlessOlder if other_at < *own_at => return,
            Self::Always | Self::UnlessOlder => other_at,
            Self::Since(earliest) => other_at.max(earliest),
        };
        *own = other;
    }
}

/// The facts that decide between an answer given at a former home and one given at the new home.
struct AnswerOrder {
    erased_at: UnixMillis,
    /// Whether the user's last choice of any kind was made at the new home.
    has_chosen_since: bool,
    /// Whether a later permission overrides a refusal that is stored here. It does for a renamed id, and for a user who
    /// moves back, because the refusal had moved with that user.
    is_return: bool,
}

impl AnswerOrder {
    /// Merges one answer from the former home into the user's own.
    ///
    /// A refusal applies unless the user has given permission since. A permission only fills an unanswered question,
    /// unless the user is moving back. An erasure ends all earlier permissions, but no refusal.
    fn merge<T: UserAnswer>(
        &self,
        own: &mut T,
        own_at: &mut UnixMillis,
        former: T,
        former_at: UnixMillis,
    ) {
        let former_wins = match (own.meaning(), former.meaning()) {
            (AnswerMeaning::Open, AnswerMeaning::Refuses) => true,
            (_, AnswerMeaning::Refuses) => former_at >= *own_at,
            (AnswerMeaning::Open, AnswerMeaning::Permits) => {
                former_at >= *own_at && !self.has_chosen_since
            }
            (AnswerMeaning::Refuses, AnswerMeaning::Permits) => {
                self.is_return && former_at > *own_at
            }
            (AnswerMeaning::Permits, _) | (AnswerMeaning::Open, AnswerMeaning::Open) => {
                former_at > *own_at
            }
            _ => false,
        };
        if former_wins {
            let is_open = former.meaning() == AnswerMeaning::Open;
            *own = if is_open { T::OPEN } else { former };
            *own_at = former_at.max(*own_at);
        }

        if *own_at < self.erased_at && own.meaning() != AnswerMeaning::Refuses {
            *own = own.without_permission();
            *own_at = self.erased_at;
        }
    }
}

#[cfg(test)]
mod tests;
