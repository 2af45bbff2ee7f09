//! TCP connections to peers and native clients.
//!
//! - [`bootstrap`][]: founds a cluster, once.
//! - [`mesh`][]: keeps one connection between each two servers.
//! - [`native_server`][]: serves clients of the native protocol.

pub mod bootstrap;
pub mod mesh;
pub mod native_server;
mod peer_link;
mod pending_handshake_limit;

pub use bootstrap::{BootstrapError, bootstrap_cluster};
pub use mesh::{DiscoveryHandle, Mesh, PeerAddresses, StorePeers};

#[cfg(test)]
mod tests;
