//! What all requests of this server share: the way to the node, keys and caches.

pub(crate) mod any_of_rotation;
pub(crate) mod event_cache;
pub(crate) mod last_backup;
pub(crate) mod node_gateway;
pub(crate) mod node_watchdog;
pub(crate) mod open_waits;
pub(crate) mod server_status_cache;
pub(crate) mod sign_in;
pub(crate) mod token_derived_keys;
pub(crate) mod wait_pace;
