//! The bytes of the history's files.
//!
//! ```text
//! segment  = block*
//! block    = frame(head)  body          body = the LZ4 block of the records
//! head     = summary  filter  body-length  body-crc  [ended-waits]
//! manifest = "TNRHIST" version  frame(manifest [archives])
//! frame(x) = length:u32  crc:u32  x     little-endian; x is encoded by Postcard
//! ```
//! Servers before 0.3 neither write nor read the parts in brackets, so a server can step back to them.
//! A block has whole entries of one zone. `tenure_core::protocol::history_record` has its records.

pub(crate) mod block;
pub(crate) mod frame;
pub(crate) mod lock_filter;
pub(crate) mod summary;
