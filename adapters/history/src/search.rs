//! The searches of a zone's history. Each is a method of [`crate::ZoneView`], and needs memory only for
//! its answer and one segment's block heads.

pub(crate) mod events;
pub(crate) mod extract;
pub(crate) mod filter;
mod grants;
pub(crate) mod statistics;
