//! The loop that runs the node.
//!
//! Each round waits for input, takes everything that is ready, reads the clock, passes each input
//! to the node, and then [`Input::Flush`](tenure_core::node::input::Input::Flush). The outputs are
//! handled in an order that makes waits overlap: messages to peers leave first, then the replies to
//! callers, and then the log is written and synced. So the disks of the peers work at the same time
//! as this server's own.
//!
//! ```text
//!  peers, callers ──> NodeSender (bounded) ──> Host ──> Node::step
//!                                         ├──> Peers    one write to each peer a round
//!                                         ├──> Replies  one write to each connection a round
//!                                         ├──> Log      append, seal, sync ──> Durable ──> Node::step
//!                                         ├──> DiskJob  promises, levels and loads, on other threads
//!                                         ├──> History  events of locks, on their own thread
//!                                         └──> Keeper   snapshots, truncation, on their own thread
//! ```

mod arrival_clock;
mod client_connections;
mod disk_thread;
mod group_dialer;
pub mod host;
mod log_rate_limit;
pub mod metrics;
pub mod node_input_queues;
pub mod peer_transport;
pub mod published_config;
mod refused_credential_audit;
mod request_backlog;
mod snapshot_thread;
pub mod storage_traits;
mod wal_syncer;
mod wall_clock;

pub use arrival_clock::ArrivalClock;
pub use group_dialer::{ForwardingPermit, GroupDialer};
pub use host::{Host, HostError, HostOptions, NodeInterface, OpenStorage, Status};
pub use log_rate_limit::LogRateLimiter;
pub use metrics::Metrics;
pub use node_input_queues::{AgeCounts, Conn, LogInstant, NodeSender, QueueFull, Replies, Stopped};
pub use peer_transport::Peers;
pub use published_config::{PublishedConfig, Publisher, config_channel};
pub use refused_credential_audit::log_refused_credential;
pub use storage_traits::{Appended, DiskJob, Log, SealedGroup, SnapshotOutcome, SnapshotStore};
pub use wal_syncer::SyncMode;

#[cfg(test)]
mod tests;
