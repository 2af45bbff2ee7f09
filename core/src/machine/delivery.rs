//! Executes each request once, and tracks whether its client is still there for the answer.

pub(super) mod applied_commands;
pub(super) mod booking;
pub(super) mod offer_timeout;
pub(super) mod request_dedup;
pub(super) mod session_connections;
pub(super) mod undelivered_grants;
pub(super) mod waiter_presence;
pub(super) mod withdraw;
