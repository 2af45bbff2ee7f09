//! The async client of the lock service.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use tenure_client::{Client, Options};
//!
//! let client = Client::connect(Options::from_env()?)?;
//! let guard = client
//!     .lock("deploy/prod")
//!     .holder("alice")
//!     .ttl(Duration::from_secs(30))
//!     .wait(Duration::from_secs(60))
//!     .acquire()
//!     .await?;
//! println!("held under fence {}", guard.fence()); // hand it to your storage
//! guard.release().await?;
//! # Ok(())
//! # }
//! ```
//!
//! One task owns the connection. The calls of all other tasks are pipelined on it, and calls that
//! are ready together leave in one write. The task is a thin shell around
//! `tenure_core::client::Client`, which makes all decisions: retries at other servers, renewals,
//! and until when a lock counts as held.
//!
//! In a burst, calls take turns, and renewals and releases go first. Beyond 65,536 calls at once,
//! further ones fail with [`Failed::Busy`].

mod client_handle;
mod connection_task;
mod election;
mod error;
mod guard;
mod handover;
mod limits;
mod lock_request;
mod options;
mod queries;
mod released_types;
mod renewal;
mod resume_session;
pub mod settings;
mod take_item;
mod watch;
mod work_queue;

pub use client_handle::{Client, Forced, Killed};
#[doc(hidden)]
pub use connection_task::access_warnings::expiry_warning;
pub use election::{Election, Leader, Leadership, Observing};
pub use error::Error;
pub use guard::{Guard, NotTransferred};
pub use lock_request::LockRequest;
pub use lock_request::booking::{Booking, CancelledBooking};
pub use lock_request::pick::Pick;
pub use lock_request::pools::EditedTags;
pub use options::{Options, SessionOptions, api_key_in};
pub use queries::{Seen, Servers};
pub use released_types::{Acquire, ClientRequest, Explained, Grant, LockSet, WaitingView};
pub use renewal::{Renewal, Renewed};
pub use resume_session::Resumed;
pub use take_item::{ItemGuard, TakeRequest};
pub use watch::Watching;
pub use work_queue::{PushRequest, Pushed};

pub use bytes::Bytes;
pub use tenure_rt::lease_clock::now;
pub use tenure_rt::net::{Dialer, OnLoopback};
pub use tenure_rt::tls::Connector;

pub use tenure_core::base::ids::{
    ClusterId, Fence, ItemId, SessionId, Slot, TicketId, TraceId, Version,
};
pub use tenure_core::base::time::{ClusterTime, HostTime};
pub use tenure_core::base::token::{PrivateKey, PublicKey, SessionText, TokenText};
pub use tenure_core::client::{Failed, GrantEvent, Loss, Members};
pub use tenure_core::config::ConfigVersion;
pub use tenure_core::node::input::{Proof, Token, Verify};
pub use tenure_core::protocol::answer::Blocker;
pub use tenure_core::protocol::command::{Cause, Force, Kill, Lifetime, Mode, Write};
pub use tenure_core::protocol::key::{Key, Value};
pub use tenure_core::protocol::lock_set::{Part, PartsError};
pub use tenure_core::protocol::tag_edit::TagEdit;
pub use tenure_core::protocol::tags::Tags;
pub use tenure_core::query::{
    ChannelOrder, Claim, Claimant, DetailedEventPage, EventId, EventPage, EventQuery, Group,
    HeldBy, HolderView, ItemFailure, ItemState, ItemView, LimitQuery, LimitView, Listing,
    LockEvent, LockEventKind, LockView, MetadataView, Order, Page, Paging, PositionView, QueueView,
    RowPage, Scope, Selector, SelectorError, TaintedPrefix, Verdict, WaiterView,
};
pub use tenure_core::wire::client::{Rejection, ServerRow};
pub use tenure_core::wire::codes;

// The earlier names of enums. A deprecated `type` would not let programs import the variants.
#[doc(hidden)]
pub use self::{ClientRequest as Ask, GrantEvent as News, Lifetime as Life, LockEventKind as What};

/// The earlier name of [`MetadataView`].
#[deprecated(note = "use `MetadataView`")]
pub type CardView = MetadataView;
/// The earlier name of [`LockSet`].
#[deprecated(note = "use `LockSet`")]
pub type Parts = LockSet;
/// The earlier name of [`PositionView`].
#[deprecated(note = "use `PositionView`")]
pub type PlaceView = PositionView;
/// The earlier name of [`LockEvent`].
#[deprecated(note = "use `LockEvent`")]
pub type Transition = LockEvent;
/// The earlier name of [`ConfigVersion`].
#[deprecated(note = "use `ConfigVersion`")]
pub type Mark = ConfigVersion;
/// The earlier name of [`EventId`].
#[deprecated(note = "use `EventId`")]
pub type Moment = EventId;
/// The earlier name of [`EventPage`].
#[deprecated(note = "use `EventPage`")]
pub type Past = EventPage;
/// The earlier name of [`EventQuery`].
#[deprecated(note = "use `EventQuery`")]
pub type Recall = EventQuery;
/// The earlier name of [`ClusterTime`].
#[deprecated(note = "use `ClusterTime`")]
pub type Stamp = ClusterTime;
/// The earlier name of [`HostTime`].
#[deprecated(note = "use `HostTime`")]
pub type Timestamp = HostTime;

/// Compiles the programs of the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(test)]
mod tests;
