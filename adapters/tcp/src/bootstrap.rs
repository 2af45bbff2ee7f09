//! Founds a cluster with the other servers of a list. Servers with empty data directories ask each
//! other for their state until all agree (`tenure_core::config::bootstrap`). At this point there are
//! no peer connections and no node yet.

use crate::peer_link::{self, FirstFrame, LinkError};
use crate::pending_handshake_limit::UnidentifiedConnections;
use bytes::BytesMut;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::{Incarnation, NodeId};
use tenure_core::base::time::HostTime;
use tenure_core::config::Config;
use tenure_core::config::bootstrap::{
    Bootstrap, BootstrapMessage, BootstrapObstacle, BootstrapRecord, BootstrapStage, BootstrapStep,
    Founders,
};
use tenure_core::wire::peer::HelloRefusal;
use tenure_rt::net::{Dialer, Incoming, Listener};
use tenure_rt::sync::{Notify, watch};
use tenure_rt::tls::is_other_cluster_error;
use tenure_rt::{clock, lock, select, spawn};

/// The pause before all servers are asked again. While none has news, it doubles up to
/// `BACKOFF_MAX`.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// The pause when a server has news. It limits a server that always claims to have some.
const PAUSE: Duration = Duration::from_millis(5);
/// How long this server waits for servers that start at the same time, before it logs anything.
const SILENCE_AT_FIRST: Duration = Duration::from_secs(1);
/// After how long the same message is logged again.
const REPEAT_AFTER: Duration = Duration::from_secs(30);

/// Why this server does not found a cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The cluster exists already, and will never accept this server in its current state.
    #[error("server {node} at {address} refuses server {me}: {refusal}")]
    Refused {
        /// The number of this server.
        me: NodeId,
        /// The server that refuses it.
        node: NodeId,
        /// The address of that server.
        address: String,
        /// The reason.
        refusal: HelloRefusal,
    },
    /// The disk cannot store a record that must not be forgotten.
    #[error("the state of the new cluster can't be stored: {0}")]
    Store(#[from] io::Error),
}

/// Founds a cluster with all other servers of the list, however long that takes, and answers their
/// questions at `listener` meanwhile. `keep` makes a record durable. After a moment, `waits` gets a
/// text that says for which servers this one waits.
///
/// # Errors
///
/// See [`BootstrapError`].
pub async fn bootstrap_cluster(
    listener: &Listener,
    dialer: Dialer,
    bootstrap: Bootstrap,
    mut keep: impl FnMut(&BootstrapRecord) -> io::Result<()>,
    waits: &watch::Sender<String>,
) -> Result<Founders, BootstrapError> {
    // The record must be durable before the first message.
    keep(bootstrap.record_to_persist())?;
    let shared = Arc::new(BootstrapState {
        bootstrap: Mutex::new(bootstrap),
        member_states: Mutex::default(),
        dialer,
        changed: Notify::new(),
    });
    select! { biased;
        founders = shared.poll_until_agreed(&mut keep, waits) => founders,
        never = shared.accept_loop(listener) => match never {},
    }
}

/// The results of asking all other servers once. Servers that did not answer are missing.
#[derive(Default)]
struct BootstrapPoll {
    answers: BTreeMap<NodeId, BootstrapMessage>,
    /// Servers at a member's address that refuse this one, with the reason.
    refusals: BTreeMap<NodeId, String>,
}

/// Whether a refusal is final, because it comes from the cluster that this server was to found.
/// Other refusals may come from a server that is at a member's address only for a while. For
/// example, the port belonged to another server before, or that server's file is still wrong.
const fn is_final_refusal(refusal: &HelloRefusal) -> bool {
    match refusal {
        HelloRefusal::Stands { .. }
        | HelloRefusal::Incarnation { .. }
        | HelloRefusal::Removed { .. } => true,
        HelloRefusal::Version { .. }
        | HelloRefusal::Cluster { .. }
        | HelloRefusal::UnknownMember { .. }
        | HelloRefusal::NotMe { .. }
        | HelloRefusal::OldBoot { .. }
        | HelloRefusal::Forked { .. }
        | HelloRefusal::NotApproved { .. } => false,
    }
}

struct BootstrapState {
    bootstrap: Mutex<Bootstrap>,
    /// The state of each member when it last asked this server.
    member_states: Mutex<BTreeMap<NodeId, (Incarnation, BootstrapStage)>>,
    dialer: Dialer,
    /// Notified when the state of a member has changed, so that all are asked again.
    changed: Notify,
}

impl BootstrapState {
    /// Asks all members, round by round, until all agree.
    async fn poll_until_agreed(
        &self,
        keep: &mut impl FnMut(&BootstrapRecord) -> io::Result<()>,
        waits: &watch::Sender<String>,
    ) -> Result<Founders, BootstrapError> {
        let mut teller = WaitReporter {
            wait_reason: waits,
            began: clock::now(),
            logged_at: None,
        };
        let mut backoff = BACKOFF_MIN;
        loop {
            let BootstrapPoll { answers, refusals } = self.poll_members().await?;
            let step = lock(&self.bootstrap).decide_next_step(&answers);
            match step {
                BootstrapStep::Persist(record) => {
                    keep(&record)?;
                    lock(&self.bootstrap).on_record_durable(record);
                }
                BootstrapStep::Format(founders) => return Ok(founders),
                BootstrapStep::Wait(obstacles) => {
                    let config = lock(&self.bootstrap).config().clone();
                    teller.report(&describe_awaited_servers(&config, &obstacles, &refusals));
                    backoff = select! { biased;
                        () = self.changed.notified() => {
                            clock::sleep(PAUSE).await;
                            BACKOFF_MIN
                        }
                        () = clock::sleep(backoff) => (backoff * 2).min(BACKOFF_MAX),
                    };
                }
            }
        }
    }

    /// Asks every other member once.
    async fn poll_members(&self) -> Result<BootstrapPoll, BootstrapError> {
        let bootstrap = lock(&self.bootstrap).clone();
        let config = bootstrap.config();
        let start_poll = |peer| {
            let member = config.shared().member(peer);
            let address = member.map_or_else(String::new, |member| member.peer.clone());
            let request = bootstrap.message_for(peer);
            let poll = poll_member(self.dialer.clone(), address.clone(), request);
            (peer, address, spawn(poll))
        };
        let polls: Vec<_> = config.peers().map(start_poll).collect();
        let mut round = BootstrapPoll::default();
        for (node, address, poll) in polls {
            match poll.await {
                Ok(Ok(message)) => {
                    lock(&self.bootstrap).on_message(&message);
                    round.answers.insert(node, message);
                }
                Ok(Err(LinkError::RefusedByPeer { refusal, .. })) if is_final_refusal(&refusal) => {
                    return Err(BootstrapError::Refused {
                        me: config.me(),
                        node,
                        address,
                        refusal,
                    });
                }
                Ok(Err(LinkError::RefusedByPeer { refusal, .. })) => {
                    let reason = format!("the server at that address refuses this one: {refusal}");
                    round.refusals.insert(node, reason);
                }
                Ok(Err(LinkError::Io(error))) if is_other_cluster_error(&error) => {
                    round.refusals.insert(node, error.to_string());
                }
                Ok(Err(error)) => tracing::debug!("server {node} at {address}: {error}"),
                Err(error) => tracing::error!(%error, "the task that asks a server ended early"),
            }
        }
        Ok(round)
    }

    /// Answers questions forever.
    async fn accept_loop(self: &Arc<Self>, listener: &Listener) -> Infallible {
        let mut strangers = UnidentifiedConnections::default();
        loop {
            let (incoming, from) = listener.accept().await;
            let (permit, was_full) = strangers.admit();
            if was_full {
                tracing::warn!(%from, "too many connections have sent no request yet: closing the oldest");
            }
            let shared = Arc::clone(self);
            drop(spawn(async move {
                if let Some(Err(error)) = permit.wait_for_hello(shared.answer_poll(incoming)).await
                {
                    tracing::debug!(%from, %error, "a request of another server was not answered");
                }
            }));
        }
    }

    async fn answer_poll(&self, incoming: Incoming) -> Result<(), LinkError> {
        let mut stream = incoming.handshake().await?;
        let mut input = BytesMut::new();
        match peer_link::receive_first_frame(&mut stream, &mut input).await? {
            // The caller has a cluster already. If this server belongs to it, the next question
            // will show that.
            FirstFrame::Hello(_) => self.changed.notify_one(),
            FirstFrame::Bootstrap(request) => {
                let ours = {
                    let mut bootstrap = lock(&self.bootstrap);
                    bootstrap.on_message(&request);
                    bootstrap.message_for(request.node)
                };
                peer_link::send_bootstrap_message(&mut stream, ours).await?;
                if self.record_member_state(request) {
                    self.changed.notify_one();
                }
            }
        }
        Ok(())
    }

    /// Whether the state of a member has changed since it last asked.
    fn record_member_state(&self, message: BootstrapMessage) -> bool {
        let is_member = lock(&self.bootstrap)
            .config()
            .peers()
            .any(|peer| peer == message.node);
        let now = (message.incarnation, message.stage);
        is_member && lock(&self.member_states).insert(message.node, now.clone()) != Some(now)
    }
}

async fn poll_member(
    dialer: Dialer,
    address: String,
    request: BootstrapMessage,
) -> Result<BootstrapMessage, LinkError> {
    let mut stream = peer_link::dial(&dialer, &address).await?;
    peer_link::send_bootstrap_message(&mut stream, request).await?;
    let mut input = BytesMut::new();
    match peer_link::receive_first_frame(&mut stream, &mut input).await? {
        FirstFrame::Bootstrap(message) => Ok(message),
        FirstFrame::Hello(_) => Err(LinkError::UnexpectedFrame),
    }
}

/// Reports for which servers this one waits: in the log once and then at intervals, and to clients.
struct WaitReporter<'w> {
    wait_reason: &'w watch::Sender<String>,
    began: HostTime,
    logged_at: Option<HostTime>,
}

impl WaitReporter<'_> {
    fn report(&mut self, text: &str) {
        let now = clock::now();
        if now.since(self.began) < SILENCE_AT_FIRST {
            return;
        }
        let is_old = |at| now.since(at) >= REPEAT_AFTER;
        if *self.wait_reason.borrow() != text || self.logged_at.is_none_or(is_old) {
            tracing::warn!("a new cluster starts when all its members are up: {text}");
            self.logged_at = Some(now);
        }
        self.wait_reason.send_replace(text.to_owned());
    }
}

/// The servers for which this one waits, with their addresses and the reasons.
fn describe_awaited_servers(
    config: &Config,
    obstacles: &[(NodeId, BootstrapObstacle)],
    refusals: &BTreeMap<NodeId, String>,
) -> String {
    let one = |(node, obstacle): &(NodeId, BootstrapObstacle)| {
        let member = config.shared().member(*node);
        let address = member.map_or("", |member| &member.peer);
        let refusal = refusals.get(node);
        let reason = refusal.map_or_else(|| obstacle.to_string(), Clone::clone);
        format!("server {node} at {address}: {reason}")
    };
    let all: Vec<String> = obstacles.iter().map(one).collect();
    format!("waiting for {}", all.join("; "))
}
