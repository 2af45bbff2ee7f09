//! The lock service as one trait, [`LockService`], with three implementations:
//!
//! - [`Memory`]: the lock machine in this process, with its own clock, for unit tests of programs
//!   that take locks. Nothing runs in the background, and time passes only when the test says so.
//! - `Native`: a cluster, through the async client.
//! - `Http`: a cluster, over HTTP.
//!
//! None of them renews locks in the background. The guards of `tenure-client` do.
//!
//! ```
//! use std::time::Duration;
//! use tenure_service::{Claim, Error, LockService, Memory};
//!
//! async fn nightly(locks: &impl LockService) -> Result<(), Error> {
//!     let held = locks.acquire(Claim::new("jobs/nightly")?.holder("host-7")).await?;
//!     // … the work, with `held.fence()` in each write …
//!     locks.release(&held).await?;
//!     Ok(())
//! }
//!
//! # tenure_rt::block_on(async {
//! let locks = Memory::new();
//! let held = locks.acquire(Claim::new("jobs/nightly")?.ttl(Duration::from_secs(10))).await?;
//! assert!(matches!(nightly(&locks).await, Err(Error::Held { .. })));
//! locks.advance(Duration::from_secs(10));
//! nightly(&locks).await?;
//! assert!(locks.release(&held).await?, "it had ended by time");
//! # Ok::<(), Error>(())
//! # }).unwrap().unwrap();
//! ```

mod claim;
mod error;
mod memory;
mod result_types;
mod service;

#[cfg(feature = "http")]
mod http_client;
#[cfg(feature = "native")]
mod native;

pub use claim::Claim;
pub use error::Error;
pub use memory::Memory;
pub use result_types::{Held, Holder, Lock, Verdict, Waiter};
pub use service::LockService;

#[cfg(feature = "http")]
pub use http_client::Http;
#[cfg(feature = "native")]
pub use native::Native;

pub use tenure_core::base::ids::{Fence, TicketId};
pub use tenure_core::base::token::{PrivateKey, PublicKey, TokenText};
pub use tenure_core::node::input::{Proof, Token, Verify};
pub use tenure_core::protocol::command::{Lifetime, Mode};
pub use tenure_core::protocol::key::Key;

// The earlier name. A deprecated `type` would not let programs import the variants.
#[doc(hidden)]
pub use Lifetime as Life;
