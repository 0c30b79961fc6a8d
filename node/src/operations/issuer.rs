//! The issuing key of a domain, on the one node that has it.

use std::sync::Arc;

use bailiwick_base::clock::steady_ticks;
use bailiwick_base::injected_bug;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_net::certificates::{CertificateAuthority, FileStamps, NewKey, write_credentials};
use bailiwick_net::tls::GraceScope;
use bailiwick_net::{ProcessIdentity, TlsCredentials};
use bailiwick_proto::edge::Credentials;
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::NamedKey;
use bailiwick_proto::store::machine_change::Change;

use super::OperatorService;
use super::operator::to_failure;

/// Certificates are dated back by this much. Peers would refuse those of a clock that is further ahead.
const SIGNING_SKEW_MS_MAX: i64 = 60 * 60 * 1000;

impl OperatorService {
    /// Takes a certificate from the operator, and lets the domain's other machines in to renew theirs.
    pub(super) fn revive_node(&self, chain: Vec<Vec<u8>>) -> Result<(), Failure> {
        let certificates = self.require_certificates()?;
        certificates.install_chain(chain).map_err(to_failure)?;
        let domain = self.cluster.context.domain();
        let keys = self.cluster.control.view().ledger.list_admitted_keys(domain);
        certificates.verifier.begin_grace(domain.clone(), GraceScope::AdmittedKeys(keys));
        Ok(())
    }

    /// Stores a new issuing key, once peers would accept what it signs, and tells the domain.
    pub(super) async fn install_issuer(&self, new: &Credentials) -> Result<(), Failure> {
        let machine = &self.cluster.machine;
        let key = NewKey::generate().map_err(to_failure)?;
        let issuer = CertificateAuthority::from_issuer(new).map_err(to_failure)?;
        let sample = self.certify(&issuer, &self.cluster.context.identity, &key.public_key())?;
        let sample = TlsCredentials::from_der(Credentials { key: key.private_key(), ..sample })
            .map_err(to_failure)?;
        self.require_certificates()?.verifier.check_own(&sample).map_err(to_failure)?;
        write_credentials(&machine.issuer_dir(), new).map_err(to_failure)?;
        self.settle_issuer().await
    }

    /// Returns the issuing key if this node has the domain's newest one.
    pub(super) fn current_issuer(&self) -> Option<CertificateAuthority> {
        let view = self.cluster.control.view();
        let domain = self.cluster.context.domain();
        let newest = view
            .issuer_of(domain)
            .filter(|newest| !view.ledger.is_key_revoked(domain, &newest.key))?;
        self.cluster.machine.load_issuer().filter(|issuer| issuer.details.key_hash() == newest.key)
    }

    /// Returns an issuing key that the ledger has yet to hear of. A domain that is alone can't tell it.
    pub(super) fn find_waiting_issuer(&self) -> Option<CertificateAuthority> {
        let view = self.cluster.control.view();
        let domain = self.cluster.context.domain();
        let issuer = self.cluster.machine.load_issuer()?;
        let key = issuer.details.key_hash();
        let is_new = view.ledger.issuers_of(domain).iter().all(|known| known.key != key);
        (is_new && !view.ledger.is_key_revoked(domain, &key)).then_some(issuer)
    }

    /// Signs a certificate that no earlier revocation of the same name covers.
    pub(super) fn certify(
        &self,
        issuer: &CertificateAuthority,
        identity: &ProcessIdentity,
        public_key: &[u8],
    ) -> Result<Credentials, Failure> {
        let view = self.cluster.control.view();
        let revoked = view.ledger.revocations().iter().filter(|revoked| {
            revoked.domain == identity.domain.as_str() && revoked.name == identity.name.as_str()
        });
        // Certificates count whole seconds.
        let earliest =
            UnixMillis(revoked.map(|revoked| revoked.at_ms + 1000).max().unwrap_or_default());
        if issuer.details.seconds_left((self.cluster.context.clock)()) <= 0 {
            return Err(Failure::new(
                ErrorKind::Stale,
                "the issuing key has ended: run `bailiwick cluster issuer`",
            ));
        }
        if self.cluster.peer_statuses.median_clock_skew_ms().abs() > SIGNING_SKEW_MS_MAX {
            let message = "the clock of the node with the issuing key is off its peers': set it";
            return Err(Failure::new(ErrorKind::Unavailable, message));
        }
        let lifetime = self.cluster.machine.config.cluster.certificate_lifetime;
        issuer.certify_key(identity, public_key, earliest, lifetime).map_err(to_failure)
    }

    /// Tells the ledger of an issuing key that it does not know, and deletes one that it has replaced.
    async fn settle_issuer(&self) -> Result<(), Failure> {
        let Some(issuer) = self.cluster.machine.load_issuer() else { return Ok(()) };
        let view = self.cluster.control.view();
        let own = &self.cluster.context.identity;
        let name = own.name.to_string();
        let key = issuer.details.key_hash();
        let mut former = view.ledger.issuers_of(&own.domain).iter().rev().skip(1);
        if former.any(|former| former.key == key) {
            return std::fs::remove_dir_all(self.cluster.machine.issuer_dir()).map_err(to_failure);
        }
        // The first node has signed its own certificate, so nobody has admitted it.
        let chain = self.require_certificates()?.credentials.details();
        if let [leaf, signer, ..] = chain.as_slice()
            && signer.key_hash() == key
            && view.ledger.admitted_key(&own.domain, &own.name) != Some(&leaf.key_hash())
        {
            let admitted =
                NamedKey { name: name.clone(), key: leaf.key_hash(), invitation: leaf.key_hash() };
            self.state_change(Change::Admit(admitted)).await?;
        }
        if view.ledger.issuers_of(&own.domain).last().is_some_and(|newest| newest.key == key) {
            Ok(())
        } else {
            self.state_change(Change::AppointIssuer(NamedKey { name, key, invitation: Vec::new() }))
                .await
        }
    }

    /// Brings revocations and the issuer from the ledger to this node's certificates. Runs until it is cancelled.
    pub(crate) async fn follow_ledger(self: Arc<Self>) {
        let mut applied = self.statements.client.group.reader().watch_applied_index();
        loop {
            let view = self.cluster.control.view();
            // The port for routers has the same verifier.
            if !injected_bug!(TrustRevoked) {
                self.cluster.mesh.add_revocations(view.ledger.revocations());
            }
            if let Ok(certificates) = self.require_certificates() {
                certificates.set_issuer(view.issuer_of(self.cluster.context.domain()));
            }
            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    /// Keeps this node's issuing key as the ledger has it. Runs until it is cancelled.
    pub(crate) async fn maintain_issuer(self: Arc<Self>) {
        let mut settled_at = None;
        let mut ticks = steady_ticks(bailiwick_net::certificates::FILE_CHECK_INTERVAL);
        loop {
            ticks.tick().await;
            let view = self.cluster.control.view();
            let files = FileStamps::read(&[&self.cluster.machine.issuer_dir()]);
            let state = (view.ledger.position(), files);
            if settled_at.as_ref() != Some(&state)
                && view.nodes.contains_key(&self.cluster.context.identity.node_id())
            {
                let settled = self.settle_issuer().await;
                settled_at = settled.is_ok().then_some(state);
                self.cluster.machine.report(
                    "issuer",
                    settled.err().map(|why| format!("the issuing key is not in use: {why}")),
                );
            }
        }
    }
}
