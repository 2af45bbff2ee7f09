//! The handlers of signals that `main` installs before it runs a command.

pub(crate) mod non_stop_signals;
pub(crate) mod pid1;
