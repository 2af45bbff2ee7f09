//! The commands that make, change and end a claim on a lock.

pub(crate) mod acquire;
pub(crate) mod booking;
pub(crate) mod cancel;
pub(crate) mod enclosing_locks;
pub(crate) mod explain;
mod grant_proof;
pub(crate) mod newest;
pub(crate) mod release;
pub(crate) mod renew;
pub(crate) mod wait_notices;
