//! The connections to other groups that belong to the connection of one client.
//!
//! They end with it, so the owner of a zone notices when the client is gone. They use HTTP/2, whose
//! pings show that the owner is alive while a claim waits. The owner also recognizes them by that
//! version, so a server's own requests must use HTTP/1.1.

use crate::transport::body::Body;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_core::base::ids::ServerGroupId;
use tenure_core::config::Config;
use tenure_host::GroupDialer;
use tenure_rt::hyper_executor::Executor;
use tenure_rt::net::Stream;
use tenure_rt::{lock, spawn};

/// After this time of silence the owner gets a ping, and has as long to answer it.
const PING_AFTER: Duration = Duration::from_secs(2);

/// At most one connection to each group.
#[derive(Clone, Default)]
pub(crate) struct Upstreams(Arc<Mutex<BTreeMap<ServerGroupId, SendRequest<Body>>>>);

impl Upstreams {
    /// The connection to a group. It is made if there is none.
    pub(crate) async fn connect(
        &self,
        dialer: &GroupDialer,
        config: &Config,
        group: ServerGroupId,
    ) -> io::Result<SendRequest<Body>> {
        let known = lock(&self.0).get(&group).cloned();
        if let Some(sender) = known.filter(|sender| !sender.is_closed()) {
            return Ok(sender);
        }
        let begin = |stream: Stream| async {
            let mut builder = Builder::new(Executor);
            builder
                .timer(TokioTimer::new())
                .keep_alive_interval(PING_AFTER)
                .keep_alive_timeout(PING_AFTER);
            builder
                .handshake(TokioIo::new(stream))
                .await
                .map_err(io::Error::other)
        };
        let connected = dialer.connect((config, group), |it| &it.http, begin);
        let ((sender, connection), permit) = connected.await?;
        // The requests report its errors.
        drop(spawn(async move { drop((connection.await, permit)) }));
        lock(&self.0).insert(group, sender.clone());
        Ok(sender)
    }

    /// Lets the next request try another server of the group. Open requests go on.
    pub(crate) fn forget(&self, group: ServerGroupId) {
        lock(&self.0).remove(&group);
    }
}
