//! The present state of packs, drafts, suspensions and keys.

use std::cmp::Reverse;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_core::policy::{PackFile, SuspensionScope};
use bailiwick_proto::v1;
use jiff::civil::Date;

use crate::changes::LOOSENING_WAIT_SECONDS;
use crate::draft::{
    DraftPhase, DraftRecord, LawChange, SignedStep, SuspensionPhase, SuspensionRecord,
};
use crate::packs::{PackOrigin, PackPhase, StoredPack};
use crate::signing::statement::format_time;
use crate::staff::StaffKey;
use crate::{Ledger, LedgerRefusal, PublicKey};

/// The time in which a second person reviews a tightening.
const REVIEW_MS: i64 = 72 * 60 * 60 * 1000;

impl Ledger {
    /// Returns the state of the law for the staff of a domain. The caller adds the nodes.
    pub fn report_status(&self, domain: &DomainId, now: UnixMillis) -> v1::LawStatus {
        let staff = self.staff.get(domain);
        let today = now.utc_date().unwrap_or_default();
        let mut drafts: Vec<_> = self.drafts.values().filter(|d| d.domain == *domain).collect();
        drafts.sort_by_key(|draft| Reverse(draft.author.position));
        let summarize =
            |draft| v1::PolicyDraft { source: None, ..self.describe_draft(draft, today) };
        v1::LawStatus {
            copy: None,
            domain: domain.to_string(),
            audience: self.audience(domain),
            position: self.position(),
            wait_seconds: staff.map_or(LOOSENING_WAIT_SECONDS, |staff| staff.wait_seconds),
            packs: self.packs.iter().map(|stored| self.describe_pack(stored, today)).collect(),
            drafts: drafts.into_iter().map(summarize).collect(),
            suspensions: self.report_suspensions(),
            keys: staff.iter().flat_map(|staff| staff.keys.values()).map(describe_key).collect(),
            nodes: Vec::new(),
            warnings: self.list_warnings(now),
        }
    }

    /// Returns what operators and staff should put right.
    pub fn list_warnings(&self, now: UnixMillis) -> Vec<String> {
        let domains = self.domains().keys().filter_map(|domain| match self.staff.get(domain) {
            None => Some(format!(
                "domain {domain} has no policy key, so any file in policies_dir changes its policies; \
                 invite three people with `bailiwick staff invite`, or put their keys into pki/trust/owners.toml and run `bailiwick cluster trust`"
            )),
            Some(staff) if staff.wait_seconds < LOOSENING_WAIT_SECONDS => Some(format!(
                "domain {domain} is on trial: a loosening waits {} s instead of 24 hours",
                staff.wait_seconds
            )),
            Some(staff) if !staff.has_recoverable_manager() => Some(format!(
                "domain {domain} has no holder of the role `keys` with a recovery key, so lost keys could end its right to \
                 change the law; each makes one on the console's page Keys, or with `bailiwick policy key set-recovery`"
            )),
            Some(_) => None,
        });
        let unsigned = self.packs.iter().filter(|stored| {
            let is_active = self.pack_state(stored, now.utc_date().unwrap_or_default()) == "active";
            is_active && stored.origin == PackOrigin::Unsigned
        });
        let unsigned = Some(unsigned.count()).filter(|count| *count > 0).map(|count| {
            format!("{count} packs are unsigned; they hold until their owners sign newer versions")
        });
        let late = self.list_overdue(now).map(|draft| {
            format!("the review of draft {} is overdue; a second person must approve it", draft.id)
        });
        let faults = self.packs.newest().faults.iter();
        let faults = faults.map(|fault| format!("a stored pack does not count: {fault}"));
        domains.chain(unsigned).chain(late).chain(faults).collect()
    }

    /// Returns the key that a recovery key may replace.
    pub fn find_recoverable_key(
        &self,
        domain: &DomainId,
        recovery: &PublicKey,
    ) -> Option<PublicKey> {
        Some(self.staff.get(domain)?.find_recoverable(recovery).ok()?.key)
    }

    /// Returns the number of a domain's tightenings whose second review is overdue.
    pub fn count_overdue_reviews(&self, domain: &DomainId, now: UnixMillis) -> usize {
        self.list_overdue(now).filter(|draft| draft.domain == *domain).count()
    }

    fn list_overdue(&self, now: UnixMillis) -> impl Iterator<Item = &DraftRecord> {
        self.drafts.values().filter(move |draft| review_due(draft).is_some_and(|due| due < now))
    }

    /// Returns one draft of a domain, with its file.
    ///
    /// # Errors
    /// [`LedgerRefusal`] if the domain has no such draft.
    pub fn report_draft(
        &self,
        domain: &DomainId,
        id: &str,
        today: Date,
    ) -> Result<v1::PolicyDraft, LedgerRefusal> {
        Ok(self.describe_draft(self.find_draft(domain, id)?, today))
    }

    /// Returns the drafts of a domain that are open for comment. They name no person.
    pub fn report_public_drafts(&self, domain: &DomainId, today: Date) -> Vec<v1::PolicyDraft> {
        let own = self.drafts.values().filter(|draft| draft.domain == *domain);
        let public = own.filter(|draft| draft.is_public && draft.is_under_way());
        let public = public.map(|draft| self.describe_draft(draft, today));
        public
            .map(|draft| v1::PolicyDraft { author: None, approvals: Vec::new(), ..draft })
            .collect()
    }

    /// Returns all suspensions, newest first.
    pub fn report_suspensions(&self) -> Vec<v1::PolicySuspension> {
        let mut all: Vec<_> = self.suspensions.iter().collect();
        all.sort_by_key(|(_, record)| Reverse(record.by.position));
        all.into_iter().map(|(id, record)| describe_suspension(id, record)).collect()
    }

    /// Returns the time at which a suspension was lifted.
    pub fn find_lifting(&self, suspension: &str) -> Option<UnixMillis> {
        let mut settled = self.drafts.values().filter(|draft| draft.phase == DraftPhase::Settled);
        settled.find(|it| matches!(&it.change, LawChange::Lift(id) if id == suspension))?.starts_at
    }

    /// Returns one key of a domain.
    pub fn report_key(&self, domain: &DomainId, key: &PublicKey) -> Option<v1::PolicyKey> {
        self.staff.get(domain)?.keys.get(key).map(describe_key)
    }

    fn pack_state(&self, stored: &StoredPack, today: Date) -> &'static str {
        let file = &stored.file;
        let first_day = today.max(stored.file.effective_from());
        let counting = self.packs.find_in_force(file.pack(), first_day).map(PackFile::version);
        match stored.phase {
            PackPhase::Arriving => "spreading",
            PackPhase::Leaving | PackPhase::Withdrawn => "withdrawn",
            PackPhase::Settled if counting != Some(file.version()) => "superseded",
            PackPhase::Settled if first_day > today => "scheduled",
            PackPhase::Settled => "active",
        }
    }

    fn describe_pack(&self, stored: &StoredPack, today: Date) -> v1::PackVersion {
        let file = &stored.file;
        v1::PackVersion {
            pack: file.pack().to_string(),
            version: file.version(),
            title: file.title().to_owned(),
            hash: file.hash().to_string(),
            effective_from: file.effective_from().to_string(),
            state: self.pack_state(stored, today).to_owned(),
            owner: self.find_owner(file.pack()).map(String::from),
            draft: match &stored.origin {
                PackOrigin::Draft(id) => Some(id.clone()),
                PackOrigin::Unsigned | PackOrigin::File(_) => None,
            },
            position: stored.position,
        }
    }

    fn describe_draft(&self, draft: &DraftRecord, today: Date) -> v1::PolicyDraft {
        let mut report = v1::PolicyDraft {
            id: draft.id.clone(),
            domain: draft.domain.to_string(),
            title: self.name_change(&draft.change),
            state: draft.state_name().to_owned(),
            tightening: draft.is_tightening,
            approvals_needed: u32::try_from(draft.approvals_needed()).unwrap_or(u32::MAX),
            author: Some(describe_step(&draft.author)),
            approvals: draft.approvals.iter().map(describe_step).collect(),
            reason: draft.reason.clone(),
            citation: draft.citation.clone(),
            pack: draft.change.pack_version().map(|(pack, _)| pack.to_string()),
            version: draft.change.pack_version().map(|(_, version)| version),
            starts_at: draft.starts_at.map(format_time),
            review_due: review_due(draft).map(format_time),
            public: draft.is_public,
            ..v1::PolicyDraft::default()
        };
        if let DraftPhase::Lapsed(reason) = &draft.phase {
            report.lapse_reason = Some(reason.clone());
        }
        match &draft.change {
            LawChange::Pack(file) => {
                report.kind = "pack".into();
                report.source = Some(file.text().to_owned());
                let stored = self.packs.get(file.pack(), file.version());
                if let Some(stored) = stored
                    && draft.phase == DraftPhase::Settled
                {
                    report.state = self.pack_state(stored, today).to_owned();
                }
                if draft
                    .starts_at
                    .and_then(UnixMillis::utc_date)
                    .is_some_and(|day| day < file.effective_from())
                {
                    report.starts_at = Some(format!("{}T00:00:00Z", file.effective_from()));
                }
            }
            LawChange::Withdraw(..) => report.kind = "withdraw".into(),
            LawChange::Lift(id) => {
                (report.kind, report.suspension) = ("lift".into(), Some(id.clone()))
            }
            LawChange::Claim(place) => {
                (report.kind, report.pack) = ("claim".into(), Some(place.to_string()))
            }
            LawChange::Host(pack) => {
                (report.kind, report.pack) = ("host".into(), Some(pack.to_string()))
            }
        }
        report
    }

    pub(super) fn name_change(&self, change: &LawChange) -> String {
        match change {
            LawChange::Pack(file) => format!("{} version {}", file.pack(), file.version()),
            LawChange::Withdraw(pack, version) => {
                format!("the withdrawal of {pack} version {version}")
            }
            LawChange::Lift(id) => {
                format!("the end of the suspension of {}", self.name_suspension(id))
            }
            LawChange::Claim(place) => format!("the claim to {place}"),
            LawChange::Host(pack) => format!("the hosting of {pack}"),
        }
    }

    pub(super) fn name_suspension(&self, id: &str) -> String {
        let name = |SuspensionRecord { rule, .. }: &SuspensionRecord| match &rule.scope {
            SuspensionScope::Domain(domain) => format!("{} in domain {domain}", rule.target),
            SuspensionScope::Place(place) => format!("{} in {place}", rule.target),
        };
        self.suspensions.get(id).map(name).unwrap_or_default()
    }
}

fn review_due(draft: &DraftRecord) -> Option<UnixMillis> {
    let start = draft.starts_at?;
    draft.needs_review().then(|| start.plus_ms(REVIEW_MS))
}

fn describe_step(step: &SignedStep) -> v1::PolicyStep {
    v1::PolicyStep { person: step.person.clone(), at: format_time(step.at) }
}

fn describe_key(key: &StaffKey) -> v1::PolicyKey {
    v1::PolicyKey {
        key: key.grant.key.to_string(),
        person: key.grant.person.clone(),
        roles: key.grant.roles.iter().map(|role| role.as_str().to_owned()).collect(),
        added_by: key.added_by.clone(),
        revoked: key.is_revoked,
        recovery_key: key.recovery_key.map(String::from),
    }
}

fn describe_suspension(id: &str, record: &SuspensionRecord) -> v1::PolicySuspension {
    let state = match record.phase {
        SuspensionPhase::Spreading => "spreading",
        SuspensionPhase::Settled => "active",
        SuspensionPhase::Lifted => "lifted",
    };
    v1::PolicySuspension {
        id: id.to_owned(),
        domain: record.domain.to_string(),
        place: match &record.rule.scope {
            SuspensionScope::Place(place) => Some(place.to_string()),
            SuspensionScope::Domain(_) => None,
        },
        target: record.rule.target.to_string(),
        reason: record.reason.clone(),
        by: Some(describe_step(&record.by)),
        state: state.to_owned(),
    }
}
