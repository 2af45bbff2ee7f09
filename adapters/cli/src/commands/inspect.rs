//! The commands that show locks and their clients, and change nothing.

mod client_table;
pub(crate) mod history;
pub(crate) mod lock_events;
pub(crate) mod ls;
pub(crate) mod observe;
pub(crate) mod queue;
pub(crate) mod sessions;
pub(crate) mod show;
