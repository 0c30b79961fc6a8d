//! The cases of the desk: each has a deadline by its pack, and names who acted.

use std::cmp::Reverse;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::{Jurisdiction, UnixMillis};
use bailiwick_core::policy::LimitKind;
use bailiwick_core::time::{DAY_MS, compute_deadline};
use bailiwick_node_users::CommandTime;
use bailiwick_node_users::read::{StoredCase, read_cases, read_complaints};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::request_check::CheckedRequest as _;
use bailiwick_proto::store::users_command::Change;
use bailiwick_proto::store::{CaseChange, CaseRecord, CaseRemarks, ComplaintRecord};
use bailiwick_proto::{v1, validate};
use bailiwick_raft::types::LogVersion;
use data_encoding::HEXLOWER;
use prost::Message as _;

use super::DeskCall;
use crate::service::UserService;
use crate::service::caller::VerifiedCaller;
use crate::service::report::name_counted_place;
use crate::service::user::access::LocalUser;
use crate::service::user_controls::time_to_rfc3339;

const LISTED_CASES_MAX: usize = 200;

/// The occasion of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::service) enum CaseKind {
    Lookup,
    Access,
    Erasure,
    /// An erasure that found no data. It has met no request.
    Tombstone,
    Complaint,
    Objection,
    Withdrawal,
    Correction,
}

impl CaseKind {
    /// Returns the kind of a request that has passed its check.
    pub(super) fn from_request(kind: &str) -> Self {
        let kinds = [Self::Erasure, Self::Objection, Self::Withdrawal, Self::Correction];
        kinds.into_iter().find(|known| known.as_str() == kind).unwrap_or(Self::Access)
    }

    pub(in crate::service) fn as_str(self) -> &'static str {
        match self {
            Self::Lookup => "lookup",
            Self::Access => "access",
            Self::Erasure => "erasure",
            Self::Tombstone => "tombstone",
            Self::Complaint => "complaint",
            Self::Objection => "objection",
            Self::Withdrawal => "withdrawal",
            Self::Correction => "correction",
        }
    }
}

pub(in crate::service) fn name_staff(staff: &VerifiedCaller) -> Option<String> {
    let token = staff.verified_token.as_ref()?;
    let key = token.api_key.as_ref().map(|key| format!("key {}", key.name));
    key.or_else(|| Some(token.subject.as_str().to_owned()))
}

/// Returns a home's state at most, since the code in a token could be as fine as a street.
fn shorten_home(home: &Jurisdiction) -> String {
    let home = home.to_canonical();
    let parts = if home.as_str().starts_with("EU-") { 3 } else { 2 };
    home.as_str().split('-').take(parts).collect::<Vec<_>>().join("-")
}

fn format_ms(at_ms: i64) -> String {
    time_to_rfc3339(UnixMillis(at_ms)).unwrap_or_default()
}

impl UserService {
    /// Returns an open case. Those of one user, kind and day with the same `detail` are one case.
    pub(super) fn open_case(
        &self,
        user: &LocalUser,
        home: &Jurisdiction,
        kind: CaseKind,
        detail: &[u8],
        received: UnixMillis,
    ) -> StoredCase {
        let law = self.context.resolve_policy(home, home);
        let today = self.context.now().0 / DAY_MS;
        let limit =
            if kind == CaseKind::Erasure { LimitKind::ErasureDays } else { LimitKind::AccessDays };
        let row = CaseRecord {
            kind: kind.as_str().to_owned(),
            place: law.packs.first().map(|pack| name_counted_place(pack, home)).unwrap_or_default(),
            home: shorten_home(home),
            received_ms: received.0,
            due_ms: compute_deadline(received, law.policy.limits.get(limit)).0,
            found: true,
            ..CaseRecord::default()
        };
        let parts = [kind.as_str().as_bytes(), &today.to_be_bytes(), detail];
        StoredCase { user: user.key, id: self.users.shards.case_id(&user.key, &parts), row }
    }

    pub(super) fn describe_case(
        &self,
        call: &DeskCall,
        user: &LocalUser,
        kind: CaseKind,
        found: bool,
    ) -> StoredCase {
        let by = name_staff(&call.staff);
        let now = self.context.now();
        let received = call.query.received.map_or(now, |received| received.min(now));
        let staff = by.as_deref().unwrap_or_default();
        let reference = call.query.reference.as_deref().unwrap_or_default();
        let detail = format!("{staff}\n{reference}\n{}\n{found}", received.0 / DAY_MS);
        let mut case = self.open_case(user, &call.query.home, kind, detail.as_bytes(), received);
        case.row.by = by;
        case.row.found = found;
        case
    }

    pub(super) async fn record_case(&self, case: &StoredCase) -> Result<(), Failure> {
        self.change_case(case, Some(case.row.clone())).await
    }

    pub(super) async fn change_case(
        &self,
        case: &StoredCase,
        row: Option<CaseRecord>,
    ) -> Result<(), Failure> {
        let row_key = case.user.as_bytes().into();
        let id = case.id.into();
        let change = Change::DeskCase(CaseChange { row_key, id, row });
        self.users.commit_plain(&self.users.shards.shard_of(&case.user), change).await.map(drop)
    }

    pub(super) async fn answer_case(
        &self,
        staff: &VerifiedCaller,
        mut case: StoredCase,
    ) -> Result<StoredCase, Failure> {
        case.row.answered_ms = Some(self.context.now().0);
        case.row.by = name_staff(staff);
        self.record_case(&case).await.map(|()| case)
    }

    async fn store_complaint(
        &self,
        case: &StoredCase,
        complaint: v1::Complaint,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        let shard = &self.users.locate_key(case.user).await?.shard;
        shard.group.require_log_version(LogVersion::RIGHTS)?;
        let row = ComplaintRecord { format: 0, id: case.id.into(), complaint: Some(complaint) };
        let build = || {
            let when = CommandTime { requested_at, proposed_at: self.context.now() };
            shard.builder.record_complaint(shard.group.reader(), &case.user, row.clone(), when)
        };
        self.users.propose_with_retry(shard, &build).await?;
        Ok(())
    }

    /// Stores a user's complaint, and opens its case.
    pub(in crate::service) async fn file_complaint(
        &self,
        caller: &VerifiedCaller,
        request: v1::ComplaintRequest,
    ) -> Result<v1::Complaint, Failure> {
        request.check()?;
        let user = self.users.require_stored_user(caller).await?;
        let detail = request.encode_to_vec();
        let case =
            self.open_case(&user, caller.home(), CaseKind::Complaint, &detail, self.context.now());
        let complaint = v1::Complaint {
            id: HEXLOWER.encode(&case.id),
            text: request.text,
            item: request.item.filter(|item| !item.is_empty()),
            log_id: request.log_id.filter(|id| !id.is_empty()),
            at: format_ms(case.row.received_ms),
            due_at: format_ms(case.row.due_ms),
            ..Default::default()
        };
        self.store_complaint(&case, complaint.clone(), caller.requested_at).await?;
        if !caller.is_probe() {
            self.record_case(&case).await?;
        }
        self.users.note_token_of_change(caller, &user).await;
        Ok(complaint)
    }

    /// Gives a guest's complaints to its account, where the person will look for the answers.
    pub(in crate::service) async fn move_complaints(
        &self,
        guest: &LocalUser,
        account: &LocalUser,
        requested_at: UnixMillis,
    ) -> Result<(), Failure> {
        if guest.shard.group.require_log_version(LogVersion::MOVED_CASES).is_err() {
            return Ok(());
        }
        for case in guest.shard.group.read(|rows| read_cases(rows, Some(&guest.key))).await? {
            let Some(complaint) = self.find_complaint(&case).await? else { continue };
            let moved = StoredCase { user: account.key, ..case.clone() };
            match self.store_complaint(&moved, complaint, requested_at).await {
                // The account has no room for another one.
                Err(failure) if failure.kind == ErrorKind::Invalid => continue,
                stored => stored?,
            }
            self.record_case(&moved).await?;
            self.change_case(&case, None).await?;
        }
        Ok(())
    }

    /// Reads a user's complaints, the newest first.
    pub(in crate::service) async fn list_complaints(
        &self,
        LocalUser { key, shard }: &LocalUser,
    ) -> Result<Vec<v1::Complaint>, Failure> {
        let all = shard.group.read(|rows| read_complaints(rows, &shard.cipher, key)).await?;
        self.context.open_local(&all).cloned()
    }

    /// Reads all cases of the domain, as the groups' leaders have them.
    pub(in crate::service) async fn read_all_cases(&self) -> Result<Vec<StoredCase>, Failure> {
        let mut cases = Vec::new();
        for shard in
            self.users.shards.list_confirmed(self.context.time_limits.write_timeout).await?
        {
            cases.extend(
                shard
                    .group
                    .scan(|rows| self.event_scans.try_scan(move || read_cases(&rows, None)))
                    .await?,
            );
        }
        Ok(cases)
    }

    pub(super) async fn read_own_cases(
        &self,
        staff: &VerifiedCaller,
    ) -> Result<Vec<StoredCase>, Failure> {
        let token = staff.require_token()?;
        let mut cases = self.read_all_cases().await?;
        cases.retain(|case| case.row.home.parse().is_ok_and(|home| token.may_speak_for(&home)));
        Ok(cases)
    }

    pub(super) async fn list_cases(
        &self,
        staff: &VerifiedCaller,
    ) -> Result<v1::DeskCases, Failure> {
        let cases = self.read_own_cases(staff).await?.into_iter();
        let (mut answered, mut open): (Vec<_>, Vec<_>) =
            cases.partition(|case| case.row.answered_ms.is_some());
        open.sort_by_key(|case| case.row.due_ms);
        answered.sort_by_key(|case| Reverse(case.row.answered_ms));
        let open_count = open.len() as u32;
        open.truncate(LISTED_CASES_MAX);
        answered.truncate(LISTED_CASES_MAX);
        let open = self.cases_to_proto(open).await;
        let answered = self.cases_to_proto(answered).await;
        Ok(v1::DeskCases { open_count, open, answered })
    }

    /// Closes a case. The user gets the answer to a complaint. A request keeps it as the reason why it was not met.
    pub(super) async fn close_case(
        &self,
        staff: &VerifiedCaller,
        request: v1::AnswerCaseRequest,
    ) -> Result<v1::DeskCase, Failure> {
        request.check()?;
        let id = validate::parse_erasure_id(&request.id)?;
        // A merge that broke off leaves a case twice. The open one comes first.
        let cases = self.read_own_cases(staff).await?.into_iter().filter(|case| case.id == id);
        let case = cases.min_by_key(|case| case.row.answered_ms);
        let mut case =
            case.ok_or_else(|| Failure::new(ErrorKind::NotFound, "there is no such case"))?;
        let complaint = self.find_complaint(&case).await?;
        if case.row.answered_ms.is_some() {
            return if complaint.is_some_and(|stored| stored.answer() != request.answer) {
                Err(Failure::new(ErrorKind::Stale, "this case has its answer already"))
            } else {
                Ok(self.case_to_proto(case).await)
            };
        }
        if complaint.is_some() {
            let answer = v1::Complaint { answer: Some(request.answer), ..Default::default() };
            self.store_complaint(&case, answer, staff.requested_at).await?;
        } else if case.row.kind != CaseKind::Complaint.as_str() {
            let remarks = CaseRemarks { note: Some(request.answer), ..self.open_remarks(&case) };
            case.row.remarks = self.seal_remarks(&remarks)?;
            case.row.found = false;
        }
        Ok(self.case_to_proto(self.answer_case(staff, case).await?).await)
    }

    /// Fails only if the user's group is out of reach. The case of a user who can't be read can still be closed.
    async fn find_complaint(&self, case: &StoredCase) -> Result<Option<v1::Complaint>, Failure> {
        if case.row.kind != CaseKind::Complaint.as_str() {
            return Ok(None);
        }
        let key = case.user;
        let id = HEXLOWER.encode(&case.id);
        match self
            .list_complaints(&LocalUser { key, shard: self.users.shards.shard_of(&key) })
            .await
        {
            Err(failure) if failure.kind == ErrorKind::Unavailable => Err(failure),
            all => Ok(all.into_iter().flatten().find(|own| own.id == id)),
        }
    }

    pub(super) async fn cases_to_proto(&self, cases: Vec<StoredCase>) -> Vec<v1::DeskCase> {
        let users: Vec<_> = cases.iter().map(|case| case.user).collect();
        let mut converted = Vec::new();
        for case in cases {
            converted.push(self.case_to_proto(case).await);
        }
        self.explain_cases(&users, &mut converted).await;
        converted
    }

    pub(super) async fn case_to_proto(&self, case: StoredCase) -> v1::DeskCase {
        let CaseRemarks { reference, note } = self.open_remarks(&case);
        v1::DeskCase {
            id: HEXLOWER.encode(&case.id),
            // One group out of reach must not hide the other cases.
            complaint: self.find_complaint(&case).await.unwrap_or_default(),
            kind: case.row.kind,
            place: case.row.place,
            received_at: format_ms(case.row.received_ms),
            due_at: format_ms(case.row.due_ms),
            answered_at: case.row.answered_ms.map(format_ms),
            by: case.row.by,
            found: case.row.found,
            home: (!case.row.home.is_empty()).then_some(case.row.home),
            reference,
            note,
        }
    }
}
