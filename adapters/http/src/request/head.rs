//! The head of a request, and its size limits.

use crate::request::credentials::identify_client;
use crate::response::problem::Problem;
use crate::transport::connection_info::Source;
use crate::transport::unsent_answers::REQUEST_OVERHEAD_BYTES;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, StatusCode};
use tenure_core::base::ids::{TraceId, ZoneId};
use tenure_core::config::Principal;
use tenure_rt::backlog::Charge;

/// The maximum size of all headers.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// The maximum size of the address. It has room for the longest key, escaped, and a query.
const ADDRESS_BYTES_MAX: usize = 16 << 10;
/// About how much memory a header takes, besides its text.
const HEADER_OVERHEAD_BYTES: usize = 128;

/// A request without its body.
pub(crate) struct RequestHead {
    pub(crate) parts: Parts,
    pub(crate) source: Source,
    /// The ID of the request in the logs.
    pub(crate) trace: TraceId,
    /// What the client proved about its identity.
    pub(crate) principal: Principal,
    /// The name in its signed key.
    pub(crate) signed_name: Option<Box<str>>,
    /// The zone that the address named, before that was removed from it.
    pub(crate) zone: Option<RequestZone>,
}

/// The zone that the address of a request names.
pub(crate) enum RequestZone {
    /// An existing zone.
    Known(ZoneId),
    /// A zone that this server does not know. The node decides what the client may learn about that.
    Unknown(String),
}

impl RequestHead {
    pub(crate) fn new(parts: Parts, source: Source, trace: TraceId) -> Self {
        let client = identify_client(&parts.headers, &source);
        Self {
            principal: client.principal,
            signed_name: client.on_behalf_of,
            parts,
            source,
            trace,
            zone: None,
        }
    }

    /// Counts the request in the backlog of its connection, until the result is dropped.
    pub(crate) fn charge(&self) -> Charge {
        let entries = self.parts.headers.len() * HEADER_OVERHEAD_BYTES;
        let text = address_bytes(&self.parts) + header_bytes(&self.parts);
        self.source.charge(REQUEST_OVERHEAD_BYTES + entries + text)
    }
}

fn address_bytes(head: &Parts) -> usize {
    let address = head.uri.path_and_query();
    address.map_or(0, |address| address.as_str().len())
}

fn header_bytes(head: &Parts) -> usize {
    let fields = head.headers.iter();
    fields
        .map(|(name, value)| name.as_str().len() + value.len())
        .sum()
}

/// Refuses a request if its head is too long, or if programs could interpret its address in
/// different ways.
pub(crate) fn check_size_and_path(head: &Parts) -> Result<(), Problem> {
    if address_bytes(head) > ADDRESS_BYTES_MAX {
        let detail = format!("an address can have at most {ADDRESS_BYTES_MAX} bytes");
        let status = StatusCode::URI_TOO_LONG;
        return Err(Problem::too_long(status, "address", detail));
    }
    if head.uri.path().contains('\\') {
        let detail = "browsers and proxies read `\\` in an address as `/`: write %5C";
        return Err(Problem::bad_value("path", detail));
    }
    single_header(&head.headers, "Host")?; // RFC 9112, 3.2
    if header_bytes(head) > HEAD_BYTES_MAX {
        let detail = format!("the headers can have at most {HEAD_BYTES_MAX} bytes in total");
        let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
        return Err(Problem::too_long(status, "head", detail));
    }
    Ok(())
}

/// The value of a header that a request has at most once.
pub(crate) fn single_header<'a>(
    headers: &'a HeaderMap,
    name: &'static str,
) -> Result<Option<&'a HeaderValue>, Problem> {
    // To compare a few names is faster than to parse and hash this one.
    let named = headers
        .iter()
        .filter(|(header, _)| header.as_str().eq_ignore_ascii_case(name));
    let mut values = named.map(|(_, value)| value);
    let value = values.next();
    match values.next() {
        Some(_) => Err(Problem::duplicate_field(name)),
        None => Ok(value),
    }
}

/// The text of a header that a request has at most once.
pub(crate) fn single_header_text<'a>(
    headers: &'a HeaderMap,
    name: &'static str,
) -> Result<Option<&'a str>, Problem> {
    let text = single_header(headers, name)?
        .map(HeaderValue::to_str)
        .transpose();
    text.map_err(|_| Problem::bad_value(name, "it is not plain text"))
}
