//! The first message of a handshake, in which a client can say why it connects.
//!
//! A server that has more handshakes than it can compute chooses by that purpose. The purpose proves
//! nothing and grants nothing but a place in another queue.

use super::stream::send_handshake_error;
use crate::net::Socket;
use crate::net::sync_io::{SyncIoAdapter, to_poll};
use rustls::server::{Accepted, Acceptor};
use std::future::poll_fn;
use std::io;

/// Why a client connects.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum ConnectionPurpose {
    /// To begin new work. A client that names no purpose has this one.
    #[default]
    Begin,
    /// To keep a lock, a session or a place in a queue.
    Resume,
    /// To measure the round trip.
    Measure,
}

impl ConnectionPurpose {
    const fn protocol_name(self) -> Option<&'static [u8]> {
        match self {
            Self::Begin => None,
            Self::Resume => Some(b"tenure-resume"),
            Self::Measure => Some(b"tenure-measure"),
        }
    }

    /// The list for ALPN. No server selects the purpose, and an HTTP port refuses a list without a
    /// protocol that it speaks (RFC 7301, section 3.2).
    pub(super) fn protocols(self) -> Vec<Vec<u8>> {
        let with_http = |name: &[u8]| vec![b"http/1.1".to_vec(), name.to_vec()];
        self.protocol_name().map_or_else(Vec::new, with_http)
    }

    pub(super) fn of(hello: &Accepted) -> Self {
        let named = |name| {
            let mut purposes = [Self::Resume, Self::Measure].into_iter();
            purposes.find(|purpose| purpose.protocol_name() == Some(name))
        };
        let hello = hello.client_hello();
        let found = hello.alpn().and_then(|mut names| names.find_map(named));
        found.unwrap_or_default()
    }
}

/// Reads and parses the message, which takes no cryptography. `for_plain` is the answer to a client
/// without TLS.
pub(super) async fn read_client_hello(
    socket: &mut Socket,
    for_plain: Option<&str>,
) -> io::Result<Accepted> {
    let mut acceptor = Acceptor::default();
    loop {
        let read =
            poll_fn(|context| to_poll(acceptor.read_tls(&mut SyncIoAdapter::new(socket, context))));
        if read.await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match acceptor.accept() {
            Ok(Some(hello)) => return Ok(hello),
            Ok(None) => {}
            Err((error, mut alert)) => {
                let mut bytes = Vec::new();
                alert.write_all(&mut bytes)?;
                return Err(send_handshake_error(socket, &bytes, &error, for_plain).await);
            }
        }
    }
}
