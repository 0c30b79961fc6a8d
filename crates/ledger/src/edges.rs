//! The public addresses of a domain: its own, and those of single routers.
//!
//! A router without an address of its own stands behind the domain's. If all routers have their own, the domain's
//! address counts as a balancer before them.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{DomainId, NodeId, RegionId};
use bailiwick_proto::address::parse_edge_url;
use bailiwick_proto::store::RouterEdge;
use bailiwick_proto::v1;
use jiff::civil::Date;

use crate::ledger::StatementOrigin;
use crate::machines::{conflict, parse_name};
use crate::refusal::require;
use crate::{Ledger, LedgerRefusal};

/// The ledger only grows, so a router changes its address at most this often a day.
const DAILY_CHANGES_MAX: u32 = 20;
/// A router calls each second. It counts as dead after this many seconds of silence.
const SILENCE_S_MAX: u64 = 3;

#[derive(Debug, Clone, Default)]
pub(crate) struct EdgeRecords {
    routers: BTreeMap<NodeId, RouterEdge>,
    /// The day of each router's last change, and the number of its changes on that day.
    changes: BTreeMap<NodeId, (Date, u32)>,
    /// The address that a domain had when the last router behind it was revoked. It is no balancer.
    vacated: BTreeMap<DomainId, String>,
}

impl EdgeRecords {
    fn count_changes(&self, router: &NodeId, day: Date) -> u32 {
        self.changes.get(router).filter(|(last, _)| *last == day).map_or(0, |(_, count)| *count)
    }
}

/// A domain's address is stored as its operator wrote it.
fn is_same_url(of_domain: Option<&str>, url: &str) -> bool {
    of_domain.is_some_and(|text| parse_edge_url(text).is_ok_and(|parsed| parsed == url))
}

impl Ledger {
    pub(crate) fn check_edge(
        &self,
        origin: &StatementOrigin,
        new: &RouterEdge,
    ) -> Result<(), LedgerRefusal> {
        let router = parse_name(&origin.domain, &new.name)?;
        new.region.parse::<RegionId>().map_err(|error| LedgerRefusal::invalid("region", error))?;
        self.check_key(&origin.domain, &new.key)?;
        let is_stated = self.find_router_edge(&router).map_or(new.url.is_empty(), |old| old == new);
        require(!is_stated, LedgerRefusal::AlreadyStated)?;
        let message = format!(
            "{} has changed its address {DAILY_CHANGES_MAX} times today; try again tomorrow",
            new.name
        );
        let changes = self.edges.count_changes(&router, origin.day);
        require(changes < DAILY_CHANGES_MAX, conflict(message))?;
        if new.url.is_empty() { Ok(()) } else { self.check_free_url(&router, &new.url) }
    }

    fn check_free_url(&self, router: &NodeId, url: &str) -> Result<(), LedgerRefusal> {
        let parsed = parse_edge_url(url).map_err(|error| LedgerRefusal::invalid("edge", error))?;
        require(parsed == url, LedgerRefusal::invalid("edge", format!("write it as {parsed}")))?;
        for (domain, record) in self.domains() {
            if !is_same_url(record.edge_url.as_deref(), url) {
                continue;
            }
            return Err(conflict(if *domain == router.domain {
                format!("{url} is the address of all of {domain}; a router there needs no `edge`")
            } else {
                format!("{url} is the address of domain {domain}; choose another")
            }));
        }
        for (other, edge) in &self.edges.routers {
            if other != router && edge.url == url {
                return Err(conflict(format!(
                    "{url} is the address of router {} in domain {}; choose another, or revoke that router",
                    other.name, other.domain
                )));
            }
        }
        Ok(())
    }

    pub(crate) fn record_edge(&mut self, origin: &StatementOrigin, new: RouterEdge) -> Option<()> {
        let router = parse_name(&origin.domain, &new.name).ok()?;
        let changes = self.edges.count_changes(&router, origin.day) + 1;
        self.edges.changes.insert(router.clone(), (origin.day, changes));
        if new.url.is_empty() {
            self.edges.routers.remove(&router);
        } else {
            self.edges.routers.insert(router, new);
        }
        Some(())
    }

    /// Ends the addresses of the routers that the newest revocation has hit. `had_routers` is true if some stood
    /// behind the domain's address before it.
    pub(crate) fn end_revoked_edges(&mut self, domain: &DomainId, had_routers: bool) {
        let Some(revoked) = self.revocations().last().cloned() else { return };
        let is_issuer = self.issuers_of(domain).iter().any(|issuer| issuer.key == revoked.key);
        self.edges.routers.retain(|router, edge| {
            let is_hit = edge.name == revoked.name
                || edge.key == revoked.key
                || is_issuer && revoked.spared.get(&edge.name) != Some(&edge.key);
            router.domain != *domain || !is_hit
        });
        if had_routers
            && !self.has_routers_behind(domain)
            && let Some(url) = self.find_domain_url(domain).map(str::to_owned)
        {
            self.edges.vacated.insert(domain.clone(), url);
        }
    }

    pub(crate) fn end_all_edges(&mut self, domain: &DomainId) {
        self.edges.routers.retain(|router, _| router.domain != *domain);
    }

    fn find_domain_url(&self, domain: &DomainId) -> Option<&str> {
        self.domains().get(domain)?.edge_url.as_deref()
    }

    /// Returns the address that a router has stated for itself.
    pub fn find_router_edge(&self, router: &NodeId) -> Option<&RouterEdge> {
        self.edges.routers.get(router)
    }

    /// Returns the routers whose address is not the domain's. A domain may have taken a router's address later.
    fn list_router_edges(&self, domain: &DomainId) -> Vec<&RouterEdge> {
        let url = self.find_domain_url(domain);
        let own = self.edges.routers.iter().filter(|(router, _)| router.domain == *domain);
        own.map(|(_, edge)| edge).filter(|edge| !is_same_url(url, &edge.url)).collect()
    }

    /// Returns whether a router has joined that stands behind the domain's address, living or not.
    pub(crate) fn has_routers_behind(&self, domain: &DomainId) -> bool {
        let apart = self.list_router_edges(domain);
        self.list_admitted_keys(domain).iter().any(|(name, key)| {
            let is_node = parse_name(domain, name).is_ok_and(|id| {
                self.nodes().contains_key(&id) || self.retired_ids(&id).next().is_some()
            });
            !is_node
                && !self.is_key_revoked(domain, key)
                && apart.iter().all(|edge| edge.name != *name)
        })
    }

    fn is_revoked_router(&self, domain: &DomainId, name: &str) -> bool {
        let key = name.parse().ok().and_then(|name| self.admitted_key(domain, &name));
        key.is_some_and(|key| self.is_key_revoked(domain, key))
            || self.revocations().iter().any(|it| it.domain == domain.as_str() && it.name == name)
    }

    /// Returns a domain's own address, and then those of its routers. `silences_s` has the seconds since the last call
    /// of each router, by name.
    pub fn list_edges(
        &self,
        domain: &DomainId,
        silences_s: &BTreeMap<String, u64>,
    ) -> Vec<v1::Edge> {
        let apart = self.list_router_edges(domain);
        let mut edges = Vec::new();
        for edge in &apart {
            edges.push(v1::Edge {
                domain: domain.to_string(),
                region: edge.region.clone(),
                url: edge.url.clone(),
                is_down: silences_s.get(&edge.name).is_none_or(|it| *it >= SILENCE_S_MAX),
            });
        }
        let Some(url) = self.find_domain_url(domain) else { return edges };

        let mut is_balancer = !self.has_routers_behind(domain)
            && self.edges.vacated.get(domain).is_none_or(|vacated| vacated != url);
        let mut is_served = false;
        for (name, silence_s) in silences_s {
            if apart.iter().all(|edge| edge.name != *name) {
                is_served |= *silence_s < SILENCE_S_MAX;
                // The ledger has not admitted a router whose certificate was made by hand.
                is_balancer &= self.is_revoked_router(domain, name);
            }
        }
        is_served |= is_balancer && edges.iter().any(|edge| !edge.is_down);

        // The address has no region in the ledger. The best guess is one with nodes, and with no other address.
        let taken: BTreeSet<&str> = apart.iter().map(|edge| edge.region.as_str()).collect();
        let nodes = self.nodes().values().filter(|node| node.site.domain == *domain);
        let region =
            nodes.map(|node| node.site.region.as_str()).min_by_key(|it| taken.contains(it));
        let own = v1::Edge {
            domain: domain.to_string(),
            region: region.unwrap_or_default().to_owned(),
            url: url.to_owned(),
            is_down: !is_served,
        };
        edges.insert(0, own);
        edges
    }
}
