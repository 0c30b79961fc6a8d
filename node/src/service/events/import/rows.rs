//! Checks the rows of one call, and sorts them by user.

use std::collections::BTreeMap;

use bailiwick_auth::{TokenRefusal, VerifiedToken};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{EventId, Subject, UnixMillis};
use bailiwick_core::policy::GlobalPrivacyControl;
use bailiwick_node_users::{
    ImportedChoices, StoredRequestFacts, UserClaim, UserEvent, UserPrivacyState,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::{self, ImportEventsResponse};
use bailiwick_proto::validate::{self, AttributeAccess, ImportRow, OrderCurrencies};

use super::{FORGOTTEN, ImportService};
use crate::service::events::previous_imports::{FormerIdentities, FormerLine, NumberedRow};

/// The owner of some rows.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RowOwner {
    User(Subject),
    /// The unknown buyer of the order with this number.
    Order(EventId),
}

/// The rows of one user in one call.
#[derive(Default)]
pub(super) struct UserRows {
    /// The home and the age that the rows state together.
    pub(super) stated: UserPrivacyState,
    pub(super) choices: ImportedChoices,
    /// The events, each with its line.
    pub(super) events: Vec<(u32, UserEvent)>,
    /// The lines without an event.
    pub(super) choice_lines: Vec<u32>,
    /// The lines with a refusal or a child's age.
    pub(super) restricting_lines: Vec<u32>,
    /// True if an event has no time. It may then be from before an erasure.
    pub(super) lacks_times: bool,
    /// True if the former person of a line has refused. That may be this user, so the lines count as refused.
    pub(super) has_former_refusal: bool,
    pub(super) currencies: OrderCurrencies,
    pub(super) former: FormerIdentities,
}

impl ImportService {
    /// Sorts the valid rows of this domain by user. A row of another domain leaves no trace but its line number.
    pub(super) async fn group_by_user(
        &self,
        token: &VerifiedToken,
        rows: Vec<v1::ImportedEvent>,
        now: UnixMillis,
        report: &mut ImportEventsResponse,
    ) -> Result<BTreeMap<RowOwner, UserRows>, Failure> {
        let mut valid = Vec::new();
        for (line, row) in (1..).zip(rows) {
            let choices = row.has_restriction().then(|| row.to_choices());
            let failure = match self.validate_row(token, row) {
                Ok(row) => {
                    valid.push((line, row));
                    continue;
                }
                Err(failure) => failure,
            };
            report.leave_out(&failure.message, 1, [line]);
            // A fault of the event must not cost the user their refusal.
            match choices.map(|row| self.validate_row(token, row)) {
                Some(Ok(row)) => valid.push((line, row)),
                Some(Err(failure)) => report.add_unstored_refusals(&failure.message, &[line]),
                None => {}
            }
        }

        let renames = self.events.link_renamed_users(token, &valid).await?;
        report.linked_ids = renames.linked_ids;
        // Only the former id knows where its user has moved.
        for (_, row) in &mut valid {
            if let Some(former) = row.person.as_ref().and_then(|id| renames.departed.get(id)) {
                row.person = Some(former.clone());
                row.former = None;
            }
        }

        let former_lines = self.events.find_lines_of_former_users(token, &valid).await?;
        let mut users = BTreeMap::new();
        for (line, row) in valid {
            let former_line = former_lines.get(&line).copied();
            if former_line == Some(FormerLine::Forgotten) {
                report.leave_out(FORGOTTEN, 1, [line]);
            }
            if let Err(failure) = self.add_row(token, (line, row), former_line, now, &mut users) {
                report.leave_out(&failure.message, 1, [line]);
            }
        }
        Ok(users)
    }

    fn validate_row(
        &self,
        token: &VerifiedToken,
        row: v1::ImportedEvent,
    ) -> Result<ImportRow, Failure> {
        let row = validate::validate_import_row(row)?;
        let home = row.home.as_ref().unwrap_or(&token.home);
        if self.find_domain(home).as_ref() != Some(self.events.context.domain()) {
            return Err(Failure::new(ErrorKind::Refused, "the home is not in the token's domain"));
        }
        if !token.may_speak_for(home) {
            return Err(TokenRefusal::Home.into());
        }
        Ok(row)
    }

    /// Gives a row's event to its former user, if that one has it already. Its age and refusal then hold for both users.
    fn add_row(
        &self,
        token: &VerifiedToken,
        (line, row): NumberedRow,
        former_line: Option<FormerLine>,
        now: UnixMillis,
        users: &mut BTreeMap<RowOwner, UserRows>,
    ) -> Result<(), Failure> {
        let home = row.home.unwrap_or_else(|| token.home.clone());
        let facts = StoredRequestFacts {
            location: home.clone(),
            home,
            service: token.app.service,
            age_band: row.age_band,
            age_assurance: row.age_assurance,
            gpc: if row.has_gpc {
                GlobalPrivacyControl::Sent
            } else {
                GlobalPrivacyControl::Absent
            },
            stated_at: UnixMillis(0),
        };
        let order = row.event.as_ref().and_then(|event| event.order.clone());
        let owner = row.person.map(RowOwner::User).or(order.map(RowOwner::Order));
        let owner = owner.ok_or_else(|| Failure::invalid_field("person", "person is empty"))?;
        let mut rows = users.entry(owner).or_default();
        let choices = ImportedChoices::from_row(row.choices, row.answered_at, row.at);
        rows.stated = rows.stated.merge(UserClaim::ImportedFacts(&facts))?;
        rows.choices.add_row(choices);
        if facts.is_minor() || choices.has_refusal() {
            rows.restricting_lines.push(line);
        }
        let Some(event) = row.event else {
            rows.choice_lines.push(line);
            return Ok(());
        };
        if former_line == Some(FormerLine::Forgotten) {
            return Ok(());
        }
        rows.has_former_refusal |= former_line == Some(FormerLine::Refused);
        if former_line == Some(FormerLine::Stored)
            && let Some(subject) = row.former.as_ref().and_then(|former| former.person.clone())
        {
            // A consent would link counted events under an id that the app's erasure misses.
            rows = users.entry(RowOwner::User(subject)).or_default();
            rows.stated = rows.stated.merge(UserClaim::ImportedFacts(&facts))?;
            rows.choices.add_row(choices.select_refusals());
        }
        rows.currencies.check_event("", &event)?;
        if let Some(former) = row.former
            && (!former.ids.is_empty() || former.order.is_some())
        {
            rows.former.insert(event.id.clone(), former);
        }
        rows.lacks_times |= event.at.is_none();
        rows.events.push((line, self.events.to_user_event(event, AttributeAccess::Full, now)));
        Ok(())
    }
}
