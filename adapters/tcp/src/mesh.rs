//! Keeps one connection between each two servers, for messages in both directions. The server with
//! the higher number connects, so there are never two connections. The other server connects only
//! if none has come for a while: it may have been removed, and must learn that. The connections
//! follow the members of the shared configuration.

use crate::peer_link::{self, FirstFrame, LinkError};
use crate::pending_handshake_limit::UnidentifiedConnections;
use bytes::BytesMut;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, NodeId};
use tenure_core::config::Config;
use tenure_core::config::bootstrap::BootstrapMessage;
use tenure_core::replica::message::Message;
use tenure_core::wire::peer::{self, FrameBody, FrameHeader, Hello, HelloRefusal, PeerHandshake};
use tenure_host::metrics::ConnectionRefusal;
use tenure_host::{HostError, NodeSender, Peers, PublishedConfig};
use tenure_rt::net::{Dialer, Incoming, Listener, Stream};
use tenure_rt::tls::{AuthenticatedUser, PeerIdentity};
use tenure_rt::write_through_socket::{self, OutputLimits, ReadEnd, WriteEnd};
use tenure_rt::{clock, lock, select, spawn};

mod handshake_refusals;
mod outage_warning;
mod peer_addresses;
mod peer_incarnation_store;

use handshake_refusals::HelloRefusalLog;
use outage_warning::Outage;
pub use peer_addresses::PeerAddresses;
use peer_incarnation_store::PeersFile;
pub use peer_incarnation_store::StorePeers;

/// Limits for data that the network has not accepted. More data is dropped, as a network would do.
const LIMITS: OutputLimits = OutputLimits {
    output_bytes_max: 8 << 20,
    pause_read_bytes: None,
};
/// The pause before the first attempt to connect again. It doubles up to `BACKOFF_MAX`.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// How long a server waits for a connection from a higher number before it connects itself.
const KNOCK_AFTER: Duration = Duration::from_secs(2);
/// The pause between two connections of a server that end because the token key changed. Meanwhile the
/// first peer connects again.
const UNPROVED_PAUSE: Duration = Duration::from_millis(500);

/// The connections to all peers, as the node uses them.
pub struct Mesh {
    shared: Arc<MeshState>,
    /// Peers with messages that have not been flushed.
    unflushed: Vec<NodeId>,
}

struct MeshState {
    contacts: Mutex<PeerAddresses>,
    /// Decides which peers may connect.
    handshake: Mutex<PeerHandshake>,
    peers_file: PeersFile,
    links: Mutex<BTreeMap<NodeId, PeerLink>>,
    /// Peers to which a task keeps a connection.
    dialed: Mutex<BTreeSet<NodeId>>,
    refusals: Mutex<HelloRefusalLog>,
    dialer: Dialer,
    sender: NodeSender,
    published: PublishedConfig,
}

/// An open connection to a peer.
struct PeerLink {
    /// The number of this connection to the peer. Only the latest one counts.
    generation: u64,
    /// The header of every frame on this connection. It repeats what this server's hello said.
    header: FrameHeader,
    /// The hello of the peer.
    hello: Hello,
    writer: WriteEnd,
}

/// A connection after both hellos.
struct HandshakenLink {
    stream: Stream,
    /// Data that arrived after the hello.
    input: BytesMut,
    /// The hello of the peer.
    hello: Hello,
    /// The header of this server's frames.
    header: FrameHeader,
}

impl Mesh {
    /// Accepts connections at `listener`, connects to the members, and passes their messages to
    /// `sender`. `contacts` has additional addresses of members, and `store` records their data
    /// directories.
    pub fn start(
        contacts: PeerAddresses,
        dialer: Dialer,
        published: PublishedConfig,
        handshake: PeerHandshake,
        store: StorePeers,
        listener: Listener,
        sender: NodeSender,
    ) -> Self {
        let shared = Arc::new(MeshState {
            contacts: Mutex::new(contacts),
            peers_file: PeersFile::new(store, handshake.incarnations()),
            handshake: Mutex::new(handshake),
            links: Mutex::default(),
            dialed: Mutex::default(),
            refusals: Mutex::default(),
            dialer,
            sender,
            published,
        });
        shared.spawn_dialers();
        drop(spawn(Arc::clone(&shared).watch_config()));
        drop(spawn(Arc::clone(&shared).accept_loop(listener)));
        Self {
            shared,
            unflushed: Vec::new(),
        }
    }

    /// For code that finds members at other addresses.
    pub fn discovery_handle(&self) -> DiscoveryHandle {
        DiscoveryHandle(Arc::clone(&self.shared))
    }
}

/// Tells the connections at which addresses members were found.
#[derive(Clone)]
pub struct DiscoveryHandle(Arc<MeshState>);

impl DiscoveryHandle {
    /// The cluster whose members are looked for.
    pub fn cluster(&self) -> ClusterId {
        self.0.published.current().cluster()
    }

    /// A member may listen for peers at `address`. The address need not be right, because the
    /// member's hello proves its identity.
    pub fn on_address_found(&self, node: NodeId, address: &str) {
        self.0.add_peer_address(node, address);
    }

    /// A server at an address to join belongs to `cluster`. Stops this server if that cluster
    /// replaces its own.
    pub async fn on_cluster_found(&self, cluster: ClusterId) {
        if cluster.succeeds(self.0.published.current().cluster()) {
            self.0
                .sender
                .stop_with_error(HostError::Superseded(cluster))
                .await;
        }
    }
}

impl Peers for Mesh {
    fn send(&mut self, to: NodeId, message: &Message) {
        let links = lock(&self.shared.links);
        let Some(link) = links.get(&to) else {
            return;
        };
        // A message that does not fit is dropped, as a network would do. The core repeats every
        // message that matters.
        let put = |out: &mut _| {
            peer_link::append_frame(&peer::encode_message(&link.header, message), out)
        };
        if link.writer.try_write(put) && !self.unflushed.contains(&to) {
            self.unflushed.push(to);
        }
    }

    fn flush(&mut self) {
        let links = lock(&self.shared.links);
        for peer in self.unflushed.drain(..) {
            if let Some(link) = links.get(&peer) {
                link.writer.flush();
            }
        }
    }
}

impl MeshState {
    /// The admission rules, with the current configuration.
    fn lock_admission_rules(&self) -> MutexGuard<'_, PeerHandshake> {
        let mut handshake = lock(&self.handshake);
        handshake.set_config(Config::clone(&self.published.current()));
        handshake.set_min_peer_level(self.published.stored_level());
        handshake
    }

    /// Admits a peer after storing its data directory, or returns the reason for a refusal.
    async fn admit_peer(&self, hello: &Hello) -> io::Result<Result<(), HelloRefusal>> {
        let admitted = self.lock_admission_rules().admit_peer(hello);
        if admitted.is_ok() {
            let known = || lock(&self.handshake).incarnations();
            self.peers_file.store_if_new_peer(hello.node, known).await.inspect_err(|error| {
                tracing::error!(%error, "server {} can't connect yet: its data directory can't be recorded", hello.node);
            })?;
        }
        Ok(admitted)
    }

    /// Opens and closes connections when the configuration changes.
    async fn watch_config(self: Arc<Self>) {
        let mut published = self.published.clone();
        while published.changed().await {
            self.spawn_dialers();
            self.close_obsolete_links();
        }
    }

    /// A member may be at `address`.
    fn add_peer_address(self: &Arc<Self>, node: NodeId, address: &str) {
        let is_news = lock(&self.contacts).add_discovered(node, address);
        if is_news {
            self.spawn_dialers();
        }
    }

    /// Starts a task for each peer that has none.
    fn spawn_dialers(self: &Arc<Self>) {
        let config = self.published.current();
        let peers = lock(&self.contacts).peers_to_connect(&config);
        for peer in peers {
            if lock(&self.dialed).insert(peer) {
                drop(spawn(Arc::clone(self).dial_loop(peer)));
            }
        }
    }

    /// Closes the connections of former members, and of peers that do not know the stored level. They
    /// learn the reason when they connect again.
    fn close_obsolete_links(&self) {
        let config = self.published.current();
        let level = self.published.stored_level();
        for (peer, link) in &*lock(&self.links) {
            if !config.may_be_peer(*peer) || link.hello.check_level(level).is_err() {
                link.writer.close();
            }
        }
    }

    /// Accepts connections forever.
    async fn accept_loop(self: Arc<Self>, listener: Listener) {
        let mut unidentified = UnidentifiedConnections::default();
        loop {
            let (incoming, from) = listener.accept().await;
            let (permit, was_full) = unidentified.admit();
            if was_full {
                self.sender
                    .refused_connections_metric()
                    .count(ConnectionRefusal::PeersFull);
                tracing::warn!(%from, "too many connections have not sent a hello: closing the oldest");
            }
            let shared = Arc::clone(&self);
            drop(spawn(async move {
                let Some(greeted) = permit
                    .wait_for_hello(shared.handshake_inbound(incoming))
                    .await
                else {
                    return;
                };
                match greeted {
                    Ok(link) => {
                        let peer = link.hello.node;
                        let ended = shared.run_link(link).await;
                        shared.report_link_end(Some(peer), from, &ended).await;
                    }
                    Err((peer, ended)) => shared.report_link_end(peer, from, &ended).await,
                }
            }));
        }
    }

    /// Receives the hello of a peer, and admits or refuses it.
    async fn handshake_inbound(
        &self,
        incoming: Incoming,
    ) -> Result<HandshakenLink, (Option<NodeId>, LinkError)> {
        let stream = incoming.handshake().await;
        let mut stream = stream.map_err(|error| (None, error.into()))?;
        let mut input = BytesMut::new();
        let received = peer_link::receive_first_frame(&mut stream, &mut input).await;
        let hello = match received.map_err(|error| (None, error))? {
            FirstFrame::Hello(hello) => hello,
            FirstFrame::Bootstrap(message) => {
                let ended = self.answer_bootstrap(&mut stream, &message).await;
                return Err((Some(message.node), ended));
            }
        };
        let known = |error| (Some(hello.node), error);
        let admitted = self.admit_peer(&hello).await;
        let admitted = admitted.map_err(|error| known(error.into()))?;
        let ours = self.lock_admission_rules().hello(hello.node);
        let message = match admitted {
            Ok(()) => FrameBody::Hello(ours),
            Err(refusal) => FrameBody::Refused(refusal),
        };
        let header = ours.header();
        let sent = peer_link::send_handshake_frame(&mut stream, &header, &message).await;
        sent.map_err(known)?;
        admitted.map_err(|refusal| known(LinkError::Refused(refusal)))?;
        Ok(HandshakenLink {
            stream,
            input,
            hello,
            header,
        })
    }

    /// Answers a server that wants to found the cluster. Returns how the connection ended.
    async fn answer_bootstrap(&self, stream: &mut Stream, message: &BootstrapMessage) -> LinkError {
        let (answer, ours) = {
            let admission = self.lock_admission_rules();
            let answer = admission.answer_bootstrap_message(message);
            (answer, admission.header())
        };
        match answer {
            Ok(ours) => {
                let sent = peer_link::send_bootstrap_message(stream, ours).await;
                sent.err().unwrap_or(LinkError::Closed)
            }
            Err(refusal) => {
                let sent =
                    peer_link::send_handshake_frame(stream, &ours, &FrameBody::Refused(refusal))
                        .await;
                sent.err().unwrap_or(LinkError::Refused(refusal))
            }
        }
    }

    /// Keeps a connection to a peer for as long as it is a member.
    async fn dial_loop(self: Arc<Self>, peer: NodeId) {
        let mut backoff = BACKOFF_MIN;
        let me = self.published.current().me();
        // Which of the peer's addresses to use. It changes only when an attempt fails.
        let mut turn = 0;
        let mut outage = Outage::default();
        loop {
            if peer > me {
                clock::sleep(KNOCK_AFTER).await;
                if lock(&self.links).contains_key(&peer) {
                    outage = Outage::default();
                    continue;
                }
            }
            let address =
                lock(&self.contacts).address_to_try(&self.published.current(), peer, turn);
            let Some(address) = address else {
                lock(&self.dialed).remove(&peer);
                return;
            };
            let ended = match self.handshake_outbound(peer, &address).await {
                Ok(link) => {
                    (backoff, outage) = (BACKOFF_MIN, Outage::default());
                    self.run_link(link).await
                }
                Err(ended) => {
                    turn += 1;
                    if ended.is_unreachable() && outage.record_failure(clock::now()) {
                        tracing::warn!(%peer, address, error = %ended, "a server can't be reached");
                    }
                    ended
                }
            };
            if matches!(ended, LinkError::Stopped(_)) {
                return;
            }
            self.report_link_end(Some(peer), &address, &ended).await;
            if let LinkError::Refused(forked @ HelloRefusal::Forked { .. }) = ended {
                // The peer may not know that they are forked, because this server's configuration
                // may look newer to it.
                self.on_refused_by(peer, forked).await;
            }
            clock::sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    async fn handshake_outbound(
        self: &Arc<Self>,
        peer: NodeId,
        address: &str,
    ) -> Result<HandshakenLink, LinkError> {
        let mut stream = peer_link::dial(&self.dialer, address).await?;
        let ours = self.lock_admission_rules().hello(peer);
        let header = ours.header();
        peer_link::send_handshake_frame(&mut stream, &header, &FrameBody::Hello(ours)).await?;
        let mut input = BytesMut::new();
        let received = peer_link::receive_first_frame(&mut stream, &mut input).await;
        let received =
            received.map_err(|error| self.identify_refusing_server(peer, address, error));
        let FirstFrame::Hello(hello) = received? else {
            return Err(LinkError::UnexpectedFrame);
        };
        let mut admitted = self.admit_peer(&hello).await?;
        if admitted.is_ok() && hello.node != peer {
            let expected = hello.node;
            let found = peer;
            admitted = Err(HelloRefusal::NotMe { expected, found });
        }
        if let Err(refusal) = admitted {
            peer_link::send_handshake_frame(&mut stream, &header, &FrameBody::Refused(refusal))
                .await?;
            return Err(LinkError::Refused(refusal));
        }
        Ok(HandshakenLink {
            stream,
            input,
            hello,
            header,
        })
    }

    /// Checks which server refused this one at the address of `peer`. If it is another member, the
    /// address of `peer` is wrong, and `peer` itself has refused nothing. The other member can be
    /// found at this address.
    fn identify_refusing_server(
        self: &Arc<Self>,
        peer: NodeId,
        address: &str,
        error: LinkError,
    ) -> LinkError {
        let LinkError::RefusedByPeer { by, refusal } = error else {
            return error;
        };
        let config = self.published.current();
        let is_member = by.cluster == peer::cluster_hash(config.cluster());
        // Every member knows which servers were removed.
        let is_removed = matches!(refusal, HelloRefusal::Removed { .. });
        if !is_member || by.from == peer || is_removed {
            return LinkError::RefusedByPeer { by, refusal };
        }
        self.add_peer_address(by.from, address);
        let expected = by.from;
        let found = peer;
        let refusal = HelloRefusal::NotMe { expected, found };
        LinkError::RefusedByPeer { by, refusal }
    }

    /// Passes the messages of the peer to the node until the connection ends.
    async fn run_link(&self, link: HandshakenLink) -> LinkError {
        let hello = link.hello;
        let caller = link.stream.peer_identity().clone();
        let peer = hello.node;
        // The level may have been stored since the peer was admitted.
        if let Err(refusal) = hello.check_level(self.published.stored_level()) {
            return LinkError::Refused(refusal);
        }
        let (writer, mut reader) = write_through_socket::split(link.stream, LIMITS);
        let generation = self.register_link(hello, link.header, writer);
        let received = async {
            self.sender.report_link_state(peer, true).await?;
            select! { biased;
                received = self.receive_loop(hello, &mut reader, link.input) => received,
                () = self.wait_cert_invalid(peer, &caller) => Err(LinkError::CertificateInvalid),
            }
        };
        let Err(ended) = received.await;
        if self.remove_link(peer, generation)
            && let Err(stopped) = self.sender.report_link_state(peer, false).await
        {
            return stopped.into();
        }
        ended
    }

    /// Waits until the peer's certificate is invalid, because its token key was dropped. Peers with
    /// the new key connect again at once. No server loses two connections together, also if all drop
    /// the key at the same time: the sum of the places of both ends differs for each of its peers.
    async fn wait_cert_invalid(&self, peer: NodeId, caller: &PeerIdentity) {
        caller.wait_for_change(&AuthenticatedUser::Server).await;
        let config = self.published.current();
        let position = |node| {
            let mut members = config.members().iter().zip(1_u32..);
            let found = members.find(|(member, _)| member.node == node);
            found.map_or(0, |(_, position)| position)
        };
        clock::sleep(UNPROVED_PAUSE * (position(peer) + position(config.me()))).await;
    }

    async fn receive_loop(
        &self,
        hello: Hello,
        reader: &mut ReadEnd,
        mut input: BytesMut,
    ) -> Result<Infallible, LinkError> {
        let peer = hello.node;
        tracing::info!(%peer, "connected");
        lock(&self.refusals).clear_peer_refusals(peer);
        loop {
            let message =
                peer_link::receive_message(reader, &mut input, &hello, &self.published).await?;
            self.sender
                .send_peer_message(peer, hello.boot, message)
                .await?;
        }
    }

    /// The latest connection to a peer replaces the previous one. The peer has opened it, and knows
    /// better whether the previous one still works.
    fn register_link(&self, hello: Hello, header: FrameHeader, writer: WriteEnd) -> u64 {
        let peer = hello.node;
        let mut links = lock(&self.links);
        let generation = links.get(&peer).map_or(1, |link| link.generation + 1);
        let link = PeerLink {
            generation,
            header,
            hello,
            writer,
        };
        if let Some(old) = links.insert(peer, link) {
            old.writer.close();
        }
        generation
    }

    /// Removes a connection. Returns false if there is a newer one.
    fn remove_link(&self, peer: NodeId, generation: u64) -> bool {
        let mut links = lock(&self.links);
        let is_newest = links.get(&peer).map(|link| link.generation) == Some(generation);
        if is_newest {
            links.remove(&peer);
        }
        is_newest
    }
}
