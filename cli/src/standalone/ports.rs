//! The addresses of `bailiwick serve`: the ports that browsers refuse, and the variables that outrank the flags.

use std::net::SocketAddr;

use super::StandaloneArgs;
use super::plan::ProcessSettings;

const CONSOLE_PORT_OFFSET: u16 = 1000;
/// The bad ports of the Fetch standard, from 1,000 on.
const BLOCKED_PORTS: [u16; 19] = [
    1719, 1720, 1723, 2049, 3659, 4045, 4190, 5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669,
    6679, 6697, 10080,
];

/// Returns the first port from the router's plus 1,000 that a browser opens.
pub(super) fn choose_console_port(router_port: u16) -> u16 {
    let mut port = router_port.saturating_add(CONSOLE_PORT_OFFSET);
    while BLOCKED_PORTS.contains(&port) {
        port += 1;
    }
    port
}

/// The use of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PortKind {
    Public,
    Console,
    NodeAdmin,
    NodeCalls,
    /// The only one with UDP.
    NodePeers,
}

/// A port, as the settings and the environment name it.
pub(super) struct ListenAddress {
    pub(super) kind: PortKind,
    variable: &'static str,
    in_settings: String,
    /// The value of the variable, or else that of the settings.
    pub(super) bound: String,
}

impl ProcessSettings {
    pub(super) fn list_addresses(&self) -> Vec<ListenAddress> {
        let mut addresses = Vec::new();
        for (kind, file, key, variable) in [
            (PortKind::Public, &self.router, "listen", "BAILIWICK_ROUTER_LISTEN"),
            (PortKind::Console, &self.router, "admin_listen", "BAILIWICK_ROUTER_ADMIN_LISTEN"),
            (PortKind::NodeCalls, &self.node, "listen.edge", "BAILIWICK_NODE_LISTEN__EDGE"),
            (PortKind::NodeAdmin, &self.node, "listen.admin", "BAILIWICK_NODE_LISTEN__ADMIN"),
            (PortKind::NodePeers, &self.node, "listen.peers", "BAILIWICK_NODE_LISTEN__PEERS"),
        ] {
            let Some(in_settings) = file.find_text(key).map(str::to_owned) else { continue };
            let bound = std::env::var(variable).unwrap_or_else(|_| in_settings.clone());
            addresses.push(ListenAddress { kind, variable, in_settings, bound });
        }
        addresses
    }
}

impl ListenAddress {
    /// Returns the value that the variable needs, if it contradicts `--bind` or `--port`.
    pub(super) fn find_mend(&self, args: &StandaloneArgs) -> Option<String> {
        let wanted: SocketAddr = self.in_settings.parse().ok()?;
        let bound: SocketAddr = self.bound.parse().ok()?;
        let is_admin = matches!(self.kind, PortKind::Console | PortKind::NodeAdmin);
        let mut mended = bound;
        // Only a loopback address promises to close the admin ports too.
        if args.bind.is_some_and(|ip| ip.is_loopback() || !is_admin) {
            mended.set_ip(wanted.ip());
        }
        if args.port.is_some() {
            mended.set_port(wanted.port());
        }
        (mended != bound).then(|| format!("{}={mended}", self.variable))
    }

    /// Says how to open the public port, if it listens on loopback.
    pub(super) fn explain_opening(&self) -> Option<String> {
        let address: SocketAddr = self.bound.parse().ok()?;
        (self.kind == PortKind::Public && address.ip().is_loopback()).then(|| {
            format!(
                "Only this machine reaches port {}. To open it, add --tls-certificate and --tls-key, or --bind 0.0.0.0 behind a proxy with TLS.",
                address.port()
            )
        })
    }

    pub(super) fn list_warnings(&self, has_tls: bool) -> Vec<String> {
        let Self { kind, variable, in_settings, bound } = self;
        let mut warnings = Vec::new();
        if bound != in_settings {
            warnings.push(format!("{variable} opens {bound} instead of {in_settings}."));
        }
        let Ok(address) = bound.parse::<SocketAddr>() else { return warnings };
        let port = address.port();
        if *kind == PortKind::Public && !has_tls && !address.ip().is_loopback() {
            warnings.push(format!(
                "Other machines reach port {port} in clear text: add --tls-certificate and --tls-key, or --bind 127.0.0.1 behind a proxy."
            ));
        }
        if matches!(kind, PortKind::Public | PortKind::Console) && BLOCKED_PORTS.contains(&port) {
            warnings.push(format!("Browsers refuse port {port}: choose another --port."));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_console_gets_no_port_that_browsers_refuse() {
        assert_eq!([8080, 5000, 9080, 5665].map(choose_console_port), [9080, 6001, 10081, 6670]);
    }
}
