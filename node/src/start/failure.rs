//! A node that can't start tells why: at `/readyz`, and to `bailiwick status`.
//!
//! Peers and routers are not let in, so that they never count this node as alive.

use std::sync::Arc;

use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::grpc::{AcceptLimits, accept_connections};
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::tls::ALPN_GRPC;
use bailiwick_net::{ExpectedPeer, ProcessRole};
use bailiwick_proto::failure::Failure;
use tonic::service::Routes;
use tonic::transport::Server;

use super::{StartError, admin, bind_listener};
use crate::config::NodeConfig;

/// Tells operators why the node did not start. Runs until it is cancelled, or both ports have failed.
pub async fn explain_start_failure(
    config: &NodeConfig,
    error: &StartError,
    tasks: &TaskSupervisor,
) {
    let (admin, edge) = tokio::join!(
        admin::serve_failure(config, error.describe()),
        refuse_operators(config, error.describe(), tasks),
    );
    for error in [admin, edge].into_iter().filter_map(Result::err) {
        tracing::debug!(%error, "a port can't tell why the node did not start");
    }
}

/// Fails each call of the domain's operators with `reason`.
async fn refuse_operators(
    config: &NodeConfig,
    reason: String,
    tasks: &TaskSupervisor,
) -> Result<(), StartError> {
    let ProcessCertificates { verifier, credentials, .. } =
        &ProcessCertificates::load(&config.credentials_dir, &config.trust_dir)?;
    let operators =
        ExpectedPeer::RoleInDomain(ProcessRole::Operator, credentials.identity().domain.clone());
    let tls = verifier.server_config(credentials, operators, ALPN_GRPC)?;
    let listener = bind_listener(config.listen_edge).await?;
    let connections =
        accept_connections(listener, tls, Arc::clone(verifier), AcceptLimits::default(), tasks);
    let refuse = || async {
        tonic::Status::from(Failure::new(ErrorKind::Broken, reason)).into_http::<axum::body::Body>()
    };
    let routes = Routes::from(axum::Router::new().fallback(refuse));
    let served = Server::builder().add_routes(routes).serve_with_incoming(connections).await;
    Ok(served.map_err(std::io::Error::other)?)
}
