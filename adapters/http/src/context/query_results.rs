//! Takes the result of a query out of the node's reply.

use crate::response::json_document::{add_header_if_stale, json_ok_at_slot};
use crate::transport::body::Response;
use serde::Serialize;
use tenure_core::base::ids::Slot;
use tenure_core::base::time::ClusterTime;

/// The result of a query, and the point of the log at which it is true.
pub(crate) struct Seen<T> {
    pub(crate) value: T,
    pub(crate) slot: Slot,
    pub(crate) stamp: ClusterTime,
    /// Whether this server has answered without the leader.
    pub(crate) is_stale: bool,
}

impl<T> Seen<T> {
    /// The response with a document that shows the result.
    pub(crate) fn respond(&self, body: &impl Serialize) -> Response {
        add_header_if_stale(json_ok_at_slot(self.slot, body), self.is_stale)
    }
}

/// Sends a query, and returns the [`Seen`] content of the variant `$result` of `QueryResult`.
macro_rules! read {
    ($context:expr, $request:expr, $result:ident) => {{
        use tenure_core::node::input::ClientRequest;
        use tenure_core::node::output::{QueryResult, Reply};
        let request = $request;
        let is_stale = matches!(request, ClientRequest::Stale(_) | ClientRequest::Watch(_));
        match $context.query_node(request).await {
            Ok(Reply::Read(point, QueryResult::$result(value))) => {
                Ok($crate::context::query_results::Seen {
                    value,
                    slot: point.slot,
                    stamp: point.stamp,
                    is_stale,
                })
            }
            Ok(reply) => Err($crate::context::reply_to_problem(reply)),
            Err(problem) => Err(problem),
        }
    }};
}
pub(crate) use read;
