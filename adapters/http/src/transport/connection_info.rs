//! What a request has from its connection.

use crate::transport::disconnect::{CountGuard, RequestCounter};
use crate::transport::list_request_limit::ListPermit;
use crate::transport::upstream::Upstreams;
use std::net::{IpAddr, SocketAddr};
use tenure_core::base::time::HostTime;
use tenure_core::config::Principal;
use tenure_rt::backlog::{Backlog, Charge};
use tenure_rt::close_monitor::CloseMonitor;
use tenure_rt::tls::{AuthenticatedUser, ForwardedClient, PeerIdentity};

/// Where a request comes from. The default stands for this process.
#[derive(Default)]
pub(crate) struct Source {
    identity: Option<PeerIdentity>,
    address: Option<IpAddr>,
    port: Option<u16>,
    waiting: Option<RequestCounter>,
    list_permit: Option<ListPermit>,
    upstreams: Option<Upstreams>,
    backlog: Option<Backlog>,
    delayed_arrival: Option<HostTime>,
    is_forwarded: bool,
    close_monitor: Option<CloseMonitor>,
}

impl Source {
    /// A connection of this client.
    pub(crate) fn new(identity: PeerIdentity, address: Option<IpAddr>) -> Self {
        Self {
            identity: Some(identity),
            address,
            ..Self::default()
        }
    }

    /// The same for a connection that counts the requests that wait for a lock.
    pub(crate) fn with_wait_counter(self, waiting: Option<RequestCounter>) -> Self {
        Self { waiting, ..self }
    }

    /// The same for a connection that limits its lists.
    pub(crate) fn with_list_permit(self, page_permit: Option<ListPermit>) -> Self {
        Self {
            list_permit: page_permit,
            ..self
        }
    }

    /// The same for a connection that keeps its connections to other groups.
    pub(crate) fn with_upstreams(self, upstreams: Upstreams) -> Self {
        let upstreams = Some(upstreams);
        Self { upstreams, ..self }
    }

    /// The same for a connection whose memory is limited.
    pub(crate) fn with_backlog(self, backlog: Backlog) -> Self {
        let backlog = Some(backlog);
        Self { backlog, ..self }
    }

    /// The same for a request that may have waited to be read.
    pub(crate) fn with_delayed_arrival(self, delayed_arrival: Option<HostTime>) -> Self {
        Self {
            delayed_arrival,
            ..self
        }
    }

    /// The same for a request that a server has forwarded for this client.
    pub(crate) fn on_behalf_of(self, client: ForwardedClient) -> Self {
        Self {
            identity: Some(client.identity),
            address: Some(client.address),
            is_forwarded: true,
            ..self
        }
    }

    /// The same for a connection that tells how it has ended, and whose peer has this port.
    pub(crate) fn with_close_monitor(self, monitor: CloseMonitor, port: u16) -> Self {
        Self {
            close_monitor: Some(monitor),
            port: Some(port),
            ..self
        }
    }

    /// When the request may have arrived, if it has waited to be read.
    pub(crate) const fn delayed_arrival(&self) -> Option<HostTime> {
        self.delayed_arrival
    }

    pub(crate) const fn is_forwarded(&self) -> bool {
        self.is_forwarded
    }

    /// Whether the client itself has ended its answer. A server that forwards a request ends it also if
    /// it stops, or if its own connection to the client is reset.
    pub(crate) fn has_client_hung_up(&self) -> bool {
        let monitor = self.close_monitor.as_ref();
        !self.is_forwarded && monitor.is_some_and(CloseMonitor::has_client_hung_up)
    }

    /// Whether the other end has closed the whole connection, without a reset.
    pub(crate) fn is_closed_by_peer(&self) -> bool {
        self.close_monitor
            .as_ref()
            .is_some_and(CloseMonitor::is_closed_by_client)
    }

    /// `None` for a forwarded request, and for plain HTTP at a port with TLS, which is meant for proxies.
    pub(crate) fn peer_address(&self) -> Option<SocketAddr> {
        let is_direct = !self.is_forwarded && self.close_monitor.as_ref()?.is_watching();
        is_direct.then_some(SocketAddr::new(self.address?, self.port?))
    }

    pub(crate) fn upstreams(&self) -> Upstreams {
        self.upstreams.clone().unwrap_or_default()
    }

    pub(crate) const fn identity(&self) -> Option<&PeerIdentity> {
        self.identity.as_ref()
    }

    pub(crate) fn connection_user(&self) -> AuthenticatedUser {
        self.identity()
            .map_or(AuthenticatedUser::Local, PeerIdentity::user)
    }

    pub(crate) const fn client_ip(&self) -> Option<IpAddr> {
        self.address
    }

    /// Counts the request as one that waits for a lock, until the result is dropped.
    pub(crate) fn count_as_waiting(&self) -> Option<CountGuard> {
        self.waiting.as_ref().map(RequestCounter::increment)
    }

    /// Counts `bytes` in the backlog of the connection, until the result is dropped.
    pub(crate) fn charge(&self, bytes: usize) -> Charge {
        let charge = self.backlog.as_ref().map(|backlog| backlog.charge(bytes));
        charge.unwrap_or_default()
    }

    /// Assigns the backlog of the connection to the user of its latest request.
    pub(crate) fn set_backlog_user(&self, user: Principal) {
        self.backlog
            .iter()
            .for_each(|backlog| backlog.set_user(user));
    }

    /// The place of the request among the lists of its connection, if those are limited.
    pub(crate) const fn list_permit(&self) -> Option<&ListPermit> {
        self.list_permit.as_ref()
    }
}
