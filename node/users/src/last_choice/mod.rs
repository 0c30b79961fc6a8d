//! The record of a user's word. Consent, refusal, age, reset and erasure reach a user by an app, a token, the buffer, an
//! import, another home, or another id of the same person. Each way calls [`KnownUser::merge`], and each use of a user's
//! data asks [`KnownUser::judge`].
//!
//! The user's last choice holds. Where the order of two choices is unknown, the stricter one does.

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

/// The time of a consent in an import's row. It is older than any choice or erasure of its user.
pub const BEFORE_ANY_CHOICE: UnixMillis = UnixMillis(1);

/// The choices, facts and erasure of a user, as one domain knows them.
///
/// ```
/// # use bailiwick_node_users::{Datum, KnownUser};
/// let _ = KnownUser::default().judge(Datum::from_request(None)).choices.consent;
/// ```
/// No other crate reads a field, and so none can judge by itself:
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
    pub(crate) has_rows: bool,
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

/// The times of a user's last erasure and reset in this domain. A login and a move erase too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct TombstoneTimes {
    /// By the edge's clock; 0 after a reset alone.
    pub(crate) asked_ms: i64,
    /// By the leader's clock; 0 after a reset alone.
    pub(crate) applied_ms: i64,
    pub(crate) reset_until: Option<UnixMillis>,
    /// False before log version 9, which did not note why a user was erased.
    pub(crate) has_cause: bool,
    pub(crate) is_wished: bool,
    /// The later of both times, for an erasure by a login or a move.
    pub(crate) moved_at: Option<UnixMillis>,
}

/// The commands that store a merge.
pub struct RecordChange {
    pub patch: Option<ConsentPatch>,
    /// The time up to which the history must go.
    pub reset_until: Option<UnixMillis>,
}

/// News about a user.
#[derive(Debug, Clone, Copy)]
pub enum UserClaim<'a> {
    /// A choice in an app.
    App(&'a ConsentPatch),
    /// The facts of a token. They may have waited in the buffer.
    Token(&'a StoredRequestFacts),
    /// The facts from a caller who may not correct them, such as a mailing list. Only what is stricter counts.
    Hint(&'a StoredRequestFacts),
    /// The facts and the choices in the rows of an import.
    Import(&'a StoredRequestFacts, ConsentChange),
    /// The knowledge of a former home, when the user moves here.
    Arrival(&'a KnownUser),
    /// The knowledge of another home, without a move. No permission comes with it.
    OtherHome(&'a KnownUser),
    /// The time at which the user moved away, and left rows behind.
    Departure(UnixMillis),
    /// The knowledge about this guest's account. Its refusals, age, reset and departure hold, whatever the guest says.
    Account(&'a KnownUser),
    /// The knowledge about one of this account's guests. The app has dropped that id, so a later choice of the account holds.
    Guest(&'a KnownUser),
    /// The knowledge about a guest who joins this account at this time. All its refusals hold.
    NewGuest(&'a KnownUser, UnixMillis),
    /// The knowledge about the id that an import has renamed to this one. The later answer holds, also a permission.
    FormerId(&'a KnownUser),
    /// The user was linked with a stranger. So each permission may be the stranger's, and may have replaced a refusal.
    FalseLink,
    /// An erasure from another home. It may be months old.
    Erasure {
        asked_at: UnixMillis,
        /// True if the sender knows of a slice, and these rows are one.
        is_known_slice: bool,
    },
}

impl KnownUser {
    /// Returns the knowledge after a claim.
    ///
    /// # Errors
    /// [`CommandRefusal`] for a choice from before the user's last choice. An app may not know the outcome of
    /// a request that was held up, and that request must not undo a later one.
    pub fn merge(&self, claim: UserClaim<'_>) -> Result<Self, CommandRefusal> {
        let mut merged = self.clone();
        match claim {
            UserClaim::App(patch) => merged.take_choice(patch)?,
            UserClaim::Token(facts) => merged.take_facts(facts),
            UserClaim::Hint(facts) => merged.take_hint(facts),
            UserClaim::Import(facts, choices) => merged.take_import(facts, choices),
            UserClaim::Arrival(former) => {
                merged.take_all_answers(former, self.has_left());
                merged.choices.left_at = None;
            }
            UserClaim::FormerId(former) => merged.take_all_answers(former, true),
            UserClaim::FalseLink => merged.withdraw_permissions(),
            UserClaim::Erasure { asked_at, is_known_slice } => {
                self.check_erasure(asked_at, is_known_slice)?;
            }
            UserClaim::Departure(at) => merged.end_permissions(at),
            UserClaim::Account(account) => merged.follow_account(account),
            UserClaim::Guest(guest) => {
                merged.take_later_choice(guest);
                merged.answer_open_consent(guest);
            }
            UserClaim::OtherHome(other) => {
                merged.take_later_choice(other);
                merged.take_forgetting(other);
            }
            UserClaim::NewGuest(guest, joined_at) => {
                merged.take_refusals(&guest.choices, |_, at| Some(at.max(joined_at)));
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
        self.has_left() || self.erased_at.is_some() && !self.choices.has_permission()
    }

    /// Returns the commands that lead from this record to a merged one.
    pub fn plan_change(&self, merged: &Self) -> RecordChange {
        RecordChange {
            patch: self.choices.derive_patch(&merged.choices),
            reset_until: merged.forgotten_at.filter(|_| merged.forgotten_at > self.forgotten_at),
        }
    }

    /// Returns whether the domain has any rows of the user.
    pub fn has_rows(&self) -> bool {
        self.has_rows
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

    /// Returns whether the user has answered since a request. The group would refuse it.
    pub fn has_chosen_after(&self, asked_at: UnixMillis) -> bool {
        self.choices.asked_at > asked_at
    }

    /// Returns whether no merge may take the user as a guest. Facts without a time are from an import, unless the
    /// user has chosen in an app. Releases before 0.3 gave no facts a time.
    pub fn is_account(&self) -> bool {
        let is_imported = self.facts.as_ref().is_some_and(|facts| facts.stated_at.0 == 0);
        self.role == UserRole::Account || is_imported && self.choices.asked_at <= BEFORE_ANY_CHOICE
    }

    /// Returns the stored age, if it is a child's.
    pub fn child_age(&self) -> Option<(AgeBand, AgeAssurance)> {
        let facts = self.facts.as_ref().filter(|facts| facts.is_minor());
        facts.map(|facts| (facts.age_band, facts.age_assurance))
    }

    /// Refuses an erasure if the user has chosen, settled or been erased here since.
    fn check_erasure(&self, asked_at: UnixMillis, is_slice: bool) -> Result<(), CommandRefusal> {
        let has_settled = !is_slice && self.facts().is_some_and(|it| it.stated_at > asked_at);
        let is_overtaken = match self.choices.left_at {
            Some(left_at) => left_at > asked_at.plus_ms(limits::CLOCK_SKEW_MS_MAX),
            None => has_settled || self.has_chosen_after(asked_at),
        };
        if is_overtaken || self.tombstone.is_some_and(|it| it.asked_ms > asked_at.0) {
            return Err(CommandRefusal::too_late());
        }
        Ok(())
    }

    fn follow_account(&mut self, account: &Self) {
        self.take_refusals(&account.choices, |_, at| Some(at));
        self.take_child_age(account);
        self.take_forgetting(account);
        if let Some(left_at) = account.choices.left_at {
            self.end_permissions(left_at);
        }
    }

    fn take_later_choice(&mut self, other: &Self) {
        self.take_refusals(&other.choices, |own_at, at| (at >= own_at).then_some(at));
        let stated_at = |user: &Self| user.facts.as_ref().map(|facts| facts.stated_at);
        if stated_at(other) > stated_at(self) {
            self.take_child_age(other);
        }
    }

    /// An erasure can date an open question, and an import's refusal has no time. The refusal still answers it.
    fn answer_open_consent(&mut self, guest: &Self) {
        let is_open = self.choices.consent == Consent::None && !self.has_left();
        let is_undated =
            guest.choices.answered_at.consent <= guest.erased_at.unwrap_or(BEFORE_ANY_CHOICE);
        if is_open && is_undated && guest.choices.consent.meaning() == AnswerMeaning::Refuses {
            self.choices.consent = guest.choices.consent;
            self.choices.asked_at = self.choices.asked_at.max(BEFORE_ANY_CHOICE);
        }
    }

    fn take_forgetting(&mut self, other: &Self) {
        self.forgotten_at = self.forgotten_at.max(other.forgotten_at);
    }

    /// Takes each refusal that `date_refusal` gives a time. It gets the times of the own answer and of the refusal.
    fn take_refusals(
        &mut self,
        other: &ConsentState,
        date_refusal: impl Fn(UnixMillis, UnixMillis) -> Option<UnixMillis> + Copy,
    ) {
        let own = &mut self.choices;
        let own_at = &mut own.answered_at;
        let other_at = other.answered_at;
        take_refusal(
            &mut own.consent,
            &mut own_at.consent,
            other.consent,
            other_at.consent,
            date_refusal,
        );
        take_refusal(
            &mut own.sensitive,
            &mut own_at.sensitive,
            other.sensitive,
            other_at.sensitive,
            date_refusal,
        );
        take_refusal(
            &mut own.toggle,
            &mut own_at.toggle,
            other.toggle,
            other_at.toggle,
            date_refusal,
        );
        own.merge_purposes(other, |own, other| {
            take_refusal(&mut own.toggle, &mut own.at, other.toggle, other.at, date_refusal);
        });
        own.asked_at = own.asked_at.max(own.find_last_answer());
    }

    fn take_child_age(&mut self, other: &Self) {
        if let Some(child) = other.facts.as_ref().filter(|facts| facts.is_minor()) {
            self.take_hint(&StoredRequestFacts {
                gpc: GlobalPrivacyControl::Absent,
                ..child.clone()
            });
        }
    }

    fn take_hint(&mut self, stated: &StoredRequestFacts) {
        let Some(own) = &mut self.facts else {
            self.facts = stated.is_minor().then(|| stated.clone());
            return;
        };
        if is_younger(stated.age_band, own.age_band) {
            own.keep_younger_age(stated);
            own.stated_at = own.stated_at.max(stated.stated_at);
        }
        if stated.gpc == GlobalPrivacyControl::Sent {
            own.gpc = stated.gpc;
        }
    }

    fn take_choice(&mut self, patch: &ConsentPatch) -> Result<(), CommandRefusal> {
        let own = &mut self.choices;
        // The merge of a move brings its own times, which may be older than a departure.
        let left_at = if patch.merged.is_none() { own.left_at } else { None };
        if patch.asked_at < own.asked_at || Some(patch.asked_at) < left_at {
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
        let left_at = if patch.has_permission() { None } else { left_at };
        (own.answered_at, own.left_at) = patch.merged.unwrap_or((own.answered_at, left_at));
        Ok(())
    }

    fn take_facts(&mut self, stated: &StoredRequestFacts) {
        // The age of a guest may be that of its account.
        if self.role == UserRole::Guest && self.child_age().is_some() {
            return self.take_hint(stated);
        }
        let own = self.facts.get_or_insert_with(|| stated.clone());
        if stated.stated_at < own.stated_at {
            own.keep_younger_age(stated);
            if stated.gpc == GlobalPrivacyControl::Sent {
                own.gpc = stated.gpc;
            }
            return;
        }
        let mut newer = StoredRequestFacts { stated_at: own.stated_at, ..stated.clone() };
        // An app that knows no age does not make a child an adult.
        if newer.age_band == AgeBand::Unknown {
            newer.keep_younger_age(own);
        }
        // A late token could only take a child's age away, so an adult's row stays as it is.
        if newer != *own || stated.is_minor() {
            newer.stated_at = stated.stated_at;
        }
        *own = newer;
    }

    fn take_all_answers(&mut self, former: &Self, is_return: bool) {
        self.erased_at = self.erased_at.max(former.erased_at);
        self.take_forgetting(former);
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

    /// The answers keep their times, so every later answer of the user wins.
    fn withdraw_permissions(&mut self) {
        // A move has ended the permissions already.
        if self.has_left() {
            return;
        }
        // An answer that opens a question again lifts a refusal too. An erasure only dates the question.
        let opened_after = self.erased_at.unwrap_or(BEFORE_ANY_CHOICE);
        let is_doubtful = |meaning, at| match meaning {
            AnswerMeaning::Permits => true,
            AnswerMeaning::Open => at > opened_after,
            AnswerMeaning::Refuses => false,
        };
        let own = &mut self.choices;
        if is_doubtful(own.consent.meaning(), own.answered_at.consent) {
            own.consent = Consent::Withdrawn;
        }
        if is_doubtful(own.sensitive.meaning(), own.answered_at.sensitive) {
            own.sensitive = SensitiveConsent::No;
        }
        if is_doubtful(own.toggle.meaning(), own.answered_at.toggle) {
            own.toggle = PersonalizationToggle::Off;
        }
        for (purpose, switch) in own.purposes.iter() {
            if is_doubtful(switch.toggle.meaning(), switch.at) {
                own.purposes
                    .set(purpose, DatedSwitch { toggle: PersonalizationToggle::Off, ..switch });
            }
        }
    }

    /// A withdrawal at the new home does not get here, so no permission may stay.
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

    /// Lets `merge` change each switch of a purpose that `other` has set.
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

fn take_refusal<T: UserAnswer>(
    own: &mut T,
    own_at: &mut UnixMillis,
    other: T,
    other_at: UnixMillis,
    date_refusal: impl Fn(UnixMillis, UnixMillis) -> Option<UnixMillis>,
) {
    if other.meaning() == AnswerMeaning::Refuses
        && own.meaning() != AnswerMeaning::Refuses
        && let Some(at) = date_refusal(*own_at, other_at)
    {
        *own = other;
        *own_at = at;
    }
}

/// The facts that order an answer at a former home and one at the new home.
struct AnswerOrder {
    erased_at: UnixMillis,
    /// Whether the user's last choice of any kind was made at the new home.
    has_chosen_since: bool,
    /// Whether a later permission answers a refusal here. That holds for a user who had moved away from the new home, since
    /// its refusals went along, and for a renamed id.
    is_return: bool,
}

impl AnswerOrder {
    /// A refusal comes along unless the user has permitted since. A permission only answers an open question, unless
    /// the user returns. An erasure ends all earlier permissions, and no refusal.
    fn merge<T: UserAnswer>(
        &self,
        own: &mut T,
        own_at: &mut UnixMillis,
        former: T,
        former_at: UnixMillis,
    ) {
        let is_taken = match (own.meaning(), former.meaning()) {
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
        if is_taken {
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
