//! Carries the requests of [`tenure_core::groups`] over HTTP/1.1 connections that stay open.

use super::{ANSWER_BYTES_MAX, BINARY, Download, HttpRequest, erase_type, to_io_error};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST};
use http::{Request, StatusCode};
use http_body_util::Full;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::io;
use std::sync::Mutex;
use std::time::Duration;
use tenure_core::base::hex::to_hex;
use tenure_core::base::ids::ClusterId;
use tenure_core::base::time::HostTime;
use tenure_core::config::Member;
use tenure_core::groups::{GroupError, GroupState, Network, ServerPort};
use tenure_core::wire::groups::{GroupReply, GroupRequest};
use tenure_rt::net::Dialer;
use tenure_rt::{clock, lock, spawn};

const PATH: &str = "/v1/groups:sync";
/// How long the addresses of a server may take to connect. A handshake has two round trips.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// An unused connection is closed after this time, which is before its server would do so.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The connections of one process to other groups.
pub struct GroupNetwork {
    dialer: Dialer,
    idle: Mutex<Vec<Connection>>,
    state: Mutex<GroupState>,
    report: Box<dyn Fn(String) + Send + Sync>,
}

struct Connection {
    http: String,
    sender: SendRequest<Full<Bytes>>,
    /// Whether the server is of version 0.2, which takes a request only in hex digits.
    needs_hex: bool,
    last_used: HostTime,
}

impl Connection {
    async fn open(dialer: &Dialer, http: &str) -> io::Result<Self> {
        let stream = erase_type(dialer.dial(http, CONNECT_TIMEOUT)).await?;
        let handshake = http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = handshake.map_err(to_io_error)?;
        // The task ends when the sender is dropped. The answers report its errors.
        drop(spawn(async move { drop(connection.await) }));
        Ok(Self {
            http: http.to_owned(),
            sender,
            needs_hex: false,
            last_used: clock::now(),
        })
    }

    async fn send(&mut self, message: &Bytes) -> io::Result<Download> {
        let request = Request::post(PATH).header(HOST, &self.http);
        let request = match self.needs_hex {
            true => request
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(Full::from(format!("message={}", to_hex(message)))),
            false => request
                .header(CONTENT_TYPE, BINARY)
                .body(Full::new(message.clone())),
        };
        self.sender.ready().await.map_err(to_io_error)?;
        let answer = self.sender.send_request(request.map_err(io::Error::other)?);
        answer.await.map(Download).map_err(to_io_error)
    }

    /// Sends a message in the form that the server takes.
    async fn exchange(&mut self, message: &Bytes) -> io::Result<Download> {
        let mut answer = self.send(message).await?;
        // Version 0.2 takes a body for invalid JSON if the cluster's ID happens to begin with `{`.
        let refusals = [StatusCode::UNSUPPORTED_MEDIA_TYPE, StatusCode::BAD_REQUEST];
        if !refusals.contains(&answer.0.status()) || self.needs_hex {
            return Ok(answer);
        }
        answer.read_to_end().await?;
        self.needs_hex = true;
        self.send(message).await
    }
}

impl GroupNetwork {
    /// `report` gets what an operator should know.
    pub fn new(dialer: Dialer, report: impl Fn(String) + Send + Sync + 'static) -> Self {
        Self {
            dialer,
            idle: Mutex::default(),
            state: Mutex::default(),
            report: Box::new(report),
        }
    }

    fn take_idle_connection(&self, http: &str) -> Option<Connection> {
        let now = clock::now();
        let mut idle = lock(&self.idle);
        idle.retain(|connection| {
            !connection.sender.is_closed() && now.since(connection.last_used) < IDLE_TIMEOUT
        });
        let index = idle
            .iter()
            .rposition(|connection| connection.http == http)?;
        Some(idle.remove(index))
    }

    /// Returns a successful answer, whose body is still to be read from the connection. One that has failed
    /// is not used again, since its certificate may be outdated.
    async fn begin_call(
        &self,
        http: &str,
        request: &GroupRequest,
        patience: Duration,
    ) -> Result<(Connection, Download), GroupError> {
        let exchange = async {
            let mut connection = match self.take_idle_connection(http) {
                Some(connection) => connection,
                None => Connection::open(&self.dialer, http).await?,
            };
            let answer = connection.exchange(&request.encode().into()).await?;
            io::Result::Ok(match answer.status() {
                200 => Ok((connection, answer)),
                status => Err(to_group_error(status, &answer.read_json().await?)),
            })
        };
        let answer = within(patience, exchange).await;
        answer.map_err(|error| GroupError::Unavailable(error.to_string()))?
    }

    /// Sends a request whose answer is a file.
    ///
    /// # Errors
    ///
    /// The server does not begin its answer within `patience`, or refuses the request.
    pub async fn download(
        &self,
        http: &str,
        request: &GroupRequest,
        patience: Duration,
    ) -> Result<Download, GroupError> {
        Ok(self.begin_call(http, request, patience).await?.1)
    }

    /// Asks a server for its readiness, whose answer names the cluster of one that runs.
    async fn fetch_cluster(&self, http: &str) -> io::Result<Option<ClusterId>> {
        let request = HttpRequest::get("/readyz").build_form_request(http)?;
        let stream = self.dialer.dial(http, CONNECT_TIMEOUT).await?;
        let answer = Download::start_on_stream(stream, request).await?;
        let cluster = answer.0.headers().get("tenure-group");
        Ok(cluster.and_then(|value| ClusterId::from_hex(value.to_str().ok()?)))
    }
}

fn to_group_error(status: u16, problem: &Value) -> GroupError {
    let detail = problem["detail"].as_str().unwrap_or("invalid answer");
    match status {
        429 | 500.. => GroupError::Unavailable(detail.to_owned()),
        _ => GroupError::Refused(detail.to_owned()),
    }
}

async fn within<T>(patience: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let result = clock::timeout(patience, work).await;
    result.unwrap_or_else(|| Err(io::Error::other("no answer in time")))
}

async fn read_reply(mut answer: Download, patience: Duration) -> io::Result<GroupReply> {
    let mut body = Vec::new();
    while body.len() <= ANSWER_BYTES_MAX
        && let Some(piece) = within(patience, answer.next_chunk()).await?
    {
        body.extend_from_slice(&piece);
    }
    GroupReply::parse(&body).ok_or_else(|| io::Error::other("invalid answer"))
}

impl Network for GroupNetwork {
    fn now(&self) -> HostTime {
        clock::now()
    }

    async fn sleep(&self, time: Duration) {
        clock::sleep(time).await;
    }

    async fn call(
        &self,
        http: &str,
        request: &GroupRequest,
        patience: Duration,
    ) -> Result<GroupReply, GroupError> {
        let (mut connection, answer) = self.begin_call(http, request, patience).await?;
        let reply = read_reply(answer, patience).await;
        let reply = reply.map_err(|error| GroupError::Unavailable(error.to_string()))?;
        connection.last_used = clock::now();
        lock(&self.idle).push(connection);
        Ok(reply)
    }

    async fn probe(&self, server: &Member, port: ServerPort) -> Result<(), String> {
        let connected = Dialer::PLAIN
            .dial(port.address_of(server), CONNECT_TIMEOUT)
            .await;
        connected.map(drop).map_err(|error| error.to_string())
    }

    async fn identify(&self, server: &Member) -> Result<Option<ClusterId>, String> {
        let cluster = self.fetch_cluster(&server.http).await;
        cluster.map_err(|error| error.to_string())
    }

    fn with_state<T>(&self, access: impl FnOnce(&mut GroupState) -> T) -> T {
        access(&mut lock(&self.state))
    }

    fn report(&self, status: String) {
        (self.report)(status);
    }
}

#[cfg(test)]
mod tests {
    use super::{Connection, Dialer, spawn};
    use bytes::BytesMut;
    use tenure_rt::block_on;
    use tenure_rt::net::Listener;

    async fn refuse_binary(listener: Listener, refusal: u16) {
        let mut stream = listener.accept().await.0.handshake().await.unwrap();
        for (body, status) in [("{x", refusal), ("message=7b78", 200)] {
            let mut request = BytesMut::new();
            while !request.ends_with(body.as_bytes()) {
                assert_ne!(stream.read(&mut request).await.unwrap(), 0);
            }
            let answer = format!("HTTP/1.1 {status} \r\nContent-Length: 0\r\n\r\n");
            stream.write_all(&mut answer.as_str().into()).await.unwrap();
        }
    }

    #[test]
    fn either_refusal_of_version_0_2_leads_to_hex_digits() {
        for refusal in [400, 415] {
            let status = block_on(async {
                let listener = Listener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
                let address = listener.local_addr().unwrap().to_string();
                drop(spawn(refuse_binary(listener, refusal)));
                let mut connection = Connection::open(&Dialer::PLAIN, &address).await.unwrap();
                connection.exchange(&"{x".into()).await.unwrap().status()
            });
            assert_eq!(status.unwrap(), 200);
        }
    }
}
