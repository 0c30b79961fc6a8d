//! The key exchange between domains. Each pair of domains has one secret per session, and uses it once.

use std::collections::BTreeMap;

use bailiwick_core::ids::DomainId;
use bailiwick_node_users::crypto::SecretKey;
use ring::agreement::{self, EphemeralPrivateKey, UnparsedPublicKey, X25519};
use ring::rand::SecureRandom;

use crate::learning::{AggregationError, PairMasks};

/// The id that a key exchange is bound to. It is the id of the session, so no two sessions share a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunId(pub [u8; 16]);

/// A domain's private keys for a session, one for every other domain.
pub struct KeyExchange {
    run: RunId,
    own_domain: DomainId,
    keys: BTreeMap<DomainId, (EphemeralPrivateKey, Vec<u8>)>,
}

impl std::fmt::Debug for KeyExchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeyExchange")
            .field("run", &self.run)
            .field("own", &self.own_domain)
            .finish_non_exhaustive()
    }
}

impl KeyExchange {
    /// Makes a key (X25519, RFC 7748) for each domain in `domains` except `own_domain`.
    ///
    /// # Errors
    /// [`AggregationError::TooFewDomains`] if there is no other domain, [`AggregationError::KeyAgreement`] if no key
    /// can be drawn.
    pub fn new<'a>(
        run: RunId,
        own_domain: &DomainId,
        domains: impl IntoIterator<Item = &'a DomainId>,
        random: &dyn SecureRandom,
    ) -> Result<Self, AggregationError> {
        let keys: BTreeMap<_, _> = domains
            .into_iter()
            .filter(|domain| *domain != own_domain)
            .map(|domain| Ok((domain.clone(), generate_key_pair(domain, random)?)))
            .collect::<Result<_, AggregationError>>()?;
        if keys.is_empty() {
            return Err(AggregationError::TooFewDomains { domains: 1 });
        }
        Ok(Self { run, own_domain: own_domain.clone(), keys })
    }

    /// The public keys to send. Each one is for a single other domain.
    pub fn public_keys(&self) -> BTreeMap<DomainId, Vec<u8>> {
        self.keys.iter().map(|(peer, (_, public))| (peer.clone(), public.clone())).collect()
    }

    /// Derives the masks. `theirs` holds the key that each other domain made for this one.
    ///
    /// # Errors
    /// [`AggregationError::NoKey`] if a key is missing, [`AggregationError::KeyAgreement`] if one is invalid.
    pub fn derive_masks(
        self,
        theirs: &BTreeMap<DomainId, Vec<u8>>,
    ) -> Result<PairMasks, AggregationError> {
        let Self { run, own_domain, keys } = self;
        let secrets = keys
            .into_iter()
            .map(|(peer, (private, _))| {
                let public = theirs.get(&peer);
                let public =
                    public.ok_or_else(|| AggregationError::NoKey { peer: peer.clone() })?;
                let secret = derive_shared_secret(private, public, run, &own_domain, &peer)?;
                Ok((peer, secret))
            })
            .collect::<Result<_, AggregationError>>()?;
        Ok(PairMasks::new(own_domain, secrets))
    }
}

fn generate_key_pair(
    peer: &DomainId,
    random: &dyn SecureRandom,
) -> Result<(EphemeralPrivateKey, Vec<u8>), AggregationError> {
    let failed = |_| AggregationError::KeyAgreement { peer: peer.clone() };
    let private = EphemeralPrivateKey::generate(&X25519, random).map_err(failed)?;
    let public = private.compute_public_key().map_err(failed)?;
    Ok((private, public.as_ref().to_vec()))
}

/// Derives the shared secret. It is bound to the session and to the two domains, in the same order on both sides.
fn derive_shared_secret(
    private: EphemeralPrivateKey,
    public: &[u8],
    run: RunId,
    own: &DomainId,
    peer: &DomainId,
) -> Result<SecretKey, AggregationError> {
    let first = own.min(peer);
    let second = own.max(peer);
    agreement::agree_ephemeral(private, &UnparsedPublicKey::new(&X25519, public), |raw| {
        // RFC 7748 asks to hash the agreed value before use.
        let mut bytes = [0; 32];
        for (to, from) in bytes.iter_mut().zip(raw) {
            *to = *from;
        }
        let parts = [&b"mask"[..], &run.0, first.as_str().as_bytes(), second.as_str().as_bytes()];
        SecretKey::new(SecretKey::new(bytes).derive_key("learning").compute_mac(&parts))
    })
    .map_err(|_| AggregationError::KeyAgreement { peer: peer.clone() })
}
