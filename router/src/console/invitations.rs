//! Invitations of staff. A link logs its person in once, and brings back the public key that their browser has made.
//!
//! The router signs nothing and enters no key. The operator's command states the first keys, and a holder of the role
//! `keys` signs each later one.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{AppendHeaders, Html, IntoResponse};
use bailiwick_auth::STAFF_KEY_PREFIX;
use bailiwick_ledger::{PublicKey, StaffRole, sha256_hex};
use bailiwick_pages::console::render_invitation;
use bailiwick_proto::v1;
use http::HeaderMap;
use http::header::SET_COOKIE;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::api::StaffCaller;
use super::sessions::generate_secret;
use super::{ConsoleError, PageResult, SharedConsole};

/// The time within which a link works, and for which its key then waits.
pub const INVITATION_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// The message of `bailiwick staff invite`. The command repeats it until the person has joined.
#[derive(Serialize, Deserialize)]
pub struct InvitationRequest {
    /// The secret of the person's API key. The person's login gets its scopes.
    pub server_key: String,
    /// The roles that the person's policy key is meant to get.
    pub roles: Vec<StaffRole>,
}

/// The state of an invitation.
#[derive(Serialize, Deserialize)]
pub enum InvitationState {
    /// The router has made this link. It keeps only its hash.
    Created(String),
    /// The link is unused.
    Open,
    /// The person's browser has made this key.
    Accepted(PublicKey),
}

struct Invitation {
    code_hash: String,
    began: Instant,
    person: String,
    request: InvitationRequest,
    key: Option<PublicKey>,
}

/// The newest invitation of each person.
#[derive(Default)]
pub(super) struct InvitationStore(Mutex<Vec<Invitation>>);

impl InvitationStore {
    fn lock_living(&self) -> MutexGuard<'_, Vec<Invitation>> {
        let mut invitations = self.0.lock();
        invitations.retain(|invitation| invitation.began.elapsed() < INVITATION_LIFETIME);
        invitations
    }

    /// Returns the state of the request's invitation. A new one ends the person's earlier one.
    fn offer_link(
        &self,
        person: &str,
        request: InvitationRequest,
        origin: &str,
    ) -> InvitationState {
        let mut invitations = self.lock_living();
        // The caller has shown a valid key of this name, so the time of the comparison tells it nothing new.
        let is_same =
            |it: &&Invitation| it.person == person && it.request.server_key == request.server_key;
        if let Some(known) = invitations.iter().find(is_same) {
            return known.key.map_or(InvitationState::Open, InvitationState::Accepted);
        }
        invitations.retain(|invitation| invitation.person != person);
        let code = generate_secret();
        invitations.push(Invitation {
            code_hash: sha256_hex(code.as_bytes()),
            began: Instant::now(),
            person: person.to_owned(),
            request,
            key: None,
        });
        InvitationState::Created(format!("{origin}/console/invitations/{code}"))
    }

    /// Returns the handle and the API key behind an unused link.
    fn find_open(&self, code: &str) -> Result<(String, String), ConsoleError> {
        let hash = sha256_hex(code.as_bytes());
        let invitations = self.lock_living();
        let open = invitations.iter().find(|it| it.code_hash == hash && it.key.is_none());
        let open = open.ok_or(ConsoleError::EndedInvitation)?;
        Ok((open.person.clone(), open.request.server_key.clone()))
    }

    /// Uses up a link, unless the key has come by the link of another person.
    fn accept_key(&self, code: &str, key: PublicKey) -> Result<(), ConsoleError> {
        let hash = sha256_hex(code.as_bytes());
        let mut invitations = self.lock_living();
        if let Some(other) =
            invitations.iter().find(|it| it.key == Some(key) && it.code_hash != hash)
        {
            return Err(ConsoleError::SharedBrowser(other.person.clone()));
        }
        let open = invitations.iter_mut().find(|it| it.code_hash == hash && it.key.is_none());
        open.ok_or(ConsoleError::EndedInvitation)?.key = Some(key);
        Ok(())
    }

    /// Returns the keys that have come by a link, and that the ledger lacks.
    pub(super) fn list_waiting(&self, entered: &[v1::PolicyKey]) -> Vec<v1::PolicyKey> {
        let mut waiting = Vec::new();
        for invitation in self.lock_living().iter() {
            let Some(key) = invitation.key.map(|key| key.to_string()) else { continue };
            if entered.iter().all(|other| other.key != key) {
                let roles = invitation.request.roles.iter().map(|role| role.as_str().to_owned());
                let person = invitation.person.clone();
                waiting.push(v1::PolicyKey {
                    key,
                    person,
                    roles: roles.collect(),
                    ..Default::default()
                });
            }
        }
        waiting
    }
}

pub(super) async fn offer_invitation(
    State(console): SharedConsole,
    Json(request): Json<InvitationRequest>,
) -> Result<Json<InvitationState>, ConsoleError> {
    let key = console.verify_token(&request.server_key).await?.api_key;
    let key = key.filter(|key| key.domain == console.router.local_domain);
    // A token that a key has minted names that key too.
    let key = key.filter(|_| bailiwick_auth::is_server_key(&request.server_key));
    let person = key.as_ref().and_then(|key| key.name.as_str().strip_prefix(STAFF_KEY_PREFIX));
    let person = person.ok_or(ConsoleError::ForeignInvitation)?;
    Ok(Json(console.invitations.offer_link(person, request, &console.config.origin)))
}

/// Reading the page does not use the link up, since mail programs open links to check them.
pub(super) async fn show_invitation(
    State(console): SharedConsole,
    Path(code): Path<String>,
) -> PageResult {
    let (person, token) = console.invitations.find_open(&code)?;
    let login = console.create_session(token.clone(), None).await?.login;
    let status: v1::LawStatus = StaffCaller { console, login, token }.fetch("status").await?;
    Ok(Html(render_invitation(&person, &status)))
}

pub(super) async fn accept_invitation(
    State(console): SharedConsole,
    headers: HeaderMap,
    Path(code): Path<String>,
    Json(key): Json<PublicKey>,
) -> Result<impl IntoResponse, ConsoleError> {
    let (person, token) = console.invitations.find_open(&code)?;
    let mut session = console.create_session(token.clone(), None).await?;
    session.browser_key = Some(key);
    let caller = StaffCaller { console: Arc::clone(&console), login: session.login.clone(), token };
    let status: v1::LawStatus = caller.fetch("status").await?;
    match status.keys.into_iter().find(|entered| entered.key == key.to_string()) {
        Some(entered) if entered.person != person => {
            return Err(ConsoleError::SharedBrowser(entered.person));
        }
        Some(entered) if entered.revoked => return Err(ConsoleError::RevokedKey),
        _ => console.invitations.accept_key(&code, key)?,
    }
    let enrollment = console.enroll_browser(caller.token, key).map(|cookie| (SET_COOKIE, cookie));
    Ok((AppendHeaders(enrollment), console.enter_console(Arc::new(session), &headers, "")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn repeat_request(store: &InvitationStore, person: &str, server_key: &str) -> InvitationState {
        let request =
            InvitationRequest { server_key: server_key.into(), roles: vec![StaffRole::Author] };
        store.offer_link(person, request, "")
    }

    fn invite_person(store: &InvitationStore, person: &str, server_key: &str) -> String {
        let InvitationState::Created(link) = repeat_request(store, person, server_key) else {
            panic!("no link")
        };
        link.rsplit('/').next().unwrap().to_owned()
    }

    fn make_key(letter: char) -> PublicKey {
        format!("{}A=", letter.to_string().repeat(42)).parse().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_works_once_for_a_day_and_one_browser_is_one_person() {
        let store = InvitationStore::default();
        let first = invite_person(&store, "ada", "one");
        let ada = invite_person(&store, "ada", "two");
        let ben = invite_person(&store, "ben", "three");
        assert!(matches!(store.find_open(&first), Err(ConsoleError::EndedInvitation)));
        assert!(matches!(repeat_request(&store, "ada", "two"), InvitationState::Open));

        store.accept_key(&ada, make_key('a')).unwrap();
        assert!(
            matches!(repeat_request(&store, "ada", "two"), InvitationState::Accepted(key) if key == make_key('a'))
        );
        assert!(matches!(
            store.accept_key(&ada, make_key('b')),
            Err(ConsoleError::EndedInvitation)
        ));
        assert!(matches!(
            store.accept_key(&ben, make_key('a')),
            Err(ConsoleError::SharedBrowser(_))
        ));
        let waiting = store.list_waiting(&[]);
        assert_eq!((waiting.len(), waiting[0].person.as_str()), (1, "ada"));
        assert!(store.list_waiting(&waiting).is_empty());

        assert!(store.find_open(&ben).is_ok(), "a refusal does not use the link up");
        tokio::time::advance(INVITATION_LIFETIME).await;
        assert!(matches!(
            store.accept_key(&ben, make_key('b')),
            Err(ConsoleError::EndedInvitation)
        ));
    }
}
