//! Detects a wrong state: by a digest that servers compare, and by an audit of all invariants.

pub(super) mod audit;
pub(super) mod digest;
