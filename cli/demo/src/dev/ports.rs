//! Finds free ports for the cluster's processes.
//!
//! The ports lie below those that the system hands out by itself. Otherwise any program could get the port of a node
//! while that node is down, and the node would not start again.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::path::Path;

use super::error::DevError;
use crate::dev::netns::Netns;

/// The first port at an address that only one domain uses.
const FIRST_PORT: u16 = 7000;
const LOOPBACK_PORTS: Range<u16> = 20_000..30_000;
const BLOCK_PORTS: u16 = 100;

/// Consecutive ports on loopback. No other cluster takes one of them while this value lives.
#[derive(Debug)]
pub(super) struct PortBlock {
    unused: Range<u16>,
    _claim: TcpListener,
}

fn to_loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn describe_lack_of_ports() -> DevError {
    DevError::io_error("find", Path::new("a free port"))(io::ErrorKind::AddrInUse.into())
}

impl PortBlock {
    /// Claims a block by listening on its first port.
    pub(super) fn claim() -> Result<Self, DevError> {
        let firsts = LOOPBACK_PORTS.step_by(BLOCK_PORTS.into());
        // Clients of a cluster that has just ended must not find the next one at the same addresses.
        let skipped = std::process::id() as usize % firsts.len();
        let claim = |first: u16| {
            let claim = TcpListener::bind(to_loopback(first)).ok()?;
            Some(Self { unused: first + 1..first + BLOCK_PORTS, _claim: claim })
        };
        firsts
            .clone()
            .skip(skipped)
            .chain(firsts)
            .find_map(claim)
            .ok_or_else(describe_lack_of_ports)
    }

    /// Returns the next address that is free for TCP and UDP.
    pub(super) fn take_address(&mut self) -> Result<SocketAddr, DevError> {
        let is_free =
            |at: &SocketAddr| TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok();
        self.unused.by_ref().map(to_loopback).find(is_free).ok_or_else(describe_lack_of_ports)
    }
}

/// Assigns free ports at the address of a domain.
pub(super) struct PortAllocator<'a> {
    pub(super) netns: Option<&'a Netns>,
    next_port: u16,
    block: &'a mut PortBlock,
}

impl<'a> PortAllocator<'a> {
    pub(super) fn new(netns: Option<&'a Netns>, block: &'a mut PortBlock) -> Self {
        Self { netns, next_port: FIRST_PORT, block }
    }

    /// Returns the next port at the domain's own address, or on loopback.
    pub(super) fn take_address(&mut self) -> Result<SocketAddr, DevError> {
        let Some(netns) = self.netns else { return self.block.take_address() };
        self.next_port += 1;
        Ok((netns.address, self.next_port - 1).into())
    }

    pub(super) fn ip_address(&self) -> IpAddr {
        self.netns.map_or(Ipv4Addr::LOCALHOST.into(), |netns| netns.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_cluster_gets_no_port_of_a_node_that_is_down() {
        let [mut first, mut second] = [(); 2].map(|()| PortBlock::claim().unwrap());
        let taken: Vec<_> = (0..40).map(|_| first.take_address().unwrap()).collect();
        assert!(taken.iter().all(|address| LOOPBACK_PORTS.contains(&address.port())));
        assert!((0..40).all(|_| !taken.contains(&second.take_address().unwrap())));
    }
}
