//! A domain's statements about the counts and models that domains share: whether it sends its own, and whose it refuses.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{DomainId, UnixMillis};

use crate::ledger::StatementOrigin;
use crate::machines::conflict;
use crate::refusal::require;
use crate::{Ledger, LedgerRefusal};

#[derive(Debug, Clone, Default)]
pub(crate) struct SharingRecords {
    senders: BTreeSet<DomainId>,
    /// The time at which each domain last stopped sending.
    stopped_at: BTreeMap<DomainId, UnixMillis>,
    /// The senders that each domain refuses.
    refusals: BTreeMap<DomainId, BTreeSet<DomainId>>,
}

impl SharingRecords {
    pub(crate) fn record_switch(&mut self, origin: &StatementOrigin, is_on: bool) {
        if is_on {
            self.senders.insert(origin.domain.clone());
        } else {
            self.senders.remove(&origin.domain);
            self.stopped_at.insert(origin.domain.clone(), origin.at);
        }
    }

    pub(crate) fn open_refusals(&mut self, receiver: &DomainId) -> &mut BTreeSet<DomainId> {
        self.refusals.entry(receiver.clone()).or_default()
    }
}

impl Ledger {
    /// Checks a statement after which `receiver` would refuse a sender, or not.
    pub(crate) fn check_refusal(
        &self,
        receiver: &DomainId,
        sender: &str,
        is_refused: bool,
    ) -> Result<(), LedgerRefusal> {
        let sender = sender.parse().map_err(|error| LedgerRefusal::invalid("domain", error))?;
        require(self.is_refused(&sender, receiver) != is_refused, LedgerRefusal::AlreadyStated)?;
        let is_other = sender != *receiver && self.domains().contains_key(&sender);
        let message = format!(
            "the cluster has no other domain {sender}; `bailiwick learn status` lists them"
        );
        require(is_other || !is_refused, conflict(message))
    }

    /// Returns whether a domain sends its counts and its model where its packs allow.
    pub fn is_sharing(&self, domain: &DomainId) -> bool {
        self.sharing.senders.contains(domain) && !self.is_closed(domain)
    }

    /// Returns whether a domain shares, or has done so after a moment.
    pub fn has_shared_since(&self, domain: &DomainId, moment: UnixMillis) -> bool {
        self.is_sharing(domain) || self.sharing.stopped_at.get(domain) > Some(&moment)
    }

    /// Returns whether a receiver refuses the counts and models of a sender.
    pub fn is_refused(&self, sender: &DomainId, receiver: &DomainId) -> bool {
        self.sharing.refusals.get(receiver).is_some_and(|senders| senders.contains(sender))
    }
}
