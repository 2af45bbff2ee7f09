//! Connects the procedures of [`tenure_core::groups`] to this server's node.

use crate::context::AppState;
use crate::state::node_gateway::NoAnswer;
use std::ops::Deref;
use std::time::Duration;
use tenure_core::base::feature_level::Level;
use tenure_core::base::ids::{ChangeId, ClusterId, ZoneId};
use tenure_core::base::time::HostTime;
use tenure_core::config::{Config, KeyUsage, Member};
use tenure_core::groups::{GroupError, GroupState, Network, OwnNode, ServerPort};
use tenure_core::node::input::ClientRequest;
use tenure_core::node::output::{Failure, Reply};
use tenure_core::wire::groups::{GroupReply, GroupRequest};

impl Network for AppState {
    fn now(&self) -> HostTime {
        self.groups.now()
    }

    async fn sleep(&self, time: Duration) {
        self.groups.sleep(time).await;
    }

    async fn call(
        &self,
        http: &str,
        request: &GroupRequest,
        patience: Duration,
    ) -> Result<GroupReply, GroupError> {
        Box::pin(self.groups.call(http, request, patience)).await
    }

    async fn probe(&self, server: &Member, port: ServerPort) -> Result<(), String> {
        Box::pin(self.groups.probe(server, port)).await
    }

    async fn identify(&self, server: &Member) -> Result<Option<ClusterId>, String> {
        Box::pin(self.groups.identify(server)).await
    }

    fn with_state<T>(&self, access: impl FnOnce(&mut GroupState) -> T) -> T {
        self.groups.with_state(access)
    }

    fn report(&self, status: String) {
        self.groups.report(status);
    }
}

impl OwnNode for AppState {
    fn config(&self) -> impl Deref<Target = Config> {
        self.config.current()
    }

    async fn wait_for_change(&self, seen: ChangeId) {
        let mut config = self.config.clone();
        while config.current().shared().version().change == seen {
            if !config.changed().await {
                std::future::pending::<()>().await; // the server stops
            }
        }
    }

    fn level(&self) -> Level {
        self.config.stored_level()
    }

    fn key_usage(&self) -> KeyUsage {
        self.config.key_usage()
    }

    async fn ask(&self, request: ClientRequest) -> Reply {
        let reply = self
            .gateway
            .call_with_retry(request, ZoneId::default())
            .await;
        reply.unwrap_or_else(|NoAnswer| Reply::Failed(Failure::NoQuorum))
    }
}
