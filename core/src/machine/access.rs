//! The rights and quotas of users, and the quotas of zones, as the log enforces them.

pub(super) mod claim_users;
mod closed_zone;
pub(super) mod lost_rights;
pub(super) mod quota;
pub(super) mod waiting_claim_recheck;
pub(super) mod zone_quota;
