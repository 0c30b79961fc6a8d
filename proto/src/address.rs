//! The address of a port, which has an IP address or a host name, and the public URL of a router.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

/// The longest host name that DNS carries.
const NAME_BYTES_MAX: usize = 253;

/// The address of a port. A name is looked up at each dial, so its machine may move.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostAddress {
    /// An IP address with its port.
    Ip(SocketAddr),
    /// A host name in lower case, and a port.
    Name(String, u16),
}

/// The error for text that is no host with a port.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected a host with a port, such as node-1.example.org:7000 or 10.0.0.1:7000")]
pub struct ParseAddressError;

impl HostAddress {
    /// Joins a host name or an IP address with a port.
    ///
    /// # Errors
    /// [`ParseAddressError`] if `host` is neither.
    pub fn from_host(host: &str, port: u16) -> Result<Self, ParseAddressError> {
        let bare = host.strip_circumfix('[', ']').unwrap_or(host);
        if let Ok(ip) = bare.parse::<IpAddr>() {
            return Ok(Self::Ip(SocketAddr::new(ip, port)));
        }
        let mut labels = host.strip_suffix('.').unwrap_or(host).split('.');
        // The system would read `10.0.1` as the address 10.0.0.1.
        let is_number = labels.clone().all(|label| label.bytes().all(|byte| byte.is_ascii_digit()));
        if host.len() <= NAME_BYTES_MAX && labels.all(is_label) && !is_number && port != 0 {
            Ok(Self::Name(host.to_ascii_lowercase(), port))
        } else {
            Err(ParseAddressError)
        }
    }

    /// Returns the IP address, unless this is a name.
    #[must_use]
    pub fn as_ip(&self) -> Option<SocketAddr> {
        match self {
            Self::Ip(address) => Some(*address),
            Self::Name(..) => None,
        }
    }
}

/// Returns whether `label` may stand between the dots of a host name.
fn is_label(label: &str) -> bool {
    (1..64).contains(&label.len())
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

impl From<SocketAddr> for HostAddress {
    fn from(address: SocketAddr) -> Self {
        Self::Ip(address)
    }
}

impl FromStr for HostAddress {
    type Err = ParseAddressError;

    fn from_str(text: &str) -> Result<Self, ParseAddressError> {
        if let Ok(address) = text.parse() {
            return Ok(Self::Ip(address));
        }
        let (host, port) = text.split_once(':').ok_or(ParseAddressError)?;
        let name = Self::from_host(host, port.parse().map_err(|_| ParseAddressError)?)?;
        // Replicas of every release must agree on which texts are IP addresses.
        name.as_ip().map_or(Ok(name), |_| Err(ParseAddressError))
    }
}

impl fmt::Display for HostAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(address) => address.fmt(f),
            Self::Name(host, port) => write!(f, "{host}:{port}"),
        }
    }
}

/// The error for text that is no public address of a router.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "write a URL such as https://paris.example.org; a path such as /recs has no blanks, `..`, `?` or `#`"
)]
pub struct ParseEdgeError;

/// Returns whether a text is empty, or a path that browsers and proxies pass on as it is, such as `/shop/recs`.
pub fn is_edge_path(path: &str) -> bool {
    let is_plain = |part: &str| {
        !part.trim_matches('.').is_empty()
            && part.chars().all(|it| it.is_ascii_alphanumeric() || "-._~".contains(it))
    };
    path.is_empty() || path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_plain))
}

/// Splits a URL before its path, and drops the last slash.
pub fn split_edge_url(url: &str) -> (&str, &str) {
    let url = url.strip_suffix('/').unwrap_or(url);
    url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(at, _)| at))
}

/// Returns the one spelling of a router's public URL: its host in lower case, without the default port and the last slash.
/// The ledger judges by it, so a change needs a log version.
///
/// # Errors
/// [`ParseEdgeError`] unless the text has only `http` or `https`, a host, and perhaps a port and a path.
pub fn parse_edge_url(text: &str) -> Result<String, ParseEdgeError> {
    let (origin, path) = split_edge_url(text);
    if !is_edge_path(path) {
        return Err(ParseEdgeError);
    }
    let text = origin.to_ascii_lowercase();
    let (scheme, rest) = text.split_once("://").ok_or(ParseEdgeError)?;
    let default_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return Err(ParseEdgeError),
    };
    let address = rest.parse::<HostAddress>().or_else(|_| format!("{rest}{default_port}").parse());
    let address = address.map_err(|_| ParseEdgeError)?.to_string();
    Ok(format!("{scheme}://{}{path}", address.strip_suffix(default_port).unwrap_or(&address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_has_one_spelling() {
        for (text, expected) in [
            ("HTTPS://Paris.example:443/", "https://paris.example"),
            ("http://10.0.0.1:8080", "http://10.0.0.1:8080"),
            ("http://[::1]", "http://[::1]"),
            ("https://Shop.example/en/Recs/", "https://shop.example/en/Recs"),
        ] {
            assert_eq!(parse_edge_url(text).as_deref(), Ok(expected));
        }
        for text in [
            "",
            "a:80",
            "ftp://a",
            "http://",
            "http://a/b c",
            "http://a/b/../c",
            "http://a//b",
            "http://a?b",
            "http://u@a",
        ] {
            assert_eq!(parse_edge_url(text), Err(ParseEdgeError), "{text}");
        }
    }

    #[test]
    fn names_and_numbers_are_addresses_and_typing_errors_are_not() {
        let read = |text: &str| text.parse::<HostAddress>().map(|address| address.to_string());
        for text in ["10.0.0.1:7000", "[::1]:7000", "eu-west-0.nodes.svc:7000", "a_b.example.:1"] {
            assert_eq!(read(text).as_deref(), Ok(text));
        }
        assert_eq!(read("Node-1:7000").as_deref(), Ok("node-1:7000"));
        for text in ["node", "node:", ":1", "10.0.1:1", "a..b:1", "a b:1", "::1:1", "http://a:1"] {
            assert_eq!(read(text), Err(ParseAddressError), "{text}");
        }
    }
}
