//! Commands, their answers, the names of locks, and their bytes in the log.

pub mod answer;
pub mod claim_outcome;
pub mod closure;
pub mod command;
pub mod history_record;
pub mod key;
pub mod limit_group_pattern;
pub mod lock_event;
pub mod lock_set;
pub mod log_codec;
pub mod pool;
pub(crate) mod schema;
pub mod selector;
pub mod session_name;
pub mod tag_edit;
pub mod tags;
pub mod worker_request;

pub(crate) fn len_to_u64(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// Formats leave out such values.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
