//! The commands with which operators inspect and change a cluster.

pub(crate) mod apply;
mod cause_args;
pub(crate) mod config;
mod config_change;
pub(crate) mod doctor;
pub(crate) mod force_unlock;
pub(crate) mod group;
mod group_freezes;
mod history_deletion;
pub(crate) mod kill;
pub(crate) mod member;
mod member_table;
pub(crate) mod snapshot;
pub(crate) mod token_key;
pub(crate) mod top;
pub(crate) mod user;
pub(crate) mod zone;
