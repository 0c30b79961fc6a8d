//! Gives a visitor's slice another key: after an upgrade, after its user's move, and after its domain has closed.
//!
//! The slice is copied and then deleted. Each step can be repeated.
//!
//! Release 0.5 stored a slice under the resident's key, or under its own if that was taken. Without the id, no scan can
//! tell the two apart. So a slice changes over when any caller's id first leads to it.

use std::future::ready;

use bailiwick_auth::VerifiedToken;
use bailiwick_base::injected_bug;
use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::limits;
use bailiwick_node_users::read::{
    EventReader, RecordReader, hash_head, read_complaints, read_counted_items, read_last_home,
    read_moving_profile,
};
use bailiwick_node_users::{
    CountingPolicy, DataDisposition, DataOrigin, DataSource, DeclaredInterests, EventKind,
    StoredRequestFacts, UserClaim, UserEvent, UserPrivacyState, UserRecord,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{ChangeOrigin, DropSlice, MovingProfile, ResidentHome, UserRole};

use super::access::LocalUser;
use crate::service::UserAccess;

/// One attempt to copy a slice.
struct SliceCopy<'a> {
    users: &'a UserAccess,
    from: &'a LocalUser,
    to: LocalUser,
    /// The hash of the slice's record before anything was read.
    seen_record: [u8; 32],
    record: UserRecord,
    receiver: UserPrivacyState,
}

fn ask_again(_: Failure) -> Failure {
    Failure::unavailable("this user's rows are changing over after an upgrade; try again")
}

impl UserAccess {
    /// Takes what a visitor has written before log version 15 out of a resident's rows. `home` is that of the resident, if
    /// the resident asks.
    pub(in crate::service) async fn separate_owners(
        &self,
        resident: &LocalUser,
        home: Option<&Jurisdiction>,
    ) -> Result<(), Failure> {
        if !resident.has_owner() || injected_bug!(ShareRows) {
            return Ok(());
        }
        let is_plain = self.inspect_known(resident, |known| {
            match known.facts().filter(|_| known.has_records()) {
                Some(facts) => Some(&facts.home) == home || self.find_writer(facts).is_none(),
                None => home.is_some() || known.to_reset_notice().is_none(),
            }
        });
        // Rows that can't be read can still be erased.
        if is_plain.unwrap_or(true) {
            return Ok(());
        }
        Box::pin(self.separate_confirmed(resident, home)).await.map_err(ask_again)
    }

    /// Returns the domain whose visitor has stated these facts.
    fn find_writer(&self, facts: &StoredRequestFacts) -> Option<DomainId> {
        let here = self.context.domain();
        let home = Some(self.find_owner(&facts.home)).filter(|home| home != here)?;
        (self.find_owner(&facts.location) == *here).then_some(home)
    }

    async fn separate_confirmed(
        &self,
        resident: &LocalUser,
        home: Option<&Jurisdiction>,
    ) -> Result<(), Failure> {
        let LocalUser { key, shard } = resident;
        if !self.read_known(resident)?.has_records() {
            // The erasure of a slice has left its tombstone here.
            let last_home = read_last_home(shard.group.reader(), key)?;
            return match last_home.filter(|it| it != self.context.domain()) {
                Some(domain) => {
                    let slice = self.locate_slice(resident, &domain).await?;
                    self.pass_on_forgetting(resident, &slice).await
                }
                None => Ok(()),
            };
        }
        shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let account = self.read_stored_links(resident).await?.account;
        let seen_record = hash_head(shard.group.reader(), key)?;
        let record = self.read_record(resident)?;
        let Some(writer) = record.known.facts().and_then(|facts| self.find_writer(facts)) else {
            return Ok(());
        };
        let has_own_link = account.is_some_and(|it| it != self.derive_account_abroad(resident));
        let complaints = shard.group.read(|rows| read_complaints(rows, &shard.cipher, key)).await?;
        // Only a home stores these.
        let is_mixed = record.known.has_chosen()
            || record.known.has_left()
            || record.known.role() == UserRole::Account
            || record.interests != DeclaredInterests::default()
            || !record.slices.is_empty()
            || record.new_home.is_some()
            || has_own_link
            || !self.context.open_local(&complaints)?.is_empty();
        match (is_mixed, home) {
            (false, _) => {
                let slice = self.locate_slice(resident, &writer).await?;
                self.copy_and_drop(resident, &slice, seen_record, None).await
            }
            (true, Some(home)) => {
                let drops_link = account.is_some() && !has_own_link;
                let change = ResidentHome { home: home.to_string(), drops_link };
                let builder = shard.builder.with_origin(ChangeOrigin::Link);
                let now = self.context.now();
                let build = || builder.correct_home(shard.group.reader(), key, change.clone(), now);
                self.commit_sealed(shard, &build).await
            }
            (true, None) => Ok(()),
        }
    }

    /// Gives a resident the slices from the time when their home was in a domain that has closed since.
    pub(super) async fn adopt_closed_slices(
        &self,
        token: &VerifiedToken,
        user: &LocalUser,
    ) -> Result<(), Failure> {
        let ledger = self.context.policy.read_ledger();
        for domain in ledger.list_closed_domains() {
            let slice = self.locate_key(self.shards.secret.slice_key(&user.key, domain)).await?;
            let known = self.read_known(&slice)?;
            if known.has_records() && known.facts().is_some_and(|facts| facts.home == token.home) {
                self.transfer_slice(&slice, user, &token.home).await?;
            }
        }
        Ok(())
    }

    /// Moves a slice to the rows of its user's new home: another slice, or the resident's.
    pub(in crate::service) async fn transfer_slice(
        &self,
        from: &LocalUser,
        to: &LocalUser,
        home: &Jurisdiction,
    ) -> Result<(), Failure> {
        if from.key == to.key || !from.has_owner() {
            return Ok(());
        }
        from.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let seen_record = hash_head(from.shard.group.reader(), &from.key)?;
        Box::pin(self.copy_and_drop(from, to, seen_record, Some(home))).await
    }

    async fn pass_on_forgetting(&self, from: &LocalUser, to: &LocalUser) -> Result<(), Failure> {
        let known = self.read_known(to)?;
        let merged = known.merge(UserClaim::OtherHome(&self.read_known(from)?))?;
        if let Some(until) = known.plan_change(&merged).reset_until {
            self.delete_history(to, Some(until), None).await?;
        }
        Ok(())
    }

    async fn copy_and_drop(
        &self,
        from: &LocalUser,
        to: &LocalUser,
        seen_record: Option<[u8; 32]>,
        home: Option<&Jurisdiction>,
    ) -> Result<(), Failure> {
        let Some(seen_record) = seen_record else { return Ok(()) };
        to.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        self.pass_on_forgetting(from, to).await?;
        let copy = SliceCopy {
            users: self,
            from,
            to: to.with_origin(ChangeOrigin::Transfer),
            seen_record,
            record: self.read_record(from)?,
            receiver: self.read_known(to)?,
        };
        let profile = copy.read_profile().await?;
        copy.store_events().await?;
        self.copy_blocks(&copy.record.blocked_items, to).await?;
        copy.store_profile(profile).await?;
        if let Some(facts) = copy.record.known.facts() {
            let home = home.unwrap_or(&facts.home).clone();
            let facts = StoredRequestFacts { home, ..facts.clone() };
            self.store_facts(&to.with_origin(ChangeOrigin::Link), &facts, self.context.now())
                .await?;
        }
        if copy.record.known.role() == UserRole::Guest {
            self.mark_guest_slice(to).await?;
        }
        let change =
            DropSlice { row_key: from.key.as_bytes().into(), seen_record: seen_record.into() };
        self.commit_plain(&from.shard, Change::DropSlice(change)).await.map(drop)
    }
}

impl SliceCopy<'_> {
    /// INVARIANT: this follows each read. Another node may have finished the copy, and a resident may have the key by now.
    async fn check_unchanged(&self) -> Result<(), Failure> {
        let LocalUser { key, shard } = self.from;
        shard.group.read_barrier(self.users.context.time_limits.write_timeout).await?;
        if hash_head(shard.group.reader(), key)? == Some(self.seen_record) {
            return Ok(());
        }
        Err(Failure::unavailable("a visitor's slice has changed while it was copied; try again"))
    }

    fn is_wanted(&self, at: UnixMillis) -> bool {
        self.receiver.check_access(DataOrigin { at, source: DataSource::Transfer }).disposition
            != DataDisposition::Forgotten
    }

    async fn read_profile(&self) -> Result<MovingProfile, Failure> {
        let LocalUser { key, shard } = self.from;
        let context = &self.users.context;
        let profile =
            shard.group.read(|rows| read_moving_profile(rows, &shard.cipher, key)).await?;
        let counted = shard.group.read(|rows| read_counted_items(rows, &shard.cipher, key)).await?;
        let counted_items = context.open_local(&counted)?.clone();
        Ok(MovingProfile { counted_items, ..context.open_local(&profile)?.clone() })
    }

    async fn store_events(&self) -> Result<(), Failure> {
        let context = &self.users.context;
        let LocalUser { key, shard } = &self.to;
        let mut next = Some(Vec::new());
        while let Some(after) = next {
            let read_page = |rows: RecordReader| {
                let events = EventReader::open(&rows, &self.from.shard.cipher, &self.from.key);
                ready(events.and_then(|events| events.read_by_row(&after)).map_err(Failure::from))
            };
            let page = self.from.shard.group.scan(read_page).await?;
            self.check_unchanged().await?;
            let page = context.open_local(&page)?;
            let events: Vec<_> =
                page.events.iter().filter(|it| self.is_copied(it)).cloned().collect();
            for part in events.chunks(limits::EVENTS_MAX) {
                // The profile brings the counts.
                let build = || {
                    let counting = CountingPolicy::Uncounted;
                    let reader = shard.group.reader();
                    shard.builder.record_linked_events(
                        reader,
                        key,
                        part,
                        None,
                        counting,
                        context.now(),
                    )
                };
                self.users.commit_sealed(shard, &build).await?;
            }
            next = page.next.clone();
        }
        Ok(())
    }

    /// Pages have no order in time, so blocks go by the record. A dislike that still holds is a rating as well.
    fn is_copied(&self, event: &UserEvent) -> bool {
        let is_rating = event.kind == EventKind::Dislike
            && self.record.blocked_items.iter().any(|block| block.item == event.item);
        self.is_wanted(event.at) && (is_rating || event.is_undone() || !event.kind.is_instruction())
    }

    async fn store_profile(&self, mut profile: MovingProfile) -> Result<(), Failure> {
        let LocalUser { key, shard } = &self.to;
        let mut is_empty = true;
        for part in profile.parts_mut() {
            part.retain(|entry| self.is_wanted(UnixMillis(entry.at_ms)));
            is_empty &= part.is_empty();
        }
        if is_empty {
            return Ok(());
        }
        let when = self.users.context.now().into();
        let build = || shard.builder.add_profile(shard.group.reader(), key, profile.clone(), when);
        self.users.commit_sealed(shard, &build).await
    }
}
