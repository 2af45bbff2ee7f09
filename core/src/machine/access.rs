//! The rights and quotas of users, as the log enforces them.

pub(super) mod quota;
pub(super) mod recheck;
pub(super) mod rights;
pub(super) mod user;
