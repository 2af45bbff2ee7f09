//! The bounded queues through which connections reach the node. A full queue leads to an answer.

use crate::host::HostError;
use crate::metrics::RefusedConnections;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tenure_core::base::collections::fair_queue::{Lane, LaneCounts};
use tenure_core::base::ids::{Boot, NodeId, Slot, Tag};
use tenure_core::base::limits::fair_queue_capacity;
use tenure_core::base::time::ClusterTime;
use tenure_core::node::Secrets;
use tenure_core::node::input::Request;
use tenure_core::node::output::Reply;
use tenure_core::replica::message::Message;
use tenure_rt::lock;
use tenure_rt::sync::{mpsc, oneshot};

/// How many messages of peers can wait for the node. If the queue is full, the connection waits,
/// and with it the peer.
const PEER_QUEUE: usize = 512;
/// How many requests can wait for the node. Beyond that, those of a lane with many get "busy".
const CALLER_QUEUE: usize = 8192;

/// Receives the replies to the requests of one connection. It is called on the node's thread and
/// must not wait. The implementation closes a connection that does not read its replies.
pub trait Replies: Send {
    /// Takes a reply, and may keep it until [`Replies::flush`].
    fn deliver(&mut self, request: u64, reply: Reply);

    /// Sends the delivered replies, once for all replies of a round.
    fn flush(&mut self) {}

    /// Whether the connection lags behind with its replies, after a flush. The node then builds no
    /// answers to its queries until it calls [`Conn::report_drained`].
    fn is_congested(&mut self) -> bool {
        false
    }
}

/// The queue is full. The request was not taken and changed nothing.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the server is busy, and nothing was changed")]
pub struct QueueFull;

/// The server is stopping and takes no requests.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("the server is stopping")]
pub struct Stopped;

/// An event from the connection of a peer.
pub(crate) enum PeerEvent {
    /// A message, with the boot of the peer that sent it.
    Message(NodeId, Boot, Message),
    /// The connection was made, or broke.
    Link(NodeId, bool),
    /// The server is asked to stop.
    Stop,
    /// The server can't serve, for this reason, and must stop.
    Fail(HostError),
}

/// An event from the connection of a caller.
pub(crate) enum CallerEvent {
    /// A new connection.
    Open(u64, Box<dyn Replies>),
    /// A request, and its place unless it has waited for room.
    Request(Tag, Box<Request>, Option<QueuePermit>),
    /// The caller does not wait for the answer any more.
    Gone { tag: Tag, returns: bool },
    /// The connection has caught up with its replies.
    Drained(u64),
    /// The connection has ended, and with it all its requests.
    Close(u64),
    /// The token keys have changed, and the IDs of the cluster's certificate authorities.
    Secrets(Secrets, Vec<String>),
    /// Asks how many grants and sessions are older than a moment.
    CountOlder(Option<LogInstant>, oneshot::Sender<AgeCounts>),
}

/// Counts a request for its lane, until the host has taken it from the queue.
pub(crate) struct QueuePermit {
    lanes: Arc<Mutex<LaneCounts>>,
    lane: Lane,
}

impl QueuePermit {
    fn try_acquire(lanes: &Arc<Mutex<LaneCounts>>, lane: Lane) -> Result<Self, QueueFull> {
        let mut counts = lock(lanes);
        if !counts.has_capacity(lane, CALLER_QUEUE) {
            return Err(QueueFull);
        }
        counts.add(lane);
        drop(counts);
        let lanes = Arc::clone(lanes);
        Ok(Self { lanes, lane })
    }
}

impl Drop for QueuePermit {
    fn drop(&mut self) {
        lock(&self.lanes).remove(self.lane);
    }
}

/// A position in the log, and the cluster's time there.
pub type LogInstant = (Slot, ClusterTime);

/// The answer to [`NodeSender::count_older_grants_sessions`].
#[derive(Clone, Debug)]
pub struct AgeCounts {
    /// The current moment.
    pub now: LogInstant,
    /// The number of grants and sessions that began at or before the given moment, and have not
    /// ended.
    pub older: usize,
    /// Some locks of those grants.
    pub examples: Vec<String>,
}

/// The receiving end of a [`NodeSender`], for the host.
pub struct Inbox {
    pub(crate) peers: mpsc::Receiver<PeerEvent>,
    pub(crate) callers: mpsc::Receiver<CallerEvent>,
}

/// The way to the node for listeners and connections. Each has its own clone.
#[derive(Clone)]
pub struct NodeSender {
    peers: mpsc::Sender<PeerEvent>,
    callers: mpsc::Sender<CallerEvent>,
    lanes: Arc<Mutex<LaneCounts>>,
    conns: Arc<AtomicU64>,
    refused: RefusedConnections,
}

impl NodeSender {
    /// Makes a sender, and the inbox of its host.
    pub fn new() -> (Self, Inbox) {
        let (peers, from_peers) = mpsc::channel(PEER_QUEUE);
        let (callers, from_callers) = mpsc::channel(fair_queue_capacity(CALLER_QUEUE));
        let sender = Self {
            peers,
            callers,
            lanes: Arc::default(),
            conns: Arc::default(),
            refused: RefusedConnections::new(),
        };
        let inbox = Inbox {
            peers: from_peers,
            callers: from_callers,
        };
        (sender, inbox)
    }

    /// The metric that counts refused connections.
    pub const fn refused_connections_metric(&self) -> &RefusedConnections {
        &self.refused
    }

    /// Passes on a message of a peer. Waits while the queue is full.
    ///
    /// # Errors
    ///
    /// The server is stopping.
    pub async fn send_peer_message(
        &self,
        from: NodeId,
        boot: Boot,
        message: Message,
    ) -> Result<(), Stopped> {
        self.send_peer_event(PeerEvent::Message(from, boot, message))
            .await
    }

    /// Reports that the connection to a peer was made, or broke.
    ///
    /// # Errors
    ///
    /// The server is stopping.
    pub async fn report_link_state(&self, peer: NodeId, up: bool) -> Result<(), Stopped> {
        self.send_peer_event(PeerEvent::Link(peer, up)).await
    }

    /// Asks the host to stop.
    pub async fn stop(&self) {
        self.send_shutdown(PeerEvent::Stop).await;
    }

    /// Asks the host to stop, because this server can't serve.
    pub async fn stop_with_error(&self, error: HostError) {
        self.send_shutdown(PeerEvent::Fail(error)).await;
    }

    async fn send_shutdown(&self, how: PeerEvent) {
        if self.send_peer_event(how).await.is_err() {
            tracing::debug!("the node has already stopped");
        }
    }

    /// Registers a new connection of a caller. Its replies go to `replies`, which is dropped with
    /// the connection.
    ///
    /// # Errors
    ///
    /// The server is stopping.
    pub async fn open_connection(&self, replies: Box<dyn Replies>) -> Result<Conn, Stopped> {
        let id = self.conns.fetch_add(1, Ordering::Relaxed);
        self.send_caller_event(CallerEvent::Open(id, replies))
            .await?;
        let callers = self.callers.clone();
        let lanes = Arc::clone(&self.lanes);
        Ok(Conn { id, callers, lanes })
    }

    /// Computes tokens from these secrets, from the next request on. API keys are accepted if they
    /// name one of these certificate authorities, given by their IDs.
    ///
    /// # Errors
    ///
    /// The server is stopping.
    pub async fn rotate_secrets(
        &self,
        secrets: Secrets,
        authorities: Vec<String>,
    ) -> Result<(), Stopped> {
        self.send_caller_event(CallerEvent::Secrets(secrets, authorities))
            .await
    }

    /// Counts the grants and sessions that began at or before a moment. Without one the result
    /// contains only the current moment. All earlier requests and secrets take effect before.
    ///
    /// # Errors
    ///
    /// The server is stopping.
    pub async fn count_older_grants_sessions(
        &self,
        than: Option<LogInstant>,
    ) -> Result<AgeCounts, Stopped> {
        let (sender, receiver) = oneshot::channel();
        self.send_caller_event(CallerEvent::CountOlder(than, sender))
            .await?;
        receiver.await.map_err(|_| Stopped)
    }

    async fn send_caller_event(&self, event: CallerEvent) -> Result<(), Stopped> {
        self.callers.send(event).await.map_err(|_| Stopped)
    }

    async fn send_peer_event(&self, event: PeerEvent) -> Result<(), Stopped> {
        self.peers.send(event).await.map_err(|_| Stopped)
    }
}

/// The connection of a caller. Call [`Conn::close`] when the caller is gone.
pub struct Conn {
    id: u64,
    callers: mpsc::Sender<CallerEvent>,
    lanes: Arc<Mutex<LaneCounts>>,
}

impl Conn {
    /// Passes on a request. `request` is the caller's number for it, unique on this connection
    /// until the last reply.
    ///
    /// # Errors
    ///
    /// The queue is full, or the server is stopping: answer "busy".
    pub fn try_submit(&self, request: u64, body: impl Into<Box<Request>>) -> Result<(), QueueFull> {
        let body = body.into();
        let permit = QueuePermit::try_acquire(&self.lanes, body.lane())?;
        let request = CallerEvent::Request(self.request_tag(request), body, Some(permit));
        self.callers.try_send(request).map_err(|_| QueueFull)
    }

    /// Passes on a request, as [`Self::try_submit`], and waits while the queue is full.
    pub async fn submit(&self, request: u64, body: Request) {
        self.send_event(CallerEvent::Request(
            self.request_tag(request),
            Box::new(body),
            None,
        ))
        .await;
    }

    /// The caller does not wait for the answer to `request` any more. With `returns`, the caller is
    /// told that its claim waits and that it may ask again later. This needs one more reply, which
    /// confirms that the log has the claim.
    pub async fn abandon_request(&self, request: u64, returns: bool) {
        let tag = self.request_tag(request);
        self.send_event(CallerEvent::Gone { tag, returns }).await;
    }

    /// The connection has caught up, after [`Replies::is_congested`].
    pub async fn report_drained(&self) {
        self.send_event(CallerEvent::Drained(self.id)).await;
    }

    /// Ends the connection, and with it all its requests.
    pub async fn close(self) {
        self.send_event(CallerEvent::Close(self.id)).await;
    }

    async fn send_event(&self, event: CallerEvent) {
        // A host that has stopped knows no connections.
        drop(self.callers.send(event).await);
    }

    const fn request_tag(&self, request: u64) -> Tag {
        Tag {
            conn: self.id,
            request,
        }
    }
}
