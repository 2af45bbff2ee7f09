//! Programs that take locks over HTTP, with an ordinary HTTP library. They compute the end of each
//! lock themselves, from the time at which they first sent the request.

use crate::clients::{STUCK, Shared, key, random_ms};
use crate::cluster::{SPARE, http_address};
use crate::marks::Mark;
use http_body_util::{BodyExt, Empty};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use madsim::rand::{Rng as _, thread_rng};
use serde_json::Value;
use std::time::Duration;
use tenure_core::base::ids::Fence;
use tenure_rt::net::Dialer;
use tenure_rt::{clock, spawn};

const TTL: Duration = Duration::from_secs(3);
const WAIT: Duration = Duration::from_millis(1500);
/// How long an answer may take beyond the wait for a lock. Then the client asks the next server.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// An answer: the HTTP status and the JSON document.
type Answer = (u16, Value);

/// A connection to one of the servers, which is made again when it breaks.
struct HttpClient {
    api_key: String,
    server: u64,
    connection: Option<SendRequest<Empty<Bytes>>>,
}

impl HttpClient {
    /// Asks one server. Returns nothing if no answer came in time or the connection broke.
    async fn send(&mut self, request: Request<Empty<Bytes>>) -> Option<Answer> {
        let answer = clock::timeout(WAIT + ANSWER_TIMEOUT, self.try_send(request)).await;
        let answer = answer.flatten();
        if answer.as_ref().is_none_or(|(status, _)| *status == 503) {
            self.connection = None;
            self.server = self.server % SPARE + 1;
            clock::sleep(random_ms(20, 200)).await;
        }
        answer
    }

    async fn try_send(&mut self, mut request: Request<Empty<Bytes>>) -> Option<Answer> {
        let credential = format!("Bearer {}", self.api_key)
            .parse()
            .expect("it is ASCII");
        request.headers_mut().insert("authorization", credential);
        if self.connection.as_ref().is_none_or(SendRequest::is_closed) {
            let dialer = Dialer::for_api_key(&self.api_key).expect("it is a key");
            let stream = dialer.connect(http_address(self.server)).await.ok()?;
            let (connection, driver) = handshake(TokioIo::new(stream)).await.ok()?;
            // The task ends with the connection, whatever the reason.
            drop(spawn(async { drop(driver.await) }));
            self.connection = Some(connection);
        }
        let connection = self.connection.as_mut()?;
        let response = connection.send_request(request).await.ok()?;
        let status = response.status().as_u16();
        let body = response.into_body().collect().await.ok()?.to_bytes();
        let document = serde_json::from_slice(&body).expect("answers are JSON");
        Some((status, document))
    }
}

fn request(method: Method, target: &str, name: &str, value: &str) -> Request<Empty<Bytes>> {
    let request = Request::builder().method(method).uri(target);
    let request = request.header("host", "tenure").header(name, value);
    request.body(Empty::new()).expect("it is right")
}

/// Takes, renews and releases locks until the run ends.
pub(crate) async fn contend(id: u64, shared: Shared, api_key: String) {
    let mut browser = HttpClient {
        api_key,
        server: id % SPARE + 1,
        connection: None,
    };
    while !shared.is_stopping() {
        let name = key(thread_rng().gen_range(0..crate::clients::KEYS));
        let turn = run_lock_cycle(id, &shared, &mut browser, &name);
        let ended = clock::timeout(STUCK, turn).await;
        ended.expect("no request is stuck");
        clock::sleep(random_ms(1, 100)).await;
    }
}

/// Sends a request that is safe to repeat. If a server does not answer, asks another one.
async fn send_with_retries(
    browser: &mut HttpClient,
    make: impl Fn() -> Request<Empty<Bytes>>,
) -> Option<Answer> {
    for _ in 0..2 {
        if let Some(answer) = browser.send(make()).await {
            let (status, document) = &answer;
            let expected = [200, 409, 410, 423, 429, 500, 503, 504].contains(status);
            assert!(expected, "we did no wrong: {status} {document}");
            return Some(answer);
        }
    }
    None
}

async fn run_lock_cycle(id: u64, shared: &Shared, browser: &mut HttpClient, name: &str) {
    let (ttl, wait) = (TTL.as_millis(), WAIT.as_millis());
    let target = format!("/v1/locks/{name}?holder=http{id}&ttl={ttl}ms&wait={wait}ms");
    let once = format!("\"{id}-{}\"", thread_rng().r#gen::<u64>());
    let sent = clock::now();
    let acquire = || request(Method::POST, &target, "idempotency-key", &once);
    let Some((200, grant)) = send_with_retries(browser, acquire).await else {
        return;
    };
    let token = grant["token"].as_str().expect("a grant has a token");
    let fence = Fence::new(grant["fence"].as_u64().expect("a grant has a fence"));
    let until = sent.plus(TTL);
    shared
        .recorder()
        .on_granted(clock::now(), name, id, false, fence, until);
    shared.on_served(id);
    Mark::GrantOverHttp.hit();
    let target = format!("/v1/locks/{name}");
    clock::sleep(random_ms(1, 600)).await;
    if thread_rng().gen_bool(0.3) {
        let sent = clock::now();
        let renew = request(Method::PATCH, &target, "lock-token", token);
        if let Some((200, _)) = browser.send(renew).await {
            let until = sent.plus(TTL);
            shared
                .recorder()
                .on_validity_changed(clock::now(), name, id, until);
        }
        clock::sleep(random_ms(1, 600)).await;
    }
    shared.recorder().on_ended(clock::now(), name, id);
    let release = || request(Method::DELETE, &target, "lock-token", token);
    send_with_retries(browser, release).await;
}
