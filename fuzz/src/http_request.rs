//! An HTTP/1.1 request, up to the call of its handler.

use http::Request;
use http::request::Parts;
use tenure_http::fuzzing::parse_request;

/// The most headers that hyper accepts.
const HEADERS_MAX: usize = 100;

/// A request is accepted, or refused as the client's error. All bytes after its head are its body.
pub fn http_request(bytes: &[u8]) {
    is_accepted(bytes);
}

pub(crate) fn is_accepted(bytes: &[u8]) -> bool {
    let Some((head, body)) = split_head(bytes) else {
        return false;
    };
    let refusal = parse_request(head, body).err();
    assert!(
        refusal.is_none_or(|status| status.is_client_error()),
        "{refusal:?} blames the client"
    );
    refusal.is_none()
}

/// Uses the parser of hyper.
fn split_head(bytes: &[u8]) -> Option<(Parts, &[u8])> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    let httparse::Status::Complete(length) = parsed.parse(bytes).ok()? else {
        return None;
    };
    let mut request = Request::builder().method(parsed.method?).uri(parsed.path?);
    for header in parsed.headers {
        request = request.header(header.name, header.value);
    }
    let (head, ()) = request.body(()).ok()?.into_parts();
    Some((head, &bytes[length..]))
}
