//! Tells clients apart by their addresses, so that no client can use up a limit alone.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use http::Extensions;

use crate::config::network::IpNetwork;

/// The bits of an IPv6 address that name a network. A client usually owns all addresses of its network.
const IPV6_NETWORK_BITS: u32 = 64;

/// The address under which a client is counted: an IPv4 address or an IPv6 network. It is personal data, so it has no
/// `Display`, and its `Debug` is redacted.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ClientAddress(IpAddr);

impl fmt::Debug for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientAddress(..)")
    }
}

/// Finds the client behind a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientAddresses {
    /// Proxies speak for many clients, so they are never counted as one.
    proxies: Arc<[IpNetwork]>,
}

impl ClientAddresses {
    pub(crate) fn new(proxies: &[IpNetwork]) -> Self {
        Self { proxies: proxies.into() }
    }

    /// Returns the client of a peer's address. `None` for a proxy and for an unknown address.
    pub(crate) fn identify(&self, peer: Option<IpAddr>) -> Option<ClientAddress> {
        let peer = peer?.to_canonical();
        if self.proxies.iter().any(|network| network.contains(peer)) {
            return None;
        }
        Some(ClientAddress(match peer {
            IpAddr::V4(_) => peer,
            IpAddr::V6(address) => {
                Ipv6Addr::from_bits(address.to_bits() >> IPV6_NETWORK_BITS << IPV6_NETWORK_BITS)
                    .into()
            }
        }))
    }
}

/// The address of the peer. It is kept in request extensions only, and must never be logged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PeerAddress(pub(crate) SocketAddr);

/// The peer's IP address, if it is known. A router without ports does not know it.
pub(crate) fn peer_ip(extensions: &Extensions) -> Option<IpAddr> {
    extensions.get::<PeerAddress>().map(|peer| peer.0.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_network_is_one_client_and_a_proxy_is_none() {
        let clients = ClientAddresses::new(&["10.0.0.0/8".parse().unwrap()]);
        let identify = |peer: &str| clients.identify(peer.parse().ok());
        assert_eq!(identify("192.0.2.1"), identify("::ffff:192.0.2.1"));
        assert_ne!(identify("192.0.2.1"), identify("192.0.2.2"));
        assert_eq!(identify("2001:db8::1"), identify("2001:db8::2"));
        assert_ne!(identify("2001:db8::1"), identify("2001:db8:0:1::1"));
        assert_eq!([identify("10.0.0.1"), identify("unknown")], [None, None]);
        assert_eq!(format!("{:?}", identify("192.0.2.1")), "Some(ClientAddress(..))");
    }
}
