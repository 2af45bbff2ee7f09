//! Types that programs can build or match whole, as they were released. They gain no field or variant.
//! Their counterparts in `tenure_core` may, so this module converts between the two.

mod claim;
mod explained;
mod lock_set;
mod request;

pub use claim::{Acquire, Grant, WaitingView};
pub use explained::Explained;
pub use lock_set::LockSet;
pub use request::ClientRequest;
