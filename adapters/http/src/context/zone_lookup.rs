//! Looks again for a zone that this server does not know, since it may be behind the leader.

use super::Context;
use crate::request::head::RequestZone;
use crate::response::problem::Problem;
use std::sync::Arc;
use tenure_core::config::Principal;
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::{Failure, NotReady, Reply};
use tenure_core::protocol::command::RetryIdentity;

impl Context {
    /// Lets the node catch up if the zone of the address is unknown, and uses the zone if it exists then.
    /// This precedes the choice of a group. Call it before the context is cloned.
    ///
    /// A forwarded request needs no lookup: its sender knows the zone, and gets a retryable error.
    pub(crate) async fn resolve_unknown_zone(&mut self) -> Result<(), Problem> {
        let Some(name) = self.unknown_zone_name().filter(|_| !self.is_forwarded()) else {
            return Ok(());
        };
        let reply = Box::pin(self.catch_up()).await?;
        if let Some(zone) = self.config().shared().zone_named(name) {
            let head = Arc::get_mut(&mut self.head).expect("the context is not cloned");
            head.zone = Some(RequestZone::Known(zone));
            return Ok(());
        }
        match reply {
            Reply::Failed(Failure::NoSuchZone) if self.principal() == Principal::Local => {
                Err(Problem::unknown_zone(name))
            }
            // The node checks permissions first, so an error here would tell that no such zone exists.
            Reply::Failed(Failure::NotReady(NotReady::Drained { .. })) => Ok(()),
            Reply::Failed(failure) => Err(Problem::from_failure(&failure)),
            // What a user may learn depends on its request.
            _ => Ok(()),
        }
    }

    /// The node answers each request in an unknown zone only after a read index.
    async fn catch_up(&self) -> Result<Reply, Problem> {
        let _waiting = self.head.charge();
        let mut call = self.start_node_call(RetryIdentity::None, ClientRequest::Me)?;
        let reply = call.next_reply().await;
        Ok(reply.unwrap_or(Reply::Failed(Failure::NoQuorum)))
    }
}
