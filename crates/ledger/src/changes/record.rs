//! The effect of each accepted step of a change. Each function returns `None` only for a statement that no check
//! would have passed.

use std::sync::Arc;

use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_proto::store::StaffSignature;

use super::parse_suspension;
use crate::draft::{
    DraftPhase, DraftRecord, LawChange, SignedStep, SuspensionPhase, SuspensionRecord,
};
use crate::ledger::StatementOrigin;
use crate::packs::{PackArchive, PackOrigin, PackPhase, StoredPack};
use crate::{KeyGrant, Ledger, PublicKey, StaffAction, StaffStatement};

impl Ledger {
    pub(crate) fn record_staff_statement(
        &mut self,
        origin: &StatementOrigin,
        signed: &StaffSignature,
        is_tightening: bool,
    ) -> Option<()> {
        let domain = origin.domain.clone();
        let key = signed.key.parse().ok()?;
        let id = StaffStatement::derive_id(&signed.statement, &key);
        let action = StaffStatement::parse(&signed.statement).ok()?.action;
        let staff = self.staff.get(&domain)?;
        let signer = match action {
            StaffAction::RecoverKey { .. } => staff.find_recoverable(&key).ok()?.clone(),
            _ => staff.keys.get(&key)?.grant.clone(),
        };
        let person = signer.person.clone();
        let step = SignedStep { person, key, at: origin.at, position: self.position() + 1 };
        self.staff_statement_ids.insert(id.clone());
        match action {
            StaffAction::Draft { change, reason, citation } => {
                let change = LawChange::from_statement(&change, signed.source.as_deref()).ok()?;
                let draft = DraftRecord {
                    id: id.clone(),
                    domain,
                    base_versions: self.base_versions(&change),
                    change,
                    is_tightening,
                    reason,
                    citation,
                    author: step,
                    approvals: Vec::new(),
                    is_public: false,
                    phase: DraftPhase::Written,
                    starts_at: None,
                };
                self.drafts.insert(id, draft);
            }
            StaffAction::Submit { draft, public } => {
                let draft = self.drafts.get_mut(&draft)?;
                draft.phase = DraftPhase::Submitted;
                draft.is_public = public;
            }
            StaffAction::Approve { draft } => self.drafts.get_mut(&draft)?.approvals.push(step),
            StaffAction::Activate { draft } => self.activate_draft(&draft, origin.at)?,
            StaffAction::Discard { draft } => {
                self.drafts.get_mut(&draft)?.phase = DraftPhase::Discarded
            }
            StaffAction::Suspend { place, target, reason } => {
                let rule = parse_suspension(&domain, place.as_ref(), &target).ok()?;
                let phase = SuspensionPhase::Spreading;
                self.suspensions
                    .insert(id, SuspensionRecord { domain, rule, reason, by: step, phase });
            }
            StaffAction::AddKey(grant) => {
                self.staff.get_mut(&domain)?.add_key(grant, Some(step.person))
            }
            StaffAction::RevokeKey { key } => self.revoke_key(&domain, &key)?,
            StaffAction::SetRecoveryKey { key: recovery } => {
                self.staff.get_mut(&domain)?.keys.get_mut(&key)?.recovery_key = Some(recovery);
            }
            StaffAction::RecoverKey { key: new } => {
                self.revoke_key(&domain, &signer.key)?;
                let staff = self.staff.get_mut(&domain)?;
                staff.add_key(KeyGrant { key: new, ..signer }, Some(step.person));
                staff.keys.get_mut(&new)?.recovery_key = Some(key);
            }
        }
        Some(())
    }

    fn revoke_key(&mut self, domain: &DomainId, key: &PublicKey) -> Option<()> {
        let staff = self.staff.get_mut(domain)?;
        staff.keys.get_mut(key)?.is_revoked = true;
        let drafts = self.drafts.values_mut().filter(|draft| draft.domain == *domain);
        for draft in drafts {
            draft.drop_revoked_approvals(staff);
        }
        Some(())
    }

    fn activate_draft(&mut self, id: &str, now: UnixMillis) -> Option<()> {
        let draft = self.drafts.get_mut(id)?;
        if draft.is_tightening {
            draft.starts_at = Some(now);
            return self.start_draft(id);
        }
        let wait_ms = i64::from(self.staff.get(&draft.domain)?.wait_seconds) * 1000;
        draft.phase = DraftPhase::Scheduled;
        draft.starts_at = Some(now.plus_ms(wait_ms));
        Some(())
    }

    pub(crate) fn start_draft(&mut self, id: &str) -> Option<()> {
        let position = self.position() + 1;
        let draft = self.drafts.get_mut(id)?;
        draft.phase = DraftPhase::Spreading(position);
        change_packs(&mut self.packs, &draft.change, id, position);
        if let LawChange::Claim(place) | LawChange::Host(place) = &draft.change {
            self.claims.insert(place.clone(), draft.domain.clone());
        }
        if let LawChange::Host(pack) = &draft.change {
            self.hosts.insert(pack.clone(), draft.domain.clone());
        }
        Some(())
    }

    /// Returns the positions of the domain's changes that some nodes may not know yet.
    pub fn spreading_positions(&self, domain: &DomainId) -> impl Iterator<Item = u64> {
        let drafts = self.drafts.values().filter_map(move |draft| match draft.phase {
            DraftPhase::Spreading(position) if draft.domain == *domain => Some(position),
            _ => None,
        });
        let own = self.suspensions.values().filter(move |s| s.domain == *domain);
        drafts.chain(own.filter(|s| s.phase == SuspensionPhase::Spreading).map(|s| s.by.position))
    }

    /// Ends the old law, for the domain's changes up to a position that all nodes have reached.
    pub(crate) fn settle_changes(&mut self, domain: &DomainId, reached: u64) {
        for suspension in self.suspensions.values_mut().filter(|s| s.domain == *domain) {
            if suspension.phase == SuspensionPhase::Spreading && suspension.by.position <= reached {
                suspension.phase = SuspensionPhase::Settled;
            }
        }
        for draft in self.drafts.values_mut().filter(|draft| draft.domain == *domain) {
            if !matches!(draft.phase, DraftPhase::Spreading(position) if position <= reached) {
                continue;
            }
            draft.phase = DraftPhase::Settled;
            match &draft.change {
                LawChange::Pack(file) => {
                    // A withdrawal may have overtaken it.
                    if self
                        .packs
                        .get(file.pack(), file.version())
                        .is_some_and(StoredPack::is_current)
                    {
                        self.packs.set_phase(file.pack(), file.version(), PackPhase::Settled);
                    }
                }
                LawChange::Withdraw(pack, version) => {
                    self.packs.set_phase(pack, *version, PackPhase::Withdrawn)
                }
                LawChange::Lift(id) => {
                    if let Some(suspension) = self.suspensions.get_mut(id) {
                        suspension.phase = SuspensionPhase::Lifted;
                    }
                }
                LawChange::Claim(_) | LawChange::Host(_) => {}
            }
        }
    }

    pub(crate) fn base_versions(&self, change: &LawChange) -> Vec<u32> {
        change.pack_version().map(|(pack, _)| self.packs.current_versions(pack)).unwrap_or_default()
    }

    /// Returns the packs as they would be after a change.
    pub(crate) fn packs_after(&self, change: &LawChange) -> PackArchive {
        let mut packs = self.packs.clone();
        change_packs(&mut packs, change, "", self.position() + 1);
        packs
    }
}

fn change_packs(packs: &mut PackArchive, change: &LawChange, draft: &str, position: u64) {
    match change {
        LawChange::Pack(file) => packs.insert(StoredPack {
            file: Arc::clone(file),
            origin: PackOrigin::Draft(draft.to_owned()),
            phase: PackPhase::Arriving,
            position,
        }),
        LawChange::Withdraw(pack, version) => packs.set_phase(pack, *version, PackPhase::Leaving),
        LawChange::Lift(_) | LawChange::Claim(_) | LawChange::Host(_) => {}
    }
}
