//! How the log identifies the client of a request.

use crate::base::ids::{RequestId, RequestSeq, SessionId};

/// How the log recognizes a retry of a request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RetryIdentity {
    /// Not at all. The request is tied to its connection.
    None,
    /// By a key that the client chose.
    Key(RequestId),
    /// By the request's number in a session.
    Session {
        /// The number of the session.
        id: SessionId,
        /// The number of the request.
        seq: RequestSeq,
        /// The client has the answers to all requests up to this one (rule 38).
        done_through: RequestSeq,
    },
}

impl RetryIdentity {
    /// The session that numbers the request, if any.
    pub const fn session(&self) -> Option<SessionId> {
        match self {
            Self::Session { id, .. } => Some(*id),
            Self::None | Self::Key(_) => None,
        }
    }
}
