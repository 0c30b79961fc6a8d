//! Looks up host names. No answer is kept, so each dial finds a machine that has moved.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bailiwick_proto::address::HostAddress;
use futures::future::select_ok;

/// The most addresses of one name that are dialed.
const ADDRESSES_MAX: usize = 4;
/// The time limit of a check. The system's own is up to a minute.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the IP addresses of `address`, at least one.
///
/// # Errors
/// An error that names the host, if it has none.
pub async fn resolve_address(address: &HostAddress) -> io::Result<Vec<SocketAddr>> {
    let (host, port) = match address {
        HostAddress::Ip(ip) => return Ok(vec![*ip]),
        HostAddress::Name(host, port) => (host.as_str(), *port),
    };
    let mut found: Vec<_> =
        tokio::net::lookup_host((host, port)).await.into_iter().flatten().collect();
    found.sort();
    found.dedup();
    found.truncate(ADDRESSES_MAX);
    let unknown = || io::Error::new(io::ErrorKind::NotFound, describe_unknown(address));
    Some(found).filter(|found| !found.is_empty()).ok_or_else(unknown)
}

/// Reads an address to listen on. A name is looked up once, and blocks meanwhile.
///
/// # Errors
/// The problem, and the remedy.
pub fn resolve_listen_address(text: &str) -> Result<SocketAddr, String> {
    let address: HostAddress = text.parse().map_err(|error| format!("`{text}`: {error}"))?;
    let found = std::net::ToSocketAddrs::to_socket_addrs(text).into_iter().flatten().min();
    found.ok_or_else(|| describe_unknown(&address))
}

/// Dials all IP addresses of `address` at once, and returns the first connection. `dial` must check who answers: one
/// address may be outdated, and another machine may have it.
pub(crate) async fn dial_any<T, E: From<io::Error>, F: Future<Output = Result<T, E>>>(
    address: &HostAddress,
    dial: impl Fn(SocketAddr) -> F,
) -> Result<T, E> {
    let dials: Vec<_> =
        resolve_address(address).await?.into_iter().map(dial).map(Box::pin).collect();
    select_ok(dials).await.map(|(connection, _)| connection)
}

/// Returns what is wrong with the name of one machine, and the remedy.
pub async fn find_name_problem(address: &HostAddress) -> Option<String> {
    match tokio::time::timeout(CHECK_TIMEOUT, resolve_address(address)).await {
        Ok(Ok(found)) => describe_ambiguity(address, &found),
        _ => Some(describe_unknown(address)),
    }
}

fn describe_unknown(address: &HostAddress) -> String {
    format!("the name of {address} resolves to no address: add it to DNS, or correct it")
}

/// One address of each IP version is usual.
fn describe_ambiguity(address: &HostAddress, found: &[SocketAddr]) -> Option<String> {
    let v4_count = found.iter().filter(|ip| ip.is_ipv4()).count();
    let listed =
        found.iter().map(|address| address.ip().to_string()).collect::<Vec<_>>().join(" and ");
    (v4_count.max(found.len() - v4_count) > 1)
        .then(|| format!("the name of {address} resolves to {listed}: give it only its own"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_is_dialed_at_the_address_that_answers() {
        let name: HostAddress = "localhost:7000".parse().unwrap();
        let only_v4 = |ip: SocketAddr| async move {
            if ip.is_ipv4() { Ok(ip) } else { Err(io::Error::other("nobody listens")) }
        };
        assert_eq!(dial_any(&name, only_v4).await.unwrap().to_string(), "127.0.0.1:7000");
    }

    #[test]
    fn two_addresses_are_a_problem_unless_their_versions_differ() {
        let name: HostAddress = "node-1:1".parse().unwrap();
        let describe =
            |found: [&str; 2]| describe_ambiguity(&name, &found.map(|ip| ip.parse().unwrap()));
        assert_eq!(describe(["10.0.0.1:1", "[fd00::1]:1"]), None);
        assert!(describe(["10.0.0.1:1", "10.0.0.2:1"]).unwrap().contains("10.0.0.1 and 10.0.0.2"));
    }
}
