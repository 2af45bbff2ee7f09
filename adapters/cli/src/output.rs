//! What the program prints, and its exit codes.

pub(crate) mod blockers;
pub(crate) mod client_errors;
pub(crate) mod csv;
pub(crate) mod dry_run;
pub(crate) mod duration;
pub(crate) mod escape;
pub(crate) mod exit;
pub(crate) mod grant;
pub(crate) mod lock_fields;
pub(crate) mod lock_view;
pub(crate) mod print;
pub(crate) mod response_reader;
pub(crate) mod server_log;
pub(crate) mod suggested_commands;
pub(crate) mod table;
pub(crate) mod text;
pub(crate) mod time_zone;
