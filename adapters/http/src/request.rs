//! Reads a request: its head, its path, its fields, and the identity of its client.

pub(crate) mod authentication;
pub(crate) mod credentials;
pub(crate) mod cursor;
pub(crate) mod fields;
pub(crate) mod head;
pub(crate) mod keys;
pub(crate) mod params;
pub(crate) mod path;
pub(crate) mod trace;
pub(crate) mod willow_json;
