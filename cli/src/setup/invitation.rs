//! The line of an invitation. It is a short-lived certificate with its key, so joining needs no open port.

use bailiwick_net::TlsCredentials;
use bailiwick_net::certificates::CertificateDetails;
use bailiwick_proto::edge::Invitation;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use crate::setup::OperationError;

pub(crate) const FORMAT: u32 = 1;
pub(crate) const PREFIX: &str = "bailiwick-invitation-";
const CHECKSUM_BYTES: usize = 4;

fn checksum(body: &[u8]) -> Vec<u8> {
    Sha256::digest(body).into_iter().take(CHECKSUM_BYTES).collect()
}

pub(crate) fn invitation_to_line(invitation: &Invitation) -> String {
    let body = invitation.encode_to_vec();
    format!("{PREFIX}{}", BASE64.encode([checksum(&body), body].concat()))
}

/// Returns the hash of the issuing key in the line of a first node.
pub(crate) fn founding_issuer_hash(invitation: &Invitation) -> Option<Vec<u8>> {
    let certificate = invitation.founding.as_ref()?.issuer.as_ref()?.chain.first()?;
    CertificateDetails::from_der(certificate).map(|issuer| issuer.key_hash())
}

/// Reads a line, also one that a terminal or a mail has wrapped.
pub(crate) fn line_to_invitation(
    line: &str,
) -> Result<(Invitation, TlsCredentials), OperationError> {
    let text: String =
        line.chars().filter(|letter| !letter.is_whitespace() && *letter != '\u{feff}').collect();
    let rest = text.strip_prefix(PREFIX).ok_or_else(|| {
        OperationError::refused(format!("an invitation begins with `{PREFIX}`: use the line that `bailiwick cluster invite` prints"))
    })?;
    let bytes = BASE64.decode(rest).unwrap_or_default();
    let body =
        bytes.split_at_checked(CHECKSUM_BYTES).filter(|(sum, body)| **sum == *checksum(body));
    let invitation = body.and_then(|(_, body)| Invitation::decode(body).ok());
    let invitation = invitation.ok_or_else(|| {
        OperationError::refused("the invitation is cut off or changed: copy the whole line again")
    })?;
    if invitation.format > FORMAT {
        return Err(OperationError::refused(
            "a newer release has made the invitation: install that release",
        ));
    }
    let credentials = TlsCredentials::from_der(invitation.credentials.clone().unwrap_or_default());
    Ok((invitation, credentials.map_err(OperationError::Refused)?))
}
