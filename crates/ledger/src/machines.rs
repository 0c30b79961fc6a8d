//! A domain's statements about its machines: drained and removed nodes, admitted keys, revoked certificates, server keys.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::{DomainId, NodeId, NodeName, UnixMillis};
use bailiwick_proto::edge::Revocation;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_proto::store::{MachineChange, NamedKey};
use bailiwick_proto::v1::ServerKey;

use crate::ledger::StatementOrigin;
use crate::refusal::require;
use crate::{KeyChange, Ledger, LedgerRefusal, PublicKey};

/// The length of a SHA-256.
const KEY_HASH_BYTES: usize = 32;

#[derive(Debug, Clone, Default)]
pub(crate) struct MachineRecords {
    draining: BTreeSet<NodeId>,
    revocations: Vec<Revocation>,
    /// The key with which each node or router last joined. Only this key gets its certificate renewed.
    admitted_keys: BTreeMap<NodeId, Vec<u8>>,
    /// The key that used each invitation.
    used_invitations: BTreeMap<(DomainId, Vec<u8>), Vec<u8>>,
    /// All issuing keys of each domain, the newest last.
    issuers: BTreeMap<DomainId, Vec<NamedKey>>,
    /// The server keys of all domains, also the revoked ones.
    server_keys: Vec<ServerKey>,
}

pub(crate) fn parse_name(domain: &DomainId, name: &str) -> Result<NodeId, LedgerRefusal> {
    let name = name.parse().map_err(|error| LedgerRefusal::invalid("name", error))?;
    Ok(NodeId { name, domain: domain.clone() })
}

pub(crate) fn conflict(message: impl Into<String>) -> LedgerRefusal {
    LedgerRefusal::Conflict(message.into())
}

impl Ledger {
    pub(crate) fn check_machine_change(
        &self,
        origin: &StatementOrigin,
        change: &MachineChange,
    ) -> Result<(), LedgerRefusal> {
        let domain = &origin.domain;
        let stated = LedgerRefusal::AlreadyStated;
        match change.change.as_ref().ok_or(LedgerRefusal::NewerRelease)? {
            Change::Drain(name) => {
                require(!self.is_draining(&self.find_node(domain, name)?), stated)
            }
            Change::Resume(name) => {
                require(self.is_draining(&self.find_node(domain, name)?), stated)
            }
            Change::Remove(name) => self.check_removal(domain, name),
            Change::Close(_) => self.check_closing(domain),
            Change::RevokeName(name) => parse_name(domain, name).map(drop),
            Change::RevokeKey(key) => {
                require(!self.is_key_revoked(domain, key), stated)?;
                self.check_key(domain, key)
            }
            Change::Admit(new) => {
                parse_name(domain, &new.name)?;
                self.check_key(domain, &new.key)?;
                match self.machines.used_invitations.get(&(domain.clone(), new.invitation.clone()))
                {
                    Some(key) if *key == new.key => Err(stated),
                    Some(_) => Err(conflict(
                        "another machine has used this invitation; make a new one with `bailiwick cluster invite`",
                    )),
                    None => Ok(()),
                }
            }
            Change::AppointIssuer(new) => {
                require(self.issuers_of(domain).iter().all(|known| known.key != new.key), stated)?;
                self.find_node(domain, &new.name)?;
                self.check_key(domain, &new.key)
            }
            Change::ReplaceKey(new) => self.check_later_key(domain, new),
            Change::SetEdge(new) => self.check_edge(origin, new),
            Change::ShareLearning(is_on) => require(self.is_sharing(domain) != *is_on, stated),
            Change::RefuseSender(sender) => self.check_refusal(domain, sender, true),
            Change::AcceptSender(sender) => self.check_refusal(domain, sender, false),
            Change::AddServerKey(new) => self.check_server_key(domain, new),
            Change::RevokeServerKey(name) => {
                let named = || self.list_server_keys(domain).filter(|key| key.name == *name);
                let message =
                    format!("domain {domain} has no such key; `bailiwick key list` shows them");
                require(named().next().is_some(), conflict(message))?;
                require(named().any(|key| !key.is_revoked), stated)
            }
        }
    }

    fn check_server_key(&self, domain: &DomainId, new: &ServerKey) -> Result<(), LedgerRefusal> {
        let NodeId { name, .. } = parse_name(domain, &new.name)?;
        let own = || self.list_server_keys(domain);
        require(own().all(|key| key.hash != new.hash), LedgerRefusal::AlreadyStated)?;
        self.check_key(domain, &new.hash)?;
        require(new.quota > 0, LedgerRefusal::invalid("quota", "it must be at least 1"))?;
        let message =
            format!("domain {domain} has a key {name}; revoke it, or choose another name");
        require(own().all(|key| key.is_revoked || key.name != new.name), conflict(message))
    }

    fn find_node(&self, domain: &DomainId, name: &str) -> Result<NodeId, LedgerRefusal> {
        let node = parse_name(domain, name)?;
        let message = format!("domain {domain} has no node {name}; `bailiwick status` lists them");
        require(self.nodes().contains_key(&node), conflict(message)).map(|()| node)
    }

    fn check_removal(&self, domain: &DomainId, name: &str) -> Result<(), LedgerRefusal> {
        let node = parse_name(domain, name)?;
        let is_gone = !self.nodes().contains_key(&node) && self.retired_ids(&node).next().is_some();
        require(!is_gone, LedgerRefusal::AlreadyStated)?;
        self.find_node(domain, name)?;
        let has_others = self.nodes().keys().any(|other| other.domain == *domain && *other != node);
        let message = format!(
            "{name} has the last copy of the users of {domain}; add a node first, or see `bailiwick cluster close`"
        );
        require(has_others, conflict(message))
    }

    pub(crate) fn check_key(&self, domain: &DomainId, key: &[u8]) -> Result<(), LedgerRefusal> {
        require(key.len() == KEY_HASH_BYTES, LedgerRefusal::invalid("key", "it is no SHA-256"))?;
        require(!self.is_key_revoked(domain, key), conflict("this key was revoked"))
    }

    pub(crate) fn record_machine_change(
        &mut self,
        origin: &StatementOrigin,
        change: MachineChange,
    ) -> Option<()> {
        let signer = self.domain_key(&origin.domain)?;
        let domain = &origin.domain;
        let had_routers = self.has_routers_behind(domain);
        let records = &mut self.machines;
        let node = |name: &str| parse_name(domain, name).ok();
        let revoked =
            Revocation { domain: domain.to_string(), at_ms: origin.at.0, ..Revocation::default() };
        match change.change? {
            Change::Drain(name) => drop(records.draining.insert(node(&name)?)),
            Change::Resume(name) => drop(records.draining.remove(&node(&name)?)),
            Change::Remove(name) => {
                records.draining.remove(&node(&name)?);
                self.registry.remove_node(&node(&name)?, origin.at);
            }
            Change::Close(_) => {
                for key in &mut records.server_keys {
                    key.is_revoked |= key.domain == domain.as_str();
                }
                self.record_closing(origin);
            }
            Change::RevokeName(name) => {
                // With the key and the used invitation, a thief could otherwise ask for a newer certificate.
                let key = records.admitted_keys.remove(&node(&name)?);
                records.revocations.extend(key.map(|key| Revocation { key, ..revoked.clone() }));
                records.revocations.push(Revocation { name, ..revoked });
                self.end_revoked_edges(domain, had_routers);
            }
            Change::RevokeKey(key) => {
                // A thief of an issuing key certifies keys of their own. The admitted ones need not end with it.
                let is_issuer = records
                    .issuers
                    .get(domain)
                    .is_some_and(|all| all.iter().any(|issuer| issuer.key == key));
                let admitted = records
                    .admitted_keys
                    .iter()
                    .filter(|(process, _)| is_issuer && process.domain == *domain);
                let spared = admitted
                    .map(|(process, key)| (process.name.to_string(), key.clone()))
                    .collect();
                records.revocations.push(Revocation { key, spared, ..revoked });
                self.end_revoked_edges(domain, had_routers);
            }
            Change::SetEdge(new) => self.record_edge(origin, new)?,
            Change::ShareLearning(is_on) => self.sharing.record_switch(origin, is_on),
            Change::RefuseSender(sender) => {
                self.sharing.open_refusals(domain).insert(sender.parse().ok()?);
            }
            Change::AcceptSender(sender) => {
                self.sharing.open_refusals(domain).remove(&sender.parse::<DomainId>().ok()?);
            }
            Change::Admit(new) => {
                records.admitted_keys.insert(node(&new.name)?, new.key.clone());
                records.used_invitations.insert((domain.clone(), new.invitation), new.key);
            }
            Change::AppointIssuer(new) => {
                records.issuers.entry(domain.clone()).or_default().push(new)
            }
            Change::AddServerKey(new) => records.server_keys.push(ServerKey {
                domain: domain.to_string(),
                signer: signer.0.to_vec(),
                created_ms: origin.at.0,
                is_revoked: false,
                ..new
            }),
            Change::ReplaceKey(new) => {
                let key = PublicKey::from_slice(&new.key).ok()?;
                let at = origin.at;
                let own = records.server_keys.iter_mut().filter(|it| it.domain == domain.as_str());
                for server_key in own {
                    server_key.signer.clone_from(&new.key);
                }
                self.key_changes.push(KeyChange {
                    domain: domain.clone(),
                    number: new.number,
                    key,
                    at,
                });
            }
            Change::RevokeServerKey(name) => {
                for key in &mut records.server_keys {
                    key.is_revoked |= key.domain == domain.as_str() && key.name == name;
                }
            }
        }
        Some(())
    }

    /// Returns the server keys of all domains, also the revoked ones.
    pub fn server_keys(&self) -> &[ServerKey] {
        &self.machines.server_keys
    }

    /// Returns the server keys, and then a record without a name for each domain. The domain's own key signs the tokens of
    /// its desk and of its audits.
    pub fn list_minters(&self) -> impl Iterator<Item = ServerKey> {
        let open = self.first_keys.keys().filter(|domain| !self.is_closed(domain));
        let domains = open.filter_map(|domain| {
            let signer = self.domain_key(domain)?.0.into();
            Some(ServerKey { domain: domain.to_string(), signer, ..ServerKey::default() })
        });
        self.server_keys().iter().cloned().chain(domains)
    }

    /// Returns the server keys of one domain.
    pub fn list_server_keys(&self, domain: &DomainId) -> impl Iterator<Item = &ServerKey> {
        self.server_keys().iter().filter(move |key| key.domain == domain.as_str())
    }

    /// Returns whether an operator has drained a node.
    pub fn is_draining(&self, node: &NodeId) -> bool {
        self.machines.draining.contains(node)
    }

    /// Returns the Raft ids that a node had before it was wiped, replaced or removed.
    pub fn retired_ids(&self, node: &NodeId) -> impl Iterator<Item = u64> {
        let former = self.registry.former_ids.iter();
        former.filter(move |(_, holder)| *holder == node).map(|(id, _)| *id)
    }

    /// Returns the Raft ids that were retired after `since`, with their nodes.
    pub fn list_retired_since(&self, since: UnixMillis) -> impl Iterator<Item = (u64, &NodeId)> {
        let is_recent =
            move |id: &u64| self.registry.retired_at.get(id).is_some_and(|at| *at > since);
        self.registry
            .former_ids
            .iter()
            .filter(move |(id, _)| is_recent(id))
            .map(|(id, node)| (*id, node))
    }

    /// Returns the revocations of all domains.
    pub fn revocations(&self) -> &[Revocation] {
        &self.machines.revocations
    }

    /// Returns whether a domain has revoked the public key with this hash.
    pub fn is_key_revoked(&self, domain: &DomainId, key: &[u8]) -> bool {
        let mut own = self.revocations().iter().filter(|known| known.domain == domain.as_str());
        own.any(|known| known.name.is_empty() && known.key == key)
    }

    /// Returns the hash of the key with which a node or router last joined.
    pub fn admitted_key(&self, domain: &DomainId, name: &NodeName) -> Option<&[u8]> {
        let process = NodeId { name: name.clone(), domain: domain.clone() };
        self.machines.admitted_keys.get(&process).map(Vec::as_slice)
    }

    /// Returns the hash of the key with which each node and router of a domain last joined, by name.
    pub fn list_admitted_keys(&self, domain: &DomainId) -> BTreeMap<String, Vec<u8>> {
        let own =
            self.machines.admitted_keys.iter().filter(|(process, _)| process.domain == *domain);
        own.map(|(process, key)| (process.name.to_string(), key.clone())).collect()
    }

    /// Returns all issuing keys that a domain has had, the newest last.
    pub fn issuers_of(&self, domain: &DomainId) -> &[NamedKey] {
        self.machines.issuers.get(domain).map_or(&[], Vec::as_slice)
    }
}
