//! The rules of locks: how claims are granted, wait, change and end.

pub(super) mod any_of;
pub(super) mod convert;
pub(super) mod deadlock;
pub(super) mod force;
pub(super) mod grant;
pub(super) mod lock_delay;
pub(super) mod lookup;
pub(super) mod metadata;
pub(super) mod min_fence;
pub(super) mod plan;
pub(super) mod reenter;
pub(super) mod renewal;
pub(super) mod revoke;
pub(super) mod transfer;
pub(super) mod wait_queue;
