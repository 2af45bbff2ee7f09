//! The handlers of signals that run in threads of their own.

pub(crate) mod exit_timeout;
pub(crate) mod nonfatal_server_signals;
pub(crate) mod pid1;
