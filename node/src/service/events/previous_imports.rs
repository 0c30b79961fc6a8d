//! Finds the events that an earlier import has stored under another id, order number or user, and links renamed users.

use std::collections::BTreeMap;

use bailiwick_auth::VerifiedToken;
use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{EventId, Jurisdiction, Subject};
use bailiwick_core::policy::Consent;
use bailiwick_core::spelling::is_respelling;
use bailiwick_node_users::read::{read_event_states, read_former_states};
use bailiwick_node_users::{
    AnswerMeaning, BEFORE_ANY_CHOICE, DataDisposition, DataOrigin, DataSource, UserAnswer as _,
    UserEvent,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{LineState, MarkedLine};
use bailiwick_proto::validate::{FormerIdentity, ImportRow};
use futures::{StreamExt as _, TryStreamExt as _};

use super::import::CONCURRENT_USERS;
use super::orders::OrderLines;
use super::{EventService, PendingEvents};
use crate::service::user::access::LocalUser;
use crate::service::user::joining::NamedRows;

/// The former identities of one user's events, by their present ids.
pub(super) type FormerIdentities = BTreeMap<EventId, FormerIdentity>;

/// A valid row of an import, after the number of its line.
pub(super) type NumberedRow = (u32, ImportRow);

/// The effect of an import's renames.
#[derive(Default)]
pub(super) struct RenameReport {
    /// The number of new links.
    pub(super) linked_ids: u32,
    /// The former ids of users who have moved away, by their new ids.
    pub(super) departed: BTreeMap<Subject, Subject>,
}

/// The fate that a line has met under the id of its former person. That id may as well be a stranger's, so nothing new is
/// ever stored under it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FormerLine {
    /// The former person has the event. It stays there.
    Stored,
    /// It is from before that person's erasure or reset.
    Forgotten,
    /// That person has refused, so it was at most counted.
    Refused,
}

impl EventService {
    /// Links each id of which the rows have another spelling.
    pub(super) async fn link_renamed_users(
        &self,
        token: &VerifiedToken,
        rows: &[NumberedRow],
    ) -> Result<RenameReport, Failure> {
        let mut renames = BTreeMap::new();
        for (_, row) in rows {
            let former = row.former.as_ref().and_then(|former| former.person.as_ref());
            if let Some((former, new)) = former.zip(row.person.as_ref())
                && (is_respelling(former.as_str(), new.as_str()) || injected_bug!(LinkStrangers))
            {
                renames.insert([former, new], row.home.as_ref().unwrap_or(&token.home));
            }
        }
        let mut counts = BTreeMap::<_, usize>::new();
        for id in renames.keys().flatten() {
            *counts.entry(*id).or_default() += 1;
        }
        // Renames that share an id, as in a chain or a ring, take turns.
        let (apart, entwined): (Vec<_>, Vec<_>) =
            renames.iter().partition(|(ids, _)| ids.iter().all(|id| counts.get(id) == Some(&1)));
        let mut report = RenameReport::default();
        for (renames, width) in [(apart, CONCURRENT_USERS), (entwined, 1)] {
            let links: Vec<_> =
                renames.into_iter().map(|(ids, home)| self.link_ids(token, *ids, home)).collect();
            let found: Vec<_> =
                futures::stream::iter(links).buffer_unordered(width).try_collect().await?;
            for part in found {
                report.linked_ids += part.linked_ids;
                report.departed.extend(part.departed);
            }
        }
        Ok(report)
    }

    async fn link_ids(
        &self,
        token: &VerifiedToken,
        ids @ [former_id, new_id]: [&Subject; 2],
        home: &Jurisdiction,
    ) -> Result<RenameReport, Failure> {
        let mut report = RenameReport::default();
        let mut named = Vec::new();
        for subject in ids {
            let user = match self.users.locate_subject(token, subject).await {
                Err(failure) if failure.kind != ErrorKind::Unavailable => return Ok(report),
                located => located?,
            };
            named.push(NamedRows { user, name: self.users.seal_subject(token, subject, home)? });
        }
        let [former, new] = named.as_slice() else { return Ok(report) };
        if self.users.read_known(&former.user)?.has_left() {
            let known = self.users.read_known(&new.user)?;
            if !known.has_records() {
                report.departed.insert(new_id.clone(), former_id.clone());
            }
        } else {
            report.linked_ids = Box::pin(self.users.link_renamed(former, new)).await?.into();
        }
        Ok(report)
    }

    /// Returns the lines that their former person knows. Under the present id they would be stored again.
    pub(super) async fn find_lines_of_former_users(
        &self,
        token: &VerifiedToken,
        rows: &[NumberedRow],
    ) -> Result<BTreeMap<u32, FormerLine>, Failure> {
        let mut by_user = BTreeMap::<_, Vec<_>>::new();
        for numbered @ (_, row) in rows {
            if let Some(FormerIdentity { person: Some(subject), .. }) = &row.former {
                by_user.entry(subject).or_default().push(numbered);
            }
        }
        let searches: Vec<_> = by_user
            .iter()
            .map(|(subject, rows)| self.find_known_lines(token, subject, rows))
            .collect();
        futures::stream::iter(searches).buffer_unordered(CONCURRENT_USERS).try_concat().await
    }

    /// Returns the lines whose events a user has, has forgotten or refuses.
    async fn find_known_lines(
        &self,
        token: &VerifiedToken,
        subject: &Subject,
        rows: &[&NumberedRow],
    ) -> Result<BTreeMap<u32, FormerLine>, Failure> {
        let user = match self.users.locate_subject(token, subject).await {
            Err(failure) if failure.kind != ErrorKind::Unavailable => return Ok(BTreeMap::new()),
            located => located?,
        };
        let known = self.users.read_known(&user)?;
        let ids: Vec<_> = rows.iter().flat_map(|(_, row)| list_event_ids(row)).collect();
        let stored = read_id_states(&user, &ids).await?;
        let mut found = BTreeMap::new();
        for (line, row) in rows {
            let at = row.event.as_ref().and_then(|event| event.at).unwrap_or(BEFORE_ANY_CHOICE);
            let verdict =
                known.check_access(DataOrigin { at, source: DataSource::Import(Consent::None) });
            if list_event_ids(row).any(|id| stored.contains_key(id)) {
                found.insert(*line, FormerLine::Stored);
            } else if verdict.disposition == DataDisposition::Forgotten {
                found.insert(*line, FormerLine::Forgotten);
            } else if verdict.choices.consent.meaning() == AnswerMeaning::Refuses {
                found.insert(*line, FormerLine::Refused);
            }
        }
        Ok(found)
    }

    /// Gives each line the state that it has under its former identity, and points undos at the stored events.
    /// Returns the marks that keep those states under the present numbers.
    pub(super) async fn inherit_former_states(
        &self,
        pending: &mut PendingEvents,
        identities: &FormerIdentities,
        lines: &mut OrderLines,
    ) -> Result<Vec<MarkedLine>, Failure> {
        let mut marks = Vec::new();
        if identities.is_empty() {
            return Ok(marks);
        }
        let by_order = self.read_former_orders(&pending.events, identities).await?;
        let ids: Vec<_> = identities.values().flat_map(|former| &former.ids).collect();
        let by_id = read_id_states(&pending.user(), &ids).await?;
        for event in &mut pending.events {
            let Some(former) = identities.get(&event.id) else { continue };
            let stored = former.ids.iter().filter_map(|id| by_id.get_key_value(id));
            let stored = stored.max_by_key(|(_, state)| **state);
            let state = stored.map(|(_, state)| state).max(by_order.get(&event.id));
            if let Some(line) = lines.get_mut(&event.id)
                && let Some(&state) = state
                && matches!(line.state(), LineState::New | LineState::Claimed)
            {
                line.set_state(state);
                marks.push(line.clone());
            }
            match (stored, &mut event.undo) {
                (Some((id, LineState::Linked)), Some(target)) => target.event = Some(id.clone()),
                // Without a mark, only the id shows a duplicate.
                (Some((id, _)), None) if !lines.contains_key(&event.id) => event.id = id.clone(),
                _ => {}
            }
        }
        Ok(marks)
    }

    /// Returns the states of the events whose lines are marked under a former number.
    async fn read_former_orders(
        &self,
        events: &[UserEvent],
        identities: &FormerIdentities,
    ) -> Result<BTreeMap<EventId, LineState>, Failure> {
        let mut events = events.to_vec();
        for event in &mut events {
            event.order = identities.get(&event.id).and_then(|former| former.order.clone());
        }
        let lines = self.name_marks(&[events.iter().collect::<Vec<_>>()]).pop().unwrap_or_default();
        if lines.is_empty() {
            return Ok(BTreeMap::new());
        }
        let marks: Vec<_> = lines.values().collect();
        let group = self.users.shards.first().group;
        let states = group.read(|rows| read_former_states(rows, &marks)).await?;
        Ok(index_states(&lines.keys().collect::<Vec<_>>(), states))
    }
}

/// Lists the ids that a row's event may be stored under. An undo goes where its target is.
fn list_event_ids(row: &ImportRow) -> impl Iterator<Item = &EventId> {
    let former = row.former.iter().flat_map(|former| &former.ids);
    let target = row.event.as_ref().and_then(|event| event.undo.as_ref()?.event.as_ref());
    former.chain(target).chain(row.event.as_ref().map(|event| &event.id))
}

/// Returns the states of the ids that the user's group knows.
async fn read_id_states(
    user: &LocalUser,
    ids: &[&EventId],
) -> Result<BTreeMap<EventId, LineState>, Failure> {
    let LocalUser { key, shard } = user;
    let states = shard.group.read(|rows| read_event_states(rows, &shard.cipher, key, ids)).await?;
    Ok(index_states(ids, states))
}

fn index_states(ids: &[&EventId], states: Vec<LineState>) -> BTreeMap<EventId, LineState> {
    let stored = ids.iter().zip(states).filter(|(_, state)| *state != LineState::New);
    stored.map(|(id, state)| (EventId::clone(id), state)).collect()
}
