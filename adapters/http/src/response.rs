//! Builds responses: documents, errors, receipts and streamed bodies.

pub(crate) mod document;
pub(crate) mod explain;
pub(crate) mod limit_bodies;
pub(crate) mod memory_limit;
pub(crate) mod problem;
pub(crate) mod receipt;
pub(crate) mod streamed_body;
