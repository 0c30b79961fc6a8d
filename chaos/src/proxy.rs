//! A proxy in user space that forwards packets between network namespaces. It can delay, reorder, double and drop
//! them.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tun_rs::{AsyncDevice, SyncDevice};

/// The size of the receive buffer. No interface hands over more at once.
const PACKET_BYTES_MAX: usize = 64 << 10;
/// The most delayed packets of one namespace. Further ones are dropped, as by a router whose queue is full.
const DELAYED_PACKETS_MAX: usize = 4096;

/// The quality of the link from one namespace to another. The default is a perfect link.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct LinkQuality {
    /// All packets are dropped.
    pub cut: bool,
    /// The shortest delay of a packet.
    pub delay: Duration,
    /// The longest random delay on top. Later packets may overtake earlier ones.
    pub jitter: Duration,
    /// The share of packets that are lost, from 0 to 1.
    pub loss: f64,
    /// The share of packets that arrive twice, from 0 to 1.
    pub duplicate_rate: f64,
}

impl LinkQuality {
    /// Draws the delay of each copy of a packet. A lost packet has no copy.
    fn draw_copies(&self, rng: &mut impl RngExt) -> [Option<Duration>; 2] {
        let lost = self.cut || rng.random_bool(self.loss);
        let copies = if lost { 0 } else { 1 + usize::from(rng.random_bool(self.duplicate_rate)) };
        [0, 1].map(|copy| (copy < copies).then(|| self.delay + self.jitter.mul_f64(rng.random())))
    }
}

/// The quality of the links between all namespaces, by their numbers. The proxy reads it while the attacks change it.
#[derive(Debug, Default)]
pub struct LinkTable(Mutex<Vec<(usize, usize, LinkQuality)>>);

impl LinkTable {
    /// Sets the quality of the link from `from` to `to`.
    pub fn set(&self, from: usize, to: usize, quality: LinkQuality) {
        let mut links = self.0.lock();
        links.retain(|(a, b, _)| (*a, *b) != (from, to));
        links.push((from, to, quality));
    }

    /// Makes all links perfect again.
    pub fn reset(&self) {
        self.0.lock().clear();
    }

    fn get(&self, from: usize, to: usize) -> LinkQuality {
        let links = self.0.lock();
        let found = links.iter().find(|(a, b, _)| (*a, *b) == (from, to));
        found.map(|(_, _, quality)| *quality).unwrap_or_default()
    }
}

/// The network of all namespaces. Their addresses are 10.77.NAMESPACE.HOST.
const NETWORK: [u8; 2] = [10, 77];

pub fn namespace_address(namespace: u8) -> Ipv4Addr {
    Ipv4Addr::new(NETWORK[0], NETWORK[1], namespace, 1)
}

/// Returns the namespace that an IPv4 packet goes to. `None` for other packets and other networks.
fn parse_destination(packet: &[u8]) -> Option<usize> {
    let v4 = packet.first()? >> 4 == 4;
    let to = packet.get(16..20)?;
    (v4 && to.starts_with(&NETWORK)).then(|| to.get(2).copied().map(usize::from)).flatten()
}

/// Forwards packets on its own thread until it is dropped.
#[derive(Debug)]
pub struct PacketProxy {
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl PacketProxy {
    /// Connects the interfaces of all namespaces, in the order of their numbers. `seed` determines which packets are
    /// lost, delayed and doubled.
    ///
    /// # Errors
    /// [`io::Error`] if no thread can be started.
    pub fn start(devices: Vec<SyncDevice>, links: Arc<LinkTable>, seed: u64) -> io::Result<Self> {
        let (stop, stopped) = oneshot::channel();
        let carrying = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                tokio::select! {
                    done = forward_packets(devices, links, seed) => done,
                    _ = stopped => Ok(()),
                }
            })
        };
        let thread = std::thread::Builder::new().name("proxy".into()).spawn(carrying)?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for PacketProxy {
    fn drop(&mut self) {
        // The thread may have ended by itself.
        let _ = self.stop.take().map(|stop| stop.send(()));
        if let Some(Ok(Err(error))) = self.thread.take().map(JoinHandle::join) {
            eprintln!("the proxy ended early: {error}");
        }
    }
}

async fn forward_packets(
    devices: Vec<SyncDevice>,
    links: Arc<LinkTable>,
    seed: u64,
) -> io::Result<()> {
    let devices: io::Result<Vec<_>> =
        devices.into_iter().map(|device| AsyncDevice::new(device).map(Arc::new)).collect();
    let devices = devices?;
    let each = (0..devices.len()).map(|from| {
        let rng = ChaCha8Rng::seed_from_u64(seed.wrapping_add(from as u64));
        forward_from(from, &devices, &links, rng)
    });
    try_join_all(each).await.map(|_| ())
}

async fn forward_from(
    from: usize,
    devices: &[Arc<AsyncDevice>],
    links: &LinkTable,
    mut rng: ChaCha8Rng,
) -> io::Result<()> {
    let Some(source) = devices.get(from) else { return Ok(()) };
    let mut buffer = vec![0; PACKET_BYTES_MAX];
    let mut late = FuturesUnordered::new();
    loop {
        let length = tokio::select! {
            length = source.recv(&mut buffer) => length?,
            Some(()) = late.next(), if !late.is_empty() => continue,
        };
        let packet = buffer.get(..length).unwrap_or_default();
        let Some(namespace) = parse_destination(packet) else { continue };
        let Some(to) = devices.get(namespace) else { continue };
        for takes in links.get(from, namespace).draw_copies(&mut rng).into_iter().flatten() {
            if takes.is_zero() {
                send_packet(to, packet).await;
            } else if late.len() < DELAYED_PACKETS_MAX {
                let packet = packet.to_vec();
                late.push(async move {
                    sleep(takes).await;
                    send_packet(to, &packet).await;
                });
            }
        }
    }
}

/// Sends a packet. If the interface refuses it, the packet is lost, as in any network. Its sender repeats it.
async fn send_packet(to: &AsyncDevice, packet: &[u8]) {
    let _ = to.send(packet).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMES: usize = 10_000;

    /// Returns how many copies of `TIMES` packets arrive, and the longest delay.
    fn sent(quality: LinkQuality) -> (usize, Duration) {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let copies: Vec<Duration> =
            (0..TIMES).flat_map(|_| quality.draw_copies(&mut rng)).flatten().collect();
        (copies.len(), copies.into_iter().max().unwrap_or_default())
    }

    #[test]
    fn a_wire_does_what_it_says() {
        let delay = Duration::from_millis(40);
        let jitter = Duration::from_millis(10);
        assert_eq!(sent(LinkQuality::default()), (TIMES, Duration::ZERO));
        assert_eq!(sent(LinkQuality { cut: true, ..LinkQuality::default() }), (0, Duration::ZERO));
        let (arrived, slowest) = sent(LinkQuality { delay, jitter, ..LinkQuality::default() });
        assert!(arrived == TIMES && slowest > Duration::from_millis(49), "{slowest:?}");
        assert!(slowest < delay + jitter);
        let (arrived, _) = sent(LinkQuality { loss: 0.1, ..LinkQuality::default() });
        assert!((8_700..9_300).contains(&arrived), "{arrived}");
        let (arrived, _) = sent(LinkQuality { duplicate_rate: 0.1, ..LinkQuality::default() });
        assert!((10_700..11_300).contains(&arrived), "{arrived}");
    }

    #[test]
    fn a_wire_goes_one_way() {
        let links = LinkTable::default();
        let cut = LinkQuality { cut: true, ..LinkQuality::default() };
        links.set(1, 2, cut);
        links.set(1, 2, LinkQuality { loss: 0.5, ..cut });
        assert_eq!(links.get(1, 2).loss, 0.5);
        assert_eq!(links.get(2, 1), LinkQuality::default());
        links.reset();
        assert_eq!(links.get(1, 2), LinkQuality::default());
    }

    #[test]
    fn a_packet_goes_where_its_header_says() {
        let to = |address: [u8; 4]| {
            let mut packet = vec![0; 20];
            packet[0] = 0x45;
            packet[16..20].copy_from_slice(&address);
            packet
        };
        assert_eq!(parse_destination(&to(namespace_address(2).octets())), Some(2));
        assert_eq!(parse_destination(&to([10, 78, 2, 1])), None);
        assert_eq!(parse_destination(&to(namespace_address(2).octets())[..19]), None);
        let mut six = to(namespace_address(2).octets());
        six[0] = 0x60;
        assert_eq!(parse_destination(&six), None);
        assert_eq!(parse_destination(&[]), None);
    }
}
