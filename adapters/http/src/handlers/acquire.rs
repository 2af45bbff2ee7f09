//! What the handlers that take locks share: the claim, its wait, and locks that last as long as a
//! connection.

pub(crate) mod any_of;
pub(crate) mod connection_lock;
pub(crate) mod holder_details;
pub(crate) mod lock_claim_params;
pub(crate) mod wait;
