//! The rights and quotas of users, as the log enforces them.

pub(super) mod claim_recheck;
pub(super) mod claim_users;
pub(super) mod quota;
pub(super) mod rights;
