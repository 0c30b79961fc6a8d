//! The UDP socket below QUIC.

use std::io;
use std::net::SocketAddr;

use socket2::{Domain, Protocol, Socket, Type};

/// Linux keeps half of a buffer for its own records. It reports the whole buffer, so twice the size that was set.
const REPORTED_PER_USABLE: usize = if cfg!(target_os = "linux") { 2 } else { 1 };

/// Opens a socket on `addr` with `buffer` bytes for packets in each direction.
pub(super) fn bind(addr: SocketAddr, buffer: usize) -> io::Result<std::net::UdpSocket> {
    let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
    let given = set_buffers(&socket, buffer)?;
    if given < buffer {
        // Linux limits the size without an error.
        tracing::warn!(
            given,
            wanted = buffer,
            "small UDP buffers; raise net.core.rmem_max and wmem_max"
        );
    }
    socket.bind(&addr.into())?;
    Ok(socket.into())
}

/// Asks for buffers of `bytes`. Returns the bytes that the system gave to the smaller one.
fn set_buffers(socket: &Socket, bytes: usize) -> io::Result<usize> {
    socket.set_recv_buffer_size(bytes)?;
    socket.set_send_buffer_size(bytes)?;
    Ok(socket.recv_buffer_size()?.min(socket.send_buffer_size()?) / REPORTED_PER_USABLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_counts_as_large_as_it_was_set() {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP)).unwrap();
        // Every system gives this much.
        assert_eq!(set_buffers(&socket, 64 << 10).unwrap(), 64 << 10);
    }
}
