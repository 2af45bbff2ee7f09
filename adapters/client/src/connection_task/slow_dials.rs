//! Lets a connection through proxies outlive its attempt.
//!
//! It takes up to nine round trips, which from far away is longer than the core's client waits for one
//! address. A longer timeout would delay every failover, so the next attempt there takes the connection over.

use super::BoxFuture;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tenure_rt::net::Stream;
use tenure_rt::sync::oneshot;
use tenure_rt::{clock, lock, spawn};

/// How long a finished connection is kept. A server closes it if it stays unauthenticated.
const KEEP_FOR: Duration = Duration::from_secs(8);

type Dialed = io::Result<Stream>;

enum Dial {
    /// With the attempt that has asked for it last.
    Running(oneshot::Sender<Dialed>),
    Finished(Dialed),
}

/// At most one connection for each address.
#[derive(Clone, Default)]
pub(super) struct SlowDials(Arc<Mutex<BTreeMap<String, Dial>>>);

impl SlowDials {
    /// An error that has come too late for its attempt.
    pub(super) fn take_error(&self) -> Option<io::Error> {
        match lock(&self.0)
            .extract_if(.., |_, dial| matches!(dial, Dial::Finished(Err(_))))
            .next()?
        {
            (_, Dial::Finished(dialed)) => dialed.err(),
            (_, Dial::Running(_)) => None,
        }
    }

    /// Takes over an earlier connection to this address, or else runs `connect`.
    pub(super) fn resume_or_start(
        &self,
        address: &str,
        connect: BoxFuture<Dialed>,
    ) -> BoxFuture<Dialed> {
        let (sender, receiver) = oneshot::channel();
        let mut dials = lock(&self.0);
        match dials.remove(address) {
            Some(Dial::Finished(Ok(stream))) => return Box::pin(async { Ok(stream) }),
            Some(Dial::Running(_)) => {}
            Some(Dial::Finished(Err(_))) | None => {
                drop(spawn(self.clone().run(address.to_owned(), connect)))
            }
        }
        dials.insert(address.to_owned(), Dial::Running(sender));
        Box::pin(async { receiver.await.map_err(io::Error::other)? })
    }

    async fn run(self, address: String, connect: BoxFuture<Dialed>) {
        let dialed = connect.await;
        if self.deliver_or_keep(&address, dialed) {
            return;
        }
        clock::sleep(KEEP_FOR).await;
        lock(&self.0).retain(|dialed, dial| *dialed != address || matches!(dial, Dial::Running(_)));
    }

    /// Returns whether an attempt was still waiting.
    fn deliver_or_keep(&self, address: &str, dialed: Dialed) -> bool {
        let mut dials = lock(&self.0);
        if let Some(Dial::Running(attempt)) = dials.remove(address)
            && let Err(dialed) = attempt.send(dialed)
        {
            dials.insert(address.to_owned(), Dial::Finished(dialed));
            return false;
        }
        true
    }
}
