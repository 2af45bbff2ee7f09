//! The handlers of signals that `main` installs before it runs a command.

pub(crate) mod pid1;
pub(crate) mod server;
