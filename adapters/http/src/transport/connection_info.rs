//! What a request has from its connection.

use crate::transport::disconnect::{CountGuard, RequestCounter};
use crate::transport::list_request_limit::ListPermit;
use std::net::IpAddr;
use tenure_rt::tls::{AuthenticatedUser, PeerIdentity};

/// Where a request comes from. The default stands for this process.
#[derive(Default)]
pub(crate) struct Source {
    identity: Option<PeerIdentity>,
    address: Option<IpAddr>,
    waiting: Option<RequestCounter>,
    list_permit: Option<ListPermit>,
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

    /// The place of the request among the lists of its connection, if those are limited.
    pub(crate) const fn list_permit(&self) -> Option<&ListPermit> {
        self.list_permit.as_ref()
    }
}
