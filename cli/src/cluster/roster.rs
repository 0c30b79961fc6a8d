//! The operator's record of a domain's machines, invitations and revocations. It holds no secret.

use std::collections::{BTreeMap, BTreeSet};

use bailiwick_core::ids::UnixMillis;
use bailiwick_net::certificates::CertificateDetails;
use bailiwick_proto::edge::Revocation;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use prost::Message as _;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MachineRoster {
    /// True once a node of the domain has answered. No line for a first node is made afterwards.
    pub(super) is_founded: bool,
    /// True once the domain has left the cluster. Commands then choose it only by name.
    pub(super) is_closed: bool,
    /// The names that are not handed out again.
    pub(super) invited: BTreeSet<String>,
    pub(super) nodes: BTreeMap<String, RosterNode>,
    invitations: Vec<RosterInvitation>,
    /// The hashes of the issuing keys in first lines. The ledger never hears of one whose line stayed unused.
    founding_issuers: BTreeSet<String>,
    revocations: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RosterNode {
    pub(super) region: String,
    pub(super) peers: String,
    pub(super) edge: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RosterInvitation {
    name: String,
    key_hash: String,
    ends_at_ms: i64,
}

impl MachineRoster {
    /// Notes an invitation, and forgets those that have ended.
    pub(super) fn add_invitation(&mut self, name: &str, own: &CertificateDetails, now: UnixMillis) {
        self.invited.insert(name.to_owned());
        self.invitations.retain(|known| known.ends_at_ms >= now.0);
        self.invitations.push(RosterInvitation {
            name: name.to_owned(),
            key_hash: BASE64.encode(own.key_hash()),
            ends_at_ms: own.not_after.0,
        });
    }

    /// Returns the key hashes of the invitations for a name that have not ended.
    pub(super) fn invitation_keys(&self, name: &str, now: UnixMillis) -> Vec<Vec<u8>> {
        let open = self.invitations.iter().filter(|it| it.name == name && it.ends_at_ms >= now.0);
        open.filter_map(|it| BASE64.decode(&it.key_hash).ok()).collect()
    }

    pub(super) fn add_founding_issuer(&mut self, key_hash: &[u8]) {
        self.founding_issuers.insert(BASE64.encode(key_hash));
    }

    pub(super) fn founding_issuers(&self) -> impl Iterator<Item = Vec<u8>> {
        self.founding_issuers.iter().filter_map(|key| BASE64.decode(key).ok())
    }

    pub(super) fn add_revocations(&mut self, told: &[Revocation]) {
        let known = self.revocations();
        let new = told.iter().filter(|revoked| !known.contains(revoked));
        self.revocations.extend(new.map(|revoked| BASE64.encode(revoked.encode_to_vec())));
    }

    pub(super) fn revocations(&self) -> Vec<Revocation> {
        let decode = |text| Revocation::decode(BASE64.decode(text).ok()?.as_slice()).ok();
        self.revocations.iter().filter_map(decode).collect()
    }

    /// Forgets a node that has left. Its name is not handed out again.
    pub(super) fn retire(&mut self, name: &str) {
        self.nodes.remove(name);
        self.invited.insert(name.to_owned());
    }
}
