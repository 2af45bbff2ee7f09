//! Both ends of a native connection that is forwarded to the group that owns its zone.

use super::CloseReason;
use bytes::BytesMut;
use std::io;
use std::net::IpAddr;
use tenure_core::base::ids::ZoneId;
use tenure_core::config::{Config, Member};
use tenure_core::wire::client::Handover;
use tenure_host::{ForwardingPermit, GroupDialer};
use tenure_rt::net::Stream;
use tenure_rt::select;
use tenure_rt::tls::{ForwardedClient, PeerIdentity};
use tenure_rt::write_through_socket::ReadEnd;

/// A connection to the owner, which has the client's registers.
pub(super) struct Tunnel {
    owner: Stream,
    /// What the client gets first.
    received: BytesMut,
    _permit: ForwardingPermit,
}

impl Tunnel {
    /// Connects to a server of the owner that serves the zone.
    pub(super) async fn open(
        groups: &GroupDialer,
        config: &Config,
        handover: &Handover,
        from: IpAddr,
    ) -> io::Result<Self> {
        if config.shared().is_draining(config.me()) {
            return Err(io::Error::other("this server is drained"));
        }
        let client = ForwardedClient::describe(from, handover.principal());
        let directory = config.shared().directory();
        let group = directory.owner_of(handover.zone());
        let begin = |stream| send_prologue(stream, handover, &client, directory.servers_of(group));
        let connected = groups.connect((config, group), |it| &it.client, begin);
        let ((owner, received), permit) = connected.await?;
        Ok(Self {
            owner,
            received,
            _permit: permit,
        })
    }

    /// Copies bytes until one side disconnects, or the client's certificate is no longer valid. `input`
    /// was read from the client.
    pub(super) async fn relay(
        self,
        client: &mut ReadEnd,
        input: BytesMut,
        caller: &PeerIdentity,
    ) -> Result<(), CloseReason> {
        let user = caller.user();
        select! { biased;
            () = caller.wait_for_change(&user) => Err(CloseReason::Unauthenticated),
            ended = client.relay(input, self.owner, self.received) => Ok(ended?),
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

/// At the owner: the client of a forwarded connection. The sender's directory may be newer, so a zone
/// that this server does not serve is a reason to try another server, and no error for the client.
pub(super) fn accept_forwarded_client(
    config: &Config,
    sender: &PeerIdentity,
    (zone, client): (ZoneId, &[u8]),
) -> Result<ForwardedClient, CloseReason> {
    let client = ForwardedClient::parse(client, &sender.user());
    let client = client.ok_or(CloseReason::Unauthenticated)?;
    let is_served = config.shared().directory().serves(zone);
    let error = || io::Error::other("it was forwarded for a zone of another group");
    Ok(is_served.then_some(client).ok_or_else(error)?)
}
