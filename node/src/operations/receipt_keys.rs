//! The two steps of `bailiwick cluster new-keys`: each node gets the key, and then the ledger names it.

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_ledger::{DomainKey, SigningKey};
use bailiwick_node_cluster::authority::is_domain_key;
use bailiwick_node_users::crypto::SecretKey;
use bailiwick_proto::edge::LaterReceiptKey;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::VouchedKey;
use bailiwick_proto::store::machine_change::Change;
use bailiwick_raft::types::LogVersion;

use super::operator::{OperatorService, to_failure};

impl OperatorService {
    pub(super) fn add_receipt_key(&self, new: &LaterReceiptKey) -> Result<(), Failure> {
        let seed = SecretKey::from_slice(&new.seed).map_err(to_failure)?;
        self.check_later_key(&VouchedKey {
            number: new.number,
            key: SigningKey::from_seed(seed.expose_secret()).public_key().0.into(),
            root_signature: new.root_signature.clone(),
        })?;
        self.cluster.machine.keys.add_receipt_key(new).map_err(to_failure)
    }

    pub(super) async fn use_receipt_key(&self, number: u32) -> Result<(), Failure> {
        let held = self.cluster.machine.keys.signer.list_keys();
        let Some(DomainKey::Later(key)) = held.into_iter().find(|key| key.number() == number)
        else {
            return Err(to_failure(format!("this node lacks receipt key {number}")));
        };
        self.check_later_key(&key)?;
        self.state_change(Change::ReplaceKey(key)).await
    }

    /// Checks that the nodes of all domains would take what this key signs.
    fn check_later_key(&self, key: &VouchedKey) -> Result<(), Failure> {
        let mut wide = self.cluster.groups.iter().filter(|group| group.id().pinned_to().is_none());
        if wide.any(|group| group.reader().log_version() < LogVersion::NEW_KEYS) {
            let message =
                "new keys work after `bailiwick cluster finalize-upgrade` in every domain";
            return Err(Failure::new(ErrorKind::Stale, message));
        }
        let bundle = self.cluster.machine.trust.current();
        let domain = self.cluster.context.domain();
        if !is_domain_key(&bundle, domain.as_str(), &DomainKey::Later(key.clone()).to_bytes()) {
            let number = key.number;
            return Err(to_failure(format!(
                "no root in this node's trust.toml vouches for receipt key {number}: name that root in `ca` or `former_ca`"
            )));
        }
        Ok(())
    }
}
