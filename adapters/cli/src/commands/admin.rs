//! The commands with which operators inspect and change a cluster.

pub(crate) mod config;
pub(crate) mod doctor;
pub(crate) mod member;
pub(crate) mod snapshot;
pub(crate) mod token_key;
pub(crate) mod top;
pub(crate) mod user;
