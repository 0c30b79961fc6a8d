//! A connection of the simulated network, and the streams on it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bailiwick_core::rng::SplitMix64;
use bailiwick_net::identity::ProcessIdentity;
use bailiwick_net::transport::{
    BidiStream, Disconnect, Frame, FrameSink, FrameSource, PeerConnection,
};
use futures::future::BoxFuture;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep_until};

use crate::network::SimState;
use crate::network::faults::Delivery;

/// The number of frames in flight on one stream. At this number, the sender waits.
const WINDOW_FRAMES: usize = 16;
/// The number of streams that a peer may open before this side accepts one.
const BACKLOG_STREAMS: usize = 1024;

/// A side of a connection: the process that dialed, or the process that was dialed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectionSide {
    Dialer,
    Listener,
}

impl ConnectionSide {
    fn other(self) -> Self {
        match self {
            Self::Dialer => Self::Listener,
            Self::Listener => Self::Dialer,
        }
    }
}

#[derive(Debug, Clone, Default)]
struct ConnectionState {
    /// The side that ended the connection, and the reason.
    ended: Option<(ConnectionSide, Disconnect)>,
    /// The side that vanished without a close, and the time when it did.
    silent_since: Option<(ConnectionSide, Instant)>,
}

/// The state that both ends of a connection share.
pub(crate) struct SharedConnection {
    network: Arc<SimState>,
    dialer: ProcessIdentity,
    listener: ProcessIdentity,
    dial_number: u64,
    streams_opened: AtomicU64,
    state: watch::Sender<ConnectionState>,
}

impl SharedConnection {
    pub(crate) fn new(
        network: Arc<SimState>,
        dialer: ProcessIdentity,
        listener: ProcessIdentity,
        dial_number: u64,
    ) -> Arc<Self> {
        let streams_opened = AtomicU64::new(0);
        let state = watch::Sender::default();
        Arc::new(Self { network, dialer, listener, dial_number, streams_opened, state })
    }

    fn identity(&self, side: ConnectionSide) -> &ProcessIdentity {
        match side {
            ConnectionSide::Dialer => &self.dialer,
            ConnectionSide::Listener => &self.listener,
        }
    }

    /// Returns both ends of the connection: the dialer first, then the listener.
    pub(crate) fn into_ends(self: Arc<Self>) -> (Arc<ConnectionEnd>, Arc<ConnectionEnd>) {
        let (to_listener, at_listener) = mpsc::channel(BACKLOG_STREAMS);
        let (to_dialer, at_dialer) = mpsc::channel(BACKLOG_STREAMS);
        let dialer = Arc::new(EndGuard { connection: self.clone(), side: ConnectionSide::Dialer });
        let listener = Arc::new(EndGuard { connection: self, side: ConnectionSide::Listener });
        let near = Arc::downgrade(&dialer);
        let far = Arc::downgrade(&listener);
        let end = |guard, peer_guard, peer_backlog, backlog| {
            Arc::new(ConnectionEnd {
                guard,
                peer_guard,
                peer_backlog,
                backlog: Mutex::new(backlog),
            })
        };
        (end(dialer, far, to_listener, at_dialer), end(listener, near, to_dialer, at_listener))
    }

    /// Ends the connection. Only the first reason counts. A side that has vanished silently can no longer end it.
    fn disconnect(&self, by: ConnectionSide, reason: Disconnect) {
        self.state.send_if_modified(|state| {
            let silent = state.silent_since.as_ref().is_some_and(|(side, _)| *side == by);
            let first = state.ended.is_none() && !silent;
            if first {
                state.ended = Some((by, reason));
            }
            first
        });
    }

    /// Marks a side as vanished without a close.
    fn drop_silently(&self, side: ConnectionSide) {
        self.state.send_modify(|state| {
            state.silent_since.get_or_insert((side, Instant::now()));
        });
    }

    fn disconnect_reason(&self, seen_by: ConnectionSide) -> Option<Disconnect> {
        let state = self.state.borrow().clone();
        match state.ended {
            Some((by, Disconnect::ClosedByPeer)) if by == seen_by => {
                return Some(Disconnect::ClosedLocally);
            }
            Some((_, disconnect)) => return Some(disconnect),
            None => {}
        }
        if state.silent_since.as_ref().is_some_and(|(side, _)| *side == seen_by) {
            return Some(Disconnect::ClosedLocally);
        }
        let over = self.deadline(&state).is_some_and(|deadline| deadline <= Instant::now());
        over.then_some(Disconnect::TimedOut)
            .inspect(|disconnect| self.disconnect(seen_by, disconnect.clone()))
    }

    /// Returns when the connection counts as lost, unless the network heals earlier.
    fn deadline(&self, state: &ConnectionState) -> Option<Instant> {
        let partitions = self.network.partitions.borrow();
        let cut = partitions.partitioned_since(&self.dialer.name, &self.listener.name);
        let silent = state.silent_since.as_ref().map(|(_, since)| *since);
        cut.into_iter().chain(silent).min().map(|since| since + self.network.idle_timeout)
    }

    /// Waits until the connection ends from the view of `side`.
    async fn wait_closed(&self, side: ConnectionSide) -> Disconnect {
        let mut state = self.state.subscribe();
        let mut partitions = self.network.partitions.subscribe();
        loop {
            state.mark_unchanged();
            partitions.mark_unchanged();
            if let Some(disconnect) = self.disconnect_reason(side) {
                return disconnect;
            }
            let deadline = self.deadline(&self.state.borrow());
            tokio::select! {
                biased;
                _ = state.changed() => {}
                _ = partitions.changed() => {}
                () = maybe_sleep(deadline) => {}
            }
        }
    }

    /// Waits until a frame with the due time `due` may arrive. The path must also be open.
    async fn wait_deliverable(&self, from: ConnectionSide, due: Instant) {
        let to = &self.identity(from.other()).name;
        let from = &self.identity(from).name;
        sleep_until(due).await;
        self.network.wait_path_open(from, to).await;
    }

    fn rng(&self, stream: u64, from: ConnectionSide) -> SplitMix64 {
        let direction = match from {
            ConnectionSide::Dialer => 0,
            ConnectionSide::Listener => 1,
        };
        let names = [&self.dialer, &self.listener].map(|process| fnv1a_hash(process.name.as_str()));
        SplitMix64::from_words(
            self.network.seed,
            &[names[0], names[1], self.dial_number, stream, direction],
        )
    }
}

async fn maybe_sleep(until: Option<Instant>) {
    match until {
        Some(until) => sleep_until(until).await,
        None => std::future::pending().await,
    }
}

/// Returns the FNV-1a hash of a text. It is the same in every run.
pub(crate) fn fnv1a_hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Closes the connection when it is dropped. An end and its streams share one guard.
pub(crate) struct EndGuard {
    connection: Arc<SharedConnection>,
    side: ConnectionSide,
}

impl EndGuard {
    /// Returns the identity of the process at this end.
    pub(crate) fn identity(&self) -> &ProcessIdentity {
        self.connection.identity(self.side)
    }

    pub(crate) fn disconnect(&self, reason: Disconnect) {
        self.connection.disconnect(self.side, reason);
    }

    /// Makes this side vanish without a close.
    pub(crate) fn fall_silent(&self) {
        self.connection.drop_silently(self.side);
    }

    async fn wait_closed(&self) -> Disconnect {
        self.connection.wait_closed(self.side).await
    }

    /// Passes the bytes that this side sends to the network's frame tap.
    fn notify_tap(&self, bytes: &[u8]) {
        if let Some(tap) = self.connection.network.tap.get() {
            tap(self.identity(), self.connection.identity(self.side.other()), bytes);
        }
    }
}

impl Drop for EndGuard {
    fn drop(&mut self) {
        self.disconnect(Disconnect::ClosedByPeer);
    }
}

/// One end of a connection.
pub(crate) struct ConnectionEnd {
    guard: Arc<EndGuard>,
    peer_guard: Weak<EndGuard>,
    /// The peer's queue for the streams that this end opens.
    peer_backlog: mpsc::Sender<BidiStream>,
    backlog: Mutex<mpsc::Receiver<BidiStream>>,
}

impl ConnectionEnd {
    pub(crate) fn guard(&self) -> &Arc<EndGuard> {
        &self.guard
    }
}

impl PeerConnection for ConnectionEnd {
    fn peer_identity(&self) -> &ProcessIdentity {
        self.guard.connection.identity(self.guard.side.other())
    }

    fn open_stream(&self) -> BoxFuture<'_, Result<BidiStream, Disconnect>> {
        Box::pin(async move {
            let slot = tokio::select! {
                biased;
                disconnect = self.guard.wait_closed() => return Err(disconnect),
                slot = self.peer_backlog.reserve() => slot.map_err(|_| Disconnect::ClosedByPeer)?,
            };
            let peer_guard = Weak::upgrade(&self.peer_guard).ok_or(Disconnect::ClosedByPeer)?;
            let number = self.guard.connection.streams_opened.fetch_add(1, Ordering::Relaxed);
            let (sink, at_peer) = new_frame_channel(&self.guard, &peer_guard, number);
            let (back, source) = new_frame_channel(&peer_guard, &self.guard, number);
            slot.send(BidiStream { sink: Box::new(back), source: Box::new(at_peer) });
            Ok(BidiStream { sink: Box::new(sink), source: Box::new(source) })
        })
    }

    fn accept_stream(&self) -> BoxFuture<'_, Result<BidiStream, Disconnect>> {
        Box::pin(async move {
            let mut backlog = self.backlog.lock().await;
            tokio::select! {
                biased;
                disconnect = self.guard.wait_closed() => Err(disconnect),
                stream = backlog.recv() => stream.ok_or(Disconnect::ClosedByPeer),
            }
        })
    }

    fn round_trip(&self) -> Duration {
        self.guard.connection.network.find_round_trip(self.guard.identity(), self.peer_identity())
    }

    fn disconnect_reason(&self) -> Option<Disconnect> {
        self.guard.connection.disconnect_reason(self.guard.side)
    }

    fn wait_closed(&self) -> BoxFuture<'_, Disconnect> {
        Box::pin(self.guard.wait_closed())
    }

    fn close(&self) {
        self.guard.disconnect(Disconnect::ClosedByPeer);
    }
}

enum FramePayload {
    Frame(Frame, OwnedSemaphorePermit),
    Finish,
    Reset,
}

struct InFlightFrame {
    due_at: Instant,
    payload: FramePayload,
}

/// Creates one direction of a stream.
fn new_frame_channel(
    from: &Arc<EndGuard>,
    to: &Arc<EndGuard>,
    stream: u64,
) -> (SimFrameSink, SimFrameSource) {
    let (out, in_flight) = mpsc::unbounded_channel();
    let sink = SimFrameSink {
        guard: from.clone(),
        rng: from.connection.rng(stream, from.side),
        window: Arc::new(Semaphore::new(WINDOW_FRAMES)),
        last_due: Instant::now(),
        out: Some(out),
    };
    (sink, SimFrameSource { guard: to.clone(), in_flight, next: None })
}

struct SimFrameSink {
    guard: Arc<EndGuard>,
    rng: SplitMix64,
    window: Arc<Semaphore>,
    last_due: Instant,
    /// `None` once the stream has ended or has been cut.
    out: Option<mpsc::UnboundedSender<InFlightFrame>>,
}

impl SimFrameSink {
    async fn send_frame(&mut self, frame: Frame) -> Result<(), Disconnect> {
        let out = self.out.as_ref().ok_or(Disconnect::StreamCut)?;
        let permit = tokio::select! {
            biased;
            disconnect = self.guard.wait_closed() => return Err(disconnect),
            () = out.closed() => return Err(Disconnect::StreamStopped),
            permit = self.window.clone().acquire_owned() => permit.map_err(|_| Disconnect::StreamCut)?,
        };
        self.guard.notify_tap(&frame.body);
        let network = &self.guard.connection.network;
        let receiver = self.guard.connection.identity(self.guard.side.other());
        match network.draw_delivery(self.guard.identity(), receiver, &mut self.rng) {
            Delivery::Delayed(delay) => {
                // A stream keeps its order, so a late frame delays the frames behind it.
                self.last_due = self.last_due.max(Instant::now() + delay);
                let payload = FramePayload::Frame(frame, permit);
                out.send(InFlightFrame { due_at: self.last_due, payload })
                    .map_err(|_| Disconnect::StreamStopped)
            }
            Delivery::Disconnected => {
                let disconnect =
                    Disconnect::Io("a simulated fault broke the connection".to_owned());
                self.guard.disconnect(disconnect.clone());
                Err(disconnect)
            }
        }
    }

    fn end_stream(&mut self, payload: FramePayload) {
        if let Some(out) = self.out.take() {
            // The send fails if the peer has stopped reading. Then the peer does not need the payload.
            let _ = out.send(InFlightFrame { due_at: self.last_due, payload });
        }
    }
}

impl FrameSink for SimFrameSink {
    fn send(&mut self, frame: Frame) -> BoxFuture<'_, Result<(), Disconnect>> {
        Box::pin(self.send_frame(frame))
    }

    fn finish(&mut self) {
        self.end_stream(FramePayload::Finish);
    }

    fn wait_delivered(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let all = u32::try_from(WINDOW_FRAMES).unwrap_or(u32::MAX);
            tokio::select! {
                biased;
                _ = self.window.acquire_many(all) => {}
                _ = self.guard.wait_closed() => {}
            }
        })
    }
}

impl Drop for SimFrameSink {
    fn drop(&mut self) {
        self.end_stream(FramePayload::Reset);
    }
}

struct SimFrameSource {
    guard: Arc<EndGuard>,
    in_flight: mpsc::UnboundedReceiver<InFlightFrame>,
    /// The frame that was taken from the channel but is not due yet. It survives a `recv` that is dropped.
    next: Option<InFlightFrame>,
}

impl SimFrameSource {
    async fn recv_payload(&mut self) -> Result<FramePayload, Disconnect> {
        if self.next.is_none() {
            self.next = tokio::select! {
                biased;
                disconnect = self.guard.wait_closed() => return Err(disconnect),
                frame = self.in_flight.recv() => frame,
            };
        }
        let Some(due) = self.next.as_ref().map(|frame| frame.due_at) else {
            return Ok(FramePayload::Reset);
        };
        tokio::select! {
            biased;
            disconnect = self.guard.wait_closed() => return Err(disconnect),
            () = self.guard.connection.wait_deliverable(self.guard.side.other(), due) => {}
        }
        Ok(self.next.take().map_or(FramePayload::Reset, |frame| frame.payload))
    }
}

impl FrameSource for SimFrameSource {
    fn recv(&mut self, max: usize) -> BoxFuture<'_, Result<Option<Frame>, Disconnect>> {
        Box::pin(async move {
            match self.recv_payload().await? {
                FramePayload::Frame(frame, _) if frame.body.len() > max => {
                    Err(Disconnect::TooLarge { len: frame.body.len(), max })
                }
                FramePayload::Frame(frame, permit) => {
                    drop(permit);
                    Ok(Some(frame))
                }
                FramePayload::Finish => {
                    self.in_flight.close();
                    self.next = Some(InFlightFrame {
                        due_at: Instant::now(),
                        payload: FramePayload::Finish,
                    });
                    Ok(None)
                }
                FramePayload::Reset => Err(Disconnect::StreamCut),
            }
        })
    }
}
