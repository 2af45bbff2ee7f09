//! Builds responses: documents, errors, receipts and streamed bodies.

pub(crate) mod blocking_holder;
pub(crate) mod dry_run;
pub(crate) mod json_document;
pub(crate) mod limit_bodies;
pub(crate) mod member_list;
pub(crate) mod memory_limit;
pub(crate) mod problem;
pub(crate) mod receipt;
pub(crate) mod streamed_body;
