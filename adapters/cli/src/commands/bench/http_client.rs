//! A minimal HTTP client, so that the bench measures the service and not the client.

use bytes::{Buf as _, BytesMut};
use std::io;
use std::net::SocketAddr;
use tenure_core::base::time::HostTime;
use tenure_core::base::token::ApiKey;
use tenure_rt::clock;
use tenure_rt::net::{Dialer, Stream};

/// A connection with one request at a time.
pub(super) struct HttpConnection {
    stream: Stream,
    input: BytesMut,
    output: BytesMut,
}

impl HttpConnection {
    pub(super) async fn connect(endpoint: SocketAddr) -> io::Result<Self> {
        Self::connect_with(&Dialer::PLAIN, endpoint).await
    }

    async fn connect_with(dialer: &Dialer, endpoint: SocketAddr) -> io::Result<Self> {
        Ok(Self {
            stream: dialer.connect(endpoint).await?,
            input: BytesMut::new(),
            output: BytesMut::new(),
        })
    }

    /// Sends a request that consists of these parts. Returns the body of its answer, which must
    /// have status 200.
    pub(super) async fn call(&mut self, request: &[&str]) -> io::Result<String> {
        self.send(request).await?;
        let head = self.read_head().await?;
        let mut lines = head.lines();
        let length = lines.find_map(|line| line.strip_prefix("content-length:"));
        let length: Option<usize> = length.and_then(|text| text.trim().parse().ok());
        let length = length.ok_or_else(|| unexpected_answer(&head))?;
        while self.input.len() < length {
            self.fill_buffer().await?;
        }
        let body = String::from_utf8_lossy(&self.input[..length]).into_owned();
        self.input.advance(length);
        if head.starts_with("http/1.1 200 ") {
            Ok(body)
        } else {
            Err(unexpected_answer(&format!("{head}{body}")))
        }
    }

    /// Sends a request that consists of these parts.
    pub(super) async fn send(&mut self, request: &[&str]) -> io::Result<()> {
        for part in request {
            self.output.extend_from_slice(part.as_bytes());
        }
        self.stream.write_all(&mut self.output).await
    }

    /// Reads the head of an answer, in lower case.
    pub(super) async fn read_head(&mut self) -> io::Result<String> {
        let head_len = loop {
            if let Some(at) = self.input.windows(4).position(|four| four == b"\r\n\r\n") {
                break at + 4;
            }
            self.fill_buffer().await?;
        };
        let head = String::from_utf8_lossy(&self.input[..head_len]).to_ascii_lowercase();
        self.input.advance(head_len);
        Ok(head)
    }

    async fn fill_buffer(&mut self) -> io::Result<()> {
        match self.stream.read(&mut self.input).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

pub(super) struct HttpClient {
    conn: HttpConnection,
    acquire: String,
    release: String,
}

impl HttpClient {
    pub(super) async fn connect(
        dialer: &Dialer,
        api_key: &ApiKey,
        endpoint: SocketAddr,
        key: &str,
        number: usize,
    ) -> io::Result<Self> {
        let mut headers = "Content-Length: 0\r\n".to_owned();
        if !api_key.0.is_empty() {
            headers += &format!("Authorization: Bearer {}\r\n", api_key.0);
        }
        Ok(Self {
            conn: HttpConnection::connect_with(dialer, endpoint).await?,
            acquire: format!(
                "POST /v1/locks/{key}?holder=bench-{number}&wait=600s&ttl=60s HTTP/1.1\r\n\
                 Host: {endpoint}\r\n{headers}\r\n"
            ),
            release: format!("DELETE /v1/locks/{key} HTTP/1.1\r\nHost: {endpoint}\r\n{headers}"),
        })
    }

    /// Takes and releases the client's lock. Returns the time at which it held the lock.
    pub(super) async fn lock_and_release(&mut self) -> io::Result<HostTime> {
        let token = json_text_field(&self.conn.call(&[&self.acquire]).await?, "token")?;
        let held = clock::now();
        let proof = ["Lock-Token: ", &token, "\r\n\r\n"].concat();
        let body = self.conn.call(&[&self.release, &proof]).await?;
        match body.contains("\"already\":false") {
            true => Ok(held),
            false => Err(unexpected_answer(&body)),
        }
    }
}

/// The first text field with this name in a JSON document.
pub(super) fn json_text_field(document: &str, name: &str) -> io::Result<String> {
    let found = document.split(&format!("\"{name}\":\"")).nth(1);
    let text = found.and_then(|rest| rest.split('"').next());
    text.map(str::to_owned)
        .ok_or_else(|| unexpected_answer(document))
}

fn unexpected_answer(answer: &str) -> io::Error {
    io::Error::other(format!("unexpected answer: {answer}"))
}
