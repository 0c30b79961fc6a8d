//! A replica of a users group on a real store, without Raft around it.

use std::sync::Arc;

use bailiwick_core::ids::{GroupId, UnixMillis};
use bailiwick_core::pinned::{LocalDomain, Pinned};
use bailiwick_raft::store::StoreError;
use bailiwick_raft::store::machine::KeyValue;
use bailiwick_testkit::replica::BareReplica;
use bailiwick_testseed::SeededBytes;
use bytes::Bytes;

use super::{
    CommandBuilder, CommandOutcome, CommandRefusal, CountingPolicy, ItemPopularity, RecordCipher,
    UserEvent, UserRecord, UsersMachine, read,
};
use crate::crypto::{DomainSecret, KekRing, SecretKey, UserKey};
use crate::read::RecordReader;

/// The time at which the tests take place: the start of day 20,000.
pub(crate) const NOW: UnixMillis = UnixMillis(20_000 * 86_400_000);

/// Creates a cipher of `group` from epochs, each given as its number and the byte that fills its key.
pub(crate) fn cipher_with_epochs(group: &str, epochs: &[(u32, u8)]) -> Arc<RecordCipher> {
    let keys = epochs.iter().map(|(epoch, byte)| (*epoch, SecretKey::new([*byte; 32]))).collect();
    let ring = KekRing::new(&keys, Box::new(SeededBytes::next_stream())).unwrap();
    Arc::new(
        RecordCipher::new(group.parse::<GroupId>().unwrap(), Arc::new(ring), &test_secret())
            .unwrap(),
    )
}

/// Creates a cipher of `group` with the epoch that all tests share.
pub(crate) fn test_cipher(group: &str) -> Arc<RecordCipher> {
    cipher_with_epochs(group, &[(1, 1)])
}

/// Creates a builder whose data keys and nonces follow from the seed.
pub(crate) fn test_builder(cipher: Arc<RecordCipher>) -> CommandBuilder {
    CommandBuilder::with_entropy(cipher, Box::new(SeededBytes::next_stream()))
}

/// Returns the secret of the tests' domain.
pub(crate) fn test_secret() -> DomainSecret {
    DomainSecret::new(&SecretKey::new([2; 32]))
}

/// Returns the key of a user in the tests' domain.
pub(crate) fn test_user_key(subject: &str) -> UserKey {
    let home = &"eu".parse().unwrap();
    let issuer = &"https://id".parse().unwrap();
    test_secret().user_key(
        crate::crypto::PersonId { issuer, subject: &subject.parse().unwrap(), home },
        home,
    )
}

/// Returns an event at [`NOW`].
pub(crate) fn test_event(id: &str, item: &str, kind: &str) -> UserEvent {
    UserEvent {
        id: id.parse().unwrap(),
        item: item.parse().unwrap(),
        kind: kind.parse().unwrap(),
        value: (kind == "rate").then_some(5.0),
        progress: None,
        at: NOW,
        log_id: None,
        position: None,
        order: None,
        undo: None,
        sale: None,
        item_kind: None,
        is_sensitive: false,
        is_by_order: false,
        order_line: None,
        reason: None,
    }
}

/// Returns the bytes of a command, as its home domain reads them.
pub(crate) fn unpin_bytes(command: Pinned<Bytes>) -> Bytes {
    let home = LocalDomain::from_certificate(command.home().clone());
    command.into_local(&home).unwrap()
}

pub(crate) struct UsersReplica {
    pub(crate) cipher: Arc<RecordCipher>,
    pub(crate) builder: CommandBuilder,
    pub(crate) popularity: Arc<ItemPopularity>,
    machine: UsersMachine,
    pub(crate) group: BareReplica,
}

impl UsersReplica {
    pub(crate) fn new() -> Self {
        Self::with_cipher(test_cipher("users-eu-0"))
    }

    pub(crate) fn with_cipher(cipher: Arc<RecordCipher>) -> Self {
        let popularity = Arc::new(ItemPopularity::default());
        Self {
            builder: test_builder(cipher.clone()),
            machine: UsersMachine::new(cipher.clone(), popularity.clone()),
            group: BareReplica::new(cipher.group()),
            cipher,
            popularity,
        }
    }

    /// Applies later commands as a restore to this time does.
    pub(crate) fn restore_until(&mut self, until: UnixMillis) {
        let machine = UsersMachine::new(self.cipher.clone(), self.popularity.clone());
        self.machine = machine.with_part(super::AppliedPart::WishesAfter(until));
    }

    pub(crate) fn reader(&self) -> RecordReader {
        self.group.reader().into()
    }

    /// Applies the command as the next entry of the log. Returns the encoded outcome.
    pub(crate) fn apply_raw(&mut self, command: &[u8]) -> Vec<u8> {
        self.try_apply(command).unwrap()
    }

    /// The same, for a command that may stop the replica.
    pub(crate) fn try_apply(&mut self, command: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.group.apply(&self.machine, command)
    }

    pub(crate) fn apply(
        &mut self,
        command: Pinned<Bytes>,
    ) -> Result<CommandOutcome, CommandRefusal> {
        CommandOutcome::decode(&self.apply_raw(&unpin_bytes(command)))
    }

    /// Records events of a user at [`NOW`].
    pub(crate) fn record_events(&mut self, subject: &str, events: &[UserEvent]) -> CommandOutcome {
        let reader = self.reader();
        let command = self
            .builder
            .record_linked_events(
                &reader,
                &test_user_key(subject),
                events,
                None,
                CountingPolicy::Counted,
                NOW,
            )
            .unwrap();
        self.apply(command).unwrap()
    }

    pub(crate) fn read_user(&self, subject: &str) -> Option<UserRecord> {
        let found = read::read_user(&self.reader(), &self.cipher, &test_user_key(subject)).unwrap();
        let local = LocalDomain::from_certificate(self.cipher.home().clone());
        Some(found.into_local(&local).unwrap()).filter(|record| record.known.has_records)
    }

    /// Returns a user's events in the order of time.
    pub(crate) fn read_events(&self, subject: &str) -> Vec<UserEvent> {
        let found = read::EventReader::open(&self.reader(), &self.cipher, &test_user_key(subject))
            .and_then(|events| events.read_by_time(None, usize::MAX));
        let home = LocalDomain::from_certificate(self.cipher.home().clone());
        found.unwrap().into_local(&home).unwrap().events
    }

    pub(crate) fn all_records(&self) -> Vec<KeyValue> {
        self.reader().scan_prefix(&[], None, usize::MAX).unwrap()
    }
}
