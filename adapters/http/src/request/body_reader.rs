//! Reads the body of a request, within its limits of size and time.

use crate::request::head::RequestHead;
use crate::response::problem::Problem;
use crate::transport::body::Body;
use crate::transport::hold_until_sent::guarded_bytes;
use bytes::Bytes;
use http::StatusCode;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use std::time::Duration;
use tenure_rt::clock;

/// How long a client may take to send its body.
pub(crate) const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// A complete body up to this size does not count in the backlog.
const SMALL_BYTES_MAX: usize = 1 << 10;

/// Reads the body, if there is one. The request counts in the backlog meanwhile, and a large body until
/// it is dropped.
pub(crate) async fn read_body(
    head: &RequestHead,
    body: Body,
    bytes_max: usize,
    timeout: Duration,
) -> Result<Bytes, Problem> {
    if body.is_end_stream() {
        return Ok(Bytes::new());
    }
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if announced > bytes_max {
        return Err(too_long(bytes_max));
    }
    let read = clock::timeout(timeout, read_parts(head, body, bytes_max)).await;
    read.ok_or_else(incomplete)?
}

async fn read_parts(
    head: &RequestHead,
    mut body: Body,
    bytes_max: usize,
) -> Result<Bytes, Problem> {
    let mut charge = head.charge();
    let head_bytes = charge.bytes();
    // The parts are copied, since even a short one keeps a whole buffer of the connection.
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let part = frame.map_err(|_| incomplete())?.into_data();
        let part = part.unwrap_or_default();
        if bytes.len() + part.len() > bytes_max {
            return Err(too_long(bytes_max));
        }
        bytes.extend_from_slice(&part);
        charge.resize(head_bytes + bytes.capacity());
    }
    if bytes.len() <= SMALL_BYTES_MAX {
        return Ok(bytes.into());
    }
    charge.resize(bytes.capacity());
    Ok(guarded_bytes(bytes.into(), charge))
}

fn too_long(bytes_max: usize) -> Problem {
    let detail = format!("a body can have at most {bytes_max} bytes");
    Problem::too_long(StatusCode::PAYLOAD_TOO_LARGE, "body", detail)
}

fn incomplete() -> Problem {
    Problem::bad_value("body", "the body is incomplete")
}
