//! A native connection that sends one request or many, and checks the answers.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tenure_core::base::ids::RequestId;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::wire::client::ServerMessage;
use tenure_core::wire::codes;
use tenure_tests::native::Native;

/// How long a server may need for anything. A build that stalls shall still give figures.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);
/// The most requests of a pipeline without an answer.
const OPEN_MAX: usize = 512;

pub(super) struct Connection {
    native: Native,
    last_id: u128,
}

impl Connection {
    /// An empty `zone` is the default one.
    pub(super) fn open(address: SocketAddr, zone: &str) -> Self {
        let native = Native::connect(address, TIMEOUT).expect("it listens");
        Self {
            native: native.in_zone(zone),
            last_id: 0,
        }
    }

    pub(super) fn ping(&mut self) {
        self.native.ping(TIMEOUT).expect("it answers");
    }

    /// Repeats a request until the server serves it. Returns the final answer.
    pub(super) fn call(&mut self, request: &ClientRequest) -> ServerMessage {
        let until = Instant::now() + TIMEOUT;
        loop {
            let id = self.next_id();
            let answered = self
                .native
                .request(id, &RetryIdentity::None, request, TIMEOUT);
            let message = answered.expect("it answers").message;
            if is_served(&message) {
                return message;
            }
            assert!(Instant::now() < until, "never served: {message:?}");
        }
    }

    /// Sends requests with many open at a time, and repeats each until the server serves it. A claim
    /// that waits counts as served. Returns the last answer.
    pub(super) fn pipeline(
        &mut self,
        mut requests: impl Iterator<Item = (RetryIdentity, ClientRequest)>,
    ) -> Option<ServerMessage> {
        let (mut open, mut last) = (BTreeMap::new(), None);
        let mut until = Instant::now() + TIMEOUT;
        loop {
            if open.len() <= OPEN_MAX / 2 {
                open.extend(self.send(requests.by_ref().take(OPEN_MAX / 2)));
            }
            if open.is_empty() {
                return last;
            }
            let received = self.native.receive(until).expect("it serves requests");
            match open.remove(&received.id) {
                Some(request) if !is_served(&received.message) => open.extend(self.send([request])),
                Some(_) => (last, until) = (Some(received.message), Instant::now() + TIMEOUT),
                None => {} // the end of a wait
            }
        }
    }

    /// Sends all requests at once, repeats each until the server serves it, and returns the answers.
    pub(super) fn call_all(
        &mut self,
        requests: impl Iterator<Item = ClientRequest>,
    ) -> Vec<ServerMessage> {
        let (mut open, mut answers) = (
            BTreeMap::from_iter(self.send(requests.map(plain))),
            Vec::new(),
        );
        let until = Instant::now() + TIMEOUT;
        while !open.is_empty() {
            let received = self.native.receive(until).expect("it serves requests");
            let request = open.remove(&received.id).expect("no claim waits");
            match is_served(&received.message) {
                true => answers.push(received.message),
                false => open.extend(self.send([request])),
            }
        }
        answers
    }

    /// Sends all requests at once, and disconnects when all have ended or the time is over. Returns
    /// how many the server has served.
    pub(super) fn burst(
        mut self,
        requests: impl Iterator<Item = ClientRequest>,
        until: Instant,
    ) -> u32 {
        let (mut open, mut served) = (self.send(requests.map(plain)).len(), 0);
        while open > 0 {
            let message = match self.native.receive(until) {
                Err(error) if error.kind() == ErrorKind::TimedOut => break,
                received => received.expect("it keeps the connection").message,
            };
            if !is_waiting(&message) {
                open -= 1;
                served += u32::from(is_served(&message));
            }
        }
        served
    }

    fn send(
        &mut self,
        requests: impl IntoIterator<Item = (RetryIdentity, ClientRequest)>,
    ) -> Vec<(RequestId, (RetryIdentity, ClientRequest))> {
        let requests = requests.into_iter().map(|it| (self.next_id(), it));
        let requests: Vec<_> = requests.collect();
        let parts = requests
            .iter()
            .map(|(id, (client, request))| (*id, client, request));
        self.native.send_all(parts).expect("it reads");
        requests
    }

    const fn next_id(&mut self) -> RequestId {
        self.last_id += 1;
        RequestId::new(self.last_id)
    }
}

/// A request whose answer the servers do not remember, so that it costs no memory.
pub(super) const fn plain(request: ClientRequest) -> (RetryIdentity, ClientRequest) {
    (RetryIdentity::None, request)
}

const fn is_waiting(message: &ServerMessage) -> bool {
    matches!(
        message,
        ServerMessage::Decided {
            answer: Answer::Queued { .. } | Answer::Offered { .. },
            ..
        }
    )
}

/// False if the server was overloaded or had no leader. Panics if the request was wrong, since its
/// refusal would be measured instead of its work.
fn is_served(message: &ServerMessage) -> bool {
    let ServerMessage::Rejected(refusal) = message else {
        return true;
    };
    let is_any = |codes: &[codes::Code]| codes.iter().any(|code| code.number == refusal.code);
    let is_result = is_any(&[
        codes::HELD,
        codes::WAIT_TIMEOUT,
        codes::LIMITED,
        codes::NO_ITEM,
    ]);
    let is_overload = refusal.retryable && refusal.code >= codes::BUSY.number;
    assert!(is_result || is_overload, "{refusal}");
    is_result
}
