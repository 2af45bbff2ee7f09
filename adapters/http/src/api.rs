//! The operations of the API: their table, how a request finds one, and their description.

pub(crate) mod csrf;
pub(crate) mod openapi;
pub(crate) mod openapi_viewer;
pub(crate) mod operation;
pub(crate) mod route_lookup;
pub(crate) mod router;
pub(crate) mod routes;
pub(crate) mod tunnel;
