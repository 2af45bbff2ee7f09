//! A minimal gRPC client: calls with one answer, and flat messages of Protocol Buffers.

use bytes::{BufMut as _, Bytes, BytesMut};
use h2::client::SendRequest;
use std::io;
use std::net::SocketAddr;
use tenure_rt::net::Stream;
use tenure_rt::spawn;

/// A message follows a byte that says whether it is compressed, and four with its length.
const PREFIX_BYTES: usize = 5;
/// The low three bits of a field's tag.
const VARINT: u64 = 0;
const LENGTH_DELIMITED: u64 = 2;

pub(super) struct GrpcConnection {
    sender: SendRequest<Bytes>,
    origin: String,
}

impl GrpcConnection {
    pub(super) async fn connect(endpoint: SocketAddr) -> io::Result<Self> {
        let handshake = h2::client::handshake(Stream::connect(endpoint).await?).await;
        let (sender, connection) = handshake.map_err(io::Error::other)?;
        // The task ends when the sender is dropped. Its errors also reach the calls.
        drop(spawn(connection));
        let origin = format!("http://{endpoint}");
        Ok(Self { sender, origin })
    }

    /// Calls the method with this path. Returns its answer.
    pub(super) async fn call(&mut self, path: &str, message: &[u8]) -> io::Result<Vec<u8>> {
        let request = http::Request::post([&self.origin, path].concat())
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(());
        let mut body = BytesMut::with_capacity(PREFIX_BYTES + message.len());
        body.put_u8(0);
        body.put_u32(message.len().try_into().map_err(io::Error::other)?);
        body.put_slice(message);
        let exchange = self.exchange(request.map_err(io::Error::other)?, body.freeze());
        let (trailers, mut answer) = exchange.await.map_err(io::Error::other)?;
        let is_ok = trailers
            .get("grpc-status")
            .is_some_and(|status| status == "0");
        if !is_ok || answer.len() < PREFIX_BYTES {
            return Err(io::Error::other(format!("{path} failed: {trailers:?}")));
        }
        answer.drain(..PREFIX_BYTES);
        Ok(answer)
    }

    /// Returns the last headers of the response, and its body.
    async fn exchange(
        &mut self,
        request: http::Request<()>,
        body: Bytes,
    ) -> Result<(http::HeaderMap, Vec<u8>), h2::Error> {
        std::future::poll_fn(|context| self.sender.poll_ready(context)).await?;
        let (response, mut sending) = self.sender.send_request(request, false)?;
        sending.send_data(body, true)?;
        let (head, mut receiving) = response.await?.into_parts();
        let mut answer = Vec::new();
        while let Some(piece) = receiving.data().await.transpose()? {
            receiving.flow_control().release_capacity(piece.len())?;
            answer.extend_from_slice(&piece);
        }
        Ok((receiving.trailers().await?.unwrap_or(head.headers), answer))
    }
}

pub(super) fn encode_number_field(field: u64, number: u64) -> Vec<u8> {
    [encode_tag(field, VARINT), encode_varint(number)].concat()
}

pub(super) fn encode_bytes_field(field: u64, bytes: &[u8]) -> Vec<u8> {
    let length = encode_varint(bytes.len() as u64);
    [&encode_tag(field, LENGTH_DELIMITED), &length, bytes].concat()
}

fn encode_tag(field: u64, wire_type: u64) -> Vec<u8> {
    encode_varint((field << 3) | wire_type)
}

/// A field of a message: for a number, that and no bytes; for bytes, their length and the bytes.
pub(super) fn decode_field(message: &[u8], field: u64) -> io::Result<(u64, &[u8])> {
    let mut rest = message;
    let mut next_field = || {
        let tag = read_varint(&mut rest)?;
        let number = read_varint(&mut rest)?;
        let bytes = match tag & 7 {
            VARINT => &[],
            LENGTH_DELIMITED => rest.split_off(..usize::try_from(number).ok()?)?,
            _ => return None,
        };
        Some((tag >> 3, (number, bytes)))
    };
    let found = std::iter::from_fn(&mut next_field).find(|(number, _)| *number == field);
    let missing = || io::Error::other(format!("no field {field} in the answer {message:02x?}"));
    Ok(found.ok_or_else(missing)?.1)
}

fn encode_varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

fn read_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::{decode_field, encode_bytes_field, encode_number_field};

    #[test]
    fn fields_are_written_and_found() {
        assert_eq!(encode_number_field(1, 150), [0x08, 0x96, 0x01]);
        assert_eq!(encode_bytes_field(2, b"ab"), [0x12, 2, b'a', b'b']);
        let message = [
            encode_bytes_field(1, &[7; 200]),
            encode_number_field(2, u64::MAX),
        ]
        .concat();
        assert_eq!(decode_field(&message, 1).unwrap(), (200, &[7; 200][..]));
        assert_eq!(decode_field(&message, 2).unwrap().0, u64::MAX);
        assert!(decode_field(&message, 3).is_err());
        for cut in 0..message.len() {
            assert!(decode_field(&message[..cut], 2).is_err(), "{cut}");
        }
    }
}
