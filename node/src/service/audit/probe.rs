//! The made-up persons of the residency audit.
//!
//! A search that took any bytes would tell its caller whether a real name is in a domain's files. So the id and the marker
//! are hashes of a seed, and the person's home signs the start of the row key.

use bailiwick_auth::TokenUser;
use bailiwick_core::hash::sha256_of;
use bailiwick_core::ids::{DomainId, Issuer, Jurisdiction, Subject};
use bailiwick_node_users::crypto::UserKey;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::{ProbeBody, SignedProbe};
use bailiwick_proto::v1;
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use prost::Message as _;

use super::AuditService;
use crate::service::caller::PROBE_ISSUER;

/// A made-up person of another domain.
#[derive(Clone)]
pub(super) struct MadeUpPerson {
    pub(super) home: DomainId,
    pub(super) id: String,
    pub(super) marker: String,
    /// The first bytes of the row key at home. A decision log has no more of it.
    pub(super) home_key: Option<[u8; 8]>,
    /// The key that the person would have in this domain.
    pub(super) local_key: UserKey,
}

impl MadeUpPerson {
    /// Returns the bytes that no other domain may have, each with its name.
    pub(super) fn list_traces(&self) -> Vec<(&'static str, Vec<u8>)> {
        let mut traces =
            vec![("id", self.id.clone().into()), ("marker", self.marker.clone().into())];
        if let Some(key) = self.home_key {
            traces.push(("key", key.into()));
            traces.push(("key", HEXLOWER.encode(&key).into()));
        }
        traces
    }
}

fn derive_text(seed: &[u8], purpose: &str) -> String {
    format!("{purpose}-{:.32}", HEXLOWER.encode(&sha256_of(&[purpose.as_bytes(), seed].concat())))
}

fn derive_mask(seed: &[u8]) -> u64 {
    u64::from_be_bytes(sha256_of(seed).first_chunk().copied().unwrap_or_default())
}

fn derive_identity(seed: &[u8]) -> Result<(Issuer, Subject), Failure> {
    let issuer = Issuer::new(PROBE_ISSUER);
    let subject = Subject::new(derive_text(seed, "person"));
    Ok((issuer.map_err(Failure::broken)?, subject.map_err(Failure::broken)?))
}

impl AuditService {
    pub(super) fn make_up_person(
        &self,
        home: &Jurisdiction,
    ) -> Result<v1::ResidencyProbe, Failure> {
        let mut seed = vec![0; 16];
        let domain = self.context.domain().to_string();
        self.context.entropy.fill(&mut seed).map_err(Failure::broken)?;
        let (issuer, subject) = derive_identity(&seed)?;
        let key = self.parts.users.derive_person_key(&issuer, &subject, self.context.domain());
        let start = u64::from_be_bytes(key.as_bytes().first_chunk().copied().unwrap_or_default());
        let marker = derive_text(&seed, "marker");
        let masked_key = start ^ derive_mask(&seed);
        let body = ProbeBody { domain: domain.clone(), seed, masked_key }.encode_to_vec();
        let signature = self.context.keys.signer.sign_for_audit(&[b"probe", &body]);
        let probe = BASE64URL_NOPAD.encode(&SignedProbe { body, signature }.encode_to_vec());
        let user = TokenUser { issuer: &issuer, subject: &subject, home };
        let token = self.context.mint_own_token(user, "recommend events person");
        Ok(v1::ResidencyProbe { domain, token, marker, probe })
    }

    /// Opens the probes of other domains. This domain's own are left out.
    pub(super) fn open_probes(&self, probes: &[String]) -> Result<Vec<MadeUpPerson>, Failure> {
        let ledger = self.context.policy.read_ledger();
        let open = |text: &String| {
            let bytes = BASE64URL_NOPAD.decode(text.as_bytes()).ok()?;
            let SignedProbe { body, signature } = SignedProbe::decode(bytes.as_slice()).ok()?;
            let ProbeBody { domain, seed, masked_key } = ProbeBody::decode(body.as_slice()).ok()?;
            let home = domain.parse().ok()?;
            let (issuer, subject) = derive_identity(&seed).ok()?;
            ledger.has_signed(&home, &[b"probe", &body], &signature).then(|| MadeUpPerson {
                local_key: self.parts.users.derive_person_key(&issuer, &subject, &home),
                home,
                id: subject.as_str().to_owned(),
                marker: derive_text(&seed, "marker"),
                home_key: Some((masked_key ^ derive_mask(&seed)).to_be_bytes()),
            })
        };
        let message = "probes must come from POST /v1/audit/probes of this cluster";
        let people: Option<Vec<_>> = probes.iter().map(open).collect();
        let mut people = people.ok_or_else(|| Failure::invalid_field("probes", message))?;
        people.retain(|person| person.home != *self.context.domain());
        Ok(people)
    }
}
