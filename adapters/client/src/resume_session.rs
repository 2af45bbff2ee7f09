//! Resuming the session of an earlier process (advanced).

use crate::client_handle::Client;
use crate::connection_task::DriverMessage;
use crate::error::Error;
use crate::guard::Guard;
use crate::options::Options;
use crate::released_types::WaitingView;
use tenure_core::base::ids::Fence;
use tenure_core::base::token::SessionText;
use tenure_core::client::ClientCall;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::wire::client::ServerMessage;

/// A resumed session.
#[derive(Debug)]
pub struct Resumed {
    /// The client that keeps the session alive.
    pub client: Client,
    /// A guard for each lock of the session, the oldest first. A re-entrant grant has one guard for
    /// each time that it was taken. [`Guard::into_item`] gives a worker its item.
    pub guards: Vec<Guard>,
    /// The waiting claims of the session, with their positions. A lock that one of them gets later
    /// has no guard: it ends with the session.
    pub waiting: Vec<WaitingView>,
}

impl Client {
    /// Continues a session that an earlier client [reported](Client::session) and did not close: it
    /// was killed, or [left the session](Client::leave). The earlier client must be gone. Two
    /// clients with one session number their requests alike and get each other's answers.
    ///
    /// # Errors
    ///
    /// The session has ended, or the secret is wrong (`Failed::SessionLost`); the options describe
    /// no session, which the client would need to open a new one after this one; or no server
    /// answered: then the session is unchanged.
    pub async fn resume(options: Options, session: SessionText) -> Result<Resumed, Error> {
        if !options.has_session() {
            let message =
                "the options need a session, which the client opens when this one has ended";
            return Err(Error::Options(message));
        }
        let client = Self::start(options, Some(session))?;
        let mut guards = Vec::new();
        let mut after = Fence::default();
        let mut waiting = Vec::new();
        loop {
            let session = session.session;
            let query = Query::SessionContents { session, after };
            let reply = client
                .call(ClientCall::Request(ClientRequest::Read(query)))
                .await?;
            let ServerMessage::SessionContents {
                contents,
                tokens,
                slot,
            } = reply.message
            else {
                return Err(Error::Confused);
            };
            let proved = contents.grants.iter().zip(tokens);
            for ((grant, token), news) in proved.zip(reply.grant_events) {
                after = grant.fence;
                for _ in 0..grant.entered.max(1) {
                    let handle = client.uncounted_clone();
                    let permit = client.take_guard_permit()?;
                    let guard =
                        Guard::new(handle, permit, grant.clone(), token, slot, news.clone());
                    guards.push(guard.with_resumed_item(contents.item_of(grant)));
                }
            }
            // Only the first page has them.
            waiting.extend(contents.waiting.into_iter().map(WaitingView::from_core));
            if !contents.more {
                client.notify_driver(DriverMessage::Resumed);
                return Ok(Resumed {
                    client,
                    guards,
                    waiting,
                });
            }
        }
    }
}
