//! Trades an invitation for a certificate and the domain's keys.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_base::clock::system_clock;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_core::ids::UnixMillis;
use bailiwick_net::certificates::{CertificateAuthority, NewKey};
use bailiwick_net::grpc::{ChannelFactory, status_to_failure};
use bailiwick_net::tls::PeerVerifier;
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole, TlsCredentials, TrustBundle};
use bailiwick_proto::address::HostAddress;
use bailiwick_proto::edge::enrollment_client::EnrollmentClient;
use bailiwick_proto::edge::{Founding, Invitation, JoinAnswer, JoinRequest};
use bailiwick_proto::failure::Failure;
use tokio::time::{Instant, sleep};

use crate::setup::OperationError;

/// The machines of a domain may all start at once, so the first node gets this long.
const WAIT_MAX: Duration = Duration::from_secs(300);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const CALL_TIMEOUT: Duration = Duration::from_secs(20);

fn format_time(time: UnixMillis) -> String {
    jiff::Timestamp::from_second(time.0 / 1000).map(|time| time.to_string()).unwrap_or_default()
}

/// Checks that the invitation holds by this machine's clock.
pub(super) fn check_validity(invited: &TlsCredentials) -> Result<(), OperationError> {
    let now = system_clock();
    let Some(own) = invited.details().into_iter().next().filter(|own| !own.is_valid_at(now)) else {
        return Ok(());
    };
    let end = format_time(own.not_after);
    let shown = format_time(now);
    Err(OperationError::refused(if now > own.not_after {
        format!(
            "the invitation ended at {end}, and this machine's clock says {shown}: make a new one with `bailiwick cluster invite`"
        )
    } else {
        format!(
            "this machine's clock says {shown}, long before the invitation was made: set the clock"
        )
    }))
}

/// The first node of a domain certifies itself, with the issuing key in its invitation.
pub(super) fn answer_founder(
    founding: &Founding,
    identity: &ProcessIdentity,
    public_key: &[u8],
    lifetime: Duration,
) -> Result<JoinAnswer, OperationError> {
    let Founding { issuer, secrets, domains, nodes, .. } = founding.clone();
    let issuer = CertificateAuthority::from_issuer(&issuer.unwrap_or_default())?;
    // The lost domain may have revoked this name, so the certificate begins after the loss. It counts whole seconds.
    let lost_ms = founding.restore.and_then(|order| order.lost_ms);
    let earliest = UnixMillis(lost_ms.map_or(0, |lost_ms| lost_ms.min(system_clock().0) + 1000));
    let credentials = Some(issuer.certify_key(identity, public_key, earliest, lifetime)?);
    Ok(JoinAnswer { ask_instead: String::new(), credentials, domains, nodes, secrets })
}

/// Asks the contacts in turn, until the node with the issuing key answers or refuses.
pub(super) async fn ask_issuer(
    invitation: &Invitation,
    invited: TlsCredentials,
    bundle: &TrustBundle,
    key: &NewKey,
    edge: Option<&str>,
) -> Result<JoinAnswer, OperationError> {
    let invited_key = invited.details().first().map(|own| own.key_hash()).unwrap_or_default();
    let join = JoinRequest {
        public_key: key.public_key(),
        proof: key.prove_possession(&invited_key)?,
        edge: edge.unwrap_or_default().to_owned(),
    };
    let contacts = &invitation.contacts;
    let verifier = PeerVerifier::new(bundle)?;
    verifier.add_revocations(&invitation.revocations);
    let nodes = ExpectedPeer::RoleInDomain(ProcessRole::Node, invited.identity().domain.clone());
    let channels = ChannelFactory::new(verifier, Arc::new(invited), CONNECT_TIMEOUT);
    let deadline = Instant::now() + WAIT_MAX;
    let mut told = Vec::new();
    loop {
        let mut queue: VecDeque<_> =
            contacts.iter().map(|contact| (contact.clone(), true)).collect();
        while let Some((contact, may_refer)) = queue.pop_front() {
            let address: HostAddress = contact.parse().map_err(OperationError::refused)?;
            let mut request = tonic::Request::new(join.clone());
            request.set_timeout(CALL_TIMEOUT);
            let answer = EnrollmentClient::new(channels.create_channel(address, nodes.clone())?)
                .join(request)
                .await;
            match answer.map(tonic::Response::into_inner).map_err(status_to_failure) {
                Ok(answer) if answer.ask_instead.is_empty() => return Ok(answer),
                Ok(answer) if may_refer => queue.push_front((answer.ask_instead, false)),
                Ok(_) => {}
                Err(Failure {
                    kind: ErrorKind::Unavailable | ErrorKind::Uncertain,
                    message,
                    ..
                }) => {
                    let reason = format!("{contact}: {message}");
                    if !told.contains(&reason) {
                        tracing::info!("waiting for the cluster; {reason}");
                        told.push(reason);
                    }
                }
                Err(failure) => return Err(OperationError::Node { address: contact, failure }),
            }
        }
        if Instant::now() > deadline {
            let reasons = told.join("\n  ");
            return Err(OperationError::refused(format!(
                "no node has let this machine in. Check the names, port and clocks, and that the invitation is not revoked:\n  {reasons}"
            )));
        }
        sleep(RETRY_PAUSE).await;
    }
}
