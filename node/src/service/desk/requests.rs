//! People's requests. One stays open until an export, an erasure or a change meets it, or staff close it with a reason.
//!
//! While its user is unknown, a request stands under a keyed hash of its reference. Then it moves to the user's key.

use bailiwick_core::time::DAY_MS;
use bailiwick_node_users::read::{StoredCase, read_cases};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{CaseRemarks, Sealed};
use bailiwick_proto::validate::RequestIntake;
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;

use super::cases::name_staff;
use super::{CaseKind, DeskCall};
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;
use crate::service::user::access::LocalUser;

const REMARKS_PURPOSE: &str = "case remarks";

/// The request that an export or erasure meets.
pub(super) struct MatchedRequest {
    /// The case under the user's key.
    pub(super) case: StoredCase,
    /// The same request as it was stored open, under any key.
    pub(super) open_case: Option<StoredCase>,
}

fn is_open(case: &StoredCase) -> bool {
    case.row.answered_ms.is_none()
}

impl UserService {
    pub(super) fn seal_remarks(&self, remarks: &CaseRemarks) -> Result<Option<Sealed>, Failure> {
        if *remarks == CaseRemarks::default() {
            return Ok(None);
        }
        self.users.seal_for_domain(REMARKS_PURPOSE, remarks).map(Some)
    }

    /// Returns the remarks of a case. Damaged ones count as empty, so that its deadline still shows.
    pub(super) fn open_remarks(&self, case: &StoredCase) -> CaseRemarks {
        let Some(sealed) = &case.row.remarks else { return CaseRemarks::default() };
        self.users.open_for_domain(REMARKS_PURPOSE, sealed).unwrap_or_default()
    }

    async fn locate_requester(&self, reference: &str) -> Result<LocalUser, Failure> {
        let key = self.users.shards.secret.unknown_requester_key(reference);
        let requester = self.users.locate_key(key).await?;
        requester.shard.group.require_log_version(LogVersion::OPEN_REQUESTS)?;
        Ok(requester)
    }

    async fn read_requests(
        &self,
        user: &LocalUser,
        kind: CaseKind,
    ) -> Result<Vec<StoredCase>, Failure> {
        user.shard.group.read_barrier(self.context.time_limits.write_timeout).await?;
        let mut cases = user.shard.group.read(|rows| read_cases(rows, Some(&user.key))).await?;
        cases.retain(|case| case.row.kind == kind.as_str());
        Ok(cases)
    }

    /// Opens a request without a user, or replaces the note of an open one.
    pub(super) async fn keep_request_open(
        &self,
        staff: &VerifiedCaller,
        request: v1::OpenCaseRequest,
    ) -> Result<v1::DeskCase, Failure> {
        let RequestIntake { home, received, reference } =
            validate::validate_open_request(&request)?;
        self.check_arrival(received)?;
        self.check_home(staff, &home)?;
        let kind = CaseKind::from_request(&request.kind);
        let mut earlier = self.read_own_cases(staff).await?;
        earlier.retain(|case| {
            case.row.kind == request.kind && self.open_remarks(case).reference() == reference
        });
        // A reference that is used again must not get the id of a closed case.
        let detail = format!("{home} {}", earlier.len());
        let mut case = match earlier.into_iter().find(is_open) {
            Some(case) => case,
            None => {
                let requester = self.locate_requester(&reference).await?;
                let now = self.context.now();
                let received = received.map_or(now, |received| received.min(now));
                let mut case = self.open_case(&requester, &home, kind, detail.as_bytes(), received);
                case.row.found = false;
                case
            }
        };
        let note = request.note.or_else(|| self.open_remarks(&case).note);
        let note = note.filter(|note| !validate::trim_pasted_text(note).is_empty());
        case.row.remarks = self.seal_remarks(&CaseRemarks { reference: Some(reference), note })?;
        case.row.by = name_staff(staff);
        self.record_case(&case).await?;
        Ok(self.case_to_proto(case).await)
    }

    /// Returns the stored case of a call's request: an open one, or else a recent one with its reference.
    async fn find_earlier_case(
        &self,
        call: &DeskCall,
        user: &LocalUser,
        kind: CaseKind,
    ) -> Result<Option<StoredCase>, Failure> {
        let token = call.staff.require_token()?;
        let now_ms = self.context.now().0;
        let named = &call.query.reference;
        let mut cases = match named {
            Some(reference) => {
                // Groups are upgraded one by one. An older one would store the request without its reference.
                user.shard.group.require_log_version(LogVersion::OPEN_REQUESTS)?;
                self.read_requests(&self.locate_requester(reference).await?, kind).await?
            }
            None => Vec::new(),
        };
        cases.retain(|case| {
            is_open(case) && case.row.home.parse().is_ok_and(|home| token.may_speak_for(&home))
        });
        for case in self.read_requests(user, kind).await? {
            let stored = self.open_remarks(&case).reference;
            let is_same_request = match case.row.answered_ms {
                None => named.is_none() || stored.is_none() || stored == *named,
                Some(answered_ms) => {
                    let is_recent = now_ms < case.row.due_ms.max(answered_ms + DAY_MS);
                    is_recent && case.row.found && named.is_some() && stored == *named
                }
            };
            if is_same_request {
                cases.push(case);
            }
        }
        Ok(cases.into_iter().min_by_key(|case| case.row.answered_ms))
    }

    /// Returns the request that a call meets. It keeps the arrival and the deadline of its first case.
    pub(super) async fn match_request(
        &self,
        call: &DeskCall,
        user: &LocalUser,
        kind: CaseKind,
    ) -> Result<MatchedRequest, Failure> {
        let mut case = self.describe_case(call, user, kind, true);
        let mut remarks = CaseRemarks::default();
        let earlier = self.find_earlier_case(call, user, kind).await?;
        if let Some(earlier) = &earlier {
            let today = self.context.now().0 / DAY_MS;
            let is_repetition =
                |answered_ms: i64| answered_ms / DAY_MS == today && earlier.row.by == case.row.by;
            if earlier.row.answered_ms.is_none_or(is_repetition) {
                case.id = earlier.id;
            }
            case.row.received_ms = earlier.row.received_ms;
            case.row.due_ms = earlier.row.due_ms;
            remarks = self.open_remarks(earlier);
        }
        remarks.reference = call.query.reference.clone().or(remarks.reference);
        case.row.remarks = self.seal_remarks(&remarks)?;
        Ok(MatchedRequest { case, open_case: earlier.filter(is_open) })
    }

    /// Stores a request under its user, and only then deletes it under its reference.
    pub(super) async fn store_request(&self, request: &mut MatchedRequest) -> Result<(), Failure> {
        self.record_case(&request.case).await?;
        match request.open_case.take() {
            Some(open) if open.user != request.case.user => self.change_case(&open, None).await,
            _ => Ok(()),
        }
    }

    /// Closes a request that is met. Its note goes, since it may name the person.
    pub(super) async fn complete_request(
        &self,
        mut request: MatchedRequest,
    ) -> Result<StoredCase, Failure> {
        let remarks = CaseRemarks { note: None, ..self.open_remarks(&request.case) };
        request.case.row.remarks = self.seal_remarks(&remarks)?;
        request.case.row.answered_ms = Some(self.context.now().0);
        self.store_request(&mut request).await.map(|()| request.case)
    }
}
