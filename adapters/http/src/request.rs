//! Reads the head of a request, with size limits.

use crate::problem::Problem;
use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};

/// The maximum size of all headers.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// The maximum size of the address. It has room for the longest key, escaped, and a query.
const ADDRESS_BYTES_MAX: usize = 16 << 10;

/// Splits a request. Refuses it if its head is too long, or if programs could interpret its address
/// in different ways.
pub(crate) fn parts(request: Request) -> Result<(Parts, Body), Problem> {
    let (head, body) = request.into_parts();
    let address = head.uri.path_and_query();
    if address.map_or(0, |address| address.as_str().len()) > ADDRESS_BYTES_MAX {
        let detail = format!("an address can have at most {ADDRESS_BYTES_MAX} bytes");
        let status = StatusCode::URI_TOO_LONG;
        return Err(Problem::too_long(status, "address", detail));
    }
    if head.uri.path().contains('\\') {
        let detail = "browsers and proxies read `\\` in an address as `/`: write %5C";
        return Err(Problem::bad_value("path", detail));
    }
    let fields = head.headers.iter();
    let bytes: usize = fields
        .map(|(name, value)| name.as_str().len() + value.len())
        .sum();
    if bytes > HEAD_BYTES_MAX {
        let detail = format!("the headers can have at most {HEAD_BYTES_MAX} bytes in total");
        let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
        return Err(Problem::too_long(status, "head", detail));
    }
    Ok((head, body))
}

/// The value of a header that a request has at most once.
pub(crate) fn only<'a>(
    headers: &'a HeaderMap,
    name: &'static str,
) -> Result<Option<&'a HeaderValue>, Problem> {
    let mut values = headers.get_all(name).iter();
    let value = values.next();
    match values.next() {
        Some(_) => Err(Problem::twice(name)),
        None => Ok(value),
    }
}

/// The text of a header that a request has at most once.
pub(crate) fn single<'a>(
    headers: &'a HeaderMap,
    name: &'static str,
) -> Result<Option<&'a str>, Problem> {
    let text = only(headers, name)?.map(HeaderValue::to_str).transpose();
    text.map_err(|_| Problem::bad_value(name, "it is not plain text"))
}
