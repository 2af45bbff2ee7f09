//! The answers that a server gives without the log.

use super::{Forbidden, NotReady, UserTooFast};
use crate::base::ids::Slot;
use crate::config::Unauthenticated;
use alloc::boxed::Box;

/// Why a request got no answer from the log.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Failure {
    /// A queue is full. Nothing was changed.
    #[error("the server is busy; nothing was changed")]
    Busy,
    /// The zone has reached the number of claims and sessions that it may begin per second. Nothing
    /// was changed.
    #[error("the zone begins too much in a second; nothing was changed")]
    TooFast,
    /// The user has started as many changes in this second as allowed. Nothing was changed.
    #[error("{0}")]
    UserTooFast(Box<UserTooFast>),
    /// The disk of this server, or of the leader, is full. New work is refused, and existing grants
    /// are served as long as there is any space. Nothing was changed.
    #[error("the disk of this server is full; nothing was changed")]
    DiskFull,
    /// This server takes no clients. Another one may. Nothing was changed.
    #[error("the server is not ready; nothing was changed: {0}")]
    NotReady(NotReady),
    /// There was no leader or no quorum in time. Nothing was changed.
    #[error("no quorum serves; nothing was changed")]
    NoQuorum,
    /// The request was proposed, and no answer came in time. It may have been done, or may be done
    /// later.
    #[error("no answer in time; it may have happened or may yet")]
    Unknown,
    /// The request was open when this server stopped serving. It may have been done, or may be done
    /// later. A claim with a key or a session keeps its position.
    #[error(
        "this server can't follow the cluster; the request may have taken effect or may yet: repeat it with the same key at another server"
    )]
    CutOff,
    /// The request waited for `REQUEST_TIMEOUT` at this server before the node got it. Nothing was
    /// changed.
    #[error("the server was paused or blocked, and the request is too old; nothing was changed")]
    Stalled,
    /// The log index that the request was sent after is too old. This attempt changed nothing.
    #[error(
        "the request may have been sent over 10 s ago; nothing was changed: repeat it with the log index {slot}"
    )]
    Late {
        /// The index with which a retry is in time.
        slot: Slot,
    },
    /// The token or secret is wrong. Nothing was changed.
    #[error("the proof is wrong")]
    BadProof,
    /// The request is out of bounds. Nothing was changed.
    #[error("the request is not valid: {0}")]
    Invalid(&'static str),
    /// The client is not authenticated. Nothing was changed.
    #[error("{0}")]
    Unauthenticated(Unauthenticated),
    /// The user has no right to do this. Nothing was changed.
    #[error("{0}")]
    Forbidden(Box<Forbidden>),
    /// There is no zone with this name. Only a user who may see all zones gets this answer.
    #[error("there is no such zone")]
    NoSuchZone,
}
