//! Finds free ports for the cluster's processes.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;

use super::error::DevError;
use crate::dev::netns::Netns;

/// The first port at an address that only one domain uses.
const FIRST_PORT: u16 = 7000;

/// Assigns free ports at the address of a domain.
pub(super) struct PortAllocator<'a> {
    pub(super) netns: Option<&'a Netns>,
    next_port: u16,
    reserved: Vec<ReservedPort>,
}

/// An open socket that keeps a port reserved.
enum ReservedPort {
    Tcp { _held: TcpListener },
    Udp { _held: UdpSocket },
}

impl<'a> PortAllocator<'a> {
    pub(super) fn new(netns: Option<&'a Netns>) -> Self {
        Self { netns, next_port: FIRST_PORT, reserved: Vec::new() }
    }

    pub(super) fn reserve_tcp(&mut self) -> Result<SocketAddr, DevError> {
        let find = || {
            let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            Ok((socket.local_addr()?, ReservedPort::Tcp { _held: socket }))
        };
        self.reserve_port(find)
    }

    pub(super) fn reserve_udp(&mut self) -> Result<SocketAddr, DevError> {
        let find = || {
            let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
            Ok((socket.local_addr()?, ReservedPort::Udp { _held: socket }))
        };
        self.reserve_port(find)
    }

    /// Returns the next port at the domain's own address. On loopback, the system chooses a free port instead.
    fn reserve_port(
        &mut self,
        find: impl FnOnce() -> io::Result<(SocketAddr, ReservedPort)>,
    ) -> Result<SocketAddr, DevError> {
        if let Some(netns) = self.netns {
            let port = self.next_port;
            self.next_port += 1;
            return Ok(SocketAddr::from((netns.address, port)));
        }
        let (address, socket) =
            find().map_err(DevError::io_error("find", Path::new("a free port")))?;
        self.reserved.push(socket);
        Ok(address)
    }

    pub(super) fn ip_address(&self) -> IpAddr {
        self.netns.map_or(Ipv4Addr::LOCALHOST.into(), |netns| netns.address)
    }
}
