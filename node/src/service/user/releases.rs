//! The release of a user for a move. It names a person of the new home, whose API keys may then fetch and erase the rows here.
//!
//! The Texan `77` moves to India, where `77` is another customer and he is `9001`. Two notes then join his rows with the
//! person `9001` of `in`, one for each direction. They hold only keyed hashes, and outlast the rows, so the Indian `77`
//! never opens what he has left behind.

use bailiwick_auth::VerifiedToken;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, Issuer, Subject, UnixMillis};
use bailiwick_node_users::crypto::UserKey;
use bailiwick_node_users::read::{has_records, read_forwarding, read_move_notes};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{
    ForwardingAddress, ForwardingChange, Sealed, SliceNote, SlicesRecord,
};

use super::access::LocalUser;
use crate::service::UserAccess;
use crate::service::outbox::parse_user_key;

/// The names of the two notes. One leads from the rows here to the person abroad, and the other back.
const NEW_ID_NOTE: &[u8] = b"a new id";
const FORMER_ID_NOTE: &[u8] = b"a former id";

/// A person of another domain.
#[derive(Clone, Copy)]
pub(in crate::service) struct ForeignPerson<'a> {
    pub(in crate::service) issuer: &'a Issuer,
    pub(in crate::service) subject: &'a Subject,
    pub(in crate::service) domain: &'a DomainId,
}

impl<'a> ForeignPerson<'a> {
    /// Returns the person who has the id of a token's user in `domain`.
    pub(in crate::service) fn from_token(token: &'a VerifiedToken, domain: &'a DomainId) -> Self {
        Self { issuer: &token.issuer, subject: token.user_subject(), domain }
    }

    /// Returns a hash that all domains compute alike. It is stored only in the person's sealed rows.
    pub(in crate::service) fn compute_hash(self) -> Vec<u8> {
        let parts = [self.issuer.as_str(), self.subject.as_str(), self.domain.as_str()];
        sha256_of(&parts.map(|part| sha256_of(part.as_bytes())).concat()).into()
    }
}

impl UserAccess {
    pub(in crate::service) fn derive_foreign_key(&self, person: ForeignPerson<'_>) -> UserKey {
        self.derive_person_key(person.issuer, person.subject, person.domain)
    }

    /// Returns whether a person abroad has the id under which a resident's rows stand here.
    fn has_same_id(&self, resident: &LocalUser, person: ForeignPerson<'_>) -> bool {
        self.derive_person_key(person.issuer, person.subject, self.context.domain()) == resident.key
    }

    /// A note stands where a forwarding address would, under a key that no user has.
    async fn read_id_note(&self, about: &UserKey, name: &[u8]) -> Result<Option<UserKey>, Failure> {
        let LocalUser { key, shard } =
            self.locate_key(self.shards.secret.stand_in_key(about, name)).await?;
        shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let note = shard.group.read(|rows| read_forwarding(rows, &key)).await?;
        note.map(|note| parse_user_key(&note.sealed_key)).transpose()
    }

    async fn store_id_note(
        &self,
        about: &UserKey,
        name: &[u8],
        other: Option<UserKey>,
    ) -> Result<(), Failure> {
        if self.read_id_note(about, name).await? == other {
            return Ok(());
        }
        let LocalUser { key, shard } =
            self.locate_key(self.shards.secret.stand_in_key(about, name)).await?;
        let address = other.map(|other| ForwardingAddress {
            sealed_key: other.as_bytes().into(),
            ..ForwardingAddress::default()
        });
        let change = ForwardingChange { row_keys: vec![key.as_bytes().into()], address };
        self.commit_plain(&shard, Change::Forwarding(change)).await.map(drop)
    }

    /// Returns whether a resident was last released under another id.
    pub(in crate::service) async fn has_new_id(
        &self,
        resident: &LocalUser,
    ) -> Result<bool, Failure> {
        Ok(self.read_id_note(&resident.key, NEW_ID_NOTE).await?.is_some())
    }

    /// Returns whether a resident has moved, or may move, to become this person.
    pub(in crate::service) async fn is_released_as(
        &self,
        resident: &LocalUser,
        person: ForeignPerson<'_>,
    ) -> Result<bool, Failure> {
        if self.read_new_home(resident)?.as_ref() != Some(person.domain) {
            return Ok(false);
        }
        Ok(match self.read_id_note(&resident.key, NEW_ID_NOTE).await? {
            Some(named) => named == self.derive_foreign_key(person),
            None => self.has_same_id(resident, person),
        })
    }

    /// Returns the resident with another id who was released as this person.
    pub(super) async fn find_released_under_new_id(
        &self,
        person: ForeignPerson<'_>,
    ) -> Result<Option<LocalUser>, Failure> {
        let named = self.read_id_note(&self.derive_foreign_key(person), FORMER_ID_NOTE).await?;
        let Some(named) = named else { return Ok(None) };
        let resident = self.locate_key(named).await?;
        resident.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        Ok(self.is_released_as(&resident, person).await?.then_some(resident))
    }

    /// Releases a user. The same release again keeps its time. `name` is the user's sealed id.
    pub(in crate::service) async fn release_as(
        &self,
        user: &LocalUser,
        person: ForeignPerson<'_>,
        name: Sealed,
    ) -> Result<(), Failure> {
        let namesake = self.locate_resident(person.issuer, person.subject).await?;
        namesake.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        for other in self.find_released_under_new_id(person).await?.iter().chain([&namesake]) {
            if other.key != user.key
                && has_records(other.shard.group.reader(), &other.key)?
                && self.is_released_as(other, person).await?
            {
                let message =
                    "another user's move has this id at the new home; name a free one in new_id";
                return Err(Failure {
                    field: Some("new_id".into()),
                    ..Failure::new(ErrorKind::Refused, message)
                });
            }
        }
        let is_repeat = self.is_released_as(user, person).await?
            && (self.read_move_notes(user).await?.released_ms.is_some()
                || self.read_known(user)?.has_left());
        let released_at = (!is_repeat).then(|| self.context.now());
        self.store_new_home(user, person, released_at, Some(name)).await
    }

    /// Notes who a user is at their new home.
    pub(in crate::service) async fn record_new_home(
        &self,
        user: &LocalUser,
        person: ForeignPerson<'_>,
    ) -> Result<(), Failure> {
        self.store_new_home(user, person, None, None).await
    }

    async fn store_new_home(
        &self,
        user: &LocalUser,
        person: ForeignPerson<'_>,
        released_at: Option<UnixMillis>,
        name: Option<Sealed>,
    ) -> Result<(), Failure> {
        let abroad = self.derive_foreign_key(person);
        let is_new_id = !self.has_same_id(user, person);
        self.store_id_note(&user.key, NEW_ID_NOTE, is_new_id.then_some(abroad)).await?;
        self.store_id_note(&abroad, FORMER_ID_NOTE, is_new_id.then_some(user.key)).await?;
        let note = SliceNote {
            domain: person.domain.to_string(),
            is_new_home: true,
            name,
            released_ms: released_at.map(|at| at.0),
            former_selves: Vec::new(),
        };
        self.store_move_note(user, note).await
    }

    pub(in crate::service) async fn read_move_notes(
        &self,
        user: &LocalUser,
    ) -> Result<SlicesRecord, Failure> {
        let LocalUser { key, shard } = user;
        shard.group.read(|rows| read_move_notes(rows, &shard.cipher, key)).await
    }

    pub(in crate::service) async fn store_move_note(
        &self,
        user: &LocalUser,
        note: SliceNote,
    ) -> Result<(), Failure> {
        let LocalUser { key, shard } = user;
        let build = || {
            shard.builder.record_move(shard.group.reader(), key, note.clone(), self.context.now())
        };
        self.commit_sealed(shard, &build).await
    }
}
