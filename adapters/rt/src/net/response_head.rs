//! The one exchange of HTTP that precedes a TLS handshake through a proxy or a tunnel.

use std::io;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

const HEAD_BYTES_MAX: usize = 16 << 10;
const HEADERS_MAX: usize = 100;

pub(super) struct ResponseHead {
    status: u16,
    headers: Vec<(String, Vec<u8>)>,
}

impl ResponseHead {
    /// Sends a request. It reads byte by byte, so that all after the head stays in the stream.
    pub(super) async fn exchange(
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        request: &str,
    ) -> io::Result<Self> {
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut head = Vec::new();
        while head.len() < HEAD_BYTES_MAX && !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n")
        {
            head.push(stream.read_u8().await?);
        }
        Self::parse(&head).ok_or_else(|| io::Error::other("the answer is not HTTP"))
    }

    fn parse(head: &[u8]) -> Option<Self> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        response
            .parse(head)
            .ok()
            .filter(httparse::Status::is_complete)?;
        let headers = response
            .headers
            .iter()
            .map(|header| (header.name.to_ascii_lowercase(), header.value.to_vec()));
        Some(Self {
            status: response.code?,
            headers: headers.collect(),
        })
    }

    pub(super) const fn status(&self) -> u16 {
        self.status
    }

    pub(super) fn has_header(&self, name: &str, value: &str) -> bool {
        self.headers
            .iter()
            .any(|(its_name, its_value)| its_name == name && its_value == value.as_bytes())
    }
}
