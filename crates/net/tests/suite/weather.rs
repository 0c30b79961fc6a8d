//! Tests of the simulated network: the same seed gives the same run, and partitions hold.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bailiwick_net::identity::ProcessRole;
use bailiwick_net::transport::{Disconnect, Frame, FrameKind, PeerConnection, Transport};
use bailiwick_net::{ExpectedPeer, ProcessIdentity};
use bailiwick_testkit::network::{LinkFaults, SimIdentity, SimNetwork, SimTransport};
use bytes::Bytes;
use tokio::time::{Instant, timeout};

const STORMY: LinkFaults = LinkFaults {
    delay_min: Duration::from_millis(1),
    delay_max: Duration::from_millis(50),
    loss_rate: 0.1,
    retransmit_delay: Duration::from_millis(200),
    disconnect_rate: 0.005,
};

fn identity(name: &str) -> ProcessIdentity {
    format!("spiffe://demo/domain/eu/region/eu-west/node/{name}").parse().unwrap()
}

fn addr(port: u16) -> SocketAddr {
    ([10, 0, 0, 1], port).into()
}

fn process(net: &SimNetwork, name: &str, port: u16) -> SimTransport {
    let accepts = ExpectedPeer::Role(ProcessRole::Node);
    net.bind_transport(addr(port), SimIdentity::with_own_ca(identity(name)), accepts).unwrap()
}

type Ends = (Arc<dyn PeerConnection>, Arc<dyn PeerConnection>);

async fn connect(from: &SimTransport, to: &SimTransport) -> Result<Ends, Disconnect> {
    let near = from.dial(to.local_addr().unwrap(), ExpectedPeer::AnyMember).await?;
    let far = to.accept().await.ok_or(Disconnect::ClosedByPeer)?.complete_handshake().await?;
    Ok((near, far))
}

fn data(n: usize) -> Frame {
    Frame { kind: FrameKind::Data, body: Bytes::from(n.to_string()) }
}

/// Runs one connection. Returns the arrival time of each frame in milliseconds, and the reason if it broke.
async fn story(seed: u64) -> (Vec<u128>, Option<Disconnect>) {
    let net = SimNetwork::new(seed, STORMY);
    let a = process(&net, "a", 1);
    let b = process(&net, "b", 2);
    let start = Instant::now();
    let Ok((near, far)) = connect(&a, &b).await else { return (Vec::new(), None) };
    let mut sent = near.open_stream().await.unwrap();
    let mut got = far.accept_stream().await.unwrap();
    let mut arrivals = Vec::new();
    for n in 0..300 {
        if let Err(disconnect) = sent.sink.send(data(n)).await {
            return (arrivals, Some(disconnect));
        }
        match got.source.recv(64).await {
            Ok(frame) => assert_eq!(frame.unwrap(), data(n)),
            Err(disconnect) => return (arrivals, Some(disconnect)),
        }
        arrivals.push(start.elapsed().as_millis());
    }
    (arrivals, None)
}

#[tokio::test(start_paused = true)]
async fn one_seed_tells_one_story() {
    let mut runs = Vec::new();
    for seed in 0..20 {
        let run = story(seed).await;
        assert_eq!(run, story(seed).await, "seed {seed}");
        runs.push(run);
    }
    runs.dedup();
    assert_eq!(runs.len(), 20, "different seeds give different runs");
    assert!(runs.iter().any(|(_, end)| end.is_some()), "some connections break");
    assert!(runs.iter().any(|(arrivals, _)| arrivals.len() > 100), "some last long");
}

/// Frames that a short cut holds up arrive after it. None is lost, and they keep their order.
#[tokio::test(start_paused = true)]
async fn a_short_cut_only_delays() {
    let net = SimNetwork::new(1, LinkFaults::default());
    let a = process(&net, "a", 1);
    let b = process(&net, "b", 2);
    let (near, far) = connect(&a, &b).await.unwrap();
    let mut sent = near.open_stream().await.unwrap();
    let mut got = far.accept_stream().await.unwrap();
    net.cut_one_way(&identity("a").name, &identity("b").name);
    sent.sink.send(data(1)).await.unwrap();
    sent.sink.send(data(2)).await.unwrap();
    let early = timeout(Duration::from_secs(2), got.source.recv(64)).await;
    assert!(early.is_err(), "the way is cut");
    net.heal_all();
    assert_eq!(got.source.recv(64).await.unwrap(), Some(data(1)));
    assert_eq!(got.source.recv(64).await.unwrap(), Some(data(2)));
}

/// One side that hears nothing is enough to end the connection for both.
#[tokio::test(start_paused = true)]
async fn a_one_way_cut_ends_the_connection_for_both() {
    let net = SimNetwork::new(1, LinkFaults::default());
    let a = process(&net, "a", 1);
    let b = process(&net, "b", 2);
    let (near, far) = connect(&a, &b).await.unwrap();
    let start = Instant::now();
    net.cut_one_way(&identity("a").name, &identity("b").name);
    assert_eq!(
        (near.wait_closed().await, far.wait_closed().await),
        (Disconnect::TimedOut, Disconnect::TimedOut)
    );
    assert_eq!(start.elapsed(), Duration::from_secs(3));
    assert_eq!(connect(&a, &b).await.err(), Some(Disconnect::TimedOut), "and no new one is made");
}

/// A close notifies the peer. A crash does not.
#[tokio::test(start_paused = true)]
async fn a_crash_is_found_out_by_silence() {
    let net = SimNetwork::new(1, LinkFaults::default());
    let a = process(&net, "a", 1);
    let b = process(&net, "b", 2);
    let (near, far) = connect(&a, &b).await.unwrap();
    let start = Instant::now();
    net.crash(addr(2));
    drop(far);
    assert!(near.disconnect_reason().is_none(), "the peer has not noticed the crash yet");
    assert_eq!(near.wait_closed().await, Disconnect::TimedOut);
    assert_eq!(start.elapsed(), Duration::from_secs(3));
    drop(b);
    let again = process(&net, "b", 2);
    let (near, far) = connect(&a, &again).await.unwrap();
    drop(far);
    assert_eq!(near.wait_closed().await, Disconnect::ClosedByPeer);
    assert_eq!(start.elapsed(), Duration::from_secs(3), "at once");
}

#[tokio::test(start_paused = true)]
async fn one_address_holds_one_process() {
    let net = SimNetwork::new(1, LinkFaults::default());
    let first = process(&net, "a", 1);
    let second = net.bind_transport(
        addr(1),
        SimIdentity::with_own_ca(identity("b")),
        ExpectedPeer::AnyMember,
    );
    assert_eq!(second.err().unwrap().kind(), std::io::ErrorKind::AddrInUse);
    drop(first);
    process(&net, "b", 1);
}
