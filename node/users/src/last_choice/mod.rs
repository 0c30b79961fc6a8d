//! A user's privacy choices, and the rules for merging them.
//!
//! Consent, refusals, ages, resets and erasures arrive from many sources and in any order: an app, a token, the event
//! buffer, an import, another home domain, or another id of the same person. All of them go through
//! [`UserPrivacyState::merge`], and every use of a user's data is checked with [`UserPrivacyState::check_access`].
//!
//! The user's last choice wins. If the order of two choices is unknown, the stricter one wins.

mod future_times;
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

pub(crate) use self::future_times::{is_impossible, is_present};
pub use self::imported::{ImportClaim, ImportedChoices};
pub(crate) use self::in_force::ChoiceHistory;
pub use self::in_force::ChoicesInForce;
use self::purposes::DatedToggle;
pub use self::purposes::PurposeSwitches;
pub use self::verdict::{AccessVerdict, DataDisposition, DataOrigin, DataSource};
use super::{
    AnswerMeaning, CommandRefusal, ConsentPatch, PrivacyChoices, StoredRequestFacts, UserAnswer,
};
use crate::crypto::UserKey;

/// The value of a stored timestamp that was never set.
const NO_TIMESTAMP: UnixMillis = UnixMillis(0);
/// The timestamp of imported consent. It is older than any choice or erasure that the user has made here.
pub const BEFORE_ANY_CHOICE: UnixMillis = UnixMillis(1);

/// The choices, facts and erasure of a user, as one domain knows them.
///
/// ```
/// # use bailiwick_node_users::{DataOrigin, UserPrivacyState};
/// let _ = UserPrivacyState::default().check_access(DataOrigin::from_request(None)).choices.consent;
/// ```
/// The fields are private, so that no other crate can bypass [`UserPrivacyState::check_access`]:
/// ```compile_fail,E0616
/// let _ = bailiwick_node_users::UserPrivacyState::default().choices;
/// ```
/// ```compile_fail,E0616
/// let _ = bailiwick_node_users::UserPrivacyState::default().erased_at;
/// ```
/// ```compile_fail,E0616
/// let _ = bailiwick_node_users::PrivacyChoices::default().consent;
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UserPrivacyState {
    pub(crate) has_records: bool,
    pub(crate) choices: PrivacyChoices,
    pub(crate) facts: Option<StoredRequestFacts>,
    /// The time at which the user last asked for an erasure.
    pub(crate) erased_at: Option<UnixMillis>,
    /// The time of the latest reset or erasure in any home domain. The history up to this time is deleted.
    pub(crate) history_deleted_until: Option<UnixMillis>,
    pub(crate) role: UserRole,
    /// The id to which an import has renamed this one.
    pub(crate) newest_id: Option<UserKey>,
    pub(crate) tombstone: Option<TombstoneTimes>,
    /// The time up to which the user's events belong to an account or a new home.
    pub(crate) handed_over_at: Option<UnixMillis>,
    /// The time after which this guest's data is hidden from the linked account.
    pub(crate) shown_until: Option<UnixMillis>,
}

/// The times of a user's last erasure and reset in this domain. They are also written when a guest
/// logs in or a user moves away, because both erase the old records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct TombstoneTimes {
    /// The time of the erasure request, by the router's clock. It is stored as 0 if there was only a reset.
    pub(crate) asked_ms: i64,
    /// The time at which the erasure was applied, by the leader's clock. It is 0 if `asked_ms` is.
    pub(crate) applied_ms: i64,
    pub(crate) reset_until: Option<UnixMillis>,
    /// False before log version 9, which did not note why a user was erased.
    pub(crate) has_cause: bool,
    /// Whether the user asked for the erasure.
    pub(crate) is_user_requested: bool,
    /// The later of `asked_ms` and `applied_ms`, if a login or a move caused the erasure.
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
    RestrictOnly(&'a StoredRequestFacts),
    /// The facts from an import.
    ImportedFacts(&'a StoredRequestFacts),
    /// The choices from an import.
    ImportedChoices(&'a ImportClaim),
    /// The user's state in their former home domain, which sends it when they move here.
    Arrival(&'a UserPrivacyState),
    /// The user's state in another home domain. Only its restrictions are merged.
    OtherHome(&'a UserPrivacyState),
    /// The time at which the user moved away, and left records behind.
    Departure(UnixMillis),
    /// The state of this guest's account. Its refusals, age, reset and departure override the guest's choices.
    Account(&'a UserPrivacyState),
    /// The state of a guest that was merged into this account. Its refusals apply unless the
    /// account has a newer choice, because the app no longer uses the guest id.
    Guest(&'a UserPrivacyState),
    /// The state of a guest who joins this account at the given time. All its refusals apply.
    NewGuest(&'a UserPrivacyState, UnixMillis),
    /// The state of the id that an import has renamed to this one. The later answer wins, even if it is a permission.
    FormerId(&'a UserPrivacyState),
    /// The user was linked to another person by mistake. Any stored permission may be that person's, so all are
    /// withdrawn.
    FalseLink,
    /// An erasure forwarded by another home domain. It can arrive months late, so it is rejected if
    /// the user has made a choice since.
    Erasure {
        requested_at: UnixMillis,
        /// Whether these records are a visitor slice that the sender already knows about.
        is_known_slice: bool,
        now: UnixMillis,
    },
}

impl UserPrivacyState {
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
            UserClaim::RestrictOnly(facts) => merged.merge_stricter_facts(facts),
            UserClaim::ImportedFacts(facts) => merged.merge_imported_facts(facts),
            UserClaim::ImportedChoices(import) => merged.merge_imported_choices(import),
            UserClaim::Arrival(former) => {
                merged.merge_all_answers(former, self.has_left());
                merged.choices.left_at = None;
            }
            UserClaim::FormerId(former) => merged.merge_all_answers(former, true),
            UserClaim::FalseLink => merged.withdraw_permissions(),
            UserClaim::Erasure { requested_at, is_known_slice, now } => {
                self.check_erasure(requested_at, is_known_slice, now)?;
            }
            UserClaim::Departure(at) => merged.end_permissions(at),
            UserClaim::Account(account) => merged.follow_account(account),
            UserClaim::Guest(guest) => {
                merged.merge_later_choice(guest);
                merged.merge_undated_refusal(guest);
            }
            UserClaim::OtherHome(other) => {
                merged.merge_later_choice(other);
                merged.merge_history_deletion(other);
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
    pub fn is_moved_or_erased(&self) -> bool {
        self.has_left() || (self.erased_at.is_some() && !self.choices.has_permission())
    }

    /// Returns the changes that lead from this state to `merged`.
    pub fn plan_change(&self, merged: &Self) -> RecordChange {
        let has_new_reset = merged.history_deleted_until > self.history_deleted_until;
        RecordChange {
            patch: self.choices.derive_patch(&merged.choices),
            reset_until: if has_new_reset { merged.history_deleted_until } else { None },
        }
    }

    /// Returns whether the domain has any records of the user.
    pub fn has_records(&self) -> bool {
        self.has_records
    }

    /// Returns whether the user has made any privacy choice. Choices are stored only in the home domain.
    pub fn has_chosen(&self) -> bool {
        self.choices.requested_at != NO_TIMESTAMP
    }

    /// Returns the stored request facts, such as the home jurisdiction and the age band.
    pub fn facts(&self) -> Option<&StoredRequestFacts> {
        self.facts.as_ref()
    }

    /// Returns the user's role in account merges, such as guest or account.
    pub fn role(&self) -> UserRole {
        self.role
    }

    /// Returns the user's current id, if an import has renamed this one.
    pub fn newest_id(&self) -> Option<UserKey> {
        self.newest_id
    }

    /// Returns the log index of the last change of an answer.
    pub fn revision(&self) -> u64 {
        self.choices.revision
    }

    /// Returns whether any answer is a permission.
    pub fn has_permission(&self) -> bool {
        self.choices.list_meanings().any(|meaning| meaning == AnswerMeaning::Permits)
    }

    /// Returns whether any answer is a refusal.
    pub fn has_refusal(&self) -> bool {
        self.choices.has_refusal()
    }

    /// Returns whether the user has made a choice after `requested_at`. The shard would refuse an erasure from that
    /// time. A choice from the future does not count.
    pub fn has_chosen_after(&self, requested_at: UnixMillis, now: UnixMillis) -> bool {
        requested_at < self.choices.requested_at && self.choices.requested_at <= now
    }

    /// Returns whether the user is an account, and so can't be merged into another user as a guest.
    ///
    /// Imported users are accounts too, and are recognized by facts without a timestamp. Releases before 0.3 also
    /// wrote such facts, so a user who has made a choice in an app is not treated as imported.
    pub fn is_account(&self) -> bool {
        let has_undated_facts =
            self.facts.as_ref().is_some_and(|facts| facts.stated_at == NO_TIMESTAMP);
        let is_imported = has_undated_facts && self.choices.requested_at <= BEFORE_ANY_CHOICE;
        self.role == UserRole::Account || is_imported
    }

    /// Returns the stored age, if it is a child's.
    pub fn minor_age(&self) -> Option<(AgeBand, AgeAssurance)> {
        match &self.facts {
            Some(facts) if facts.is_minor() => Some((facts.age_band, facts.age_assurance)),
            _ => None,
        }
    }

    fn facts_stated_at(&self) -> Option<UnixMillis> {
        self.facts.as_ref().map(|facts| facts.stated_at)
    }

    /// Refuses an outdated erasure: one from before the user made a choice here, became a resident, or was erased.
    fn check_erasure(
        &self,
        requested_at: UnixMillis,
        is_known_slice: bool,
        now: UnixMillis,
    ) -> Result<(), CommandRefusal> {
        let is_later = |at| requested_at < at && !is_impossible(at, now);
        let became_resident = !is_known_slice && self.facts_stated_at().is_some_and(is_later);
        let is_outdated = match self.choices.left_at {
            Some(left_at) => is_later(left_at.plus_ms(-limits::CLOCK_SKEW_MS_MAX)),
            None => became_resident || self.has_chosen_after(requested_at, now),
        };
        let is_erased_since =
            self.tombstone.is_some_and(|times| is_later(UnixMillis(times.asked_ms)));

        if is_outdated || is_erased_since {
            return Err(CommandRefusal::superseded());
        }
        Ok(())
    }

    fn follow_account(&mut self, account: &Self) {
        self.merge_refusals(&account.choices, RefusalRule::Always);
        self.merge_minor_age(account);
        self.merge_history_deletion(account);
        // The erasure has missed a renamed id if their link came later.
        if let Some(erased_at) = account.erased_at
            && self.newest_id.is_some()
        {
            self.choices.end_permissions_before(erased_at);
        }
        if let Some(left_at) = account.choices.left_at {
            self.end_permissions(left_at);
        }
    }

    /// Merges the refusals and the child's age of `other`, unless this user's own are more recent.
    fn merge_later_choice(&mut self, other: &Self) {
        self.merge_refusals(&other.choices, RefusalRule::UnlessOlder);
        if other.facts_stated_at() > self.facts_stated_at() {
            self.merge_minor_age(other);
        }
    }

    /// Copies a guest's refusal to an account that has not answered yet, if the refusal has no
    /// usable timestamp. Imported refusals have none, and an erasure overwrites the timestamps, so
    /// `merge_later_choice` would miss these.
    fn merge_undated_refusal(&mut self, guest: &Self) {
        let is_unanswered = self.choices.consent == Consent::None && !self.has_left();
        let is_undated =
            guest.choices.answered_at.consent <= guest.erased_at.unwrap_or(BEFORE_ANY_CHOICE);

        if is_unanswered && is_undated && guest.choices.consent.meaning() == AnswerMeaning::Refuses
        {
            self.choices.consent = guest.choices.consent;
            self.choices.requested_at = self.choices.requested_at.max(BEFORE_ANY_CHOICE);
        }
    }

    fn merge_history_deletion(&mut self, other: &Self) {
        self.history_deleted_until = self.history_deleted_until.max(other.history_deleted_until);
    }

    /// Merges the refusals of `other` that `rule` accepts. Its permissions are ignored.
    fn merge_refusals(&mut self, other: &PrivacyChoices, rule: RefusalRule) {
        let own = &mut self.choices;
        let own_at = &mut own.answered_at;
        let other_at = other.answered_at;

        rule.merge(&mut own.consent, &mut own_at.consent, other.consent, other_at.consent);
        rule.merge(&mut own.sensitive, &mut own_at.sensitive, other.sensitive, other_at.sensitive);
        rule.merge(&mut own.toggle, &mut own_at.toggle, other.toggle, other_at.toggle);
        own.merge_purposes(other, |own, other| {
            rule.merge(&mut own.toggle, &mut own.at, other.toggle, other.at);
        });

        own.requested_at = own.requested_at.max(own.last_answered_at());
    }

    fn merge_minor_age(&mut self, other: &Self) {
        if let Some(facts) = &other.facts
            && facts.is_minor()
        {
            self.merge_stricter_facts(&StoredRequestFacts {
                gpc: GlobalPrivacyControl::Absent,
                ..facts.clone()
            });
        }
    }

    /// Merges only what makes the facts stricter: a younger age, and an opt-out signal.
    fn merge_stricter_facts(&mut self, hint: &StoredRequestFacts) {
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
        // Skip the departure check for a patch from a move, because its timestamps may predate the
        // departure.
        let is_before_departure = patch.carried_times.is_none()
            && own.left_at.is_some_and(|left_at| patch.requested_at < left_at);
        if patch.requested_at < own.requested_at || is_before_departure {
            return Err(CommandRefusal::superseded());
        }

        own.requested_at = patch.requested_at;
        if let Some(consent) = patch.consent {
            own.consent = consent;
            own.answered_at.consent = patch.requested_at;
        }
        if let Some(sensitive) = patch.sensitive {
            own.sensitive = sensitive;
            own.answered_at.sensitive = patch.requested_at;
        }
        if let Some(toggle) = patch.toggle {
            own.toggle = toggle;
            own.answered_at.toggle = patch.requested_at;
        }
        for (purpose, switch) in patch.purposes.iter() {
            let at = if patch.carried_times.is_some() { switch.at } else { patch.requested_at };
            own.purposes.set(purpose, DatedToggle { at, ..switch });
        }

        if let Some(imported) = patch.imported {
            own.imported = imported;
        }
        if let Some(times) = patch.carried_times {
            own.answered_at = times.answered_at;
            own.left_at = times.left_at;
        } else if patch.has_permission() {
            // Clear the departure, because giving a permission here means that the user has moved
            // back.
            own.left_at = None;
        }
        Ok(())
    }

    /// Merges the facts of a token. Newer facts replace the stored ones, and older ones can only make them stricter.
    fn merge_facts(&mut self, claimed: &StoredRequestFacts) {
        // Accept only stricter facts for a guest who is a minor, because that age may come from the
        // linked account.
        if self.role == UserRole::Guest && self.minor_age().is_some() {
            self.merge_stricter_facts(claimed);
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
        // Keep the stored age if the token has none, so that a minor is not treated as an adult.
        if newer.age_band == AgeBand::Unknown {
            newer.keep_younger_age(own);
        }
        // Advance the timestamp if the facts have changed. For a minor always advance it, so that a
        // delayed token can't overwrite the age. Otherwise leave it, to save a write.
        if newer != *own || claimed.is_minor() {
            newer.stated_at = claimed.stated_at;
        }
        *own = newer;
    }

    /// Merges both the refusals and the permissions of a former home or id. [`AnswerPrecedence`] has the rules.
    fn merge_all_answers(&mut self, former: &Self, permission_can_override: bool) {
        self.erased_at = self.erased_at.max(former.erased_at);
        self.merge_history_deletion(former);

        let own = &mut self.choices;
        let other = &former.choices;
        let precedence = AnswerPrecedence {
            erased_at: self.erased_at.unwrap_or(NO_TIMESTAMP),
            has_chosen_since: own.requested_at > other.requested_at,
            permission_can_override,
        };

        let own_at = &mut own.answered_at;
        let other_at = other.answered_at;
        precedence.merge(&mut own.consent, &mut own_at.consent, other.consent, other_at.consent);
        precedence.merge(
            &mut own.sensitive,
            &mut own_at.sensitive,
            other.sensitive,
            other_at.sensitive,
        );
        precedence.merge(&mut own.toggle, &mut own_at.toggle, other.toggle, other_at.toggle);
        own.merge_purposes(other, |own, other| {
            precedence.merge(&mut own.toggle, &mut own.at, other.toggle, other.at);
        });

        own.requested_at = own.requested_at.max(own.last_answered_at());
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
                let off = DatedToggle { toggle: PersonalizationToggle::Off, ..switch };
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

impl PrivacyChoices {
    pub(crate) fn end_permissions(&mut self) {
        self.consent = self.consent.without_permission();
        self.sensitive = self.sensitive.without_permission();
        self.toggle = self.toggle.without_permission();
        for (purpose, switch) in self.purposes.iter() {
            let toggle = switch.toggle.without_permission();
            self.purposes.set(purpose, DatedToggle { toggle, ..switch });
        }
    }

    /// Ends the permissions from before an erasure.
    fn end_permissions_before(&mut self, erased_at: UnixMillis) {
        let at = &mut self.answered_at;
        end_permission_before(&mut self.consent, &mut at.consent, erased_at);
        end_permission_before(&mut self.sensitive, &mut at.sensitive, erased_at);
        end_permission_before(&mut self.toggle, &mut at.toggle, erased_at);
        for (purpose, mut switch) in self.purposes.iter() {
            end_permission_before(&mut switch.toggle, &mut switch.at, erased_at);
            self.purposes.set(purpose, switch);
        }
        self.requested_at = self.requested_at.max(self.last_answered_at());
    }

    /// Calls `merge` with both switches of each purpose that `other` has set, and keeps the result.
    fn merge_purposes(&mut self, other: &Self, merge: impl Fn(&mut DatedToggle, DatedToggle)) {
        for (purpose, switch) in other.purposes.iter() {
            let mut own = self.purposes.get(purpose).unwrap_or(DatedToggle::UNSET);
            merge(&mut own, switch);
            if own != DatedToggle::UNSET {
                self.purposes.set(purpose, own);
            }
        }
    }
}

impl StoredRequestFacts {
    /// Returns whether the age is known, and below 18.
    pub fn is_minor(&self) -> bool {
        is_minor_age(self.age_band)
    }

    fn keep_younger_age(&mut self, other: &Self) {
        if is_younger(other.age_band, self.age_band) {
            self.age_band = other.age_band;
            self.age_assurance = other.age_assurance;
        }
    }
}

fn is_minor_age(age: AgeBand) -> bool {
    !matches!(age, AgeBand::Adult | AgeBand::Unknown)
}

/// Returns whether `age` is a child's, and `other` is higher or unknown.
pub fn is_younger(age: AgeBand, other: AgeBand) -> bool {
    is_minor_age(age) && (!is_minor_age(other) || age.lower_bound() < other.lower_bound())
}

/// Returns whether this answer may have overwritten a refusal: it is a permission, or the question was reset to
/// unanswered after the last erasure.
fn may_hide_refusal(answer: impl UserAnswer, at: UnixMillis, erased_at: UnixMillis) -> bool {
    match answer.meaning() {
        AnswerMeaning::Permits => true,
        AnswerMeaning::Unanswered => at > erased_at,
        AnswerMeaning::Refuses => false,
    }
}

/// The rule for when a refusal from another id or home replaces the user's own answer.
#[derive(Clone, Copy)]
enum RefusalRule {
    /// Always apply the refusal, with its own timestamp.
    Always,
    /// Always apply the refusal, dated no earlier than this time.
    Since(UnixMillis),
    /// Apply the refusal unless the user's own answer is newer.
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

        if matches!(self, Self::UnlessOlder) && other_at < *own_at {
            return;
        }

        *own_at = match self {
            Self::Always | Self::UnlessOlder => other_at,
            Self::Since(earliest) => other_at.max(earliest),
        };
        *own = other;
    }
}

/// The facts that decide between an answer given at a former home and one given at the new home.
struct AnswerPrecedence {
    erased_at: UnixMillis,
    /// Whether the user's last choice of any kind was made at the new home.
    has_chosen_since: bool,
    /// Whether a newer permission may override a refusal stored here. True for a renamed id and for
    /// a user who moves back, because the incoming state already includes that refusal.
    permission_can_override: bool,
}

impl AnswerPrecedence {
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
            (AnswerMeaning::Unanswered, AnswerMeaning::Refuses) => true,
            (_, AnswerMeaning::Refuses) => former_at >= *own_at,
            (AnswerMeaning::Unanswered, AnswerMeaning::Permits) => {
                former_at >= *own_at && !self.has_chosen_since
            }
            (AnswerMeaning::Refuses, AnswerMeaning::Permits) => {
                self.permission_can_override && former_at > *own_at
            }
            (AnswerMeaning::Permits, _)
            | (AnswerMeaning::Unanswered, AnswerMeaning::Unanswered) => former_at > *own_at,
            _ => false,
        };
        if former_wins {
            let is_unanswered = former.meaning() == AnswerMeaning::Unanswered;
            *own = if is_unanswered { T::UNANSWERED } else { former };
            *own_at = former_at.max(*own_at);
        }

        end_permission_before(own, own_at, self.erased_at);
    }
}

/// Opens a question again, unless the user has refused, or has answered since the erasure. It gets the erasure's time, so
/// that no older permission fills it.
fn end_permission_before<T: UserAnswer>(
    answer: &mut T,
    at: &mut UnixMillis,
    erased_at: UnixMillis,
) {
    if *at < erased_at && answer.meaning() != AnswerMeaning::Refuses {
        *answer = answer.without_permission();
        *at = erased_at;
    }
}

#[cfg(test)]
mod tests;
