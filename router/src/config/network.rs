//! IP networks, for the configuration of trusted proxies.

use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;

/// The length of `::ffff:0:0/96`, the network of all IPv4 addresses that are mapped to IPv6.
const MAPPED_PREFIX_LEN: u8 = 96;

/// An IP address, or a network in CIDR notation such as `10.0.0.0/8`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IpNetwork(IpNet);

/// The error for text that is neither an IP address nor a network.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected an IP address or a network such as 10.0.0.0/8")]
pub struct ParseIpNetworkError;

impl FromStr for IpNetwork {
    type Err = ParseIpNetworkError;

    fn from_str(text: &str) -> Result<Self, ParseIpNetworkError> {
        let (address, bits) = text.split_once('/').map_or((text, None), |(a, b)| (a, Some(b)));
        let address: IpAddr = address.parse().map_err(|_| ParseIpNetworkError)?;
        // The parser of `IpNet` takes no single address, and reads some numbers in another way than `IpAddr`.
        let bits = match bits {
            Some(bits) => bits.parse().map_err(|_| ParseIpNetworkError)?,
            None => IpNet::from(address).prefix_len(),
        };
        // A port that takes both versions shows IPv4 peers as `::ffff:10.0.0.1`, so people copy that from logs.
        let network = match (address, bits.checked_sub(MAPPED_PREFIX_LEN)) {
            (IpAddr::V6(v6), Some(prefix_len)) if v6.to_ipv4_mapped().is_some() => {
                IpNet::new(address.to_canonical(), prefix_len)
            }
            _ => IpNet::new(address, bits),
        };
        network.map(Self).map_err(|_| ParseIpNetworkError)
    }
}

impl IpNetwork {
    /// Returns true if `peer` is in the network. An IPv4 address mapped to IPv6 counts as IPv4.
    pub fn contains(&self, peer: IpAddr) -> bool {
        self.0.contains(&peer.to_canonical())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(network: &str, peer: &str, expected: bool) {
        let network: IpNetwork = network.parse().unwrap();
        assert_eq!(network.contains(peer.parse().unwrap()), expected, "{network:?} {peer}");
    }

    #[test]
    fn a_network_holds_the_addresses_that_share_its_bits() {
        check("10.0.0.0/8", "10.255.1.2", true);
        check("10.0.0.0/8", "11.0.0.1", false);
        check("127.0.0.1", "127.0.0.1", true);
        check("127.0.0.1", "::ffff:127.0.0.1", true);
        check("127.0.0.1", "127.0.0.2", false);
        check("::ffff:10.0.0.1", "10.0.0.1", true);
        check("::ffff:10.0.0.1", "::ffff:10.0.0.1", true);
        check("::ffff:10.0.0.1", "10.0.0.2", false);
        check("::ffff:10.0.0.0/104", "10.255.1.2", true);
        check("::ffff:10.0.0.0/104", "11.0.0.1", false);
        check("0.0.0.0/0", "8.8.8.8", true);
        check("0.0.0.0/0", "::1", false);
        check("::/0", "2001:db8::1", true);
        check("2001:db8::/32", "2001:db9::1", false);
        for bad in ["", "10.0.0.0/33", "10.0.0/8", "::1/129", "10.0.0.0/-1", "host"] {
            assert!(bad.parse::<IpNetwork>().is_err(), "{bad}");
        }
    }
}
