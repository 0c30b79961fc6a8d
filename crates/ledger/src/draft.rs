//! Drafts and suspensions, as the ledger remembers them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bailiwick_core::ids::{DomainId, Jurisdiction, UnixMillis};
use bailiwick_core::policy::{PackFile, Suspension};

use crate::packs::parse_pack;
use crate::refusal::require;
use crate::staff::DomainStaff;
use crate::{DraftChange, LedgerRefusal, PublicKey, sha256_hex};

/// The most bytes of a drafted file. With its signatures, it must fit into one row.
const SOURCE_BYTES_MAX: usize = 56 << 10;

/// A change of the law.
#[derive(Debug, Clone)]
pub(crate) enum LawChange {
    Pack(Arc<PackFile>),
    Withdraw(Jurisdiction, u32),
    Lift(String),
    Claim(Jurisdiction),
    Host(Jurisdiction),
}

impl LawChange {
    pub(crate) fn from_statement(
        change: &DraftChange,
        source: Option<&str>,
    ) -> Result<Self, LedgerRefusal> {
        let invalid = |message| LedgerRefusal::invalid("source", message);
        Ok(match change.clone() {
            DraftChange::Pack { sha256 } => {
                let source =
                    source.ok_or_else(|| invalid("send the pack's file with its draft"))?;
                let message = "the file is larger than 56 KiB; move rules into a parent pack";
                require(source.len() <= SOURCE_BYTES_MAX, invalid(message))?;
                let is_signed = sha256.eq_ignore_ascii_case(&sha256_hex(source.as_bytes()));
                require(is_signed, invalid("its SHA-256 is not the signed one; sign it again"))?;
                Self::Pack(parse_pack(source)?)
            }
            DraftChange::Withdraw { pack, version } => Self::Withdraw(pack, version),
            DraftChange::Lift { suspension } => Self::Lift(suspension),
            DraftChange::Claim { place } => Self::Claim(place.to_canonical()),
            DraftChange::Host { place } => Self::Host(place.to_canonical()),
        })
    }

    /// Returns the version that the change adds or withdraws.
    pub(crate) fn pack_version(&self) -> Option<(&Jurisdiction, u32)> {
        match self {
            Self::Pack(file) => Some((file.pack(), file.version())),
            Self::Withdraw(pack, version) => Some((pack, *version)),
            Self::Lift(_) | Self::Claim(_) | Self::Host(_) => None,
        }
    }
}

/// The signature of one person.
#[derive(Debug, Clone)]
pub(crate) struct SignedStep {
    pub(crate) person: String,
    pub(crate) key: PublicKey,
    pub(crate) at: UnixMillis,
    /// The statement's position in the ledger.
    pub(crate) position: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DraftPhase {
    Written,
    Submitted,
    Scheduled,
    /// It started at this position. Some nodes may not know it yet.
    Spreading(u64),
    Settled,
    Discarded,
    /// It no longer fitted when its time came, for this reason.
    Lapsed(String),
}

#[derive(Debug, Clone)]
pub(crate) struct DraftRecord {
    pub(crate) id: String,
    pub(crate) domain: DomainId,
    pub(crate) change: LawChange,
    pub(crate) is_tightening: bool,
    /// The versions of the pack that the author and the approvers compared the change with.
    pub(crate) base_versions: Vec<u32>,
    pub(crate) reason: Option<String>,
    pub(crate) citation: Option<String>,
    pub(crate) author: SignedStep,
    pub(crate) approvals: Vec<SignedStep>,
    pub(crate) is_public: bool,
    pub(crate) phase: DraftPhase,
    pub(crate) starts_at: Option<UnixMillis>,
}

impl DraftRecord {
    pub(crate) fn approvals_needed(&self) -> usize {
        if self.is_tightening { 1 } else { 2 }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.phase == DraftPhase::Written || self.is_under_way()
    }

    pub(crate) fn is_under_way(&self) -> bool {
        matches!(self.phase, DraftPhase::Submitted | DraftPhase::Scheduled)
    }

    /// Returns true for a tightening that has started with a single approval.
    pub(crate) fn needs_review(&self) -> bool {
        matches!(self.phase, DraftPhase::Spreading(_) | DraftPhase::Settled)
            && self.approvals.len() < 2
    }

    /// Drops the approvals of revoked keys, unless the change has started.
    pub(crate) fn drop_revoked_approvals(&mut self, staff: &DomainStaff) {
        if self.is_open() {
            self.approvals.retain(|step| staff.find_signer(&step.key).is_ok());
        }
    }

    pub(crate) fn check_approvals(&self) -> Result<(), LedgerRefusal> {
        let people: BTreeSet<&str> = self.approvals.iter().map(|step| &*step.person).collect();
        let found = people.len();
        let needed = self.approvals_needed();
        require(found >= needed, LedgerRefusal::TooFewApprovals { found, needed })
    }

    pub(crate) fn require_state(
        &self,
        holds: bool,
        needed: &'static str,
    ) -> Result<(), LedgerRefusal> {
        require(holds, LedgerRefusal::OutOfOrder { found: self.state_name(), needed })
    }

    pub(crate) fn state_name(&self) -> &'static str {
        match self.phase {
            DraftPhase::Written => "draft",
            DraftPhase::Submitted if self.check_approvals().is_ok() => "approved",
            DraftPhase::Submitted => "submitted",
            DraftPhase::Scheduled => "scheduled",
            DraftPhase::Spreading(_) => "spreading",
            DraftPhase::Settled => "active",
            DraftPhase::Discarded => "discarded",
            DraftPhase::Lapsed(_) => "lapsed",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SuspensionPhase {
    Spreading,
    Settled,
    Lifted,
}

#[derive(Debug, Clone)]
pub(crate) struct SuspensionRecord {
    pub(crate) domain: DomainId,
    pub(crate) rule: Suspension,
    pub(crate) reason: String,
    pub(crate) by: SignedStep,
    pub(crate) phase: SuspensionPhase,
}
