//! The time in which a verifier overlooks the dates of some certificates, so that their holders can get new ones.

use std::collections::BTreeMap;
use std::time::Duration;

use bailiwick_core::ids::{DomainId, UnixMillis};
use rustls::pki_types::UnixTime;

use crate::ProcessIdentity;
use crate::certificates::CertificateDetails;

const GRACE_SECONDS: u64 = 3600;

/// The nodes and routers whose dates are overlooked.
#[derive(Debug)]
pub enum GraceScope {
    /// All of the domain. The operator needs this to ask nodes for their keys.
    AnyKey,
    /// The hash of one key for each name.
    AdmittedKeys(BTreeMap<String, Vec<u8>>),
}

/// An hour in which the dates of certificates don't count. Signatures and revocations still do.
#[derive(Debug)]
pub(super) struct GracePeriod {
    pub(super) domain: DomainId,
    pub(super) scope: GraceScope,
    pub(super) began: UnixTime,
}

impl GracePeriod {
    /// Returns the time at which a certificate is verified instead of `now`, if the grace covers it.
    pub(super) fn shift_time(
        &self,
        holder: &ProcessIdentity,
        certificate: &[u8],
        now: UnixTime,
    ) -> Option<UnixTime> {
        let is_over = now.as_secs().abs_diff(self.began.as_secs()) > GRACE_SECONDS;
        if is_over || holder.domain != self.domain || holder.role.needs_root() {
            return None;
        }
        let own = CertificateDetails::from_der(certificate)?;
        if let GraceScope::AdmittedKeys(keys) = &self.scope
            && keys.get(holder.name.as_str()) != Some(&own.key_hash())
        {
            return None;
        }
        let to_seconds = |time: UnixMillis| time.0.unsigned_abs() / 1000;
        let nearest = now.as_secs().max(to_seconds(own.not_before)).min(to_seconds(own.not_after));
        Some(UnixTime::since_unix_epoch(Duration::from_secs(nearest)))
    }
}
