//! A cluster, over HTTP.

use crate::claim::Claim;
use crate::error::Error;
use crate::result_types::{Held, Lock, Verdict};
use crate::service::LockService;
use parse_responses::{parse_fence, parse_holder, parse_holders, parse_lock};
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fmt, io};
use tenure_core::base::token::{PrivateKey, SignedAction, TokenText};
use tenure_core::node::input::{Proof, Verify};
use tenure_core::protocol::command::{Lifetime, Mode};
use tenure_core::protocol::key::Key;
use tenure_core::wire::codes::{self, Outcome};
use tenure_http::client::{HttpRequest, percent_encode, send_to_host};
use tenure_rt::clock::{self, millis};
use tenure_rt::net::Dialer;
use tenure_rt::select;

mod parse_responses;

/// How long a call is tried. The waiting time of a claim is added.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a server may wait for an event before it answers.
const WATCH_WAIT: Duration = Duration::from_secs(60);
/// The pause after a round through all servers.
const PAUSE: Duration = Duration::from_millis(100);
/// When a server has not answered a request for this time, it is asked for its readiness, and again
/// after each [`READY_CHECK_EVERY`].
const READY_CHECK_AFTER: Duration = Duration::from_secs(1);
/// The time between further checks of a server that is ready but has not answered.
const READY_CHECK_EVERY: Duration = Duration::from_secs(15);
/// How long a server may take to answer that it is ready. One that is not ready answers within a
/// second.
const READY_TIMEOUT: Duration = Duration::from_secs(2);

/// A cluster, over HTTP, with one connection for each call. Any server answers all requests. If one
/// does not answer or is not ready, the next one gets the request. Every claim has an
/// `Idempotency-Key`, so that a retry does not take the lock twice.
#[derive(Clone, Debug)]
pub struct Http {
    servers: Arc<[String]>,
    /// The index of the server that answered last.
    current: Arc<AtomicUsize>,
    key: Option<PrivateKey>,
    api_key: Option<ApiKey>,
    dialer: Dialer,
}

/// The API key of a user, which `Debug` does not show.
#[derive(Clone)]
struct ApiKey(Arc<str>);

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(..)")
    }
}

impl Http {
    /// Uses these servers, given as `host:port`.
    ///
    /// # Errors
    ///
    /// The list is empty.
    pub fn new<E: Into<String>>(servers: impl IntoIterator<Item = E>) -> Result<Self, Error> {
        let servers: Arc<[String]> = servers.into_iter().map(Into::into).collect();
        if servers.is_empty() {
            return Err(Error::Invalid("no servers were given".to_owned()));
        }
        Ok(Self {
            servers,
            current: Arc::default(),
            key: None,
            api_key: None,
            dialer: Dialer::PLAIN,
        })
    }

    /// The same cluster, as the user of this API key. The key also proves the servers, over TLS.
    /// Without one, only servers on loopback that require no key can be used.
    ///
    /// # Errors
    ///
    /// The text is not an API key.
    pub fn with_api_key(mut self, api_key: &str) -> Result<Self, Error> {
        let is_plain = |secret: &str| secret.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let halves = api_key
            .strip_prefix("tnr_")
            .and_then(|rest| rest.split_once('_'));
        let halves = halves.filter(|(secret, _)| is_plain(secret));
        let dialer = halves.and_then(|_| Dialer::for_api_key(api_key));
        let message = "this is not an API key: use one that `tenure user add` printed";
        self.dialer = dialer.ok_or_else(|| Error::Invalid(message.to_owned()))?;
        self.api_key = Some(ApiKey(api_key.into()));
        Ok(self)
    }

    /// The same cluster, with grants bound to this key, so that only its owner can renew and
    /// release them.
    #[must_use]
    pub fn proved_by(mut self, key: PrivateKey) -> Self {
        self.key = Some(key);
        self
    }

    /// Sends a request with the proof of a grant: its token, and a signature if the token is bound to
    /// a key.
    async fn send_with_proof(
        &self,
        method: &'static str,
        held: &Held,
        act: SignedAction<'_>,
        ttl: Option<&str>,
    ) -> Result<Value, Error> {
        let key = self.key.as_ref();
        let signed = key.and_then(|key| held.proof.signed(key, act));
        let proof = signed.as_ref().unwrap_or(&held.proof);
        let signature = proof.bound.as_ref().and_then(|bound| bound.signature);
        let signature = signature.map(|signature| signature.to_string());
        let token = proof.text().to_string();
        let mut form = vec![("token", token.as_str())];
        form.extend(signature.as_deref().map(|by_key| ("signature", by_key)));
        form.extend(ttl.map(|ttl| ("ttl", ttl)));
        let path = lock_url_path(held.key());
        self.send_with_failover(build_request(method, &path, &form), TIMEOUT)
            .await
    }

    /// Sends a request to one server after the other until one gives a final answer. All requests
    /// of this client are safe to repeat. Once a request may have taken effect, a later try that
    /// did not does not change that outcome.
    async fn send_with_failover(
        &self,
        request: HttpRequest<'_>,
        timeout: Duration,
    ) -> Result<Value, Error> {
        let api_key = self.api_key.as_ref().map(|key| &*key.0);
        let request = HttpRequest { api_key, ..request };
        let until = clock::now().plus(timeout);
        let mut outcome = Outcome::NotApplied;
        let mut reason = "no server answered in time".to_owned();
        for attempt in 1.. {
            let at = self.current.load(Ordering::Relaxed) % self.servers.len();
            let left = until.since(clock::now());
            if left.is_zero() {
                break;
            }
            // Boxed, since callers keep many of these calls in one future.
            let answer = Box::pin(send_while_server_ready(
                &self.dialer,
                &self.servers[at],
                &request,
            ));
            let answer = clock::timeout(left, answer).await;
            match answer {
                Some(Ok((200, document))) => return Ok(document),
                // The claim waits. The same request continues the wait, at any server.
                Some(Ok((202, _))) => {
                    outcome = Outcome::Unknown;
                    continue;
                }
                Some(Ok((_, problem))) => match problem_to_error(&problem) {
                    Error::Unavailable { outcome: of, text } => {
                        reason = text;
                        if of != Outcome::NotApplied {
                            outcome = of;
                        }
                    }
                    error => return Err(error),
                },
                Some(Err(error)) => (outcome, reason) = (Outcome::Unknown, error.to_string()),
                None => {
                    outcome = Outcome::Unknown;
                    break;
                }
            }
            self.current.store(at + 1, Ordering::Relaxed);
            if attempt % self.servers.len() == 0 {
                clock::sleep_until(clock::now().plus(PAUSE).min(until)).await;
            }
        }
        Err(unavailable_error(outcome, &reason))
    }

    /// The position after the events of a lock so far. With `since`, first waits for an event after
    /// that position.
    async fn poll_event_position(&self, key: &Key, since: Option<&str>) -> Result<String, Error> {
        let lock = percent_encode(&key.to_string());
        let wait = millis(WATCH_WAIT);
        let path = match since {
            None => format!("/v1/events?lock={lock}&limit=1"),
            Some(since) => format!("/v1/events?lock={lock}&since={since}&wait={wait}"),
        };
        let document =
            self.send_with_failover(HttpRequest::get(&path), TIMEOUT.saturating_add(WATCH_WAIT));
        let since = document.await?["since"].as_str().map(str::to_owned);
        since.ok_or_else(unexpected_answer)
    }
}

/// Sends a request to a server, and gives up if the server stops being ready: it may hang, or be
/// disconnected from the others.
async fn send_while_server_ready(
    dialer: &Dialer,
    server: &str,
    request: &HttpRequest<'_>,
) -> io::Result<(u16, Value)> {
    select! {
        biased;
        answer = send_to_host(dialer, server, request) => answer,
        () = wait_until_not_ready(dialer, server) => Err(io::Error::other("the server does not answer")),
    }
}

/// Returns when a server that is slow to answer does not report that it is ready.
async fn wait_until_not_ready(dialer: &Dialer, server: &str) {
    let mut pause = READY_CHECK_AFTER;
    loop {
        clock::sleep(pause).await;
        let ready = HttpRequest::get("/readyz");
        let response = clock::timeout(READY_TIMEOUT, send_to_host(dialer, server, &ready)).await;
        let serves = match response {
            Some(Ok((200, _))) => true,
            // The server has a quorum and refuses only new work. It goes on with requests that it
            // has taken.
            Some(Ok((_, problem))) => problem["code"] == codes::NOT_READY.name,
            Some(Err(_)) | None => false,
        };
        if !serves {
            return;
        }
        pause = READY_CHECK_EVERY;
    }
}

impl LockService for Http {
    async fn acquire(&self, claim: Claim) -> Result<Held, Error> {
        let ttl = match claim.lifetime {
            Lifetime::Lease { ttl_ms } => ttl_ms.to_string(),
            Lifetime::Static | Lifetime::Fixed { .. } => "none".to_owned(),
            Lifetime::Session => return Err(Error::Invalid("a session's lock has no ttl".into())),
        };
        let wait = millis(claim.wait).to_string();
        let mut form = vec![("ttl", ttl.as_str()), ("wait", &wait)];
        if !claim.holder.is_empty() {
            form.push(("holder", &claim.holder));
        }
        let expires;
        if let Lifetime::Fixed { ms } = claim.lifetime {
            expires = ms.to_string();
            form.push(("expires", &expires));
        }
        if claim.overlaps {
            form.push(("overlap", "true"));
        }
        let public = self.key.as_ref().map(|key| key.public().to_string());
        form.extend(public.as_deref().map(|key| ("public_key", key)));
        let numbers;
        if let Mode::Permits { n, capacity } = claim.mode {
            numbers = (n.to_string(), capacity.to_string());
            form.extend([("permits", &*numbers.0), ("capacity", &*numbers.1)]);
        } else {
            form.push(("mode", claim.mode.name()));
        }
        let path = lock_url_path(&claim.key);
        let key = new_idempotency_key()?;
        let mut request = build_request("POST", &path, &form);
        request.idempotency_key = Some(&key);
        let document = self
            .send_with_failover(request, TIMEOUT.saturating_add(claim.wait))
            .await?;
        let token = document["token"].as_str().and_then(TokenText::parse);
        let token = token.ok_or_else(unexpected_answer)?;
        let lock = document["lock"].as_str();
        let key = lock.and_then(|lock| Key::from_text(lock).ok());
        let proof = Proof::by_text(key.ok_or_else(unexpected_answer)?, token);
        let ttl = document["ttl_ms"].as_u64().map(Duration::from_millis);
        Ok(Held { proof, ttl })
    }

    async fn release(&self, held: &Held) -> Result<bool, Error> {
        let document =
            self.send_with_proof("DELETE", held, SignedAction::Release { all: false }, None);
        let already = document.await?["already"].as_bool();
        already.ok_or_else(unexpected_answer)
    }

    async fn renew(&self, held: &Held, ttl: Option<Duration>) -> Result<Duration, Error> {
        let act = SignedAction::Renew(ttl.map(millis));
        let ttl = ttl.map(|ttl| millis(ttl).to_string());
        let document = self.send_with_proof("PATCH", held, act, ttl.as_deref());
        let ttl_ms = document.await?["ttl_ms"].as_u64();
        ttl_ms
            .map(Duration::from_millis)
            .ok_or_else(unexpected_answer)
    }

    async fn query(&self, key: &Key) -> Result<Lock, Error> {
        let document = self
            .send_with_failover(HttpRequest::get(&lock_url_path(key)), TIMEOUT)
            .await?;
        parse_lock(&document).ok_or_else(unexpected_answer)
    }

    async fn verify(&self, grant: Verify) -> Result<Verdict, Error> {
        let fence = grant.fence;
        let key = grant.bound;
        let text = |token| TokenText { fence, token, key }.to_string();
        let token = grant.token.map(text);
        let fence = fence.to_string();
        let mut form = vec![("fence", fence.as_str())];
        form.extend(token.as_deref().map(|token| ("token", token)));
        let path = format!("{}:verify", lock_url_path(&grant.key));
        let document = self
            .send_with_failover(build_request("POST", &path, &form), TIMEOUT)
            .await?;
        let is_held = document["held"].as_bool().ok_or_else(unexpected_answer)?;
        let held = is_held.then(|| parse_holder(&document).ok_or_else(unexpected_answer));
        Ok(Verdict {
            held: held.transpose()?,
            highest: parse_fence(&document["highest_fence"]),
        })
    }

    async fn watch(&self, key: &Key, seen: &Lock) -> Result<Lock, Error> {
        // The events start before the first look at the lock, so that no change is missed.
        let mut since = self.poll_event_position(key, None).await?;
        loop {
            let now = self.query(key).await?;
            if now.is_other(seen) {
                return Ok(now);
            }
            since = self.poll_event_position(key, Some(&since)).await?;
        }
    }
}

const fn build_request<'a>(
    method: &'static str,
    path: &'a str,
    form: &'a [(&str, &str)],
) -> HttpRequest<'a> {
    HttpRequest {
        method,
        form,
        ..HttpRequest::get(path)
    }
}

fn lock_url_path(key: &Key) -> String {
    format!("/v1/locks/{}", percent_encode(&key.to_string()))
}

/// A unique key for a request.
fn new_idempotency_key() -> Result<String, Error> {
    let half = || {
        let random = getrandom::u64();
        random.map_err(|error| unavailable_error(Outcome::NotApplied, &error.to_string()))
    };
    Ok(format!("{:016x}{:016x}", half()?, half()?))
}

fn problem_to_error(problem: &Value) -> Error {
    let name = problem["code"].as_str().unwrap_or("no-problem-document");
    let code = codes::ALL.iter().find(|code| code.name == name).copied();
    let text = problem["detail"].as_str().unwrap_or_default().to_owned();
    let by = parse_holders(&problem["holders"]).unwrap_or_default();
    Error::from_code(code, name, text, by)
}

fn unavailable_error(outcome: Outcome, text: &str) -> Error {
    let text = text.to_owned();
    Error::Unavailable { outcome, text }
}

fn unexpected_answer() -> Error {
    let text = "the server's answer does not match the request";
    unavailable_error(Outcome::Unknown, text)
}

#[cfg(test)]
mod tests;
