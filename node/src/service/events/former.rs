//! Finds the events that an earlier import has stored under another id, order number or user.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_auth::VerifiedToken;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{EventId, Subject};
use bailiwick_node_users::read::{read_event_states, read_former_states};
use bailiwick_node_users::{AnswerMeaning, UserAnswer as _, UserEvent};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{LineState, MarkedLine};
use bailiwick_proto::validate::{FormerIdentity, ImportRow};
use futures::{StreamExt as _, TryStreamExt as _};

use super::import::CONCURRENT_USERS;
use super::orders::OrderLines;
use super::{EventService, PendingEvents};
use crate::service::user::access::LocalUser;

/// The former identities of one user's events, by their present ids.
pub(super) type FormerIdentities = BTreeMap<EventId, FormerIdentity>;

/// A valid row of an import, after the number of its line.
pub(super) type NumberedRow = (u32, ImportRow);

impl EventService {
    /// Returns the lines that stay with their former user. Under the present id they would be stored again.
    pub(super) async fn find_lines_of_former_users(
        &self,
        token: &VerifiedToken,
        rows: &[NumberedRow],
    ) -> Result<BTreeSet<u32>, Failure> {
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
    ) -> Result<BTreeSet<u32>, Failure> {
        let user = match self.users.locate_subject(token, subject).await {
            Err(failure) if failure.kind != ErrorKind::Unavailable => return Ok(BTreeSet::new()),
            located => located?,
        };
        let known = self.users.read_known(&user)?;
        let refuses = known.choices.consent.meaning() == AnswerMeaning::Refuses;
        let ids: Vec<_> = rows.iter().flat_map(|(_, row)| list_event_ids(row)).collect();
        let stored = read_id_states(&user, &ids).await?;
        let is_known = |row: &ImportRow| {
            let is_forgotten = known.forgotten_at.is_some_and(|end| row.event.at <= Some(end));
            refuses || is_forgotten || list_event_ids(row).any(|id| stored.contains_key(id))
        };
        Ok(rows.iter().filter(|(_, row)| is_known(row)).map(|(line, _)| *line).collect())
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
    let target = row.event.undo.as_ref().and_then(|undo| undo.event.as_ref());
    former.chain(target).chain([&row.event.id])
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
