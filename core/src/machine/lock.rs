//! The rules of locks: how claims are granted, wait, change and end.

pub(super) mod acquire;
pub(super) mod adopt;
pub(super) mod cancel;
pub(super) mod claim_locks;
pub(super) mod claim_plan;
pub(super) mod convert;
pub(super) mod deadlock;
pub(super) mod fence_gate;
pub(super) mod force_release;
pub(super) mod grant;
pub(super) mod lock_delay;
pub(super) mod lost_grants;
pub(super) mod metadata;
pub(super) mod owner;
pub(super) mod pool;
pub(super) mod reenter;
pub(super) mod release;
pub(super) mod renewal;
pub(super) mod revoke;
pub(super) mod sharing;
pub(super) mod taint_review;
pub(super) mod taints;
pub(super) mod transfer;
pub(super) mod wait_queue;
