//! Machines that join with an invitation, and processes that renew their certificates.

use std::time::Duration;

use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::certificates::{CertificateDetails, hash_public_key, is_possession_proven};
use bailiwick_net::{ProcessIdentity, ProcessRole};
use bailiwick_proto::edge::enrollment_server::Enrollment;
use bailiwick_proto::edge::{Credentials, JoinAnswer, JoinRequest, RenewRequest};
use bailiwick_proto::failure::Failure;
use bailiwick_proto::store::NamedKey;
use bailiwick_proto::store::machine_change::Change;
use tonic::{Request, Response, Status};

use super::OperatorService;
use super::edges::build_edge_change;
use super::operator::{caller_of, to_failure};
use crate::service::grpc_service::grpc_service;

const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

fn refused(message: impl Into<String>) -> Failure {
    Failure::new(ErrorKind::Refused, message)
}

pub(super) fn read_caller<T>(
    request: &Request<T>,
) -> Result<(ProcessIdentity, CertificateDetails), Failure> {
    let peer = caller_of(request)?;
    let details = CertificateDetails::from_der(&peer.certificate)
        .ok_or_else(|| refused("the certificate can't be read"))?;
    Ok((peer.identity.clone(), details))
}

impl OperatorService {
    fn is_admitted(&self, process: &ProcessIdentity, key: &[u8]) -> bool {
        let view = self.cluster.control.view();
        view.ledger.admitted_key(&process.domain, &process.name) == Some(key)
            && !view.ledger.is_key_revoked(&process.domain, key)
    }

    async fn admit(
        &self,
        new: &ProcessIdentity,
        invitation: Vec<u8>,
        request: &JoinRequest,
    ) -> Result<JoinAnswer, Failure> {
        let JoinRequest { public_key, edge, .. } = request;
        self.statements.client.group.read_barrier(CONFIRMATION_TIMEOUT).await?;
        let view = self.cluster.control.view();
        let machine = &self.cluster.machine;
        let Some(issuer) = self.current_issuer() else {
            let message = "the domain has no node with an issuing key; if that lasts, run `bailiwick cluster issuer`";
            let other = view
                .issuer_of(&new.domain)
                .ok_or_else(|| Failure::new(ErrorKind::Unavailable, message))?;
            return Ok(JoinAnswer { ask_instead: other.address, ..JoinAnswer::default() });
        };
        // All that can fail comes first, so that a failure does not use up the invitation.
        let credentials = self.certify(&issuer, new, public_key)?;
        let key = hash_public_key(public_key);
        let secrets = match new.role {
            ProcessRole::Node => {
                Some(machine.config.key_folder().export_secrets().await.map_err(to_failure)?)
            }
            _ => None,
        };
        let admission =
            Change::Admit(NamedKey { name: new.name.to_string(), key: key.clone(), invitation });
        self.check_change(admission.clone())?;
        if !edge.is_empty() {
            self.check_change(build_edge_change(new, key.clone(), edge.clone()))?;
        }
        if view.nodes.contains_key(&new.node_id())
            && !self.is_admitted(new, &key)
            && self.cluster.stays_reachable(&new.node_id()).await
        {
            return Err(refused(format!(
                "a node {} runs already: stop it, or invite under another name",
                new.name
            )));
        }
        self.state_change(admission).await?;
        if !self.is_admitted(new, &key) {
            return Err(refused("a later invitation has replaced this one"));
        }
        tracing::info!(process = %new, "a machine has joined");
        let domains = machine.trust.current().to_entries();
        let nodes = self.list_nodes();
        Ok(JoinAnswer {
            ask_instead: String::new(),
            credentials: Some(credentials),
            domains,
            nodes,
            secrets,
        })
    }
}

grpc_service!(
    /// Machines call these for their certificates.
    impl Enrollment for OperatorService {
        async fn join(
            &self,
            request: Request<JoinRequest>,
        ) -> Result<Response<JoinAnswer>, Status> {
            let (invited, invitation) = read_caller(&request)?;
            let role =
                invited.role.invited_as().ok_or_else(|| refused("joining needs an invitation"))?;
            let new = ProcessIdentity { role, ..invited };
            let invitation = invitation.key_hash();
            let JoinRequest { public_key, proof, .. } = request.get_ref();
            if !is_possession_proven(public_key, &invitation, proof) {
                return Err(refused("the machine has not proven that it holds its key").into());
            }
            Ok(Response::new(self.admit(&new, invitation, request.get_ref()).await?))
        }

        /// Only the admitted key is renewed. So what a stolen issuing key has signed ends with that key.
        async fn renew(
            &self,
            request: Request<RenewRequest>,
        ) -> Result<Response<Credentials>, Status> {
            let (process, certificate) = read_caller(&request)?;
            self.cluster.order.confirm_view(CONFIRMATION_TIMEOUT).await?;
            let issuer = self.current_issuer().or_else(|| self.find_waiting_issuer());
            let issuer = issuer.ok_or_else(|| {
                Failure::new(ErrorKind::Unavailable, "that node lacks the issuing key")
            })?;
            if !self.is_admitted(&process, &certificate.key_hash()) {
                return Err(refused(
                    "this key has not joined by the latest invitation for its name",
                )
                .into());
            }
            Ok(Response::new(self.certify(&issuer, &process, &certificate.public_key)?))
        }
    }
);
