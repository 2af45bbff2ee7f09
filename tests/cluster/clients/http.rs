//! An HTTP client that sends an `Idempotency-Key` with each request.

use super::pauses::OFFER;
use super::{
    ATTEMPT_TIMEOUT, AcquireOutcome, Claim, Grant, REQUEST_TIMEOUT, Released, Servers, ids,
};
use crate::http_oracle::{HttpOracle, KnownOutcome, is_final, slot};
use crate::oracle::Arrival;
use std::fmt::Write as _;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tenure_core::base::rng::Rng;
use tenure_core::node::input::Token;
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::wire::codes;
use tenure_tests::http::{Http, Response};

/// Longer than a server waits for the log.
const LONG_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(13);

/// An HTTP client.
#[derive(Debug)]
pub(crate) struct HttpClient {
    servers: Servers,
    at: usize,
    conn: Option<Http>,
    ids: Rng,
    name: String,
    oracle: Arc<HttpOracle>,
}

#[derive(Clone, Debug)]
pub(crate) struct RepeatableRequest {
    method: &'static str,
    target: String,
    /// The `Idempotency-Key`, or an empty text.
    key: String,
    /// The token of the grant, or an empty text.
    token: String,
}

impl RepeatableRequest {
    /// The same claim without waiting: the answer comes at once and contains the ticket.
    fn without_waiting(&self) -> Self {
        Self {
            target: format!("{}&async=true", self.target),
            ..self.clone()
        }
    }
}

impl HttpClient {
    pub(crate) fn new(servers: &Servers, seed: u64, name: String, oracle: Arc<HttpOracle>) -> Self {
        let mut ids = ids(seed, &name);
        Self {
            servers: servers.clone(),
            at: usize::try_from(ids.below(64)).expect("it is small"),
            conn: None,
            ids,
            name,
            oracle,
        }
    }

    fn server(&self) -> SocketAddr {
        self.servers.http[self.at % self.servers.http.len()]
    }

    /// A new random `Idempotency-Key`.
    fn key(&mut self) -> String {
        format!("{:016x}{:016x}", self.ids.next(), self.ids.next())
    }

    fn attempt(&mut self, request: &RepeatableRequest) -> io::Result<Response> {
        let answer = self.request(request);
        if request.method == "POST" {
            self.oracle
                .record_attempt(&request.key, answer.as_ref().ok());
        }
        if let Some(slot) = answer.as_ref().ok().and_then(slot) {
            self.oracle.record_slot(slot);
            self.servers
                .pauses
                .record_answer(self.server(), Instant::now());
        }
        answer
    }

    fn request(&mut self, request: &RepeatableRequest) -> io::Result<Response> {
        // Some requests wait until the server gives up, and so do clients that know no other
        // server.
        let is_patient = self.servers.http.len() == 1 || self.ids.below(8) == 0;
        let timeout = if is_patient {
            LONG_ATTEMPT_TIMEOUT
        } else {
            ATTEMPT_TIMEOUT
        };
        let mut conn = match self.conn.take() {
            Some(conn) => conn,
            None => Http::connect(self.server(), ATTEMPT_TIMEOUT)?,
        };
        let headers = [
            ("Idempotency-Key", &*request.key),
            ("Lock-Token", &*request.token),
        ];
        let headers: Vec<_> = headers
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .collect();
        let response = conn.request(request.method, &request.target, &headers, timeout)?;
        self.conn = Some(conn);
        Ok(response)
    }

    fn switch_server(&mut self) {
        self.conn = None;
        self.at += 1;
    }

    /// Repeats a request until it is answered. Also returns whether the first try was answered.
    /// Gives up some claims that certainly had no effect so far.
    fn retry_until_answered(
        &mut self,
        request: &RepeatableRequest,
    ) -> Result<(Response, bool), String> {
        let until = Instant::now() + REQUEST_TIMEOUT;
        let mut is_first = true;
        loop {
            let reason = match self.attempt(request) {
                Ok(response) if is_final(&response) => return Ok((response, is_first)),
                Ok(response) if self.should_give_up(request) => return Ok((response, false)),
                Ok(response) => format!("{response:?}"),
                Err(error) => error.to_string(),
            };
            is_first = false;
            self.switch_server();
            if Instant::now() > until {
                let name = &self.name;
                return Err(format!("{name}: {request:?}: {reason}"));
            }
            std::thread::park_timeout(Duration::from_millis(10));
        }
    }

    fn should_give_up(&mut self, request: &RepeatableRequest) -> bool {
        let is_undone =
            request.method == "POST" && self.oracle.outcome(&request.key) == KnownOutcome::NotDone;
        is_undone && (self.servers.http.len() == 1 || self.ids.below(2) == 0)
    }

    fn claim_request(&mut self, claim: &Claim) -> RepeatableRequest {
        let key = self.key();
        RepeatableRequest {
            method: "POST",
            // The holder's name identifies the request in the log.
            target: target(claim, &key),
            key,
            token: String::new(),
        }
    }

    /// Queues a claim that stays until its timeout. Returns its ticket.
    pub(crate) fn queue(&mut self, claim: &Claim) -> Result<(u64, RepeatableRequest), String> {
        let request = self.claim_request(claim);
        let (response, _) = self.retry_until_answered(&request.without_waiting())?;
        let ticket = ticket_of(&response).filter(|_| response.status == 202);
        let ticket = ticket.ok_or_else(|| format!("no ticket: {response:?}"))?;
        Ok((ticket, request))
    }

    /// Repeats a request until it is answered.
    pub(crate) fn resume_claim(
        &mut self,
        claim: &Claim,
        request: &RepeatableRequest,
    ) -> AcquireOutcome {
        let sent = Instant::now();
        match self.retry_until_answered(request) {
            Ok((response, _)) => acquire_outcome(&claim.key, &response, None, false, sent),
            Err(reason) => AcquireOutcome::NoAnswer(reason),
        }
    }

    /// Takes a lock. Also returns the request, so that it can be repeated. With `ticket_first` the
    /// client first gets a ticket, and then asks for the lock.
    pub(crate) fn acquire(
        &mut self,
        claim: &Claim,
        ticket_first: bool,
    ) -> (AcquireOutcome, RepeatableRequest) {
        let request = self.claim_request(claim);
        let sent = Instant::now();
        let mut ticket = None;
        let mut is_first = true;
        if ticket_first {
            match self.retry_until_answered(&request.without_waiting()) {
                Ok((response, first)) if response.status == 202 => {
                    ticket = (slot(&response).filter(|_| first)).zip(ticket_of(&response));
                    is_first = false;
                }
                // The claim may have waited all the same, since a busy server may report only the
                // end.
                Ok((response, _)) => {
                    let ended = acquire_outcome(&claim.key, &response, None, false, sent);
                    return (ended, request);
                }
                Err(reason) => return (AcquireOutcome::NoAnswer(reason), request),
            }
        }
        let ended = match self.retry_until_answered(&request) {
            Ok((response, first)) => {
                // Other claims go ahead if the client or its server is away, or does not answer an
                // offer in time.
                let was_there = first
                    && sent.elapsed() < OFFER
                    && self.servers.pauses.has_no_pause_since(self.server(), sent);
                let ticket = ticket.filter(|_| was_there);
                // Without a ticket it is unknown whether the claim waited.
                let known = is_first && first && claim.wait.is_zero();
                acquire_outcome(&claim.key, &response, ticket, known, sent)
            }
            Err(reason) => AcquireOutcome::NoAnswer(reason),
        };
        (ended, request)
    }

    /// Repeats the request at another server. `None` if that does not answer now.
    pub(crate) fn repeat_elsewhere(
        &mut self,
        claim: &Claim,
        request: &RepeatableRequest,
    ) -> Option<AcquireOutcome> {
        self.switch_server();
        let sent = Instant::now();
        let response = self.attempt(request).ok()?;
        is_final(&response).then(|| acquire_outcome(&claim.key, &response, None, false, sent))
    }

    fn grant_request(
        &mut self,
        method: &'static str,
        grant: &Grant,
        parameters: &str,
    ) -> RepeatableRequest {
        RepeatableRequest {
            method,
            target: format!("/v1/locks/{}{parameters}", grant.key),
            key: self.key(),
            token: token_text(grant),
        }
    }

    /// Releases a lock. With `twice` it repeats the request at another server, whose answer must be
    /// the same.
    pub(crate) fn release(&mut self, grant: &Grant, twice: bool) -> Result<Released, String> {
        let request = self.grant_request("DELETE", grant, "");
        let first = http_released(&self.retry_until_answered(&request)?.0)?;
        if twice {
            self.switch_server();
            let second = http_released(&self.retry_until_answered(&request)?.0)?;
            if first != second {
                return Err(format!("a retried release: {first:?}, then {second:?}"));
            }
        }
        Ok(first)
    }

    /// Releases a lock with a single try. Returns what is known about its outcome.
    pub(crate) fn release_once(&mut self, grant: &Grant) -> KnownOutcome {
        let request = self.grant_request("DELETE", grant, "");
        let answer = self.attempt(&request).ok();
        if !answer.as_ref().is_some_and(is_final) {
            self.switch_server();
        }
        KnownOutcome::default().after(answer.as_ref())
    }

    /// Renews a lease. Returns when the request was sent, if it succeeded.
    pub(crate) fn renew(&mut self, grant: &Grant) -> Result<Option<Instant>, String> {
        let request = self.grant_request("PATCH", grant, "");
        let sent = Instant::now();
        let (response, _) = self.retry_until_answered(&request)?;
        Ok((response.status == 200).then_some(sent))
    }

    /// Tries once to renew a lease for a longer time than any grant has. Checks whether it
    /// succeeded.
    pub(crate) fn renew_once(
        &mut self,
        grant: &Grant,
        ttl: Duration,
    ) -> Result<KnownOutcome, String> {
        let request =
            self.grant_request("PATCH", grant, &format!("?ttl={}ms", ttl.as_millis() * 10));
        let answer = self.attempt(&request).ok();
        if !answer.as_ref().is_some_and(is_final) {
            self.switch_server();
        }
        let fate = KnownOutcome::default().after(answer.as_ref());
        let lock = self.inspect(&grant.key)?.json();
        let holders = lock["holders"].as_array().into_iter().flatten();
        let mut own = holders.filter(|held| held["fence"] == grant.fence);
        let remaining = own.next().and_then(|held| held["remaining_ms"].as_u64());
        let is_done = remaining.is_some_and(|left| u128::from(left) > ttl.as_millis());
        match (fate, is_done) {
            (KnownOutcome::NotDone, true) | (KnownOutcome::Done, false) => {
                let name = &self.name;
                Err(format!(
                    "{name}: a renewal was told {fate:?}: {answer:?}, {lock}"
                ))
            }
            _ => Ok(fate),
        }
    }

    /// Reads the state of a lock, and records it.
    pub(crate) fn inspect(&mut self, key: &str) -> Result<Response, String> {
        let newest = self.oracle.newest();
        let request = RepeatableRequest {
            method: "GET",
            target: format!("/v1/locks/{key}"),
            key: String::new(),
            token: String::new(),
        };
        let (response, _) = self.retry_until_answered(&request)?;
        self.oracle.record_read(key, &response, newest)?;
        Ok(response)
    }
}

fn target(claim: &Claim, holder: &str) -> String {
    let ttl = match claim.life {
        Lifetime::Lease { ttl_ms } => format!("{ttl_ms}ms"),
        Lifetime::Static | Lifetime::Fixed { .. } => "none".to_owned(),
        Lifetime::Session => unreachable!("HTTP clients have no sessions yet"),
    };
    let mode = match claim.mode {
        Mode::Exclusive => "exclusive",
        Mode::Shared => "shared",
        mode => unreachable!("{mode:?} is not drawn"),
    };
    let wait = claim.wait.as_millis();
    let key = &claim.key;
    format!("/v1/locks/{key}?holder={holder}&ttl={ttl}&wait={wait}ms&mode={mode}")
}

fn ticket_of(response: &Response) -> Option<u64> {
    response.json()["ticket"].as_str()?.parse().ok()
}

fn acquire_outcome(
    key: &str,
    response: &Response,
    ticket: Option<(u64, u64)>,
    is_known: bool,
    sent: Instant,
) -> AcquireOutcome {
    let body = response.json();
    if response.status == 202 {
        return AcquireOutcome::Refused(codes::WAIT_TIMEOUT.number);
    }
    if response.status != 200 {
        let code = codes::ALL.iter().find(|code| body["code"] == code.name);
        return code.map_or_else(
            || AcquireOutcome::NoAnswer(format!("{response:?}")),
            |code| AcquireOutcome::Refused(code.number),
        );
    }
    let token = body["token"].as_str().and_then(parse_token);
    let (Some(token), Some(fence)) = (token, body["fence"].as_u64()) else {
        return AcquireOutcome::NoAnswer(format!("a grant without token or fence: {response:?}"));
    };
    let queued = ticket.map(|(slot, ticket)| Arrival::Queued { slot, ticket });
    let granted = slot(response).filter(|_| is_known);
    AcquireOutcome::Granted(Grant {
        key: key.to_owned(),
        fence,
        token,
        session: None,
        sent,
        entered: queued.or(granted.map(|slot| Arrival::Granted { slot })),
        is_replayed: body["replayed"] == true,
    })
}

fn http_released(response: &Response) -> Result<Released, String> {
    let body = response.json();
    match (
        response.status,
        body["fence"].as_u64(),
        body["already"].as_bool(),
    ) {
        (200, Some(fence), Some(already)) => Ok(Released { fence, already }),
        _ => Err(format!("not released: {response:?}")),
    }
}

/// The token in the format of HTTP.
fn token_text(grant: &Grant) -> String {
    let mut text = format!("{}.", grant.fence);
    for byte in grant.token.0 {
        write!(text, "{byte:02x}").expect("writing to a string does not fail");
    }
    text
}

fn parse_token(text: &str) -> Option<Token> {
    let (_, hex) = text.split_once('.')?;
    let mut token = [0; 32];
    for (index, byte) in token.iter_mut().enumerate() {
        *byte = u8::from_str_radix(hex.get(2 * index..2 * index + 2)?, 16).ok()?;
    }
    Some(Token(token))
}
