//! What the server writes for people: standard error, progress lines and suggested commands.

pub(crate) mod catch_up_progress;
pub mod progress;
pub mod shell_quote;
pub mod stderr_writer;
