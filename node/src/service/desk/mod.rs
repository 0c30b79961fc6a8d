//! The desk: staff find, export, change and erase a named user.
//!
//! The desk acts as that user, with a token that the domain mints. So it reaches what the user's own request reaches,
//! other domains included.

mod cases;
mod changes;
mod complaint_reasons;
mod letter_facts;
mod requests;
mod visitors;

use std::collections::BTreeSet;

use bailiwick_auth::{TokenUser, VerifiedToken};
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{DomainId, Issuer, Jurisdiction, UnixMillis};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::v1::desk_server::Desk;
use bailiwick_proto::validate::DeskQuery;
use bailiwick_proto::{v1, validate};
use tonic::{Request, Response};

pub(super) use self::cases::{CaseKind, name_staff};
use bailiwick_node_users::read::{has_records, has_traces, read_cases, read_erased_at};

use super::UserService;
use super::caller::VerifiedCaller;
use super::grpc::RpcResult;
use super::user::access::LocalUser;
use crate::service::grpc_service::grpc_service;

/// A request of staff, and the user whom it is about.
struct DeskCall {
    staff: VerifiedCaller,
    subject: VerifiedCaller,
    query: DeskQuery,
    request: v1::DeskRequest,
}

grpc_service!(
    /// Answers `/v1/users` and `/v1/requests`.
    impl Desk for UserService {
        async fn find(&self, request: Request<v1::DeskRequest>) -> RpcResult<v1::UserSummary> {
            let call = self.open_call("Desk/Find", request).await?;
            Ok(Response::new(self.summarize_user(&call).await?))
        }

        async fn export(&self, request: Request<v1::DeskRequest>) -> RpcResult<v1::ExportResponse> {
            let (call, user) = self.open_export(request).await?;
            let v1::DeskRequest { page, decisions_before, .. } = call.request.clone();
            let request = v1::ExportRequest { page, decisions_before };
            let export = self.export_user_data(&call.subject, &user, None, &request).await?;
            self.record_export(&call, &user, &export).await?;
            Ok(Response::new(export))
        }

        async fn erase(&self, request: Request<v1::DeskRequest>) -> RpcResult<v1::ErasureReceipt> {
            let call = self.open_call("Desk/Erase", request).await?;
            Ok(Response::new(self.erase_named_user(&call).await?))
        }

        async fn change(&self, request: Request<v1::DeskChangeRequest>) -> RpcResult<v1::DeskCase> {
            let (staff, request) = self.context.accept(request)?;
            Ok(Response::new(Box::pin(self.change_named_user(staff, request)).await?))
        }

        async fn list(&self, request: Request<v1::ListCasesRequest>) -> RpcResult<v1::DeskCases> {
            let (staff, _) = self.context.accept(request)?;
            Ok(Response::new(self.list_cases(&staff).await?))
        }

        async fn open(&self, request: Request<v1::OpenCaseRequest>) -> RpcResult<v1::DeskCase> {
            let (staff, request) = self.context.accept(request)?;
            Ok(Response::new(self.keep_request_open(&staff, request).await?))
        }

        async fn get_letter_facts(
            &self,
            request: Request<v1::LetterFactsRequest>,
        ) -> RpcResult<v1::LetterFacts> {
            let (_, request) = self.context.accept(request)?;
            Ok(Response::new(self.collect_letter_facts(request)?))
        }

        async fn answer(&self, request: Request<v1::AnswerCaseRequest>) -> RpcResult<v1::DeskCase> {
            let (staff, request) = self.context.accept(request)?;
            Ok(Response::new(self.close_case(&staff, request).await?))
        }
    }
);

fn count_interests(interests: &Option<v1::Interests>) -> usize {
    interests.iter().map(|it| it.categories.len() + it.creators.len() + it.languages.len()).sum()
}

/// Returns whether an export has something that the user did. A refusal or an age can also come from staff or a file.
fn has_own_activity(export: &v1::ExportResponse) -> bool {
    let mut operations = export.decisions.iter().map(|decision| decision.operation.as_str());
    operations.any(|operation| matches!(operation, "recommend" | "events"))
        || !export.events.is_empty()
        || !export.profile.is_empty()
        || !export.complaints.is_empty()
        || !export.visitor_slices.is_empty()
        || count_interests(&export.interests) > 0
        || export.guests.iter().any(|guest| !guest.events.is_empty())
}

fn refuse_home(message: String) -> Failure {
    Failure { field: Some("home".into()), ..Failure::new(ErrorKind::Refused, message) }
}

impl UserService {
    async fn open_call(
        &self,
        method: &str,
        request: Request<v1::DeskRequest>,
    ) -> Result<DeskCall, Failure> {
        let (staff, request) = self.context.accept_for_method(method, request)?;
        let query = self.check_request(&request)?;
        self.open_resident(staff, query, request).await
    }

    fn check_request(&self, request: &v1::DeskRequest) -> Result<DeskQuery, Failure> {
        let query = validate::validate_desk_request(request)?;
        self.check_arrival(query.received)?;
        Ok(query)
    }

    /// Checks that a deadline can be set: the law is known, and the request has arrived.
    fn check_arrival(&self, received: Option<UnixMillis>) -> Result<(), Failure> {
        self.context.require_policy_lease()?;
        if received > Some(self.context.now().plus_ms(bailiwick_core::time::DAY_MS)) {
            return Err(Failure::invalid_field("received", "received is in the future"));
        }
        Ok(())
    }

    fn check_home(&self, staff: &VerifiedCaller, home: &Jurisdiction) -> Result<(), Failure> {
        if let Some(other) = self.users.remote_home(home) {
            return Err(refuse_home(format!("this home is in domain {other}: ask its staff")));
        }
        if !staff.require_token()?.may_speak_for(home) {
            return Err(refuse_home("your issuer may not speak for this home".into()));
        }
        Ok(())
    }

    /// Returns the user whose id has the very blanks that staff sent. Trimming them would name another person.
    async fn find_untrimmed_subject(
        &self,
        staff: &VerifiedCaller,
        query: &DeskQuery,
    ) -> Result<Option<VerifiedCaller>, Failure> {
        let Some(subject) = query.untrimmed_subject.clone() else { return Ok(None) };
        let caller = self.find_subject(staff, &DeskQuery { subject, ..query.clone() }).await?;
        let user = self.users.locate_user(&caller).await?;
        let is_user =
            self.is_known(&caller, &user).await? || self.has_own_erasure(&caller, &user).await?;
        Ok(is_user.then_some(caller))
    }

    async fn open_resident(
        &self,
        staff: VerifiedCaller,
        query: DeskQuery,
        request: v1::DeskRequest,
    ) -> Result<DeskCall, Failure> {
        self.check_home(&staff, &query.home)?;
        let subject = match Box::pin(self.find_untrimmed_subject(&staff, &query)).await? {
            Some(subject) => subject,
            None => self.find_subject(&staff, &query).await?,
        };
        Box::pin(self.users.check_namesake(&subject)).await?;
        // Until an upgrade is finalized, a visitor's slice may stand under the same key. Staff may only export it.
        let user = self.users.locate_user(&subject).await?;
        self.users.confirm_absence(&user).await?;
        self.users.ensure_fresh(&user).await?;
        if let Some(other) = self.users.find_visitor_home(&user) {
            let message = format!(
                "this user lives in domain {other}: ask its staff, or export the slice here"
            );
            return Err(Failure { field: Some("user".into()), ..refuse_home(message) });
        }
        Ok(DeskCall { staff, subject, query, request })
    }

    /// Returns the issuers of a domain's users that a request of staff may mean.
    fn list_issuers(
        &self,
        staff: &VerifiedToken,
        query: &DeskQuery,
        domain: &DomainId,
    ) -> BTreeSet<Issuer> {
        let mut issuers = self.context.token_verifier.list_user_issuers(domain);
        issuers.retain(|issuer| {
            query.issuer.as_ref().is_none_or(|named| named == issuer)
                && (staff.api_key.is_none() || *issuer == staff.issuer)
        });
        issuers
    }

    /// Returns the named user as a caller. Staff seldom know the issuer, so the one counts that has such a user.
    async fn find_subject(
        &self,
        staff: &VerifiedCaller,
        query: &DeskQuery,
    ) -> Result<VerifiedCaller, Failure> {
        let token = staff.require_token()?;
        let issuers = self.list_issuers(token, query, self.context.domain());
        let to_caller = |issuer: &Issuer| {
            let user = TokenUser { issuer, subject: &query.subject, home: &query.home };
            let mut caller =
                self.context.caller_from_token(&self.context.mint_own_token(user, "person"))?;
            if let Some(own) = &mut caller.verified_token {
                own.homes.clone_from(&token.homes);
            }
            caller.requested_at = staff.requested_at;
            caller.wants_receipt = false;
            Ok::<_, Failure>(caller)
        };
        let mut found = Vec::new();
        if issuers.len() > 1 {
            for issuer in &issuers {
                let caller = to_caller(issuer)?;
                let user = self.users.locate_user(&caller).await?;
                if self.is_known(&caller, &user).await?
                    || has_traces(user.shard.group.reader(), &user.key)?
                {
                    found.push(issuer);
                }
            }
        }
        let refuse = |message: String| Err(Failure::invalid_field("issuer", message));
        match (found.as_slice(), issuers.first()) {
            ([issuer], _) => to_caller(issuer),
            ([], Some(issuer)) => to_caller(issuer),
            ([], None) => refuse("issuer is none whose users you may name".into()),
            (several, _) => {
                let names: Vec<_> = several.iter().map(|issuer| issuer.as_str()).collect();
                refuse(format!("several issuers have this id; name one: {}", names.join(", ")))
            }
        }
    }

    async fn summarize_user(&self, call: &DeskCall) -> Result<v1::UserSummary, Failure> {
        let user = self.users.require_stored_user(&call.subject).await?;
        let first_page = v1::ExportRequest { page: Some(String::new()), decisions_before: None };
        let export = self.export_user_data(&call.subject, &user, None, &first_page).await?;
        let case = self.describe_case(call, &user, CaseKind::Lookup, export.found());
        self.answer_case(&call.staff, case).await?;
        let mut cases = user.shard.group.read(|rows| read_cases(rows, Some(&user.key))).await?;
        cases.sort_by_key(|case| std::cmp::Reverse(case.row.received_ms));
        let count = |own: usize, of_guest: fn(&v1::GuestExport) -> usize| {
            (own + export.guests.iter().map(of_guest).sum::<usize>()) as u32
        };
        let erasure = self.erasures.report_last_erasure(&call.subject, &user).await?;
        let erased_in = erasure.iter().flat_map(|it| &it.slices).map(|it| it.domain.clone());
        let known: Vec<_> = erased_in.chain(export.visitor_slices.clone()).collect();
        let others = self.find_former_homes(&call.subject, &known).await;
        let mut visitor_slices = export.visitor_slices.clone();
        visitor_slices.extend(export.guests.iter().flat_map(|it| it.visitor_slices.clone()));
        visitor_slices.retain(|domain| others.found.iter().all(|home| home.domain != *domain));
        let is_active = has_own_activity(&export) || self.users.read_known(&user)?.has_permission();
        Ok(v1::UserSummary {
            has_new_use: erasure.is_some().then_some(is_active),
            found: export.found() || others.found.iter().any(|home| home.is_erasable),
            domain: self.context.domain().to_string(),
            events: count(export.events.len(), |guest| guest.events.len()),
            profile_items: count(export.profile.len(), |guest| guest.profile.len()),
            interests: count(count_interests(&export.interests), |it| {
                count_interests(&it.interests)
            }),
            blocked: count(export.blocked.len(), |guest| guest.blocked.len()),
            guests: export.guests.len() as u32,
            is_guest: self
                .users
                .find_account(&user, self.users.read_merged(&user).await?.account)
                .await?
                .is_some(),
            former_homes: others.found,
            not_asked: others.not_asked,
            unreachable: others.unreachable,
            decisions: export.decisions.len() as u32,
            has_more: export.next_page.is_some() || export.decisions_since.is_some(),
            consent: if export.found() { export.consent.clone() } else { None },
            facts: export.facts,
            declared_interests: export.interests.map(|it| v1::Interests { revision: None, ..it }),
            copy: self.context.find_copy_kind(),
            visitor_slices: visitor_slices
                .into_iter()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect(),
            missing_nodes: export.missing_nodes,
            erasure,
            cases: self.cases_to_proto(cases).await,
        })
    }

    /// Records a page of an export. Only the last page of a user who was found meets a request.
    async fn record_export(
        &self,
        call: &DeskCall,
        user: &LocalUser,
        export: &v1::ExportResponse,
    ) -> Result<(), Failure> {
        // A later page does not say whether the user was found.
        if !export.found() && !has_records(user.shard.group.reader(), &user.key)? {
            let case = self.describe_case(call, user, CaseKind::Lookup, false);
            return self.answer_case(&call.staff, case).await.map(drop);
        }
        let mut request = self.match_request(call, user, CaseKind::Access).await?;
        if export.next_page.is_some() {
            self.store_request(&mut request).await
        } else {
            self.complete_request(request).await.map(drop)
        }
    }

    async fn has_own_erasure(
        &self,
        subject: &VerifiedCaller,
        user: &LocalUser,
    ) -> Result<bool, Failure> {
        Ok(self.erasures.report_last_erasure(subject, user).await?.is_some_and(|it| it.found()))
    }

    /// The case is stored first, so no erasure lacks the record of who acted.
    async fn erase_named_user(&self, call: &DeskCall) -> Result<v1::ErasureReceipt, Failure> {
        let user = self.users.require_stored_user(&call.subject).await?;
        let mut request = self.match_request(call, &user, CaseKind::Erasure).await?;
        let due_ms = Some(request.case.row.due_ms);
        if self.is_known(&call.subject, &user).await? {
            self.store_request(&mut request).await?;
            let receipt = self.erasures.erase_user(&call.subject, true, due_ms).await?;
            return self.complete_request(request).await.map(|_| receipt);
        }
        let case = self.describe_case(call, &user, CaseKind::Tombstone, false);
        self.answer_case(&call.staff, case).await?;
        match read_erased_at(user.shard.group.reader(), &user.key)? {
            // The last erasure is sent again. That keeps its certificate, and meets a request that is still open.
            Some(requested_at) if self.has_own_erasure(&call.subject, &user).await? => {
                let mut subject = call.subject.clone();
                subject.requested_at = requested_at;
                let receipt = self.erasures.erase_user(&subject, false, None).await?;
                if request.open_case.is_some() {
                    self.complete_request(request).await?;
                }
                Ok(v1::ErasureReceipt { found: Some(false), signature: None, ..receipt })
            }
            _ => self.erasures.erase_user(&call.subject, false, None).await,
        }
    }
}
