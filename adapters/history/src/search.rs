//! The searches of a zone's history. Each is a method of [`crate::ZoneView`], and needs memory only for
//! its answer and one segment's block heads.

mod claim_end;
pub(crate) mod closures;
pub(crate) mod deletion;
pub(crate) mod events;
pub(crate) mod extract;
pub(crate) mod filter;
mod grants;
pub(crate) mod statistics;
mod waits;
