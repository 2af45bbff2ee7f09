//! A minimal HTTP/1.1 client: one connection, one request at a time.
//!
//! It owns its socket, which hyper's client would hide: tests pipeline requests, send broken ones,
//! and close one half of the connection. After an answer with `Connection: close`, such as a 503, the
//! next request connects again.

use std::fmt::Write as _;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// A connection.
#[derive(Debug)]
pub struct Http {
    stream: TcpStream,
    address: SocketAddr,
    connect_timeout: Duration,
    inbox: Vec<u8>,
    /// Whether the last answer said that the server closes the connection.
    is_closing: bool,
}

/// An answer.
#[derive(Clone, Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The header lines.
    pub head: String,
    /// The body.
    pub body: String,
}

impl Response {
    /// The body as JSON.
    ///
    /// # Panics
    ///
    /// The body is not JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// The value of a header. Upper and lower case do not matter.
    pub fn header(&self, name: &str) -> Option<&str> {
        let lines = self.head.lines().filter_map(|line| line.split_once(':'));
        let mut found = lines.filter(|(known, _)| known.eq_ignore_ascii_case(name));
        found.next().map(|(_, value)| value.trim())
    }
}

impl Http {
    /// Connects to a server.
    ///
    /// # Errors
    ///
    /// Nothing listens at the address.
    pub fn connect(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            address,
            connect_timeout: timeout,
            inbox: Vec::new(),
            is_closing: false,
        })
    }

    /// Sends a request and waits for the answer.
    ///
    /// # Errors
    ///
    /// The connection can't be used any more, since an answer may still be on its way.
    pub fn request(
        &mut self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        timeout: Duration,
    ) -> io::Result<Response> {
        let until = Instant::now() + timeout;
        self.send_request(method, target, headers, "")?;
        self.receive(until)
    }

    /// Sends a request without waiting for the answer.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub fn send_request(
        &mut self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> io::Result<()> {
        if self.is_closing {
            *self = Self::connect(self.address, self.connect_timeout)?;
        }
        let address = self.address;
        let mut text = format!("{method} {target} HTTP/1.1\r\nHost: {address}\r\n");
        for (name, value) in headers {
            write!(text, "{name}: {value}\r\n").expect("writing to a string does not fail");
        }
        let length = body.len();
        write!(text, "Content-Length: {length}\r\n\r\n{body}")
            .expect("writing to a string does not fail");
        self.stream.write_all(text.as_bytes())
    }

    /// Sends raw bytes.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub fn send_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Closes the sending half of the connection.
    ///
    /// # Errors
    ///
    /// The connection is broken.
    pub fn finish(&mut self) -> io::Result<()> {
        self.stream.shutdown(std::net::Shutdown::Write)
    }

    /// Reads the next answer.
    ///
    /// # Errors
    ///
    /// No answer came in time, the connection ended, or the answer is invalid.
    pub fn receive(&mut self, until: Instant) -> io::Result<Response> {
        let (head_end, status) = loop {
            if let Some(parsed) = parse_head(&self.inbox)? {
                break parsed;
            }
            self.read_more(until)?;
        };
        let head = String::from_utf8_lossy(&self.inbox[..head_end]).into_owned();
        let mut response = Response {
            status,
            head,
            body: String::new(),
        };
        let length = response.header("content-length");
        let length: usize = length.and_then(|word| word.parse().ok()).unwrap_or(0);
        while self.inbox.len() < head_end + length {
            self.read_more(until)?;
        }
        let body = &self.inbox[head_end..head_end + length];
        response.body = String::from_utf8_lossy(body).into_owned();
        self.inbox.drain(..head_end + length);
        self.is_closing = response.header("connection") == Some("close");
        Ok(response)
    }

    /// Reads a streamed answer until it contains `pattern`, and drops everything up to there.
    ///
    /// # Errors
    ///
    /// The text did not come in time, or the connection ended.
    pub fn receive_until(&mut self, pattern: &str, until: Instant) -> io::Result<()> {
        while !String::from_utf8_lossy(&self.inbox).contains(pattern) {
            self.read_more(until)?;
        }
        self.inbox.clear();
        Ok(())
    }

    fn read_more(&mut self, until: Instant) -> io::Result<()> {
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(ErrorKind::TimedOut.into());
        }
        self.stream.set_read_timeout(Some(left))?;
        let mut piece = [0; 4096];
        match self.stream.read(&mut piece) {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Ok(len) => {
                self.inbox.extend_from_slice(&piece[..len]);
                Ok(())
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            Err(error) if error.kind() == ErrorKind::Interrupted => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// The length and the status code of the response head in `bytes`, or `None` if it is incomplete.
fn parse_head(bytes: &[u8]) -> io::Result<Option<(usize, u16)>> {
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut head = httparse::Response::new(&mut headers);
    Ok(match head.parse(bytes).map_err(io::Error::other)? {
        httparse::Status::Complete(length) => head.code.map(|status| (length, status)),
        httparse::Status::Partial => None,
    })
}
