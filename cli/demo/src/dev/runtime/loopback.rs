//! Makes a port of `127.0.0.1` answer at `::1` too. Some clients try only that address for `localhost`.

use std::net::{Ipv6Addr, SocketAddr};

use axum::serve::Listener;
use bailiwick_base::TaskSupervisor;
use tokio::net::{TcpListener, TcpStream};

/// Passes connections on to `target`. Does nothing on a machine without IPv6.
pub(super) async fn forward_ipv6(target: SocketAddr, tasks: &TaskSupervisor) {
    if !target.ip().is_loopback() {
        return;
    }
    let mut listener = match TcpListener::bind((Ipv6Addr::LOCALHOST, target.port())).await {
        Ok(listener) => listener,
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {
            return eprintln!(
                "another program has [::1]:{}: write {target}, not localhost",
                target.port()
            );
        }
        Err(error) => return tracing::debug!(%error, "no IPv6 on loopback"),
    };
    let connections = tasks.child("ipv6");
    tasks.spawn_cancellable("ipv6 port", async move {
        loop {
            let (client, _) = Listener::accept(&mut listener).await;
            connections.spawn_cancellable("connection", forward_connection(client, target));
        }
    });
}

async fn forward_connection(mut client: TcpStream, target: SocketAddr) -> std::io::Result<()> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
}
