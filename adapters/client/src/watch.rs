//! The events of locks.

use crate::client_handle::Client;
use crate::error::Error;
use crate::queries::Seen;
use std::fmt;
use std::fmt::{Debug, Formatter};
use std::pin::Pin;
use tenure_core::base::limits::HISTORY_PAGE_MAX;
use tenure_core::node::input::{ClientRequest, Watch, WatchTarget};
use tenure_core::query::{DetailedEventPage, EventId, EventPage, EventQuery, Scope};

/// How long one request for events may wait at the server, which forgets a client that is gone
/// after this time. The next request continues where it ended.
const WAIT_MS: u64 = 15_000;

type PageFuture =
    Pin<Box<dyn Future<Output = Result<Seen<DetailedEventPage>, Error>> + Send + Sync>>;

/// Receives the events of some locks in the order of the log: each once, and all that the servers
/// remember.
pub struct Watching {
    client: Client,
    scope: Scope,
    after: EventId,
    /// The request that is under way. It survives a dropped [`Self::next`], so a loop that also
    /// waits for other things sends no second request.
    in_flight: Option<PageFuture>,
}

impl Debug for Watching {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Watching");
        debug.field("of", &self.scope).field("after", &self.after);
        debug.finish_non_exhaustive()
    }
}

impl Watching {
    pub(crate) const fn new(client: Client, of: Scope, after: EventId) -> Self {
        let in_flight = None;
        Self {
            client,
            scope: of,
            after,
            in_flight,
        }
    }

    /// The position after the last event. Another process can continue from here.
    pub const fn after(&self) -> EventId {
        self.after
    }

    /// Waits for the next events. If the page [is cut](EventPage::is_cut), the servers may have
    /// forgotten earlier events: read the state of the locks. The future may be dropped and the
    /// method called again.
    ///
    /// # Errors
    ///
    /// No server answered. It may be called again and continues where it was.
    pub async fn next(&mut self) -> Result<Seen<EventPage>, Error> {
        Ok(self.next_detailed().await?.into_plain())
    }

    /// [`Self::next`], with the user and the owner of each event.
    ///
    /// # Errors
    ///
    /// No server answered.
    pub async fn next_detailed(&mut self) -> Result<Seen<DetailedEventPage>, Error> {
        loop {
            let in_flight = self.in_flight.get_or_insert_with(|| {
                let query = EventQuery {
                    of: self.scope.clone(),
                    after: Some(self.after),
                    limit: HISTORY_PAGE_MAX,
                };
                let request = ClientRequest::Watch(Watch {
                    what: WatchTarget::Locks(query),
                    wait_ms: WAIT_MS,
                });
                let client = self.client.clone();
                Box::pin(async move { client.fetch_event_page(request).await })
            });
            let answered = in_flight.await;
            self.in_flight = None;
            let seen = answered?;
            self.after = seen.value.upto;
            if seen.value.is_cut || !seen.value.transitions.is_empty() {
                return Ok(seen);
            }
        }
    }
}
