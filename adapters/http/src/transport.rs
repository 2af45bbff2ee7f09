//! What belongs to a connection and not to one request: bodies, its client, its limits and its end.

pub(crate) mod body;
pub(crate) mod disconnect;
pub(crate) mod idle_timeout;
pub(crate) mod list_concurrency;
pub(crate) mod request_source;
pub(crate) mod send_guard;
