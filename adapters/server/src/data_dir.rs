//! The files of a data directory that the server itself reads and writes.

pub(crate) mod bootstrap_file;
pub(crate) mod disk_usage;
pub(crate) mod history;
pub(crate) mod key_usage_file;
pub(crate) mod last_backup_file;
pub(crate) mod members_file;
pub(crate) mod moved_copy_file;
pub(crate) mod open;
pub(crate) mod peers_file;
pub(crate) mod permissions;
pub(crate) mod require_keys_file;
pub(crate) mod small_files;
pub(crate) mod swap_time_file;
pub(crate) mod wal_adapter;
