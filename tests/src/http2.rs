//! Requests over HTTP/2 without TLS (RFC 9113). It sends headers that the standard forbids, and reads
//! nothing if it is told so, which the library `h2` refuses to do.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// Sends a request without a body, and returns the body of its answer, which must be less than
/// 64 KiB. `None` if the server refuses the request as malformed.
///
/// # Errors
///
/// The connection breaks, or the server is silent for `timeout`.
pub fn request(
    address: SocketAddr,
    method: &str,
    target: &str,
    headers: &[(&str, &str)],
    timeout: Duration,
) -> io::Result<Option<String>> {
    let settings = frame(SETTINGS, 0, 0, &[]);
    let head = request_head(1, method, target, headers, false);
    let mut stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(&[PREFACE, &settings, &head].concat())?;
    read_body(&mut stream)
}

/// The first bytes of a client that takes no byte of any answer's body.
pub fn preface_without_window() -> Vec<u8> {
    const NO_INITIAL_WINDOW: [u8; 6] = [0, 4, 0, 0, 0, 0];
    [PREFACE, &frame(SETTINGS, 0, 0, &NO_INITIAL_WINDOW)].concat()
}

/// The frame that begins a request on `stream`.
pub fn request_head(
    stream: u32,
    method: &str,
    target: &str,
    headers: &[(&str, &str)],
    has_body: bool,
) -> Vec<u8> {
    let pseudo_headers = [
        (":method", method),
        (":scheme", "http"),
        (":authority", "localhost"),
        (":path", target),
    ];
    let mut block = Vec::new();
    for (name, value) in pseudo_headers.iter().chain(headers) {
        // A literal field without indexing (RFC 7541, 6.2.2).
        block.push(0);
        put_string(&mut block, &name.to_ascii_lowercase());
        put_string(&mut block, value);
    }
    let end = if has_body { 0 } else { END_STREAM };
    frame(HEADERS, end | END_HEADERS, stream, &block)
}

fn read_body(stream: &mut TcpStream) -> io::Result<Option<String>> {
    let mut body = Vec::new();
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head)?;
        let [high, middle, low, kind, flags, ..] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
        stream.read_exact(&mut payload)?;
        match kind {
            RST_STREAM | GOAWAY => return Ok(None),
            DATA => body.extend(payload),
            HEADERS => {}
            _ => continue,
        }
        if flags & END_STREAM != 0 {
            return String::from_utf8(body).map(Some).map_err(io::Error::other);
        }
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Appends a string without Huffman coding, behind its length (RFC 7541, 5.1 and 5.2).
fn put_string(block: &mut Vec<u8>, text: &str) {
    block.push(text.len().min(127) as u8);
    if let Some(mut rest) = text.len().checked_sub(127) {
        while rest >= 128 {
            block.push(rest as u8 | 128);
            rest >>= 7;
        }
        block.push(rest as u8);
    }
    block.extend(text.as_bytes());
}
