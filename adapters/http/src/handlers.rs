//! The operations of the API, by topic. `routes.rs` has the table of all of them.

pub(crate) mod cluster;
pub(crate) mod config;
pub(crate) mod events;
pub(crate) mod force;
pub(crate) mod health;
pub(crate) mod limits;
pub(crate) mod locks;
pub(crate) mod members;
pub(crate) mod queues;
pub(crate) mod sessions;
pub(crate) mod snapshot;
pub(crate) mod status;
pub(crate) mod stream;
pub(crate) mod tickets;
pub(crate) mod users;
pub(crate) mod verbs;
pub(crate) mod zones;
