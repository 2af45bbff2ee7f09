//! An HTTP client that sends one request per connection, for operators' commands, for servers
//! that join, and for the webhook.

use bytes::Bytes;
use http::header::LOCATION;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Mutex;
use std::time::Duration;
use tenure_core::base::ids::{ClusterId, TraceId};
use tenure_rt::lock;
use tenure_rt::net::{Dialer, Ingress, Stream};
use tenure_rt::spawn;

pub mod groups;
pub mod persistent;
pub mod url;

/// The type of a backup, and of the messages between groups.
pub(crate) const BINARY: &str = "application/octet-stream";
/// The header in the answers of a server that restores a backup. It names the backup's cluster.
pub(crate) const RESTORING: &str = "tenure-restoring";
/// The maximum size of an answer. The largest one is a page of the history, with long names that
/// consist of escapes.
const ANSWER_BYTES_MAX: usize = 16 << 20;
/// How long an address may take to connect, unless a request allows more.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// An HTTP request.
#[derive(Clone, Copy, Debug)]
pub struct HttpRequest<'a> {
    /// The method, such as `GET`.
    pub method: &'static str,
    /// The path with its query, already escaped.
    pub path: &'a str,
    /// The names and values of the form.
    pub form: &'a [(&'a str, &'a str)],
    /// The last change of the configuration that the caller has read, for `If-Match`.
    pub expect: Option<u64>,
    /// The idempotency key, by which the server recognizes a retry.
    pub idempotency_key: Option<&'a str>,
    /// The trace to which the request belongs (W3C Trace Context). It is passed on unchanged.
    pub traceparent: Option<&'a str>,
    /// The API key of the user.
    pub api_key: Option<&'a str>,
    /// The log index for `Sent-After`, which [`send_to_host`] sets.
    pub sent_after: Option<u64>,
    /// How long each address may take to connect, including the TLS handshake.
    pub connect_timeout: Duration,
}

impl HttpRequest<'_> {
    /// A `GET` request without a form.
    #[must_use]
    pub const fn get(path: &str) -> HttpRequest<'_> {
        HttpRequest {
            method: "GET",
            path,
            form: &[],
            expect: None,
            idempotency_key: None,
            traceparent: None,
            api_key: None,
            sent_after: None,
            connect_timeout: CONNECT_TIMEOUT,
        }
    }

    /// `prefix` is the path below which a proxy serves the API.
    fn build_below_prefix(&self, host: &str, prefix: &str) -> io::Result<Request<Full<Bytes>>> {
        let path = &match prefix {
            "" => self.path.to_owned(),
            prefix => prefix.to_owned() + &move_names_to_query(self.path),
        };
        HttpRequest { path, ..*self }.build_form_request(host)
    }

    pub(crate) fn build_form_request(&self, host: &str) -> io::Result<Request<Full<Bytes>>> {
        let pairs = self.form.iter();
        let pairs = pairs.map(|(name, value)| format!("{name}={}", percent_encode(value)));
        let body = pairs.collect::<Vec<_>>().join("&");
        self.build_body_request(host, "application/x-www-form-urlencoded", body)
    }

    fn build_body_request(
        &self,
        host: &str,
        kind: &str,
        body: String,
    ) -> io::Result<Request<Full<Bytes>>> {
        let is_trace = |text: &&str| TraceId::of_traceparent(text).is_some();
        let optional = [
            (
                "if-match",
                self.expect.map(|change| format!("\"{change}\"")),
            ),
            ("idempotency-key", self.idempotency_key.map(str::to_owned)),
            ("sent-after", self.sent_after.map(|slot| slot.to_string())),
            (
                "traceparent",
                self.traceparent.filter(is_trace).map(str::to_owned),
            ),
            (
                "authorization",
                self.api_key.map(|key| format!("Bearer {key}")),
            ),
        ];
        let mut request = Request::builder()
            .method(self.method)
            .uri(self.path)
            .header("host", host)
            .header("connection", "close")
            .header("content-type", kind)
            .header("content-length", body.len());
        for (name, value) in optional {
            if let Some(value) = value {
                request = request.header(name, value);
            }
        }
        request.body(Full::from(body)).map_err(io::Error::other)
    }
}

/// The header with the seconds that the API key of a request has left, if it expires soon.
pub(crate) const KEY_EXPIRES_IN: &str = "tenure-key-expires-in";

static KEY_EXPIRY_LISTENER: Mutex<Option<fn(Duration)>> = Mutex::new(None);

/// Calls `listener` with the time left, when an answer first says that the API key of this process expires soon.
pub fn on_key_expiry(listener: fn(Duration)) {
    *lock(&KEY_EXPIRY_LISTENER) = Some(listener);
}

fn report_key_expiry(response: &Response<Incoming>) {
    let header = response.headers().get(KEY_EXPIRES_IN);
    if let Some(seconds) = header.and_then(|value| value.to_str().ok()?.parse().ok())
        && let Some(listener) = lock(&KEY_EXPIRY_LISTENER).take()
    {
        listener(Duration::from_secs(seconds));
    }
}

/// Escapes text for a form or an address: everything but letters, digits and `.`, `_`, `-`.
pub fn percent_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// A failure after the connection was made, so that the server may have executed the request.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct AnswerLost(io::Error);

/// Whether the server may have executed the request for which [`send_to_host`] returned this error.
pub fn is_answer_lost(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(|cause| cause.is::<AnswerLost>())
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct UnknownHost(io::Error);

/// Whether [`send_to_host`] returned this error because the name has no address.
pub(crate) fn is_unknown_host(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(|cause| cause.is::<UnknownHost>())
}

/// An answer that no server of Tenure sends.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct ForeignAnswer(String);

/// Whether [`send_to_host`] returned this error because another program has answered.
pub(crate) fn is_foreign_answer(error: &io::Error) -> bool {
    let lost = error
        .get_ref()
        .and_then(|cause| cause.downcast_ref::<AnswerLost>());
    lost.and_then(|lost| lost.0.get_ref())
        .is_some_and(|cause| cause.is::<ForeignAnswer>())
}

/// Sends a request to the server `name`. If the name has several addresses, the first one that can
/// be reached is used. Returns the status and the document.
///
/// A change names a log index, so that it cannot take effect long after this call. The refusal of
/// the first attempt tells the present index.
///
/// # Errors
///
/// No server answers, or the answer is not HTTP with JSON.
pub async fn send_to_host(
    dialer: &Dialer,
    name: &str,
    request: &HttpRequest<'_>,
) -> io::Result<(u16, Value)> {
    let addresses = dialer.resolve(name).await;
    let addresses = addresses.map_err(|error| io::Error::new(error.kind(), UnknownHost(error)))?;
    let mut request = HttpRequest {
        sent_after: (request.method != "GET").then_some(0),
        ..*request
    };
    loop {
        let connection =
            connect_first_reachable(dialer, name, &addresses, request.connect_timeout).await?;
        let answer = connection.fetch_json(&request).await;
        let (status, document) =
            answer.map_err(|error| io::Error::new(error.kind(), AnswerLost(error)))?;
        match index_for_retry(&document, request.sent_after) {
            Some(index) => request.sent_after = Some(index),
            None => return Ok((status, document)),
        }
    }
}

/// The log index with which to repeat a change, if the server has refused the one that was sent as too old.
fn index_for_retry(answer: &Value, sent: Option<u64>) -> Option<u64> {
    answer["sent_after"]
        .as_u64()
        .filter(|index| Some(*index) > sent)
}

/// Like [`send_to_host`], at one address of the name `host`.
///
/// # Errors
///
/// No server answers, or the answer is not HTTP with JSON.
pub async fn send_to_address(
    dialer: &Dialer,
    address: SocketAddr,
    host: &str,
    request: &HttpRequest<'_>,
) -> io::Result<(u16, Value)> {
    let answer = Download::start_at(dialer, address, host, request).await?;
    Ok((answer.status(), answer.read_json().await?))
}

/// Connects to the first address that can be reached. A name may also have addresses that are gone,
/// or to which this machine has no route.
async fn connect_first_reachable<'a>(
    dialer: &'a Dialer,
    name: &'a str,
    addresses: &[String],
    timeout: Duration,
) -> io::Result<Connection<'a>> {
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in addresses {
        match erase_type(dialer.dial_http(address, timeout)).await {
            Ok((stream, ingress)) => {
                return Ok(Connection {
                    stream,
                    host: ingress.map_or(name.trim_end_matches(":443"), Ingress::host),
                    prefix: ingress.map_or("", Ingress::path),
                });
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// A dial is deeply nested. Inside a handler, its type would exceed the compiler's recursion limit.
pub(crate) fn erase_type<'a, T>(
    dial: impl Future<Output = T> + Send + 'a,
) -> Pin<Box<dyn Future<Output = T> + Send + 'a>> {
    Box::pin(dial)
}

/// A connection for one request.
struct Connection<'a> {
    stream: Stream,
    host: &'a str,
    /// The path below which a proxy serves the API.
    prefix: &'a str,
}

impl Connection<'_> {
    async fn send(self, request: &HttpRequest<'_>) -> io::Result<Download> {
        let request = request.build_below_prefix(self.host, self.prefix)?;
        Download::start_on_stream(self.stream, request).await
    }

    async fn fetch_json(self, request: &HttpRequest<'_>) -> io::Result<(u16, Value)> {
        let answer = self.send(request).await?;
        Ok((answer.status(), answer.read_json().await?))
    }
}

/// A proxy that removes a prefix also decodes the path, and so changes names such as `a//b`.
fn move_names_to_query(address: &str) -> String {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let mut names = String::new();
    let segments = Vec::from_iter(path.split('/').map(|segment| {
        let (name, verb) = segment.split_at(segment.find(':').unwrap_or(segment.len()));
        if !name.contains('%') && !matches!(name, "." | "..") {
            return segment.to_owned();
        }
        names += &format!("name={name}&");
        format!("-{verb}")
    }));
    format!("{}?{names}{query}", segments.join("/"))
        .trim_end_matches(['?', '&'])
        .to_owned()
}

/// Like [`send_to_host`], for answers that are not JSON.
///
/// # Errors
///
/// No server answers, or the answer is not HTTP.
pub async fn fetch_text(
    dialer: &Dialer,
    name: &str,
    request: &HttpRequest<'_>,
) -> io::Result<(u16, String)> {
    let mut answer = Download::start(dialer, name, request).await?;
    let body = answer.read_to_end().await?;
    Ok((answer.status(), String::from_utf8_lossy(&body).into_owned()))
}

type Sender = http1::SendRequest<Full<Bytes>>;

async fn handshake(stream: Stream) -> io::Result<Sender> {
    let mut builder = http1::Builder::new();
    let handshake = builder
        .title_case_headers(true)
        .handshake(TokioIo::new(stream));
    let (sender, connection) = handshake.await.map_err(to_io_error)?;
    // The task ends with the sender and its last answer. The answers report its errors.
    drop(spawn(async move { drop(connection.await) }));
    Ok(sender)
}

/// An answer whose body is read piece by piece, since it may be a long file.
pub struct Download(Response<Incoming>);

impl Download {
    /// Sends a request like [`send_to_host`], and reads the head of the answer.
    ///
    /// # Errors
    ///
    /// No server answers, or the answer is not HTTP.
    pub async fn start(dialer: &Dialer, name: &str, request: &HttpRequest<'_>) -> io::Result<Self> {
        let addresses = dialer.resolve(name).await?;
        connect_first_reachable(dialer, name, &addresses, request.connect_timeout)
            .await?
            .send(request)
            .await
    }

    /// Like [`Download::start`], at one address of the name `host`.
    ///
    /// # Errors
    ///
    /// No server answers, or the answer is not HTTP.
    pub async fn start_at(
        dialer: &Dialer,
        address: SocketAddr,
        host: &str,
        request: &HttpRequest<'_>,
    ) -> io::Result<Self> {
        let stream = dialer.connect(address).await?;
        Self::start_on_stream(stream, request.build_form_request(host)?).await
    }

    pub(crate) async fn start_on_stream(
        stream: Stream,
        request: Request<Full<Bytes>>,
    ) -> io::Result<Self> {
        Self::start_with(&mut handshake(stream).await?, request).await
    }

    async fn start_with(sender: &mut Sender, request: Request<Full<Bytes>>) -> io::Result<Self> {
        let answer = sender.send_request(request).await.map_err(to_io_error)?;
        report_key_expiry(&answer);
        Ok(Self(answer))
    }

    /// The status of the answer.
    pub fn status(&self) -> u16 {
        self.0.status().as_u16()
    }

    /// The cluster whose backup the server is restoring, if it is not ready for that reason.
    pub fn restored_cluster(&self) -> Option<ClusterId> {
        ClusterId::from_hex(self.0.headers().get(RESTORING)?.to_str().ok()?)
    }

    /// The number of bytes that are still to come, if the server has announced it.
    pub fn bytes_left(&self) -> Option<u64> {
        self.0.body().size_hint().exact()
    }

    /// The next piece of the body. `None` after the last one.
    ///
    /// # Errors
    ///
    /// The connection ended before the body.
    pub async fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        while let Some(frame) = self.0.body_mut().frame().await {
            let frame = frame.map_err(|_| io::Error::other("the answer is cut off"))?;
            if let Ok(piece) = frame.into_data() {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    /// The whole body.
    ///
    /// # Errors
    ///
    /// The body is cut off, or too long.
    pub async fn read_to_end(&mut self) -> io::Result<Vec<u8>> {
        self.read_at_most(ANSWER_BYTES_MAX).await
    }

    pub(crate) async fn read_at_most(&mut self, bytes_max: usize) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        while let Some(piece) = self.next_chunk().await? {
            body.extend_from_slice(&piece);
            if body.len() > bytes_max {
                return Err(io::Error::other("the answer is too long"));
            }
        }
        Ok(body)
    }

    /// The whole body, as a document.
    ///
    /// # Errors
    ///
    /// The body is cut off, too long, or not JSON.
    pub async fn read_json(mut self) -> io::Result<Value> {
        let body = self.read_to_end().await?;
        serde_json::from_slice(&body).map_err(|_| self.not_json_error(&body))
    }

    /// The error for an answer that is not JSON, such as a proxy's error page.
    fn not_json_error(&self, body: &[u8]) -> io::Error {
        let status = self.0.status();
        if status == StatusCode::BAD_REQUEST && body.starts_with(b"this port uses TLS") {
            return io::Error::other("this port uses TLS, and the request was sent without it");
        }
        let location = self.0.headers().get(LOCATION);
        let location = location.and_then(|to| to.to_str().ok());
        let redirect = location.map_or_else(String::new, |to| format!(" (a redirect to {to})"));
        io::Error::other(ForeignAnswer(format!(
            "the answer is HTTP {status}{redirect}, and not from Tenure: check the address, and any proxy in between"
        )))
    }
}

/// The error of an exchange that ended before the head of an answer.
fn to_io_error(error: hyper::Error) -> io::Error {
    if error.is_incomplete_message() {
        return io::Error::other("the connection was closed without an answer");
    }
    match std::error::Error::source(&error).and_then(|source| source.downcast_ref::<io::Error>()) {
        Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
        None if error.is_parse() => io::Error::other(ForeignAnswer(
            "the answer is not HTTP: check the port".to_owned(),
        )),
        None => io::Error::other(error),
    }
}

/// Sends `json` instead of the form, to any program that speaks HTTP/1. Returns the status as soon
/// as it has arrived, since such a program may keep the connection open.
///
/// # Errors
///
/// The connection breaks, or the answer is not HTTP.
pub async fn post_json(
    stream: Stream,
    host: &str,
    outgoing: &HttpRequest<'_>,
    json: &str,
) -> io::Result<u16> {
    let request = outgoing.build_body_request(host, "application/json", json.to_owned())?;
    Ok(Download::start_on_stream(stream, request).await?.status())
}

#[cfg(test)]
mod tests {
    use super::{
        CONNECT_TIMEOUT, HttpRequest, connect_first_reachable, percent_encode, send_to_host,
    };
    use bytes::BytesMut;
    use std::net::{Ipv4Addr, SocketAddr};
    use tenure_rt::net::{Dialer, Listener};
    use tenure_rt::{block_on, spawn};

    #[test]
    fn the_first_reachable_address_is_used() {
        let connected = block_on(async {
            let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let listener = Listener::bind(any).await.expect("a port is free");
            let gone = Listener::bind(any).await.and_then(|gone| gone.local_addr());
            let there = listener.local_addr().expect("it listens");
            let both = [gone.expect("it listened"), there].map(|it| it.to_string());
            assert!(
                connect_first_reachable(&Dialer::PLAIN, "", &both[..1], CONNECT_TIMEOUT)
                    .await
                    .is_err()
            );
            connect_first_reachable(&Dialer::PLAIN, "", &both, CONNECT_TIMEOUT)
                .await
                .is_ok()
        });
        assert!(connected.expect("there is a runtime"));
    }

    #[test]
    fn what_is_no_letter_is_escaped() {
        assert_eq!(percent_encode("au.perth-1_a"), "au.perth-1_a");
        assert_eq!(percent_encode("a b&c=\u{e9}"), "a%20b%26c%3D%C3%A9");
    }

    /// The status and document, or the error, if a server sends `answer`.
    fn read_mock_answer(answer: &'static str) -> String {
        let read = block_on(async {
            let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let server = Listener::bind(any).await.expect("a port is free");
            let at = server.local_addr().expect("it listens").to_string();
            drop(spawn(async move {
                let mut stream = server.accept().await.0.handshake().await.expect("no TLS");
                drop(stream.read(&mut BytesMut::new()).await);
                drop(stream.write_all(&mut BytesMut::from(answer)).await);
            }));
            send_to_host(&Dialer::PLAIN, &at, &HttpRequest::get("/")).await
        });
        match read.expect("there is a runtime") {
            Ok((status, document)) => format!("{status} {document}"),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn the_answers_of_proxies_are_understood() {
        let cases = [
            ("HTTP/1.1 409 Conflict\r\n\r\n[1]", "409 [1]"),
            (
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n[1\r\n1\r\n]\r\n0\r\n\r\n",
                "200 [1]",
            ),
            (
                "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n\r\n[1]",
                "200 [1]",
            ),
            ("HTTP/1.1 502 Oops\r\n\r\n<html>", "HTTP 502 Bad Gateway"),
            (
                "HTTP/1.1 301 Moved\r\nLocation: https://a/\r\n\r\n",
                "a redirect to https://a/",
            ),
            ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n[1]", "cut off"),
            ("SSH-2.0\r\n", "not HTTP"),
            ("", "closed without an answer"),
        ];
        for (answer, expected) in cases {
            let read = read_mock_answer(answer);
            assert!(read.contains(expected), "{answer:?}: {read}");
        }
    }

    #[test]
    fn a_change_names_what_was_seen() {
        let outgoing = HttpRequest {
            method: "PATCH",
            path: "/v1/config",
            form: &[("by", "ann b")],
            expect: Some(7),
            idempotency_key: Some("k-1"),
            traceparent: Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"),
            api_key: Some("tnr_a_b"),
            sent_after: Some(9),
            connect_timeout: CONNECT_TIMEOUT,
        };
        let request = outgoing.build_form_request("h:1").unwrap();
        let headers = request.headers();
        assert_eq!(headers["if-match"], "\"7\"");
        assert_eq!(headers["idempotency-key"], "k-1");
        assert_eq!(headers["sent-after"], "9");
        assert_eq!(headers["traceparent"], outgoing.traceparent.unwrap());
        assert_eq!(headers["authorization"], "Bearer tnr_a_b");
        let body = block_on(http_body_util::BodyExt::collect(request.into_body()));
        assert_eq!(body.unwrap().unwrap().to_bytes(), "by=ann%20b");
    }
}
