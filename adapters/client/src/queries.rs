//! Requests that change nothing.

use crate::client_handle::Client;
use crate::error::Error;
use crate::released_types::Explained;
use crate::watch::Watching;
use tenure_core::base::ids::{Fence, NodeId, Slot, TicketId};
use tenure_core::base::limits::WATCH_MS_MAX;
use tenure_core::base::time::ClusterTime;
use tenure_core::client::ClientCall;
use tenure_core::node::input::{ClientRequest, Query, Verify, Watch, WatchTarget};
use tenure_core::protocol::key::Key;
use tenure_core::query::{
    DetailedEventPage, EventId, EventPage, EventQuery, HeldBy, Listing, LockView, Page,
    PositionView, Scope, Verdict,
};
use tenure_core::wire::client::{ServerMessage, ServerRow};

/// An answer, and the position in the log at which it was true.
#[derive(Clone, Debug)]
pub struct Seen<T> {
    /// The answer.
    pub value: T,
    /// The position in the log.
    pub slot: Slot,
    /// The cluster's time at that position.
    pub stamp: ClusterTime,
    /// Whether one server answered by itself. The value was true at `slot` and may have changed
    /// since.
    pub is_stale: bool,
}

impl Seen<DetailedEventPage> {
    pub(crate) fn into_plain(self) -> Seen<EventPage> {
        Seen {
            value: self.value.into_page(),
            slot: self.slot,
            stamp: self.stamp,
            is_stale: self.is_stale,
        }
    }
}

/// The servers of the cluster, as one of them knows them.
#[derive(Clone, Debug)]
pub struct Servers {
    /// All servers.
    pub servers: Vec<ServerRow>,
    /// The server that answered.
    pub by: NodeId,
    /// The last log position that it has applied.
    pub applied: Slot,
    /// The rolling digest of its state there. Servers that applied the same entries have the same
    /// digest.
    pub digest: u64,
}

/// Sends a query, and takes the value out of the message that answers it.
macro_rules! seen {
    ($client:expr, $ask:expr, $message:ident) => {
        match $client.call(ClientCall::Request($ask)).await?.message {
            ServerMessage::$message(at, value) => Ok(Seen {
                value,
                slot: at.slot,
                stamp: at.stamp,
                is_stale: at.is_stale,
            }),
            _ => Err(Error::Confused),
        }
    };
}
pub(crate) use seen;

impl Client {
    /// The state of a lock. Linearizable.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn inspect(&self, key: Key) -> Result<Seen<LockView>, Error> {
        seen!(self, ClientRequest::Read(Query::Inspect { key }), Lock)
    }

    /// The state of a lock as one server knows it. The server answers at once, also without a
    /// leader or a quorum, but the answer may be outdated: never decide by it whether you hold a
    /// lock. A client with a session still needs a quorum to open the session.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn inspect_stale(&self, key: Key) -> Result<Seen<LockView>, Error> {
        seen!(self, ClientRequest::Stale(Query::Inspect { key }), Lock)
    }

    /// Checks whether a grant still holds the lock, for a client other than its holder: by its
    /// fence ([`Verify::fence`]), or by its proof, which also shows that the sender of the proof is
    /// the holder. The answer is linearizable, adds no log entry, and was true when it was given. A
    /// storage that checks fences is safe after that too.
    ///
    /// # Errors
    ///
    /// The token is wrong (`codes::BAD_PROOF`), or no server answered.
    pub async fn verify(&self, grant: impl Into<Verify> + Send) -> Result<Seen<Verdict>, Error> {
        let request = ClientRequest::Read(Query::Verify(grant.into()));
        seen!(self, request, Verdict)
    }

    /// A page of the locks that are held or waited for. Linearizable.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn list(&self, listing: Listing) -> Result<Seen<Page>, Error> {
        seen!(self, ClientRequest::Read(Query::List(listing)), Locks)
    }

    /// Like [`Self::list`] or [`Self::list_stale`], for the locks with such a holder. Each view shows that
    /// holder. A server before version 0.5 also lists all other locks, so check with [`HeldBy::matches`].
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn list_held_by(
        &self,
        listing: Listing,
        held_by: HeldBy,
        is_stale: bool,
    ) -> Result<Seen<Page>, Error> {
        let query = Query::list_held_by(listing, held_by);
        seen!(self, query.into_request(is_stale), Locks)
    }

    /// A page of locks as one server knows them. See [`Self::inspect_stale`].
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn list_stale(&self, listing: Listing) -> Result<Seen<Page>, Error> {
        seen!(self, ClientRequest::Stale(Query::List(listing)), Locks)
    }

    /// Tells more about a holder that a refusal names: the first lock of the grant with this fence, with
    /// that holder alone. `None` if the grant has ended, or the user may not read its locks.
    ///
    /// # Errors
    ///
    /// The server is older than version 0.4, or none answered.
    pub async fn find_holder(&self, fence: Fence) -> Result<Option<LockView>, Error> {
        let seen = seen!(self, ClientRequest::Stale(Query::Holder { fence }), Locks)?;
        Ok(seen.value.locks.into_iter().next())
    }

    /// The position of a waiting claim, the clients before it, and about how long it will wait.
    /// `None` if it does not wait any more. Linearizable.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn place(&self, ticket: TicketId) -> Result<Seen<Option<PositionView>>, Error> {
        let request = ClientRequest::Read(Query::Position { ticket });
        seen!(self, request, Position)
    }

    /// Waits until the position of a claim differs from `position`, which may be 0, or the claim
    /// does not wait any more. Returns the current state after 50 s at the latest. It is what one
    /// server knows.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn place_after(
        &self,
        ticket: TicketId,
        position: u64,
    ) -> Result<Seen<Option<PositionView>>, Error> {
        let target = WatchTarget::Position { ticket, position };
        let wait_ms = WATCH_MS_MAX;
        let request = ClientRequest::Watch(Watch {
            what: target,
            wait_ms,
        });
        seen!(self, request, Position)
    }

    /// Tells what a request would result in now: success, a wait or a refusal, and which clients
    /// would lose their locks. The request needs its proof. The answer is linearizable and adds no
    /// log entry. (Advanced.)
    ///
    /// # Errors
    ///
    /// No server answered, the proof is wrong, or the request changes nothing.
    pub async fn explain(&self, request: crate::ClientRequest) -> Result<Seen<Explained>, Error> {
        self.dry_run(request.into_core()).await
    }

    pub(crate) async fn dry_run(&self, request: ClientRequest) -> Result<Seen<Explained>, Error> {
        let request = ClientRequest::Explain {
            body: Box::new(request),
            is_stale: false,
        };
        let seen = seen!(self, request, Explained)?;
        Ok(Seen {
            value: Explained::from_core(seen.value),
            slot: seen.slot,
            stamp: seen.stamp,
            is_stale: seen.is_stale,
        })
    }

    /// The past events of locks, as far as the servers remember: which clients held, waited, or
    /// took a lock from another, and why. Linearizable: it contains everything that was decided
    /// before the request.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn history(&self, query: EventQuery) -> Result<Seen<EventPage>, Error> {
        Ok(self.history_detailed(query, false).await?.into_plain())
    }

    /// The past events of locks as one server knows them. See [`Self::inspect_stale`].
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn history_stale(&self, query: EventQuery) -> Result<Seen<EventPage>, Error> {
        Ok(self.history_detailed(query, true).await?.into_plain())
    }

    /// [`Self::history`] or [`Self::history_stale`], with the user and the owner of each event.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn history_detailed(
        &self,
        query: EventQuery,
        is_stale: bool,
    ) -> Result<Seen<DetailedEventPage>, Error> {
        let request = Query::Events(query).into_request(is_stale);
        self.fetch_event_page(request).await
    }

    /// Follows the events of locks after the given position, or from now on if `None`.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn watch(&self, of: Scope, after: Option<EventId>) -> Result<Watching, Error> {
        let after = match after {
            Some(after) => after,
            None => {
                let query = EventQuery {
                    of: of.clone(),
                    after: None,
                    limit: 1,
                };
                self.history(query).await?.value.upto
            }
        };
        Ok(Watching::new(self.uncounted_clone(), of, after))
    }

    pub(crate) async fn fetch_event_page(
        &self,
        request: ClientRequest,
    ) -> Result<Seen<DetailedEventPage>, Error> {
        let is_stale = matches!(request, ClientRequest::Stale(_) | ClientRequest::Watch(_));
        match self.call(ClientCall::Request(request)).await?.message {
            ServerMessage::Events { page, slot, stamp } => Ok(Seen {
                value: page,
                slot,
                stamp,
                is_stale,
            }),
            _ => Err(Error::Confused),
        }
    }

    /// The servers of the cluster.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn servers(&self) -> Result<Servers, Error> {
        match self
            .call(ClientCall::Request(ClientRequest::Servers))
            .await?
            .message
        {
            ServerMessage::Servers {
                servers,
                by,
                applied,
                digest,
            } => Ok(Servers {
                servers,
                by,
                applied,
                digest,
            }),
            _ => Err(Error::Confused),
        }
    }
}
