//! The messages to other domains besides erasures: refusals, resets, undos, blocks, and a user's new home.

use std::time::Duration;

use bailiwick_auth::VerifiedToken;
use bailiwick_core::ids::{DomainId, Jurisdiction, Subject, UnixMillis};
use bailiwick_net::{VerifiedPeer, rpc};
use bailiwick_node_users::read::{has_traces, read_erased_at, read_last_home, read_sealed_name};
use bailiwick_node_users::{
    ConsentPatch, DataDisposition, DataOrigin, DataSource, StoredRequestFacts, UserClaim,
    UserEvent, UserPrivacyState,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::home_notice::Content;
use bailiwick_proto::peer::{
    DelayedBlocks, HomeNotice, HomeNoticeAnswer, Instruction, NewId, PassedRefusals, Retractions,
};
use bailiwick_proto::store::outbox_record::Message;
use bailiwick_proto::store::{ChangeOrigin, OutboxOutcome, OutboxRecord, Sealed};
use prost::Message as _;
use tokio::time::timeout;

use super::names::hide_unreadable;
use super::{build_answer, parse_domain};
use crate::join::join_all;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;
use crate::service::user::releases::ForeignPerson;
use crate::service::{ErasureService, UserAccess, UserService};

const NOTICE_PURPOSE: &str = "notice";
/// The time for the work of the other domain, while a request waits.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_millis(400);
/// A refusal follows at most this many moves. Two homes may each believe that the user has gone to the other.
pub(in crate::service) const HOPS_MAX: u32 = 8;
/// This many events with the longest ids fit a row.
pub(in crate::service) const EVENTS_PER_NOTICE: usize = 64;

/// The user whom a notice is about, and the time of the request.
pub(in crate::service) struct NoticeSource<'a> {
    pub(in crate::service) user: &'a LocalUser,
    pub(in crate::service) name: Sealed,
    pub(in crate::service) requested_at: UnixMillis,
}

impl UserAccess {
    /// Queues the refusals of a user who has moved away for the new home. A move before log version 14 left no forwarding
    /// address, so its refusals go under the id of the account.
    pub(in crate::service) async fn pass_on_refusals(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        patch: &ConsentPatch,
    ) -> Result<(), Failure> {
        let refusals = patch.to_refusals();
        if refusals == PassedRefusals::default()
            || self.forward_refusals(user, &refusals, caller.stated_at).await?
            || !self.read_known(user).is_ok_and(|known| known.has_left())
        {
            return Ok(());
        }
        let token = caller.require_token()?;
        let account = self.find_account(user, self.read_links(user).await?.account).await?;
        let source = match &account {
            Some((account, _)) => self.find_stored_source(account, caller.stated_at).await?,
            None => Some(NoticeSource {
                user,
                name: self.seal_name(token)?,
                requested_at: caller.stated_at,
            }),
        };
        let Some(source) = source else { return Ok(()) };
        self.queue_refusals(&source, &token.home, refusals).await
    }

    /// Returns the source of a notice about a user whose id is stored: one with links or slices.
    pub(in crate::service) async fn find_stored_source<'a>(
        &self,
        user: &'a LocalUser,
        requested_at: UnixMillis,
    ) -> Result<Option<NoticeSource<'a>>, Failure> {
        let name =
            user.shard.group.read(|rows| read_sealed_name(rows, &user.shard.cipher, &user.key));
        Ok(name.await?.map(|name| NoticeSource { user, name, requested_at }))
    }

    /// Earlier releases noted no new home. The refusals then go to all domains that the user's pack reaches.
    async fn queue_refusals(
        &self,
        source: &NoticeSource<'_>,
        home: &Jurisdiction,
        refusals: PassedRefusals,
    ) -> Result<(), Failure> {
        let LocalUser { key, shard } = source.user;
        let new_home = self.read_new_home(source.user)?;
        // A guest ends with its account's move. Its id went nowhere, and may be another person's abroad.
        if new_home.is_none() && read_last_home(shard.group.reader(), key)?.is_some() {
            return Ok(());
        }
        // So may the id of a user who has moved under a new one.
        if self.has_new_id(source.user).await? {
            return Ok(());
        }
        let refusals = PassedRefusals {
            hops: refusals.hops + 1,
            is_to_new_home: new_home.is_some(),
            ..refusals
        };
        let domains =
            new_home.map_or_else(|| self.list_reached_domains(home), |domain| vec![domain]);
        self.queue_notice(source, &domains, Content::Refusals(refusals)).await
    }

    /// Returns the other domains to which the pack of a home lets data go.
    pub(in crate::service) fn list_reached_domains(&self, home: &Jurisdiction) -> Vec<DomainId> {
        let law = self.context.resolve_policy(home, home);
        let others = self.remote_domains.list_other_domains(self.context.domain());
        others.into_iter().filter(|domain| law.home.reach.contains(domain)).collect()
    }

    /// Queues undos and unblocks for the domains that have rows of the user, as far as the user's pack reaches.
    pub(in crate::service) async fn pass_on_retractions(
        &self,
        source: &NoticeSource<'_>,
        events: &[UserEvent],
    ) -> Result<(), Failure> {
        let mut domains = self.list_holders(source.user)?;
        if domains.is_empty() {
            return Ok(());
        }
        let reached = self.list_reach_of_name(&source.name)?;
        domains.retain(|domain| reached.contains(domain));
        let notices: Vec<_> = events
            .chunks(EVENTS_PER_NOTICE)
            .map(|part| {
                let events = part.iter().map(|event| event.to_record().encode_to_vec()).collect();
                self.queue_notice(source, &domains, Content::Retractions(Retractions { events }))
            })
            .collect();
        join_all(notices).await.into_iter().collect()
    }

    fn list_reach_of_name(&self, name: &Sealed) -> Result<Vec<DomainId>, Failure> {
        // Without a lease, every reach seems empty. One may begin or end while the law is read.
        self.context.require_policy_lease()?;
        let reached = self.list_reached_domains(&self.open_name(name)?.home);
        self.context.require_policy_lease().map(|()| reached)
    }

    /// Stores a visitor's instructions for a home that has not answered.
    pub(in crate::service) async fn queue_blocks(
        &self,
        source: &NoticeSource<'_>,
        home: &DomainId,
        instructions: &[Instruction],
    ) -> Result<(), Failure> {
        for part in instructions.chunks(EVENTS_PER_NOTICE) {
            let content = Content::Blocks(DelayedBlocks { instructions: part.into() });
            self.store_notice(source, std::slice::from_ref(home), content).await?;
        }
        Ok(())
    }

    /// Tells the domains with a slice that it belongs to the token's home now. Otherwise that home's keys could not erase it.
    pub(in crate::service) async fn announce_new_home(
        &self,
        user: &LocalUser,
        from: &VerifiedPeer,
        token: &str,
    ) -> Result<(), Failure> {
        let token = self.context.verify_token(token, self.context.now())?;
        let mut domains = self.list_slices(user)?;
        domains.retain(|domain| domain != from.domain());
        let Some(name) = self.seal_name_of(&token, user)? else { return Ok(()) };
        let home = token.home.to_string();
        let content = if self.open_name(&name)?.subject == *token.user_subject() {
            Content::NewHome(home)
        } else {
            Content::NewId(NewId { home, id: token.user_subject().as_str().to_owned() })
        };
        let source = NoticeSource { user, name, requested_at: self.context.now() };
        self.queue_notice(&source, &domains, content).await
    }

    /// Returns the row of a notice for each domain. A group with an outbox has stored them.
    pub(super) async fn store_notice(
        &self,
        source: &NoticeSource<'_>,
        domains: &[DomainId],
        content: Content,
    ) -> Result<Vec<OutboxRecord>, Failure> {
        let LocalUser { key, shard } = source.user;
        let has_items = matches!(content, Content::Retractions(_) | Content::Blocks(_));
        let notice = HomeNotice {
            token: String::new(),
            asked_ms: source.requested_at.0,
            content: Some(content),
        };
        let notice = self.seal_for_domain(NOTICE_PURPOSE, &notice)?;
        let mut rows: Vec<_> = domains
            .iter()
            .map(|domain| OutboxRecord {
                row_key: key.as_bytes().into(),
                domain: Some(domain.to_string()),
                name: Some(source.name.clone()),
                has_items,
                message: Some(Message::Notice(notice.clone())),
                ..OutboxRecord::default()
            })
            .collect();
        if shard.has_outbox() && !rows.is_empty() {
            let log_index = self.queue_rows(shard, rows.clone()).await?;
            for row in &mut rows {
                row.log_index = log_index;
            }
        }
        Ok(rows)
    }

    /// Stores a notice, and makes the first attempt. A group without an outbox has only that one.
    pub(super) async fn queue_notice(
        &self,
        source: &NoticeSource<'_>,
        domains: &[DomainId],
        content: Content,
    ) -> Result<(), Failure> {
        let rows = self.store_notice(source, domains, content).await?;
        // A router gives a change of consent no time for a way abroad. The outbox sends what is late.
        let within = self.context.time_limits.events_timeout;
        let attempts =
            rows.iter().map(|row| timeout(within, self.deliver_notice(row, FIRST_CALL_TIMEOUT)));
        let attempts = rows.iter().zip(join_all(attempts).await);
        let delivered = attempts.filter(|(_, attempt)| matches!(attempt, Ok(Ok(()))));
        let answers = delivered.map(|(row, _)| build_answer(row, OutboxOutcome::Done)).collect();
        self.record_answers(&source.user.shard, answers).await
    }

    pub(super) async fn deliver_notice(
        &self,
        row: &OutboxRecord,
        within: Duration,
    ) -> Result<(), Failure> {
        let Some(Message::Notice(notice)) = &row.message else {
            return Err(Failure::broken("this row is no notice"));
        };
        let notice: HomeNotice = self.open_for_domain(NOTICE_PURPOSE, notice)?;
        let domain = parse_domain(row)?;
        match (&notice.content, &row.name) {
            (Some(Content::Refusals(PassedRefusals { address: Some(_), .. })), _) => {
                let client = self.remote_domains.with_timeout(within);
                return client.call_domain::<rpc::HomeNotice>(&domain, &notice).await.map(drop);
            }
            // The transfer has ended while the row waited.
            (Some(Content::Retractions(_)), Some(name))
                if !self.list_reach_of_name(name)?.contains(&domain) =>
            {
                return Ok(());
            }
            _ => {}
        }
        let to_request = |token| HomeNotice { token, ..notice.clone() };
        self.call_for_user::<rpc::HomeNotice>(row, within, to_request).await.map(drop)
    }

    /// Stores refusals from any home. They neither delete nor permit anything, and the answer is the same for all ids.
    async fn receive_refusals(
        &self,
        token: &VerifiedToken,
        refusals: PassedRefusals,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let user = self.locate_resident(&token.issuer, token.user_subject()).await?;
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let is_from_here = has_traces(user.shard.group.reader(), &user.key)?
            && self.find_visitor_home(&user).is_none();
        if !is_from_here && !refusals.is_to_new_home {
            return Ok(());
        }
        let known = self.store_refusals(&user, &refusals, requested_at).await?;
        if known.has_left() && refusals.is_to_new_home && refusals.hops < HOPS_MAX {
            let source = NoticeSource { user: &user, name: self.seal_name(token)?, requested_at };
            self.queue_refusals(&source, &token.home, refusals).await?;
        }
        self.share_choices(&user).await
    }

    pub(super) async fn store_refusals(
        &self,
        user: &LocalUser,
        refusals: &PassedRefusals,
        requested_at: UnixMillis,
    ) -> Result<UserPrivacyState, Failure> {
        let known_user = UserPrivacyState::from_refusals(refusals, requested_at)?;
        self.merge_choices(user, UserClaim::OtherHome(&known_user), self.context.now()).await
    }

    /// Forgets what a user did up to a time, for another home, and passes that on.
    pub(in crate::service) async fn receive_reset(
        &self,
        token: &VerifiedToken,
        user: &LocalUser,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let source = DataSource::Transfer;
        if self.read_known(user)?.check_access(DataOrigin { at: requested_at, source }).disposition
            == DataDisposition::Forgotten
            || !has_traces(user.shard.group.reader(), &user.key)?
        {
            return Ok(());
        }
        self.delete_history(user, Some(requested_at), self.seal_name_of(token, user)?).await?;
        self.share_choices(user).await
    }
}

impl UserService {
    pub(in crate::service) async fn receive_notice(
        &self,
        from: &VerifiedPeer,
        notice: HomeNotice,
    ) -> Result<HomeNoticeAnswer, Failure> {
        let users = &self.users;
        let requested_at = UnixMillis(notice.asked_ms).min(self.context.now());
        match notice.content {
            Some(Content::LateEvents(late)) => {
                return self.events.receive_late_events(from, late).await;
            }
            Some(Content::Refusals(refusals)) if refusals.address.is_some() => {
                users.receive_forwarded(&refusals, requested_at).await?;
            }
            Some(Content::Blocks(blocks)) => {
                self.events.receive_delayed_blocks(&notice.token, blocks, requested_at).await?;
            }
            Some(content) => {
                let caller = users.verify_home_peer(from, &notice.token, Some(requested_at))?;
                self.receive_from_home(&VerifiedCaller { requested_at, ..caller }, content).await?;
            }
            None => return Err(Failure::invalid("this release does not know the notice")),
        }
        Ok(HomeNoticeAnswer::default())
    }

    /// Applies a notice from the home that the caller's token names.
    async fn receive_from_home(
        &self,
        caller: &VerifiedCaller,
        content: Content,
    ) -> Result<(), Failure> {
        let users = &self.users;
        let token = caller.require_token()?;
        if let Content::Refusals(refusals) = content {
            return users.receive_refusals(token, refusals, caller.requested_at).await;
        }
        let rows = users.locate_foreign_rows(token).await?;
        for user in rows.iter() {
            match &content {
                Content::Reset(_) => users.receive_reset(token, user, caller.requested_at).await?,
                Content::Retractions(retractions) => {
                    self.events.receive_retractions(caller, user, retractions).await?;
                }
                Content::Merged(_) => users.mark_guest_slice(user).await?,
                Content::Child(child) => users.receive_child_age(user, child).await?,
                Content::NewHome(home) => {
                    let home = home.parse().map_err(hide_unreadable)?;
                    let id = token.user_subject();
                    self.erasures
                        .receive_new_home(token, user, home, id, caller.requested_at)
                        .await?;
                }
                Content::NewId(NewId { home, id }) => {
                    let home = home.parse().map_err(hide_unreadable)?;
                    let id = id.parse().map_err(hide_unreadable)?;
                    self.erasures
                        .receive_new_home(token, user, home, &id, caller.requested_at)
                        .await?;
                }
                Content::Refusals(_) | Content::Blocks(_) | Content::LateEvents(_) => {}
            }
        }
        Ok(())
    }
}

impl ErasureService {
    /// Gives a slice, or rows that were left behind, to the user's new home.
    async fn receive_new_home(
        &self,
        token: &VerifiedToken,
        user: &LocalUser,
        home: Jurisdiction,
        new_id: &Subject,
        moved_at: UnixMillis,
    ) -> Result<(), Failure> {
        let users = &self.users;
        let Some(domain) = users.remote_home(&home) else { return Ok(()) };
        let known = users.read_known(user)?;
        let is_visitor = users.find_visitor_home(user).is_some() && !known.has_left();
        if !known.has_records() || !is_visitor && !known.has_left() {
            return Ok(());
        }
        let resident = users.locate_resident(&token.issuer, token.user_subject()).await?;
        let namesake = users.locate_resident(&token.issuer, new_id).await?;
        let slice = users.locate_slice(&namesake, &domain).await?;
        if is_visitor && user.has_owner() && user.key != resident.key {
            return users.transfer_slice(user, &slice, &home).await;
        }
        // The new home's erasure may have overtaken this notice, and found only a slice of its own.
        slice.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let erased_at = read_erased_at(slice.shard.group.reader(), &slice.key)?;
        if let Some(erased_at) = erased_at.filter(|at| *at >= moved_at) {
            return self.erase_unreported(&domain, user, erased_at).await.map(drop);
        }
        let user = user.with_origin(ChangeOrigin::Link);
        match known.facts() {
            Some(facts) if is_visitor => {
                let moved = StoredRequestFacts { home, stated_at: moved_at, ..facts.clone() };
                users.store_facts(&user, &moved, self.context.now()).await
            }
            _ => {
                let person =
                    ForeignPerson { issuer: &token.issuer, subject: new_id, domain: &domain };
                users.record_new_home(&user, person).await
            }
        }
    }
}
