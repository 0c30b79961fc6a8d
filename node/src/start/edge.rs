//! The TCP port of a node. The role in a caller's certificate decides which services it may call.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use bailiwick_base::TaskSupervisor;
use bailiwick_core::error_kind::ErrorKind;
use bailiwick_net::grpc::{AcceptLimits, PeerInfo, accept_connections};
use bailiwick_net::renewal::ProcessCertificates;
use bailiwick_net::tls::ALPN_GRPC;
use bailiwick_net::{ExpectedPeer, ProcessIdentity, ProcessRole};
use bailiwick_proto::edge::enrollment_server::EnrollmentServer;
use bailiwick_proto::edge::operations_server::OperationsServer;
use bailiwick_proto::failure::Failure;
use tokio::net::TcpListener;
use tonic::service::Routes;
use tonic::transport::Server;

use super::{NodeServices, StartError};

/// Bytes of a request's metadata, which holds the user's token.
const HEADER_BYTES_MAX: u32 = 64 << 10;
/// The interval of pings to routers. Without them, the connection of a machine that vanished would stay for ever.
const ROUTER_PING_INTERVAL: Duration = Duration::from_secs(20);

/// Returns whether `caller` may call `path` at the node `own`.
fn may_call(caller: &ProcessIdentity, own: &ProcessIdentity, path: &str) -> bool {
    let role = caller.role;
    let is_domestic = caller.domain == own.domain;
    match path.strip_prefix("/bailiwick.edge.v1.").and_then(|rest| rest.split_once('/')) {
        Some(("Operations", _)) => is_domestic && role == ProcessRole::Operator,
        Some(("Enrollment", "Renew")) => {
            is_domestic && matches!(role, ProcessRole::Node | ProcessRole::Router)
        }
        Some(("Enrollment", _)) => is_domestic && role.invited_as().is_some(),
        _ => role == ProcessRole::Router,
    }
}

async fn check_role(own: Arc<ProcessIdentity>, request: Request, next: Next) -> Response {
    let caller = request.extensions().get::<PeerInfo>();
    if caller.is_some_and(|caller| may_call(&caller.identity, &own, request.uri().path())) {
        return next.run(request).await;
    }
    tonic::Status::from(Failure::new(
        ErrorKind::Refused,
        "this certificate does not allow the call",
    ))
    .into_http()
}

fn configure_server() -> Server {
    Server::builder()
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .http2_keepalive_interval(Some(ROUTER_PING_INTERVAL))
}

pub(super) fn serve_edge(
    certificates: &ProcessCertificates,
    listener: TcpListener,
    services: &NodeServices,
    tasks: &TaskSupervisor,
) -> Result<(), StartError> {
    let ProcessCertificates { verifier, credentials, .. } = certificates;
    let own = Arc::new(credentials.identity().clone());
    let tls = verifier.server_config(
        credentials,
        ExpectedPeer::RouterOrDomestic(own.domain.clone()),
        ALPN_GRPC,
    )?;
    let connections =
        accept_connections(listener, tls, Arc::clone(verifier), AcceptLimits::default(), tasks);
    // They stand beside the public routes, so no path that those translate leads to them.
    let routes = services
        .build_routes()
        .add_service(OperationsServer::from_arc(Arc::clone(&services.operator)))
        .add_service(EnrollmentServer::from_arc(Arc::clone(&services.operator)));
    let check = from_fn(move |request, next| check_role(Arc::clone(&own), request, next));
    let routes = Routes::from(routes.into_axum_router().layer(check));
    let stop = tasks.cancellation_token();
    tasks.spawn("edge", async move {
        let server = configure_server().add_routes(routes);
        let stopped = stop.cancelled_owned();
        if let Err(error) = server.serve_with_incoming_shutdown(connections, stopped).await {
            tracing::error!(%error, "the port for routers ended");
        }
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::stream::{self, StreamExt as _};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_connection_of_a_router_that_vanished_is_closed() {
        let (mut router, accepted) = tokio::io::duplex(4096);
        let connections = stream::iter([std::io::Result::Ok(accepted)]).chain(stream::pending());
        let server = configure_server().add_routes(Routes::default());
        // The preface of HTTP/2 and empty settings are the router's last words.
        router.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
        let began = tokio::time::Instant::now();
        let mut frames = Vec::new();
        let closed = tokio::time::timeout(Duration::from_secs(60), router.read_to_end(&mut frames));
        tokio::select! {
            closed = closed => assert!(closed.is_ok(), "the connection is still open"),
            ended = server.serve_with_incoming(connections) => panic!("{ended:?}"),
        }
        assert!(began.elapsed() > ROUTER_PING_INTERVAL, "it was closed before any ping");
    }

    #[test]
    fn each_role_reaches_only_its_own_services() {
        let identity =
            |domain, role| format!("spiffe://c/domain/{domain}/region/r/{role}/a").parse().unwrap();
        let callers = |path: &str| {
            let roles = ["node", "router", "operator", "invited-node", "invited-router"];
            let all = ["eu", "us"].into_iter().flat_map(|domain| roles.map(|role| (domain, role)));
            let allowed = all.filter(|(domain, role)| {
                may_call(&identity(*domain, *role), &identity("eu", "node"), path)
            });
            allowed.map(|(domain, role)| format!("{domain} {role}")).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(callers("/bailiwick.edge.v1.Operations/Apply"), "eu operator");
        assert_eq!(
            callers("/bailiwick.edge.v1.Enrollment/Join"),
            "eu invited-node, eu invited-router"
        );
        assert_eq!(callers("/bailiwick.edge.v1.Enrollment/Renew"), "eu node, eu router");
        assert_eq!(callers("/bailiwick.v1.Person/Export"), "eu router, us router");
    }
}
