//! The keys that `bailiwick cluster new-keys` replaces: the domain's receipt key, and the cluster's secret.
//!
//! ```text
//! operator ── seed, signed by the root ──> each node of the domain ── statement ──> the domain's order ──> control
//!                                            └─ secret, derived from the seed ──> other domains, with their leases
//! ```
//! A node holds all keys that it has got. The ledger says which of them count.

mod cluster_keys;

use std::collections::BTreeMap;
use std::sync::Arc;

use bailiwick_base::clock::Clock;
use bailiwick_core::ids::{DomainId, UnixMillis};
use bailiwick_ledger::{DomainSigner, SigningKey, describe_later_key};
use bailiwick_net::certificates::CertificateAuthority;
use bailiwick_net::pki::PkiError;
use bailiwick_node_cluster::control::ControlState;
use bailiwick_node_users::consent_receipt::ReceiptSigner;
use bailiwick_node_users::crypto::keys::DomainKeys;
use bailiwick_node_users::crypto::{KeyFolder, SealError, SecretKey};
use bailiwick_proto::edge::LaterReceiptKey;
use parking_lot::RwLock;

use self::cluster_keys::SecretSource;
pub(crate) use self::cluster_keys::{ClusterKeyRing, LIST_GRACE_MS, TOKEN_GRACE_MS};

/// Lets a domain's root vouch for the receipt key with this seed.
///
/// # Errors
/// [`PkiError`] if the root can't sign.
pub fn vouch_for_seed(
    root: &CertificateAuthority,
    domain: &str,
    number: u32,
    seed: &SecretKey,
    now: UnixMillis,
) -> Result<LaterReceiptKey, PkiError> {
    let public = SigningKey::from_seed(seed.expose_secret()).public_key();
    let root_signature = root.vouch_for_key(&describe_later_key(domain, number, &public.0))?;
    Ok(LaterReceiptKey {
        number,
        seed: seed.expose_secret().into(),
        root_signature,
        made_ms: now.0,
    })
}

/// The receipt keys and the cluster's secrets that this node holds.
pub struct ReplaceableKeys {
    domain: DomainId,
    folder: KeyFolder,
    control: Arc<ControlState>,
    /// Signs statements, proofs and tokens.
    pub signer: Arc<DomainSigner>,
    first_receipt_signer: Arc<ReceiptSigner>,
    later_receipt_signers: RwLock<BTreeMap<u32, Arc<ReceiptSigner>>>,
    pub(crate) cluster: ClusterKeyRing,
}

impl ReplaceableKeys {
    /// Begins with the first keys. [`ReplaceableKeys::read_files`] adds the later ones.
    pub(crate) fn new(
        domain: &DomainId,
        folder: KeyFolder,
        first: &DomainKeys,
        cluster_secret: &SecretKey,
        control: &Arc<ControlState>,
        clock: Clock,
    ) -> Result<Self, SealError> {
        let own = domain.clone();
        let followed = Arc::clone(control);
        let signer = DomainSigner::new(
            own.clone(),
            SigningKey::from_seed(first.receipt_seed.expose_secret()),
        )
        .with_key_number(move || followed.view().ledger.key_number(&own));
        Ok(Self {
            domain: domain.clone(),
            folder,
            control: Arc::clone(control),
            signer: Arc::new(signer),
            first_receipt_signer: Arc::new(ReceiptSigner::new(
                domain.clone(),
                &first.receipt_seed,
            )?),
            later_receipt_signers: RwLock::default(),
            cluster: ClusterKeyRing::new(
                cluster_secret,
                domain,
                &first.domain_secret,
                control,
                clock,
            ),
        })
    }

    /// Takes the later keys in the keys directory, with the secrets that these domains have brought.
    pub(crate) fn read_files<'a>(
        &self,
        domains: impl Iterator<Item = &'a DomainId>,
    ) -> Result<(), SealError> {
        for domain in domains {
            for (number, secret) in self.folder.read_cluster_secrets(domain)? {
                self.cluster.add_secret(domain, number, secret, SecretSource::Local);
            }
        }
        self.folder.read_receipt_keys()?.iter().try_for_each(|key| self.hold_key(key))
    }

    /// Stores a later receipt key, and holds it ready.
    pub(crate) fn add_receipt_key(&self, key: &LaterReceiptKey) -> Result<(), SealError> {
        self.folder.add_receipt_key(key)?;
        self.hold_key(key)
    }

    fn hold_key(&self, key: &LaterReceiptKey) -> Result<(), SealError> {
        let number = key.number;
        let seed = SecretKey::from_slice(&key.seed)?;
        let receipts = ReceiptSigner::new(self.domain.clone(), &seed)?.with_key_number(number);
        self.later_receipt_signers.write().insert(number, Arc::new(receipts));
        self.cluster.add_secret(
            &self.domain,
            number,
            seed.derive_key("cluster secret"),
            SecretSource::Local,
        );
        self.signer.add_key(
            number,
            SigningKey::from_seed(seed.expose_secret()),
            key.root_signature.clone(),
        );
        Ok(())
    }

    pub(crate) fn receipt_signer(&self) -> Arc<ReceiptSigner> {
        let number = self.signer.key_number();
        let later = self.later_receipt_signers.read();
        Arc::clone(later.get(&number).unwrap_or(&self.first_receipt_signer))
    }

    /// Returns the number of the domain's receipt key, if this node lacks it.
    pub(crate) fn find_missing_key(&self) -> Option<u32> {
        let ledger = Arc::clone(&self.control.view().ledger);
        let change = ledger.list_key_changes(&self.domain).last()?;
        let is_held = self.signer.list_keys().iter().any(|key| key.public_key() == Ok(change.key));
        (!is_held).then_some(change.number)
    }

    /// Takes the secrets that a node of another domain has sent, as far as the ledger tells of them.
    pub(crate) fn adopt_secrets(&self, from: &DomainId, secrets: &BTreeMap<u32, Vec<u8>>) {
        for change in self.control.view().ledger.list_key_changes(from) {
            let secret = secrets.get(&change.number).and_then(|it| SecretKey::from_slice(it).ok());
            if let Some(secret) = secret
                && self.cluster.add_secret(from, change.number, secret.clone(), SecretSource::Peer)
                && let Err(error) = self.folder.add_cluster_secret(from, change.number, &secret)
            {
                tracing::warn!(%error, "the cluster's new secret is fetched again at each start");
            }
        }
    }
}
