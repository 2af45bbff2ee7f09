//! The operations of the API, by topic. `routes.rs` has the table of all of them.

pub(crate) mod acquire;
pub(crate) mod backup;
pub(crate) mod bookings;
pub(crate) mod cluster;
pub(crate) mod config;
pub(crate) mod events;
pub(crate) mod groups;
pub(crate) mod health;
pub(crate) mod limits;
pub(crate) mod lock_bodies;
pub(crate) mod locks;
pub(crate) mod members;
pub(crate) mod receipt_keys;
pub(crate) mod server_status;
pub(crate) mod sessions;
pub(crate) mod tickets;
pub(crate) mod users;
pub(crate) mod work_queues;
pub(crate) mod zone_settings;
