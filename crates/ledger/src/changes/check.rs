//! The rules for each step of a change: who may take it, and when.

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::{PackFile, StrictnessChange, compare_sets};
use bailiwick_proto::store::StaffSignature;
use jiff::civil::Date;

use super::parse_suspension;
use crate::draft::{DraftPhase, DraftRecord, LawChange, SuspensionPhase};
use crate::ledger::{StatementOrigin, StatementVerdict};
use crate::refusal::require;
use crate::registry::require_own;
use crate::signing::statement::{format_time, verify_signature};
use crate::staff::DomainStaff;
use crate::{DraftChange, KeyGrant, Ledger, LedgerRefusal, StaffAction, StaffRole, StaffStatement};

/// The largest gap between a person's clock and the domain's. A signature that was kept for later is of no use.
const SIGNATURE_AGE_MS_MAX: u64 = 10 * 60 * 1000;
const OPEN_DRAFTS_MAX: usize = 100;

type CheckResult<T = ()> = Result<T, LedgerRefusal>;

fn require_text(field: &'static str, text: Option<&String>, message: &str) -> CheckResult {
    require(
        text.is_some_and(|text| !text.trim().is_empty()),
        LedgerRefusal::invalid(field, message),
    )
}

impl Ledger {
    pub(crate) fn require_staff(&self, domain: &DomainId) -> CheckResult<&DomainStaff> {
        self.staff.get(domain).ok_or_else(|| LedgerRefusal::NoStaff(domain.clone()))
    }

    pub(crate) fn find_draft(&self, domain: &DomainId, id: &str) -> CheckResult<&DraftRecord> {
        let draft = self.drafts.get(id).ok_or(LedgerRefusal::NotFound("draft"))?;
        require_own(domain, &draft.domain, "the draft").map(|()| draft)
    }

    pub(crate) fn check_staff_statement(
        &self,
        origin: &StatementOrigin,
        signed: &StaffSignature,
    ) -> CheckResult<StatementVerdict> {
        let (signer, action) = self.authenticate(origin, signed)?;
        let domain = &origin.domain;
        let staff = self.require_staff(&origin.domain)?;
        let has_file =
            matches!(action, StaffAction::Draft { change: DraftChange::Pack { .. }, .. });
        let surplus = LedgerRefusal::invalid("source", "only the draft of a pack has a file");
        require(has_file || signed.source.is_none(), surplus)?;
        match &action {
            StaffAction::Draft { change, reason, citation } => {
                signer.require_role(StaffRole::Author)?;
                self.check_room_for_draft(domain)?;
                let change = LawChange::from_statement(change, signed.source.as_deref())?;
                if self.classify_change(origin, &change)? == StatementVerdict::Tightening {
                    return Ok(StatementVerdict::Tightening);
                }
                let message =
                    "the change is not stricter everywhere, so it needs a reason and a citation";
                require_text("reason", reason.as_ref(), message)?;
                require_text("citation", citation.as_ref(), message)?;
            }
            StaffAction::Submit { draft, .. } => {
                self.check_submission(origin, signer, self.find_draft(domain, draft)?)?;
            }
            StaffAction::Approve { draft } => {
                self.check_approval(origin, signer, self.find_draft(domain, draft)?)?;
            }
            StaffAction::Activate { draft } => {
                let draft = self.find_draft(domain, draft)?;
                require_author_or_approver(signer, draft)?;
                draft.require_state(draft.phase == DraftPhase::Submitted, "approved")?;
                draft.check_approvals()?;
                self.check_still_fits(origin, draft)?;
            }
            StaffAction::Discard { draft } => {
                let draft = self.find_draft(domain, draft)?;
                require_author_or_approver(signer, draft)?;
                draft.require_state(draft.is_open(), "scheduled, or an earlier one")?;
            }
            StaffAction::Suspend { place, target, reason } => {
                parse_suspension(domain, place.as_ref(), target)?;
                require_text("reason", Some(reason), "say why, for the record")?;
                place.iter().try_for_each(|place| self.check_owner(domain, place))?;
            }
            StaffAction::AddKey(grant) => {
                signer.require_role(StaffRole::Keys)?;
                staff.check_new_key(grant)?;
            }
            StaffAction::RevokeKey { key } => {
                if *key != signer.key {
                    signer.require_role(StaffRole::Keys)?;
                }
                staff.check_revocation(key)?;
            }
            StaffAction::SetRecoveryKey { key } => staff.check_recovery_key(key)?,
            StaffAction::RecoverKey { key } => {
                staff.check_new_key(&KeyGrant { key: *key, ..signer.clone() })?;
            }
        }
        Ok(StatementVerdict::Accepted)
    }

    /// Checks that a person of the domain has signed the statement, for this cluster, just now, and for the first time.
    fn authenticate(
        &self,
        origin: &StatementOrigin,
        signed: &StaffSignature,
    ) -> CheckResult<(&KeyGrant, StaffAction)> {
        let statement = StaffStatement::parse(&signed.statement)?;
        let key = verify_signature(signed)?;
        let audience = self.audience(&origin.domain);
        let message =
            format!("it is meant for another domain or cluster; the audience here is {audience}");
        require(statement.audience == audience, LedgerRefusal::invalid("statement", message))?;
        let staff = self.require_staff(&origin.domain)?;
        let signer = match statement.action {
            StaffAction::RecoverKey { .. } => staff.find_recoverable(&key)?,
            _ => staff.find_signer(&key)?,
        };
        let id = StaffStatement::derive_id(&signed.statement, &key);
        require(!self.staff_statement_ids.contains(&id), LedgerRefusal::Replayed)?;
        let at = statement.at.parse().map(|at: jiff::Timestamp| at.as_millisecond());
        let is_recent = at.is_ok_and(|at| at.abs_diff(origin.at.0) <= SIGNATURE_AGE_MS_MAX);
        let now = format_time(origin.at);
        let message =
            format!("`at` must be within 10 minutes of {now}; set your clock and sign again");
        require(is_recent, LedgerRefusal::invalid("statement", message))?;
        Ok((signer, statement.action))
    }

    fn check_room_for_draft(&self, domain: &DomainId) -> CheckResult {
        let open = self.drafts.values().filter(|draft| draft.domain == *domain && draft.is_open());
        let message = format!("{OPEN_DRAFTS_MAX} drafts are open; discard one first");
        require(open.count() < OPEN_DRAFTS_MAX, LedgerRefusal::Conflict(message))
    }

    fn check_submission(
        &self,
        origin: &StatementOrigin,
        signer: &KeyGrant,
        draft: &DraftRecord,
    ) -> CheckResult {
        require(signer.person == draft.author.person, LedgerRefusal::NotTheAuthor)?;
        draft.require_state(draft.phase == DraftPhase::Written, "draft")?;
        let wanted = draft.change.pack_version();
        let mut others = self.drafts.values().filter(|other| other.is_under_way());
        match others.find(|other| wanted.is_some() && other.change.pack_version() == wanted) {
            Some(rival) => Err(LedgerRefusal::Conflict(format!(
                "draft {} was submitted for this version; discard it, or take the next number",
                rival.id
            ))),
            None => self.check_still_fits(origin, draft),
        }
    }

    fn check_approval(
        &self,
        origin: &StatementOrigin,
        signer: &KeyGrant,
        draft: &DraftRecord,
    ) -> CheckResult {
        require(signer.person != draft.author.person, LedgerRefusal::SelfApproval)?;
        signer.require_role(StaffRole::Approver)?;
        let is_new = draft.approvals.iter().all(|step| step.person != signer.person);
        let message = "this person has approved the draft already; ask another one";
        require(is_new, LedgerRefusal::Conflict(message.into()))?;
        if draft.needs_review() {
            return Ok(());
        }
        draft.require_state(draft.phase == DraftPhase::Submitted, "submitted")?;
        self.check_still_fits(origin, draft)
    }

    /// Checks the start of a scheduled draft. One that no longer fits lapses.
    pub(crate) fn check_start(
        &self,
        origin: &StatementOrigin,
        id: &str,
    ) -> CheckResult<StatementVerdict> {
        let draft = self.find_draft(&origin.domain, id)?;
        require(draft.is_open(), LedgerRefusal::AlreadyStated)?;
        draft.require_state(is_due(draft, origin.at), "scheduled, and its time")?;
        Ok(match draft.check_approvals().and_then(|()| self.check_still_fits(origin, draft)) {
            Ok(()) => StatementVerdict::Accepted,
            Err(refusal) => StatementVerdict::Lapsed(lapse_reason(&refusal).to_owned()),
        })
    }

    /// Returns the ids of the domain's scheduled drafts whose time has come.
    pub fn due_drafts(&self, domain: &DomainId, now: UnixMillis) -> Vec<String> {
        let due =
            self.drafts.values().filter(|draft| draft.domain == *domain && is_due(draft, now));
        due.map(|draft| draft.id.clone()).collect()
    }

    /// Returns whether a draft could clash with one of another domain: it claims a place, or has a new local share.
    pub fn concerns_others(&self, draft: &str) -> bool {
        let list_shares = |file: &PackFile| {
            let shares = file.rules().iter().map(|rule| rule.terms.local_share.clone());
            shares.filter(|shares| !shares.0.is_empty()).collect::<Vec<_>>()
        };
        match self.drafts.get(draft).map(|draft| &draft.change) {
            Some(LawChange::Claim(_) | LawChange::Host(_)) => true,
            Some(LawChange::Pack(new)) => {
                let old = self.packs.versions_of(new.pack()).rfind(|stored| stored.is_current());
                let old = old.map(|stored| list_shares(&stored.file)).unwrap_or_default();
                list_shares(new).iter().any(|shares| !old.contains(shares))
            }
            _ => false,
        }
    }

    /// Checks that the draft still is the change that its author signed. Else it could undo a later tightening.
    fn check_still_fits(&self, origin: &StatementOrigin, draft: &DraftRecord) -> CheckResult {
        let author = self.require_staff(&draft.domain)?.find_signer(&draft.author.key);
        let message = "the author's key was revoked; write a new draft";
        require(author.is_ok(), LedgerRefusal::Conflict(message.into()))?;
        let is_tightening =
            self.classify_change(origin, &draft.change)? == StatementVerdict::Tightening;
        let has_same_base = self.base_versions(&draft.change) == draft.base_versions;
        require(has_same_base && (is_tightening || !draft.is_tightening), LedgerRefusal::Outdated)
    }

    /// Checks that the domain may make the change, and finds out whether it is nowhere laxer.
    fn classify_change(
        &self,
        origin: &StatementOrigin,
        change: &LawChange,
    ) -> CheckResult<StatementVerdict> {
        let domain = &origin.domain;
        match change {
            LawChange::Pack(file) => self.check_new_version(domain, file, origin.day)?,
            LawChange::Withdraw(pack, version) => {
                let is_current = self.packs.current_versions(pack).contains(version);
                require(is_current, LedgerRefusal::NotFound("version"))?;
                self.check_owner(domain, pack)?;
            }
            LawChange::Lift(id) => {
                let holding =
                    self.suspensions.get(id).filter(|s| s.phase != SuspensionPhase::Lifted);
                let holding = holding.ok_or(LedgerRefusal::NotFound("suspension"))?;
                require_own(domain, &holding.domain, "the suspension")?;
                return Ok(StatementVerdict::Accepted);
            }
            LawChange::Claim(place) => {
                return self.check_not_foreign(domain, place).map(|()| StatementVerdict::Accepted);
            }
            LawChange::Host(pack) => {
                return self.check_host(origin, pack).map(|()| StatementVerdict::Accepted);
            }
        }
        let next = self.packs_after(change);
        self.packs.check_successor(&next, origin)?;
        // A suspension could hide a loosening, and a new parent could lead a place out of a suspension.
        let suspensions =
            if self.keeps_lineage(change) { Vec::new() } else { self.suspensions_except(None) };
        let is_nowhere_laxer =
            std::iter::once(&[][..]).chain(suspensions.chunks(1)).all(|holding| {
                let [old, new] = [&self.packs, &next].map(|packs| {
                    packs.newest().set.with_suspensions(holding).with_hosts(self.list_hosts())
                });
                matches!(
                    compare_sets(&old, &new, origin.day),
                    StrictnessChange::Same | StrictnessChange::Tightening
                )
            });
        Ok(if is_nowhere_laxer { StatementVerdict::Tightening } else { StatementVerdict::Accepted })
    }

    /// Returns whether a change leaves every place under the same packs and domain, and so under the same suspensions.
    fn keeps_lineage(&self, change: &LawChange) -> bool {
        let LawChange::Pack(new) = change else { return false };
        let is_alike = |old: &PackFile| {
            (old.schema(), old.parent(), old.codes(), old.domain(), old.transfers())
                == (new.schema(), new.parent(), new.codes(), new.domain(), new.transfers())
        };
        let versions =
            self.packs.iter().filter(|own| own.is_current() && own.file.pack() == new.pack());
        let mut versions = versions.map(|own| &*own.file).peekable();
        versions.peek().is_some()
            && versions.all(|old| is_alike(old) && old.effective_from() <= new.effective_from())
    }

    fn check_new_version(&self, domain: &DomainId, file: &PackFile, today: Date) -> CheckResult {
        self.check_owner(domain, file.pack())?;
        self.check_pack_scope(domain, file)?;
        self.packs.check_version(domain, file)?;
        let since = self.packs.find_in_force(file.pack(), today).map(PackFile::effective_from);
        match since.filter(|since| *since > file.effective_from()) {
            Some(since) => Err(LedgerRefusal::Conflict(format!(
                "this version would never hold; set effective_from to {since} or later"
            ))),
            None => Ok(()),
        }
    }
}

fn require_author_or_approver(signer: &KeyGrant, draft: &DraftRecord) -> CheckResult {
    if signer.person == draft.author.person {
        Ok(())
    } else {
        signer.require_role(StaffRole::Approver)
    }
}

fn is_due(draft: &DraftRecord, now: UnixMillis) -> bool {
    draft.phase == DraftPhase::Scheduled && draft.starts_at.is_some_and(|start| start <= now)
}

/// Returns the words that the ledger stores. Unlike messages of errors, they must be the same in every release.
fn lapse_reason(refusal: &LedgerRefusal) -> &'static str {
    match refusal {
        LedgerRefusal::TooFewApprovals { .. } => "an approver's key was revoked",
        _ => "the policies or the author's key have changed since the draft was written",
    }
}
