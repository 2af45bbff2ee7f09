//! Checks a client before its body is read or its request is forwarded.
//!
//! The published configuration only saves a question to the node, which checks again, or else the owner
//! does. Each refusal comes from the node.

use super::Context;
use crate::request::authentication::is_public_path;
use crate::response::problem::Problem;
use tenure_core::config::{Enforcement, Rights, User, Verb};
use tenure_core::node::input::{ClientRequest, Query};

impl Context {
    /// Refuses a client that is no user, unless its path is public.
    pub(crate) async fn authenticate(&self) -> Result<(), Problem> {
        if is_public_path(self.head.parts.uri.path()) {
            return Ok(());
        }
        if !self.state.config.accepts(self.principal(), |_, _| true) {
            let _waiting = self.head.charge();
            Box::pin(self.query_node(ClientRequest::Me)).await?;
        }
        self.head.source.set_backlog_user(self.principal());
        Ok(())
    }

    /// Whether the client surely may know that the zone of the request exists.
    pub(crate) fn is_zone_visible(&self) -> bool {
        let config = &self.state.config;
        config.is_zone_visible(self.principal(), self.zone())
    }

    /// Refuses a client that may not read the configuration, which each request for home needs.
    pub(crate) async fn require_config_read_right(&self) -> Result<(), Problem> {
        let may_read = |rights: &Rights, user: User<'_>| match user {
            User::Named(name) if rights.enforcement() == Enforcement::On => rights
                .permitted_locks(name, Verb::Read, None)
                .contains_all(),
            User::Named(_) | User::Local | User::Itself => true,
        };
        if !self.state.config.accepts(self.principal(), may_read) {
            self.query_node(ClientRequest::Read(Query::Config)).await?;
        }
        Ok(())
    }
}
