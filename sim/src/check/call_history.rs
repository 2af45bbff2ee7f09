//! The calls of clients and their answers, by lock and in true time. A linearizability checker uses
//! this history, which contains nothing of the log.

use crate::Nanos;
use std::collections::BTreeMap;
use tenure_core::base::ids::Fence;
use tenure_core::protocol::command::Mode;
use tenure_core::protocol::key::Key;

/// A request together with its answer.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum CallOutcome {
    /// A grant. If it is `endless`, only a release ends it; others may end by time.
    Granted {
        /// The fence of the grant.
        fence: Fence,
        /// The mode of the grant.
        mode: Mode,
        /// Whether the grant never expires.
        endless: bool,
    },
    /// A release. Without an answer it may or may not have happened.
    Released {
        /// The fence of the grant.
        fence: Fence,
        /// Whether the grant had ended before.
        was_ended: bool,
    },
    /// A conversion to a weaker mode. Without an answer it may or may not have happened.
    Converted {
        /// The fence of the grant.
        fence: Fence,
        /// The new mode.
        mode: Mode,
    },
    /// A read of the lock.
    Read {
        /// The fences of the holders.
        fences: Vec<Fence>,
    },
}

/// One call of a client, with its answer.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Call {
    /// The client that made the call.
    pub client: usize,
    /// The lock.
    pub key: Key,
    /// When the request was first sent.
    pub called: Nanos,
    /// When the answer came; none if the client gave up or died.
    pub returned: Option<Nanos>,
    /// The request and its answer.
    pub outcome: CallOutcome,
}

/// All calls of a run.
#[derive(Debug, Default)]
pub struct CallHistory {
    done: Vec<Call>,
    /// Releases and conversions to weaker modes that are not answered yet.
    open: BTreeMap<(usize, Fence, Key), Call>,
}

impl CallHistory {
    /// A call was answered.
    pub fn on_answer(&mut self, call: Call) {
        if let CallOutcome::Released { fence, .. } | CallOutcome::Converted { fence, .. } =
            call.outcome
        {
            self.open.remove(&(call.client, fence, call.key.clone()));
        }
        self.done.push(call);
    }

    /// A client asks to release a lock, which may happen at any time from now on.
    pub fn on_release_requested(&mut self, client: usize, key: &Key, called: Nanos, fence: Fence) {
        let call = Call {
            client,
            key: key.clone(),
            called,
            returned: None,
            outcome: CallOutcome::Released {
                fence,
                was_ended: true,
            },
        };
        self.open
            .entry((client, fence, key.clone()))
            .or_insert(call);
    }

    /// A client asks for a weaker mode, which it may get at any time from now on.
    pub fn on_downgrade_requested(
        &mut self,
        client: usize,
        key: &Key,
        called: Nanos,
        fence: Fence,
        mode: Mode,
    ) {
        let call = Call {
            client,
            key: key.clone(),
            called,
            returned: None,
            outcome: CallOutcome::Converted { fence, mode },
        };
        self.open.insert((client, fence, key.clone()), call);
    }

    /// An operator asks to take a grant, which may end at any time from now on.
    pub fn on_force_requested(&mut self, key: &Key, called: Nanos, fence: Fence) {
        self.on_release_requested(usize::MAX, key, called, fence);
    }

    /// All calls. Those without an answer are last.
    pub fn take_all(&mut self) -> Vec<Call> {
        let mut calls = std::mem::take(&mut self.done);
        calls.extend(std::mem::take(&mut self.open).into_values());
        calls
    }
}
