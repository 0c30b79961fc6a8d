//! Stores the privacy choices and the age that a user's rows state, or passes them on to the user's new home.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::policy::{AgeBand, Consent, GlobalPrivacyControl};
use bailiwick_node_users::{
    ChoicesInForce, DataOrigin, DataSource, ImportClaim, ImportedChoices, StoredRequestFacts,
    UserClaim, UserPrivacyState,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::ImportEventsResponse;
use bailiwick_raft::types::LogVersion;

use super::ImportService;
use super::rows::UserRows;
use crate::service::events::EventService;
use crate::service::user::access::LocalUser;

impl ImportService {
    /// Stores the rows' choices where they hold. Returns the facts and the choices by which their events are decided,
    /// or `None` for a user of another domain.
    pub(super) async fn merge_rows(
        &self,
        user: &LocalUser,
        rows: &UserRows,
        report: &mut ImportEventsResponse,
    ) -> Result<Option<(StoredRequestFacts, ChoicesInForce)>, Failure> {
        let users = &self.events.users;
        let is_abroad = |facts: &StoredRequestFacts| {
            self.find_domain(&facts.home).as_ref() != Some(self.events.context.domain())
        };
        let known = users.cached_privacy_state(user)?;
        let lives_here = !known.has_left() && !known.facts().is_some_and(is_abroad);
        if !lives_here {
            return Ok(None);
        }
        let Some(stated) = rows.stated.facts() else {
            return Ok(None);
        };
        let had_age = known.minor_age();
        let known = self.store_choices(user, rows.choices, known).await?;
        let known = known.merge(UserClaim::ImportedFacts(stated))?;
        if known.contradicts(rows.choices) {
            let lines = rows.events.len() + rows.choice_lines.len();
            report.conflicts = u32::try_from(lines).unwrap_or(u32::MAX);
        }

        // A child's age is stored even if no event is linked, so that a later file can't make an adult of the child.
        let has_facts =
            stated.age_band != AgeBand::Unknown || stated.gpc == GlobalPrivacyControl::Sent;
        let is_on_record =
            has_facts && !rows.choice_lines.is_empty() && !known.is_moved_or_erased();
        if let Some(facts) = known.facts()
            && (is_on_record || known.minor_age() != had_age)
        {
            users.note_facts(user, facts, self.events.context.now(), true).await?;
        }

        let refusals = rows.choices.select_refusals().to_answers();
        let consent = match refusals.consent {
            Some(refusal) => refusal,
            None if rows.has_former_refusal => Consent::Refused,
            None => Consent::None,
        };
        let line =
            DataOrigin { at: self.events.context.now(), source: DataSource::Import(consent) };
        let mut of_lines = known.check_access(line).choices;
        // A refusal that is not stored holds for its own lines.
        of_lines.sensitive = refusals.sensitive.unwrap_or(of_lines.sensitive);
        of_lines.toggle = refusals.toggle.unwrap_or(of_lines.toggle);
        Ok(known.facts().map(|facts| (facts.clone(), of_lines)))
    }

    /// Sends the new refusals of a user who has moved away to the new home. Returns false if a restriction can't go there.
    pub(super) async fn forward_restrictions(
        &self,
        user: &LocalUser,
        rows: &UserRows,
    ) -> Result<bool, Failure> {
        let EventService { context, users, .. } = &*self.events;
        let known = users.read_known(user)?;
        // Without a memory of the last import, a nightly file would override every new consent.
        if !known.has_left()
            || user.shard.group.require_log_version(LogVersion::IMPORTED_ANSWERS).is_err()
        {
            return Ok(false);
        }

        // The refusals are queued first, because once they are stored, a repeated import finds nothing new.
        for patch in known.list_new_refusals(rows.choices, context.now()) {
            if !users.forward_refusals(user, &patch.to_refusals(), patch.requested_at).await? {
                return Ok(false);
            }
        }
        let is_age_known = rows.stated.minor_age().is_none() || known.minor_age().is_some();
        // A permission only notes that the file no longer refuses.
        if rows.choices.has_refusal() || known.has_refusal() {
            self.store_choices(user, rows.choices, known).await?;
        }
        Ok(is_age_known)
    }

    /// Merges an import's choices into those that are `known`, and returns the result.
    async fn store_choices(
        &self,
        user: &LocalUser,
        choices: ImportedChoices,
        mut known: UserPrivacyState,
    ) -> Result<UserPrivacyState, Failure> {
        let EventService { context, users, .. } = &*self.events;
        let now = context.now();
        let is_remembered =
            user.shard.group.require_log_version(LogVersion::IMPORTED_ANSWERS).is_ok();
        let refusals = choices.select_refusals();
        let has_refusal = choices.has_refusal();
        let has_others = refusals.to_answers() != choices.to_answers();

        let permitted_at = known.date_imported_permission();
        for (is_stated, choices, requested_at) in
            [(has_others, choices, permitted_at), (has_refusal, refusals, now)]
        {
            if !is_stated {
                continue;
            }
            let claim = ImportClaim { choices, now, is_remembered };
            let merged =
                users.merge_choices(user, UserClaim::ImportedChoices(&claim), requested_at);
            known = match merged.await {
                // A tombstone is later than any row's consent.
                Err(failure) if failure.kind == ErrorKind::Stale => users.read_known(user)?,
                merged => merged?,
            };
        }
        if has_refusal {
            users.share_choices(user).await?;
        }
        Ok(known)
    }
}
