//! Compares the credentials at hand with the restored ledger. A copy of `pki/` can be older than the backup.

use bailiwick_core::ids::DomainId;
use bailiwick_net::TrustBundle;
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::tls::GraceScope;

use super::{NodeRestore, RestoreRejection};
use crate::backup::BackupError;

impl NodeRestore<'_> {
    /// Refuses a revoked certificate. All other nodes would refuse this one, but it would still write to the backup.
    pub(super) fn check_certificate(&self) -> Result<(), BackupError> {
        if !self.has_certificates {
            return Ok(());
        }

        let dir = &self.config.credentials_dir;
        let own = ProcessCertificates::load(dir, &self.config.trust_dir)
            .map_err(BackupError::io("load the certificates in", dir))?;
        own.verifier.add_revocations(self.control.view().ledger.revocations());
        // An expired certificate is fine here, because `cluster revive` renews it afterwards.
        own.verifier.begin_grace(self.identity.domain.clone(), GraceScope::AnyKey);

        own.verifier
            .check_own(&own.credentials)
            .map_err(|refusal| RestoreRejection::Certificate(Box::new(refusal)).into())
    }

    /// Refuses a trust bundle that lacks a domain. The node could not follow the log, and would wait for ever.
    pub(super) fn check_trust(&self) -> Result<(), BackupError> {
        if !self.has_certificates {
            return Ok(());
        }

        let dir = &self.config.trust_dir;
        let bundle =
            TrustBundle::load(dir).map_err(BackupError::io("load the trust bundle in", dir))?;
        let view = self.control.view();
        let untrusted: Vec<_> = view
            .ledger
            .domains()
            .keys()
            .filter(|domain| !bundle.domains.contains_key(*domain))
            .map(DomainId::to_string)
            .collect();
        if untrusted.is_empty() {
            return Ok(());
        }

        Err(RestoreRejection::UntrustedDomains(untrusted).into())
    }

    /// Requires the current receipt key. Without it, the domain could neither register the node nor replace the key.
    pub(super) fn check_receipt_key(&self) -> Result<(), BackupError> {
        let number = self.control.view().ledger.key_number(&self.identity.domain);
        let keys = self
            .config
            .key_folder()
            .read_receipt_keys()
            .map_err(BackupError::io("read the receipt keys in", &self.config.keys_dir))?;
        if number == 0 || keys.iter().any(|key| key.number == number) {
            return Ok(());
        }

        Err(RestoreRejection::MissingReceiptKey(number).into())
    }
}
