//! What all requests of this server share: the way to the node, keys and caches.

pub(crate) mod event_cache;
pub(crate) mod keyring;
pub(crate) mod liveness;
pub(crate) mod node_gateway;
pub(crate) mod round_robin;
pub(crate) mod status_cache;
