//! The handlers of signals that `main` installs before it runs a command.

pub(crate) mod nonfatal_server_signals;
pub(crate) mod pid1;
