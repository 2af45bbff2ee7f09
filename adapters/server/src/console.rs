//! What the server writes for people: the standard streams, progress lines and suggested commands.

pub(crate) mod catch_up_progress;
pub(crate) mod line_queue;
pub mod progress;
pub mod shell_quote;
pub mod stderr_writer;
pub mod stdout_writer;
