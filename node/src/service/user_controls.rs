//! The user's own controls: consent, interests, export, a fresh start and erasure.

use std::sync::Arc;

use bailiwick_auth::TokenScope;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::Consent;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::{
    CommandTime, ConsentPatch, DataDisposition, DataOrigin, DeclaredInterests, PurposeSwitches,
    UserPrivacyState,
};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::peer::{PassedRefusals, SliceNoticeAnswer};
use bailiwick_proto::store::{ChangeOrigin, UserRole};
use bailiwick_proto::v1::person_server::Person;
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;
use tonic::{Request, Response};

use super::caller::VerifiedCaller;
use super::grpc::RpcResult;
use super::user::access::LocalUser;
use super::{
    CatalogService, DecisionFinder, ErasureService, EventService, RevisionTracker, ScanQueue,
    ServiceContext, UserAccess,
};
use crate::service::grpc_service::grpc_service;

/// Serves the user's own controls.
pub struct UserService {
    pub(crate) context: Arc<ServiceContext>,
    pub(crate) users: Arc<UserAccess>,
    pub(crate) revisions: Arc<RevisionTracker>,
    pub(crate) erasures: Arc<ErasureService>,
    pub(crate) events: Arc<EventService>,
    pub(crate) items: Arc<CatalogService>,
    pub(crate) control: Arc<ControlState>,
    pub(crate) decisions: DecisionFinder,
    pub(crate) event_scans: ScanQueue,
    /// The start of links to *My data* while the domain has no public URL.
    pub(crate) local_edge_url: Option<String>,
}

grpc_service!(
    /// Answers `/v1/me` and `/v1/erasures`.
    impl Person for UserService {
        async fn get_consent(
            &self,
            request: Request<v1::GetConsentRequest>,
        ) -> RpcResult<v1::Consent> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.read_consent(&caller, request).await?))
        }

        async fn put_consent(
            &self,
            request: Request<v1::PutConsentRequest>,
        ) -> RpcResult<v1::Consent> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.change_consent(&caller, &request).await?))
        }

        async fn get_interests(
            &self,
            request: Request<v1::GetInterestsRequest>,
        ) -> RpcResult<v1::Interests> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.read_interests(&caller, request).await?))
        }

        async fn put_interests(
            &self,
            request: Request<v1::PutInterestsRequest>,
        ) -> RpcResult<v1::Interests> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.change_interests(&caller, &request).await?))
        }

        async fn export(
            &self,
            request: Request<v1::ExportRequest>,
        ) -> RpcResult<v1::ExportResponse> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.export_home_data(&caller, &request).await?))
        }

        async fn export_local(
            &self,
            request: Request<v1::ExportRequest>,
        ) -> RpcResult<v1::ExportResponse> {
            let (caller, request) =
                self.context.accept_for_method("Person/ExportLocal", request)?;
            let mut export = self.export_local_data(&caller, &request).await?;
            // Only home vouches for a consent.
            if let Some(consent) = &mut export.consent {
                consent.receipt = None;
            }
            Ok(Response::new(export))
        }

        async fn move_home(
            &self,
            request: Request<v1::MoveRequest>,
        ) -> RpcResult<v1::MoveResponse> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.move_user(&caller, &request).await?))
        }

        async fn merge(&self, request: Request<v1::MergeRequest>) -> RpcResult<v1::MergeResponse> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.merge_guest(&caller, &request).await?))
        }

        async fn erase(&self, request: Request<v1::EraseRequest>) -> RpcResult<v1::ErasureReceipt> {
            let (caller, _) = self.context.accept(request)?;
            let user = self.users.require_stored_user(&caller).await?;
            self.users.check_right_to_delete(&caller, &user).await?;
            let is_known = self.is_known(&caller, &user).await?;
            let receipt = self.erasures.erase_user(&caller, is_known, None).await?;
            Box::pin(self.users.check_namesake(&caller)).await?;
            Ok(Response::new(receipt))
        }

        async fn complain(
            &self,
            request: Request<v1::ComplaintRequest>,
        ) -> RpcResult<v1::Complaint> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.file_complaint(&caller, request).await?))
        }

        async fn reset(&self, request: Request<v1::ResetRequest>) -> RpcResult<v1::ResetResponse> {
            let (caller, _) = self.context.accept(request)?;
            Ok(Response::new(self.reset_user(&caller).await?))
        }

        async fn get_erasure(
            &self,
            request: Request<v1::GetErasureRequest>,
        ) -> RpcResult<v1::Erasure> {
            let (caller, request) = self.context.accept(request)?;
            Ok(Response::new(self.erasures.report_erasure(&caller, &request).await?))
        }
    }
);

impl UserService {
    async fn read_consent(
        &self,
        caller: &VerifiedCaller,
        request: v1::GetConsentRequest,
    ) -> Result<v1::Consent, Failure> {
        self.revisions.wait_for(request.revision.as_deref()).await?;
        let user = self.users.require_stored_user(caller).await?;
        self.users.ensure_fresh(&user).await?;
        self.erasures.resume_nameless_erasure(caller, &user).await;
        let consent = self.users.read_known(&user)?.to_consent();
        Ok(self.consent_to_proto(caller, &user, consent, None))
    }

    pub(super) async fn change_consent(
        &self,
        caller: &VerifiedCaller,
        request: &v1::PutConsentRequest,
    ) -> Result<v1::Consent, Failure> {
        let change = validate::validate_consent(request)?;
        require_guardian(caller, change.consent)?;
        let patch = ConsentPatch {
            consent: change.consent,
            sensitive: change.sensitive,
            toggle: change.toggle,
            purposes: PurposeSwitches::new(
                change.advertising,
                change.notification,
                caller.stated_at,
            ),
            requested_at: caller.requested_at,
            ..ConsentPatch::default()
        };
        let user = if patch.has_permission() {
            self.users.require_local_user(caller).await?
        } else {
            self.users.require_stored_user(caller).await?
        };
        if patch.purposes != PurposeSwitches::default() {
            user.shard.group.require_log_version(LogVersion::RECORD_OWNERS)?;
        }
        let reader = user.shard.group.reader();
        let builder = &user.shard.builder;
        let before = self.users.read_known(&user).unwrap_or_default();
        Box::pin(self.choose_for_aliases(&user, patch)).await?;
        Box::pin(self.users.pass_on_refusals(caller, &user, &patch)).await?;
        let build = || builder.put_consent(reader, &user.key, patch, self.context.now());
        let (committed, applied) = self.users.propose_with_retry(&user.shard, &build).await?;
        let consent = applied.consent.unwrap_or_default().to_proto();
        self.events.count_answers(caller, &before, &consent);
        // The receipt below is made here, so this replica must have the change.
        user.shard
            .group
            .wait_applied(committed.log_index, self.context.time_limits.write_timeout)
            .await?;
        self.users.note_token_of_change(caller, &user).await;
        self.users.share_choices(&user).await?;
        self.erasures.resume_nameless_erasure(caller, &user).await;
        if patch.to_refusals() != PassedRefusals::default() {
            Box::pin(self.users.check_namesake(caller)).await?;
        }
        // The refusal of a guest's account has overruled this choice.
        let guest = self.users.read_known(&user).ok().filter(|it| it.role() == UserRole::Guest);
        let index = committed.log_index.max(guest.as_ref().map_or(0, UserPrivacyState::revision));
        let consent = guest.map_or(consent, |known| known.to_consent());
        Ok(self.consent_to_proto(caller, &user, consent, Some(index)))
    }

    /// Stores the permissions of a change under the ids that an import has renamed. Its refusals go the usual way, which
    /// also reaches the guests of those ids.
    async fn choose_for_aliases(
        &self,
        user: &LocalUser,
        patch: ConsentPatch,
    ) -> Result<(), Failure> {
        let Some(patch) = patch.without_refusals() else { return Ok(()) };
        for alias in self.users.list_aliases(user).await? {
            let LocalUser { key, shard } = &alias.with_origin(ChangeOrigin::Link);
            let now = self.context.now();
            let build = || shard.builder.put_consent(shard.group.reader(), key, patch, now);
            self.users.commit_sealed(shard, &build).await?;
        }
        Ok(())
    }

    pub(super) fn consent_to_proto(
        &self,
        caller: &VerifiedCaller,
        user: &LocalUser,
        consent: v1::Consent,
        index: Option<u64>,
    ) -> v1::Consent {
        let group = &user.shard.group;
        let index = index.unwrap_or_else(|| group.reader().applied_index());
        v1::Consent {
            revision: self.revisions.mint(group.id(), index),
            receipt: self.users.issue_local_receipt(caller, user),
            refusals_only: matches!(self.users.find_home_domain(caller), Ok(None)).then_some(true),
            ..consent
        }
    }

    async fn read_interests(
        &self,
        caller: &VerifiedCaller,
        request: v1::GetInterestsRequest,
    ) -> Result<v1::Interests, Failure> {
        self.revisions.wait_for(request.revision.as_deref()).await?;
        let user = self.users.require_local_user(caller).await?;
        self.users.ensure_fresh(&user).await?;
        let record = user.shard.read_user(&user.key)?;
        let interests = self.context.open_local(&record)?.interests.clone();
        Ok(interests_to_proto(interests, None))
    }

    pub(super) async fn change_interests(
        &self,
        caller: &VerifiedCaller,
        request: &v1::PutInterestsRequest,
    ) -> Result<v1::Interests, Failure> {
        let set = validate::validate_interests(request)?;
        let user = self.users.require_local_user(caller).await?;
        self.users.ensure_fresh(&user).await?;
        let datum = DataOrigin::from_request(caller.issued_at_max());
        if self.users.read_known(&user)?.check_access(datum).disposition
            == DataDisposition::AggregateOnly
        {
            let message = "this token is from before the user's erasure; get a new one";
            return Err(Failure::new(ErrorKind::Refused, message));
        }
        let interests = DeclaredInterests {
            categories: set.categories.into_iter().collect(),
            creators: set.creators.into_iter().collect(),
            languages: set.languages.into_iter().collect(),
        };
        let reader = user.shard.group.reader();
        let builder = &user.shard.builder;
        let when =
            || CommandTime { requested_at: caller.requested_at, proposed_at: self.context.now() };
        let build = || builder.put_interests(reader, &user.key, &interests, when());
        let (committed, _) = self.users.propose_with_retry(&user.shard, &build).await?;
        self.users.note_token_of_change(caller, &user).await;
        let revision = self.revisions.mint(user.shard.group.id(), committed.log_index);
        Ok(interests_to_proto(interests, revision))
    }

    async fn reset_user(&self, caller: &VerifiedCaller) -> Result<v1::ResetResponse, Failure> {
        let user = self.users.require_stored_user(caller).await?;
        self.users.check_right_to_delete(caller, &user).await?;
        let (index, events) = Box::pin(self.users.reset_person(caller, &user)).await?;
        Ok(v1::ResetResponse {
            events,
            revision: self.revisions.mint(user.shard.group.id(), index),
        })
    }

    /// Signs a consent receipt for a node of another domain, which shows the user's own token.
    pub(super) async fn receipt_for_token(&self, token: &str) -> Result<String, Failure> {
        let caller = self.context.caller_from_token(token)?;
        let user = self.users.require_local_user(&caller).await?;
        self.users.ensure_fresh(&user).await?;
        self.erasures.resume_nameless_erasure(&caller, &user).await;
        let receipt = self.users.issue_local_receipt(&caller, &user);
        receipt.ok_or_else(|| Failure::new(ErrorKind::Broken, "no receipt could be signed"))
    }

    /// Records that `domain` holds a visitor's slice of the token's user.
    pub(super) async fn record_visitor_slice(
        &self,
        token: &str,
        domain: &DomainId,
    ) -> Result<SliceNoticeAnswer, Failure> {
        let caller = self.context.caller_from_token(token)?;
        caller.require_scope(TokenScope::Events)?;
        let user = self.users.require_local_user(&caller).await?;
        let name = self.users.seal_name(caller.require_token()?)?;
        self.users.record_slice(&user, domain, Some(name)).await?;
        self.users.note_token_of_change(&caller, &user).await;
        Ok(SliceNoticeAnswer {
            is_merged_guest: self.users.read_known(&user)?.role() == UserRole::Guest,
        })
    }
}

/// Checks that parental consent comes with a guardian's token. A child can't give it.
fn require_guardian(caller: &VerifiedCaller, consent: Option<Consent>) -> Result<(), Failure> {
    let is_guardian =
        caller.verified_token.as_ref().is_some_and(|verified| verified.child.is_some());
    if is_guardian || consent != Some(Consent::Parental) {
        return Ok(());
    }
    let message = "parental consent needs a guardian's token (scope guardian, claim child)";
    Err(Failure { field: Some("consent".into()), ..Failure::new(ErrorKind::Refused, message) })
}

pub(super) fn interests_to_proto(
    interests: DeclaredInterests,
    revision: Option<String>,
) -> v1::Interests {
    v1::Interests {
        categories: interests.categories,
        creators: interests.creators,
        languages: interests.languages,
        revision,
    }
}

pub(super) fn time_to_rfc3339(at: UnixMillis) -> Option<String> {
    jiff::Timestamp::from_millisecond(at.0).ok().map(|t| t.to_string())
}
