//! An HTTP client that sends one request per connection, for operators' commands, for servers
//! that join, and for the webhook.

use bytes::BytesMut;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_core::ids::TraceId;
use tenure_rt::net::{Dialer, Stream, resolve_all};

/// The maximum size of an answer. The largest one is the whole configuration, as JSON.
const ANSWER_BYTES_MAX: usize = 4 << 20;
/// The maximum size of the head of an answer.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// How long one of several addresses may take to connect.
const CONNECT_PATIENCE: Duration = Duration::from_secs(1);

/// An HTTP request.
#[derive(Clone, Copy, Debug)]
pub struct Ask<'a> {
    /// The method, such as `GET`.
    pub method: &'static str,
    /// The path with its query, already escaped.
    pub path: &'a str,
    /// The names and values of the form.
    pub form: &'a [(&'a str, &'a str)],
    /// The last change of the configuration that the caller has read, for `If-Match`.
    pub expect: Option<u64>,
    /// The idempotency key, by which the server recognizes a retry.
    pub key: Option<&'a str>,
    /// The trace to which the request belongs (W3C Trace Context). It is passed on unchanged.
    pub traceparent: Option<&'a str>,
    /// The API key of the user.
    pub api_key: Option<&'a str>,
    /// The log index for `Sent-After`, which [`ask_at`] sets.
    pub sent_after: Option<u64>,
}

impl Ask<'_> {
    /// A `GET` request without a form.
    #[must_use]
    pub const fn get(path: &str) -> Ask<'_> {
        Ask {
            method: "GET",
            path,
            form: &[],
            expect: None,
            key: None,
            traceparent: None,
            api_key: None,
            sent_after: None,
        }
    }

    fn bytes(&self, address: &str) -> BytesMut {
        let pairs = self.form.iter();
        let pairs = pairs.map(|(name, value)| format!("{name}={}", escaped(value)));
        let body = pairs.collect::<Vec<_>>().join("&");
        self.with_body(address, "application/x-www-form-urlencoded", &body)
    }

    fn with_body(&self, address: &str, kind: &str, body: &str) -> BytesMut {
        let is_trace = |said: &&str| TraceId::of_traceparent(said).is_some();
        let trace = self.traceparent.filter(is_trace);
        let headers = [
            self.expect.map(|it| format!("If-Match: \"{it}\"\r\n")),
            self.key.map(|key| format!("Idempotency-Key: {key}\r\n")),
            self.sent_after
                .map(|index| format!("Sent-After: {index}\r\n")),
            trace.map(|trace| format!("traceparent: {trace}\r\n")),
            self.api_key
                .map(|key| format!("Authorization: Bearer {key}\r\n")),
        ];
        let headers: String = headers.into_iter().flatten().collect();
        let text = format!(
            "{} {} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{headers}\
             Content-Type: {kind}\r\nContent-Length: {}\r\n\r\n{body}",
            self.method,
            self.path,
            body.len(),
        );
        BytesMut::from(text.as_bytes())
    }
}

/// Escapes text for a form or an address: everything but letters, digits and `.`, `_`, `-`.
pub fn escaped(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// A failure after the connection was made, so that the server may have executed the request.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct AnswerLost(io::Error);

/// Whether the server may have executed the request for which [`ask_at`] returned this error.
pub fn is_answer_lost(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(|cause| cause.is::<AnswerLost>())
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
pub async fn ask_at(dialer: &Dialer, name: &str, ask: &Ask<'_>) -> io::Result<(u16, Value)> {
    let addresses = resolve_all(name).await?;
    let mut ask = Ask {
        sent_after: (ask.method != "GET").then_some(0),
        ..*ask
    };
    loop {
        let answer = ask_on(connect(dialer, &addresses).await?, name, &ask).await;
        let (status, document) =
            answer.map_err(|error| io::Error::new(error.kind(), AnswerLost(error)))?;
        match document["sent_after"].as_u64() {
            Some(index) if Some(index) > ask.sent_after => ask.sent_after = Some(index),
            _ => return Ok((status, document)),
        }
    }
}

/// Like [`ask_at`], at one address of the name `host`.
///
/// # Errors
///
/// No server answers, or the answer is not HTTP with JSON.
pub async fn ask_there(
    dialer: &Dialer,
    (address, host): (SocketAddr, &str),
    ask: &Ask<'_>,
) -> io::Result<(u16, Value)> {
    ask_on(dialer.connect(address).await?, host, ask).await
}

/// Connects to the first address that can be reached. A name may also have addresses that are gone,
/// or to which this machine has no route.
async fn connect(dialer: &Dialer, addresses: &[SocketAddr]) -> io::Result<Stream> {
    let count = u32::try_from(addresses.len()).unwrap_or(u32::MAX);
    dialer.dial_any(addresses, CONNECT_PATIENCE * count).await
}

/// Like [`ask_at`], for answers that are not JSON.
///
/// # Errors
///
/// No server answers, or the answer is not HTTP.
pub async fn text_at(dialer: &Dialer, name: &str, ask: &Ask<'_>) -> io::Result<(u16, String)> {
    let stream = connect(dialer, &resolve_all(name).await?).await?;
    let answer = answer_on(stream, name, ask).await?;
    let (status, body) = split(&answer).ok_or_else(|| io::Error::other("the answer is no HTTP"))?;
    Ok((status, String::from_utf8_lossy(body).into_owned()))
}

/// An answer whose body is read piece by piece, since it may be a long file.
pub struct Download {
    stream: Stream,
    status: u16,
    /// The bytes of the body that have arrived and were not taken.
    arrived: BytesMut,
    /// The bytes that the header `Content-Length` announced and that were not taken.
    left: usize,
}

impl Download {
    /// Sends a request like [`ask_at`], and reads the head of the answer.
    ///
    /// # Errors
    ///
    /// No server answers, or the answer is not HTTP with a stated length.
    pub async fn begin(dialer: &Dialer, name: &str, ask: &Ask<'_>) -> io::Result<Self> {
        let mut stream = connect(dialer, &resolve_all(name).await?).await?;
        stream.write_all(&mut ask.bytes(name)).await?;
        let mut arrived = BytesMut::new();
        let unreadable = || io::Error::other("the answer is no HTTP with a Content-Length");
        loop {
            if let Some((status, body)) = split(&arrived) {
                let head = arrived.split_to(arrived.len() - body.len());
                let left = content_length(&head).ok_or_else(unreadable)?;
                return Ok(Self {
                    stream,
                    status,
                    arrived,
                    left,
                });
            }
            if arrived.len() > ANSWER_BYTES_MAX || stream.read(&mut arrived).await? == 0 {
                return Err(unreadable());
            }
        }
    }

    /// The status of the answer.
    pub const fn status(&self) -> u16 {
        self.status
    }

    /// The next piece of the body. `None` after the last one.
    ///
    /// # Errors
    ///
    /// The connection ended before the body.
    pub async fn piece(&mut self) -> io::Result<Option<BytesMut>> {
        if self.left == 0 {
            return Ok(None);
        }
        if self.arrived.is_empty() && self.stream.read(&mut self.arrived).await? == 0 {
            return Err(io::Error::other("the answer is cut off"));
        }
        let piece = self.arrived.split_to(self.left.min(self.arrived.len()));
        self.left -= piece.len();
        Ok(Some(piece))
    }

    /// The whole body, as the document of an error.
    ///
    /// # Errors
    ///
    /// The body is cut off, too long, or no JSON.
    pub async fn document(mut self) -> io::Result<Value> {
        if self.left > ANSWER_BYTES_MAX {
            return Err(io::Error::other("the answer is too long"));
        }
        let mut body = Vec::new();
        while let Some(piece) = self.piece().await? {
            body.extend_from_slice(&piece);
        }
        Ok(serde_json::from_slice(&body)?)
    }
}

fn content_length(head: &[u8]) -> Option<usize> {
    let lines = std::str::from_utf8(head).ok()?.lines();
    let mut fields = lines.filter_map(|line| line.split_once(':'));
    let (_, length) = fields.find(|(name, _)| name.eq_ignore_ascii_case("content-length"))?;
    length.trim().parse().ok()
}

/// Sends `json` instead of the form, to any program that speaks HTTP/1. Returns the status as soon
/// as it has arrived, since such a program may keep the connection open.
///
/// # Errors
///
/// The connection breaks, or the answer is not HTTP.
pub async fn post_json(
    mut stream: Stream,
    host: &str,
    ask: &Ask<'_>,
    json: &str,
) -> io::Result<u16> {
    let mut request = ask.with_body(host, "application/json", json);
    stream.write_all(&mut request).await?;
    let mut answer = BytesMut::new();
    loop {
        match split(&answer).map(|(status, rest)| (status, answer.len() - rest.len())) {
            // An interim answer (RFC 9110, 15.2).
            Some((100..200, head)) => drop(answer.split_to(head)),
            Some((status, _)) => return Ok(status),
            None if answer.len() <= HEAD_BYTES_MAX && stream.read(&mut answer).await? > 0 => {}
            None => return Err(io::Error::other("the answer is no HTTP")),
        }
    }
}

async fn ask_on(stream: Stream, host: &str, ask: &Ask<'_>) -> io::Result<(u16, Value)> {
    let answer = answer_on(stream, host, ask).await?;
    parse(&answer).ok_or_else(|| io::Error::other("the answer is no HTTP with JSON in it"))
}

async fn answer_on(mut stream: Stream, host: &str, ask: &Ask<'_>) -> io::Result<BytesMut> {
    stream.write_all(&mut ask.bytes(host)).await?;
    let mut answer = BytesMut::new();
    while stream.read(&mut answer).await? > 0 {
        if answer.len() > ANSWER_BYTES_MAX {
            return Err(io::Error::other("the answer is too long"));
        }
    }
    Ok(answer)
}

/// The status, and the document in the body.
fn parse(answer: &[u8]) -> Option<(u16, Value)> {
    let (status, body) = split(answer)?;
    Some((status, serde_json::from_slice(body).ok()?))
}

/// The status, and the body.
fn split(answer: &[u8]) -> Option<(u16, &[u8])> {
    let head_ends = answer.windows(4).position(|four| four == b"\r\n\r\n")?;
    let (head, body) = answer.split_at(head_ends + 4);
    let status = head.strip_prefix(b"HTTP/1.")?.get(2..5)?;
    let status = std::str::from_utf8(status).ok()?.parse().ok()?;
    Some((status, body))
}

#[cfg(test)]
mod tests {
    use super::{Ask, connect, escaped, parse};
    use std::net::{Ipv4Addr, SocketAddr};
    use tenure_rt::block_on;
    use tenure_rt::net::{Dialer, Listener};

    #[test]
    fn the_first_reachable_address_is_used() {
        let connected = block_on(async {
            let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let listener = Listener::bind(any).await.expect("a port is free");
            let gone = Listener::bind(any).await.and_then(|gone| gone.local_addr());
            let there = listener.local_addr().expect("it listens");
            let both = [gone.expect("it listened"), there];
            assert!(connect(&Dialer::PLAIN, &both[..1]).await.is_err());
            connect(&Dialer::PLAIN, &both).await.is_ok()
        });
        assert!(connected.expect("there is a runtime"));
    }

    #[test]
    fn what_is_no_letter_is_escaped() {
        assert_eq!(escaped("au.perth-1_a"), "au.perth-1_a");
        assert_eq!(escaped("a b&c=\u{e9}"), "a%20b%26c%3D%C3%A9");
    }

    #[test]
    fn an_answer_is_a_status_and_a_document() {
        let (status, body) =
            parse(b"HTTP/1.1 409 Conflict\r\nA: b\r\n\r\n{\"code\":\"x\"}").unwrap();
        assert_eq!((status, body["code"].as_str()), (409, Some("x")));
        assert!(parse(b"HTTP/1.1 200 OK\r\n\r\nno").is_none());
        assert!(parse(b"SSH-2.0").is_none());
    }

    #[test]
    fn a_change_names_what_was_seen() {
        let ask = Ask {
            method: "PATCH",
            path: "/v1/config",
            form: &[("by", "ann b")],
            expect: Some(7),
            key: Some("k-1"),
            traceparent: Some("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"),
            api_key: Some("tnr_a_b"),
            sent_after: Some(9),
        };
        let bytes = ask.bytes("h:1");
        let text = std::str::from_utf8(&bytes).unwrap();
        assert!(text.contains("If-Match: \"7\"\r\n"), "{text}");
        assert!(text.contains("Idempotency-Key: k-1\r\n"), "{text}");
        assert!(text.contains("Sent-After: 9\r\n"), "{text}");
        assert!(text.contains("traceparent: 00-4bf9"), "{text}");
        assert!(text.contains("Authorization: Bearer tnr_a_b\r\n"), "{text}");
        assert!(text.ends_with("\r\n\r\nby=ann%20b"), "{text}");
    }
}
