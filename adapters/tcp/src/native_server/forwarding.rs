//! Both ends of a native connection that is forwarded to the group that owns its zone.

use super::{CloseReason, NativeServer};
use bytes::BytesMut;
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::limits::REQUEST_TIMEOUT;
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, Member};
use tenure_core::node::output::{Failure, NotReady, Reply};
use tenure_core::wire::client::{CommandRelay, Handover};
use tenure_host::{ArrivalClock, ForwardingPermit, Replies};
use tenure_rt::net::Stream;
use tenure_rt::sync::mpsc;
use tenure_rt::tls::{AuthenticatedUser, ForwardedClient, PeerIdentity};
use tenure_rt::write_through_socket::ReadEnd;
use tenure_rt::{clock, select};

/// For this long a new tunnel may still read what the client has sent while it was being opened.
const CATCH_UP_TIME: Duration = Duration::from_millis(250);

/// A connection to the owner, which has the client's registers.
pub(super) struct Tunnel {
    owner: Stream,
    /// What the client gets first.
    received: BytesMut,
    /// When the first request for the owner may have arrived.
    first_arrival: HostTime,
    arrivals: ArrivalClock,
    _permit: ForwardingPermit,
}

/// Takes the reply to one request.
struct SingleReply(mpsc::Sender<Reply>);

impl Replies for SingleReply {
    fn deliver(&mut self, _: u64, reply: Reply) {
        drop(self.0.try_send(reply));
    }
}

/// Whether the client may learn that another group owns the zone. The node decides, unless the
/// published configuration allows it.
pub(super) async fn may_forward(server: &NativeServer, handover: &Handover, from: IpAddr) -> bool {
    if (server.config).is_zone_visible(handover.principal(), handover.zone()) {
        return true;
    }
    let Some(mut request) = handover.dry_run() else {
        return false;
    };
    request.from = Some(from);
    let (sender, mut replies) = mpsc::channel(1);
    let Ok(conn) = (server.sender.open_connection(Box::new(SingleReply(sender)))).await else {
        return false;
    };
    let reply = match conn.try_submit(1, request) {
        Ok(()) => clock::timeout(REQUEST_TIMEOUT, replies.recv())
            .await
            .flatten(),
        Err(_) => None,
    };
    conn.close().await;
    matches!(
        reply,
        Some(Reply::Failed(Failure::NotReady(NotReady::OtherGroup)))
    )
}

impl Tunnel {
    /// Connects to a server of the owner that serves the zone.
    pub(super) async fn open(
        server: &NativeServer,
        handover: &Handover,
        from: IpAddr,
        first_arrival: HostTime,
    ) -> io::Result<Self> {
        let config = server.config.current();
        if config.shared().is_draining(config.me()) {
            return Err(io::Error::other("this server is drained"));
        }
        let client = ForwardedClient::describe(from, handover.principal());
        let directory = config.shared().directory();
        let group = directory.owner_of(handover.zone());
        let begin = |stream| send_prologue(stream, handover, &client, directory.servers_of(group));
        let connected = server
            .groups
            .connect(&config, group, |member| &member.client, begin);
        let ((owner, received), permit) = connected.await?;
        Ok(Self {
            owner,
            received,
            first_arrival,
            arrivals: server.arrivals.clone(),
            _permit: permit,
        })
    }

    /// Copies bytes until one side disconnects, or the client's certificate no longer proves `user`.
    /// `input` was read from the client.
    pub(super) async fn relay(
        self,
        client: &mut ReadEnd,
        input: BytesMut,
        caller: &PeerIdentity,
        user: &AuthenticatedUser,
    ) -> Result<(), CloseReason> {
        let mut caught_up_at = None;
        let mut commands = CommandRelay::default();
        let pass_on = |input: &mut BytesMut, for_owner: &mut BytesMut| {
            let mut arrived = self.arrivals.earliest_arrival();
            let now = clock::now();
            if now < *caught_up_at.get_or_insert(now.plus(CATCH_UP_TIME)) {
                arrived = arrived.min(self.first_arrival);
            }
            commands.relay(input, now.since(arrived), for_owner);
        };
        select! { biased;
            () = caller.wait_for_change(user) => Err(CloseReason::Unauthenticated),
            ended = client.relay(input, self.owner, self.received, pass_on) => Ok(ended?),
        }
    }
}

/// Returns the connection, and what the client gets first.
async fn send_prologue(
    mut owner: Stream,
    handover: &Handover,
    client: &str,
    servers: &[Member],
) -> io::Result<(Stream, BytesMut)> {
    let [mut sent, mut received, mut for_client] = Default::default();
    let mut answers = handover.write_prologue(client, &mut sent);
    owner.write_all(&mut sent).await?;
    while answers > 0 {
        if owner.read(&mut received).await? == 0 {
            return Err(io::Error::other("it does not serve the zone"));
        }
        answers = Handover::skip_answers(answers, &mut received, &mut for_client)
            .map_err(io::Error::other)?;
    }
    Handover::write_owner_addresses(servers, &mut for_client);
    for_client.unsplit(received);
    Ok((owner, for_client))
}

/// The client of a connection from `sender`, whose first bytes may name a `forwarded` one with its zone.
///
/// The sender's directory may be newer, so a zone that this server does not serve is a reason to try
/// another server, and no error for the client.
pub(super) fn identify_client(
    config: &Config,
    sender: ForwardedClient,
    forwarded: Option<(ZoneId, &[u8])>,
) -> Result<ForwardedClient, CloseReason> {
    let user = sender.identity.user();
    let Some((zone, client)) = forwarded else {
        // Servers use this protocol only to forward, so a connection never has their rights.
        return Ok(match user {
            AuthenticatedUser::Server => ForwardedClient::anonymous(sender.address),
            _ => sender,
        });
    };
    let client = ForwardedClient::parse(client, &user);
    let client = client.ok_or(CloseReason::Unauthenticated)?;
    let is_served = config.shared().directory().serves(zone);
    let error = || io::Error::other("it was forwarded for a zone of another group");
    Ok(is_served.then_some(client).ok_or_else(error)?)
}
