//! The rights and quotas of users, as the log enforces them.

pub(super) mod claim_users;
pub(super) mod lost_rights;
pub(super) mod quota;
pub(super) mod waiting_claim_recheck;
