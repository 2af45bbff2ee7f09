//! Reads a request: its head, its path, its fields, and the identity of its client.

pub(crate) mod authentication;
pub(crate) mod body_reader;
pub(crate) mod credentials;
pub(crate) mod cursor;
pub(crate) mod field_reader;
pub(crate) mod head;
pub(crate) mod lock_keys;
pub(crate) mod params;
pub(crate) mod path;
pub(crate) mod rotation_stage;
pub(crate) mod trace_id;
pub mod typed_time;
pub(crate) mod willow_rule_compat;
