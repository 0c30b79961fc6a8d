//! A domain's last statement. Its packs and suspensions stay in force, and its keys still prove what it said before.

use bailiwick_core::ids::DomainId;

use crate::ledger::StatementOrigin;
use crate::refusal::require;
use crate::{Ledger, LedgerRefusal};

impl Ledger {
    /// Returns whether a domain has closed. It never returns: its disks lack the erasures since then.
    pub fn is_closed(&self, domain: &DomainId) -> bool {
        self.closed_domains.contains(domain)
    }

    /// Returns the domains that have closed.
    pub fn list_closed_domains(&self) -> impl Iterator<Item = &DomainId> {
        self.closed_domains.iter()
    }

    /// Checks that a domain may close.
    ///
    /// # Errors
    /// [`LedgerRefusal::Conflict`] if the cluster lacks it, or has no other one.
    pub fn check_closing(&self, domain: &DomainId) -> Result<(), LedgerRefusal> {
        let message = format!("the cluster has no domain {domain}; `bailiwick status` lists them");
        require(self.domains().contains_key(domain), LedgerRefusal::Conflict(message))?;
        let message = format!("{domain} is the only domain: to end the cluster, stop its machines");
        require(
            self.nodes().keys().any(|node| node.domain != *domain),
            LedgerRefusal::Conflict(message),
        )
    }

    pub(crate) fn record_closing(&mut self, origin: &StatementOrigin) {
        let domain = &origin.domain;
        let nodes: Vec<_> =
            self.nodes().keys().filter(|it| it.domain == *domain).cloned().collect();
        for node in &nodes {
            self.registry.remove_node(node, origin.at);
        }
        self.registry.domains.remove(domain);
        self.end_all_edges(domain);
        self.claims.retain(|_, owner| owner != domain);
        self.hosts.retain(|_, host| host != domain);
        self.closed_domains.insert(domain.clone());
    }
}
