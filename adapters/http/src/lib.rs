//! The HTTP API: HTTP/1.1, HTTP/2 and JSON (`docs/reference/http.md`).
//!
//! ```text
//! connection ──> router ──> handlers ──> ClientRequest ──> gateway ──> NodeSender
//!                  │  ^        │ ^                            │
//!             routes  └────────┘ └── replies <────────────────┘  one batch a round of the host
//! ```
//! `Router::serve` has the steps of a request. `api/routes.rs` has a row for each operation,
//! `request/params/field_table.rs` one for each field, and `context.rs` what the handlers share. Modules
//! import each other in one direction only.
//!
//! This thread does not wait for the disk and takes no decisions. It turns each request into one
//! `ClientRequest` for the node, and each reply into one document. When a client disconnects, its
//! call is dropped, and the node is notified.

mod api;
pub mod bodies;
pub mod client;
mod context;
#[doc(hidden)]
pub mod fuzzing;
mod handlers;
mod metrics;
mod request;
mod response;
mod serve;
mod state;
mod transport;
mod ui;

pub use context::SnapshotPath;
pub use handlers::config::api_keys::generate_api_key;
pub use handlers::events::history::extract::extract_path;
pub use handlers::health::readiness_monitor::OnReadiness;
pub use request::rotation_stage::{RotationStage, StageRequest};
pub use request::typed_time;
pub use serve::{HttpServerConfig, ServeError, require_loopback_address, serve, serve_not_ready};
pub use state::last_backup::LastBackup;
pub use state::sign_in::issuer_client::IssuerSettings;
pub use state::token_derived_keys::{ClusterTlsInfo, Keyring, SharedKeyring, token_key_ids};

#[cfg(test)]
mod tests;
