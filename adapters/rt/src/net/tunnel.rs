//! Carries a native connection through a WebSocket at the HTTP port.
//!
//! The connection keeps its own TLS. So a proxy sees no secret, and the native port's rules hold
//! unchanged. The tunnel sends no pings: a client that waits has its own, and an idle one connects again.

use super::response_head::ResponseHead;
use super::websocket::WebSocketStream;
use super::{RouteError, Socket, Stream};
use crate::sync::{mpsc, oneshot};
use std::io;
use std::net::SocketAddr;
use tungstenite::handshake::client::generate_key;
use tungstenite::handshake::derive_accept_key;

/// Where a server accepts tunnels.
pub const TUNNEL_PATH: &str = "/v1/tunnel";
/// Why a server answers with 403.
pub const TUNNEL_OFF: &str =
    "the tunnel is off: use the native port, or ask an admin to run `tenure config set tunnel=on`";
/// Why a server answers with 400.
pub const NO_UPGRADE: &str = "the request has arrived without its upgrade to a WebSocket: let the proxy pass on the headers Upgrade and Connection, over HTTP/1.1";

pub(super) async fn open(mut stream: Stream, host: &str, prefix: &str) -> io::Result<Socket> {
    let key = generate_key();
    let request = format!(
        "GET {prefix}{TUNNEL_PATH} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: tenure\r\nConnection: Upgrade\r\n\
         Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n\r\n"
    );
    let head = ResponseHead::exchange(&mut stream, &request).await?;
    if head.status() != 101
        || !head.has_header("sec-websocket-accept", &derive_accept_key(key.as_bytes()))
    {
        return Err(explain_refusal(&head, prefix).into());
    }
    Ok(Socket::Tunnel(Box::new(WebSocketStream::for_client(
        stream,
    ))))
}

fn explain_refusal(head: &ResponseHead, prefix: &str) -> RouteError {
    let is_from_server = head.has_header("content-type", "application/problem+json");
    let answer = format!(
        "{prefix}{TUNNEL_PATH} answers with the status {}",
        head.status()
    );
    RouteError::permanent(match head.status() {
        408 | 429 | 500.. => {
            return RouteError::temporary(format!("{answer}: check that the servers are ready"));
        }
        400 if is_from_server => NO_UPGRADE.to_owned(),
        403 if is_from_server => TUNNEL_OFF.to_owned(),
        _ if is_from_server => format!(
            "{answer}: check the path of the URL, and that the servers use TLS and have version 0.5 or later"
        ),
        _ => format!(
            "{answer}, which is not from Tenure: check the URL, and let the proxy pass on WebSockets there"
        ),
    })
}

/// A tunnel before its inner handshake.
pub(super) struct AcceptedTunnel {
    pub(super) socket: Socket,
    pub(super) from: SocketAddr,
}

/// Passes tunnels to the listener of the native port.
#[derive(Clone)]
pub struct TunnelSender(pub(super) mpsc::Sender<AcceptedTunnel>);

impl TunnelSender {
    /// Passes on a connection after its upgrade. The tunnel ends when the result is dropped.
    pub async fn send(&self, stream: Stream, from: SocketAddr) -> oneshot::Sender<()> {
        let (keep_open, closing) = oneshot::channel();
        let socket = Socket::Tunnel(Box::new(WebSocketStream::for_server(stream, closing)));
        drop(self.0.send(AcceptedTunnel { socket, from }).await);
        keep_open
    }
}
