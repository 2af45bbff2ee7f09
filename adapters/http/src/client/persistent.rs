//! Sends many requests to one server, on one connection.

use super::{Download, HttpRequest, Sender, connect_first_reachable, handshake, index_for_retry};
use http::header::CONNECTION;
use serde_json::Value;
use std::io;
use std::time::Duration;
use tenure_rt::net::Dialer;

/// Connects at its first request. Replace it after an error, or to reach another server.
#[derive(Default)]
pub struct PersistentClient {
    open: Option<OpenConnection>,
    /// A recent index of the log that has the configuration. Zones may have other logs.
    config_index: u64,
}

struct OpenConnection {
    sender: Sender,
    host: String,
    prefix: String,
}

impl PersistentClient {
    /// Like [`super::send_to_host`].
    ///
    /// # Errors
    ///
    /// The server does not answer, or the answer is not HTTP with JSON.
    pub async fn send(
        &mut self,
        dialer: &Dialer,
        name: &str,
        request: &HttpRequest<'_>,
    ) -> io::Result<(u16, Value)> {
        let mut index = request.expect.map_or(0, |_| self.config_index);
        loop {
            let open = self.connect(dialer, name, request.connect_timeout).await?;
            let attempt = HttpRequest {
                sent_after: (request.method != "GET").then_some(index),
                ..*request
            };
            let mut message = attempt.build_below_prefix(&open.host, &open.prefix)?;
            message.headers_mut().remove(CONNECTION);
            let answer = Download::start_with(&mut open.sender, message).await?;
            let status = answer.status();
            let document = answer.read_json().await?;
            match index_for_retry(&document, Some(index)) {
                Some(present) => index = present,
                None => return Ok((status, document)),
            }
            if request.expect.is_some() {
                self.config_index = index;
            }
        }
    }

    /// A proxy may close the connection after any answer.
    async fn connect(
        &mut self,
        dialer: &Dialer,
        name: &str,
        timeout: Duration,
    ) -> io::Result<&mut OpenConnection> {
        if let Some(mut open) = self.open.take()
            && open.sender.ready().await.is_ok()
        {
            return Ok(self.open.insert(open));
        }
        let addresses = dialer.resolve(name).await?;
        let connection = connect_first_reachable(dialer, name, &addresses, timeout).await?;
        Ok(self.open.insert(OpenConnection {
            sender: handshake(connection.stream).await?,
            host: connection.host.into(),
            prefix: connection.prefix.into(),
        }))
    }
}
