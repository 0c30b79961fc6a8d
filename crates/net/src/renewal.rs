//! The certificates of a running node or router. They follow their files, and those of an issuing key renew themselves.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::ids::UnixMillis;
use bailiwick_core::time::{DAY_MS, DAY_SECONDS};
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::edge::enrollment_client::EnrollmentClient;
use bailiwick_proto::edge::{Credentials, Issuer, RenewRequest};
use parking_lot::Mutex;
use tokio::time::{Instant, interval, timeout};

use crate::certificates::authority::BACKDATING_MS;
use crate::certificates::trust::{CERTIFICATE_FILE, KEY_FILE};
use crate::certificates::{
    CertificateDetails, FILE_CHECK_INTERVAL, FileStamps, read_credentials, read_revocations,
    write_credentials, write_revocations,
};
use crate::grpc::{ChannelFactory, status_to_failure};
use crate::tls::{PeerRefusal, PeerVerifier, TlsError};
use crate::{ExpectedPeer, ProcessRole, TlsCredentials, TrustBundle};

const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a renewal that failed.
const RENEWAL_PAUSE: Duration = Duration::from_secs(5);
/// The pause after a renewal by an issuing key that the ledger does not name yet.
const REPEAT_PAUSE: Duration = Duration::from_secs(60);
/// From here on, the end of the issuing key shortens the time for which a region may be off.
const ISSUER_DAYS_MIN: i64 = 120;

type UpkeepResult = Result<(), Box<dyn Error + Send + Sync>>;

/// The end of a certificate that the process depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CertificateExpiry {
    /// `own`, `issuer` or `root`.
    pub certificate: &'static str,
    /// The time until its end.
    pub seconds_left: i64,
}

#[derive(Default)]
struct UpkeepState {
    issuer: Option<Issuer>,
    reload_failure: Option<String>,
    renewal_failure: Option<String>,
}

/// The credentials and the trust of a running process.
pub struct ProcessCertificates {
    /// The process's own certificate and key.
    pub credentials: Arc<TlsCredentials>,
    /// Verifies the certificates of peers.
    pub verifier: Arc<PeerVerifier>,
    credentials_dir: PathBuf,
    trust_dir: PathBuf,
    state: Mutex<UpkeepState>,
}

impl ProcessCertificates {
    /// Reads the two folders.
    ///
    /// # Errors
    /// [`TlsError`], which names the wrong file.
    pub fn load(credentials_dir: &Path, trust_dir: &Path) -> Result<Self, TlsError> {
        let credentials = Arc::new(TlsCredentials::load(credentials_dir)?);
        let verifier = PeerVerifier::new(&TrustBundle::load(trust_dir)?)?;
        verifier.add_revocations(&read_revocations(credentials_dir)?);
        Ok(Self {
            credentials,
            verifier,
            credentials_dir: credentials_dir.to_owned(),
            trust_dir: trust_dir.to_owned(),
            state: Mutex::default(),
        })
    }

    /// Returns a factory of channels that show this process's certificate.
    pub fn channels(&self, connect_timeout: Duration) -> ChannelFactory {
        ChannelFactory::new(
            Arc::clone(&self.verifier),
            Arc::clone(&self.credentials),
            connect_timeout,
        )
    }

    /// Names the node that renews certificates.
    pub fn set_issuer(&self, issuer: Option<Issuer>) {
        self.state.lock().issuer = issuer;
    }

    /// Reads the files again. After an error, what could not be read stays as it was.
    ///
    /// # Errors
    /// The reason why a file can't be used.
    pub fn reload(&self) -> UpkeepResult {
        let own = self.credentials.identity();
        let bundle = TrustBundle::load(&self.trust_dir)?;
        if bundle.cluster != own.cluster || !bundle.domains.contains_key(&own.domain) {
            return Err(
                format!("{} lacks this process's own domain", self.trust_dir.display()).into()
            );
        }
        self.verifier.replace_bundle(bundle)?;
        self.adopt(&TlsCredentials::load(&self.credentials_dir)?)
    }

    fn adopt(&self, newer: &TlsCredentials) -> UpkeepResult {
        if newer.identity() != self.credentials.identity() {
            return Err(format!("the new certificate is that of {}", newer.identity()).into());
        }
        if newer.certificate_chain() == self.credentials.certificate_chain() {
            return Ok(());
        }
        self.verifier.check_own(newer)?;
        self.credentials.cell.replace(&newer.cell);
        Ok(())
    }

    /// Follows the files, and renews the certificate when that is due. Runs until it is cancelled.
    pub async fn maintain(self: Arc<Self>) {
        let mut ticks = interval(FILE_CHECK_INTERVAL);
        let mut read = FileStamps::default();
        let mut next_try = Instant::now();
        let mut saved_count = 0;
        let certificate_file = self.credentials_dir.join(CERTIFICATE_FILE);
        let key_file = self.credentials_dir.join(KEY_FILE);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            saved_count = self.save_revocations(saved_count);
            let stamps = FileStamps::read(&[&certificate_file, &key_file, &self.trust_dir]);
            // A certificate may be refused only because it has not begun yet.
            if stamps != read || self.state.lock().reload_failure.is_some() {
                read = stamps;
                self.state.lock().reload_failure = self.reload().err().map(|why| why.to_string());
            }
            let issuer = self.state.lock().issuer.clone();
            let due =
                issuer.filter(|issuer| is_due(&self.credentials.details(), issuer, system_clock()));
            match due {
                Some(_) if Instant::now() < next_try => {}
                Some(issuer) => {
                    let failure = self.renew(&issuer).await.err().map(|why| why.to_string());
                    let repeats = failure.is_none()
                        && is_due(&self.credentials.details(), &issuer, system_clock());
                    next_try = Instant::now() + if repeats { REPEAT_PAUSE } else { RENEWAL_PAUSE };
                    self.state.lock().renewal_failure = failure;
                }
                None => self.state.lock().renewal_failure = None,
            }
        }
    }

    /// Writes the revocations if there are more than `saved_count`, and returns their number. The folder may be read-only.
    pub(crate) fn save_revocations(&self, saved_count: usize) -> usize {
        let Some(known) = self.verifier.find_more_revocations(saved_count) else {
            return saved_count;
        };
        let count = known.len();
        if let Err(error) = write_revocations(&self.credentials_dir, known) {
            tracing::warn!(%error, "after a restart, this process must hear of the revocations again");
        }
        count
    }

    async fn renew(&self, issuer: &Issuer) -> UpkeepResult {
        let nodes = ExpectedPeer::RoleInDomain(
            ProcessRole::Node,
            self.credentials.identity().domain.clone(),
        );
        let address: HostAddress = issuer.address.parse()?;
        let mut client =
            EnrollmentClient::new(self.channels(RENEWAL_TIMEOUT).create_channel(address, nodes)?);
        let answer = timeout(RENEWAL_TIMEOUT, client.renew(RenewRequest {})).await?;
        self.install_chain(answer.map_err(status_to_failure)?.into_inner().chain)
    }

    /// Takes a new certificate for the process's key, and stores it.
    ///
    /// # Errors
    /// The reason why peers would refuse it, or why it can't be stored.
    pub fn install_chain(&self, chain: Vec<Vec<u8>>) -> UpkeepResult {
        // The chain is checked first, so that a wrong one can't replace a good file.
        let key = read_credentials(&self.credentials_dir)?.key;
        self.adopt(&TlsCredentials::from_der(Credentials { chain: chain.clone(), key })?)?;
        write_credentials(&self.credentials_dir, &Credentials { chain, key: Vec::new() })?;
        tracing::info!("the certificate was renewed");
        Ok(())
    }

    /// Returns the ends of the own certificate, of the issuing key that signed it, and of the domain's last root.
    pub fn expiries(&self) -> Vec<CertificateExpiry> {
        let bundle = self.verifier.trust().current();
        let now = system_clock();
        let roots = bundle.domains.get(&self.credentials.identity().domain).into_iter();
        let roots =
            roots.flat_map(|trust| &trust.ca).filter_map(|root| CertificateDetails::from_der(root));
        let root = roots.max_by_key(|root| root.not_after).map(|root| ("root", root));
        let all = ["own", "issuer"].into_iter().zip(self.credentials.details()).chain(root);
        all.map(|(certificate, details)| CertificateExpiry {
            certificate,
            seconds_left: details.seconds_left(now),
        })
        .collect()
    }

    /// Returns why peers refuse this process, and the remedy.
    pub fn find_refusal(&self) -> Option<String> {
        let refusal = self.verifier.check_own(&self.credentials).err()?;
        let renews = self.credentials.details().len() > 1;
        let remedy = match &refusal {
            PeerRefusal::Chain { is_expired: true, .. } if renews => {
                "check the clock, then run `bailiwick cluster revive`"
            }
            PeerRefusal::Chain { is_expired: true, .. } => {
                "check the clock, then replace it with `bailiwick pki issue`"
            }
            _ => "give it a new certificate or a new invitation",
        };
        Some(format!("peers refuse this process's certificate ({refusal}): {remedy}"))
    }

    /// Returns the things to put right before peers refuse this process.
    pub fn list_warnings(&self) -> Vec<String> {
        let expiries = self.expiries();
        let signer = self.credentials.details().into_iter().nth(1);
        let renews = signer.is_some();
        // The issuing keys of releases up to 0.4 last 56 days, and warn for 14.
        let life_days = signer.map_or(0, |key| (key.not_after.0 - key.not_before.0) / DAY_MS);
        let issuer_days_min = ISSUER_DAYS_MIN.min(life_days / 4);
        let ends = expiries.iter().filter_map(|end| {
            let (what, days_min, remedy) = match end.certificate {
                "own" if renews => ("the certificate", 0, "see why it is not renewed"),
                "own" => ("the certificate", 30, "replace it with `bailiwick pki issue`"),
                "issuer" => ("the issuing key", issuer_days_min, "run `bailiwick cluster issuer`"),
                _ => ("the domain's root", 180, "add a new one to trust.toml"),
            };
            let days = end.seconds_left / DAY_SECONDS;
            (days < days_min).then(|| format!("{what} ends in {days} days: {remedy}"))
        });
        let state = self.state.lock();
        let reload = state
            .reload_failure
            .iter()
            .map(|why| format!("changed certificate files are not used: {why}"));
        let renewal = state.renewal_failure.iter().map(|why| {
            format!("the certificate is not renewed ({why}): start the node with the issuing key, or run `bailiwick cluster issuer`")
        });
        ends.chain(reload).chain(renewal).collect()
    }
}

/// A certificate of an issuing key is due after a third of its life, or once the domain has a newer issuing key.
pub(crate) fn is_due(chain: &[CertificateDetails], issuer: &Issuer, now: UnixMillis) -> bool {
    let [own, signer, ..] = chain else { return false };
    // One that follows a revocation is not backdated. If it is shorter than the backdating, its beginning counts.
    let made = Some(own.not_before.0 + BACKDATING_MS).filter(|made| *made < own.not_after.0);
    let made = made.unwrap_or(own.not_before.0);
    let is_old = now.0 > made + (own.not_after.0 - made) / 3;
    !own.is_valid_at(now)
        || signer.key_hash() != issuer.key
        || is_old && own.not_after < signer.not_after
}
