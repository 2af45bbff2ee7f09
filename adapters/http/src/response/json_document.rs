//! JSON documents, with the headers and the parts that many of them have.

use crate::response::memory_limit::SMALL_BYTES_MAX;
use crate::transport::body::{Body, Response};
use http::{HeaderName, HeaderValue, StatusCode, header};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::borrow::Cow;
use std::fmt::Display;
use tenure_core::base::ids::{Fence, Slot};
use tenure_core::protocol::answer::Blocker;
use tenure_core::protocol::command::Mode;
use tenure_core::query::Claim;

pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json");
pub(crate) const PROBLEM: HeaderValue = HeaderValue::from_static("application/problem+json");
pub(crate) const NO_STORE: HeaderValue = HeaderValue::from_static("no-store");
/// The header with the position in the log at which the answer is true.
const LOCK_INDEX: HeaderName = HeaderName::from_static("lock-index");

/// Defines the structs of documents. Their doc comments are the descriptions in `/openapi.json`.
///
/// A field `name?: Type` is left out if it is none, empty, false or zero. A struct with `of(inputs)`
/// gets this constructor, in which each field has the value after its `=`, or the input of its name.
///
/// The command line reads each `pub struct`. A field that an older server omits gets its default.
/// `pub(with_defaults)` also lists these defaults in the schema.
macro_rules! documents {
    ($(
        $(#[$meta:meta])*
        $(pub $(($option:ident))?)? struct $name:ident $(<$life:lifetime>)? $(of $inputs:tt)? { $($fields:tt)* }
    )*) => {$(
        documents!(@kind [$(pub $($option)?)?] $(#[$meta])* struct $name $(<$life>)? $(of $inputs)? { $($fields)* });
    )*};
    (@kind [] $($rest:tt)*) => { documents!(@define pub(crate), pub(self), $($rest)*); };
    (@kind [pub] $($rest:tt)*) => { documents!(@kind [pub with_defaults] #[schemars(!default)] $($rest)*); };
    (@kind [pub with_defaults] $($rest:tt)*) => {
        documents!(@define pub, pub, #[derive(Clone, Debug, Default, serde::Deserialize)] #[serde(default)] $($rest)*);
    };
    (@define $vis:vis, $field_vis:vis,
        $(#[$meta:meta])*
        struct $name:ident $(<$life:lifetime>)? $(of $inputs:tt)? {$(
            $(#[$field_meta:meta])*
            // `$optional` is always empty: only a group with a variable can be repeated below.
            $field:ident $(? $($optional:lifetime)?)?: $type:ty $(= $value:expr)?,
        )*}
    ) => {
        #[derive(PartialEq, schemars::JsonSchema, serde::Serialize)]
        #[allow(missing_docs, reason = "the schema describes only what a name does not say")]
        $(#[$meta])*
        $vis struct $name $(<$life>)? {$(
            $(#[$field_meta])*
            $($($optional)? #[serde(skip_serializing_if = "crate::response::json_document::is_default")])?
            $field_vis $field: $type,
        )*}

        documents!(@constructor $vis, $name $(<$life>)? $(of $inputs)? { $($field $(: $value)?),* });
    };
    (@constructor $vis:vis, $name:ident $(<$life:lifetime>)? of $inputs:tt $fields:tt) => {
        impl $(<$life>)? $name $(<$life>)? {
            /// Builds the document.
            #[allow(private_interfaces, reason = "some inputs exist only in a server")]
            $vis fn of $inputs -> Self {
                Self $fields
            }
        }
    };
    (@constructor $vis:vis, $name:ident $(<$life:lifetime>)? { $($fields:tt)* }) => {};
}
pub(crate) use documents;

/// A document of type `kind`, true at `slot`. It describes the current state or contains secrets,
/// so no cache may store it.
pub(crate) fn json_response(
    status: StatusCode,
    kind: HeaderValue,
    slot: Option<Slot>,
    body: &impl Serialize,
) -> Response {
    let mut bytes = Vec::with_capacity(256);
    serde_json::to_writer(&mut bytes, body).expect("a document of ours is always JSON");
    // The newline keeps a shell's prompt off the last line.
    bytes.push(b'\n');
    if bytes.len() > SMALL_BYTES_MAX {
        bytes.shrink_to_fit(); // the limit of unread answers counts only the length
    }
    response_with_content_type(status, kind, slot, Body::from(bytes))
}

/// Like [`json_response`], with a body that need not be JSON.
pub(crate) fn response_with_content_type(
    status: StatusCode,
    kind: HeaderValue,
    slot: Option<Slot>,
    body: Body,
) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, kind);
    headers.insert(header::CACHE_CONTROL, NO_STORE);
    if let Some(slot) = slot {
        // `HeaderValue::from` would allocate twice.
        let index = HeaderValue::try_from(slot.get().to_string());
        headers.insert(LOCK_INDEX, index.expect("digits are a header"));
    }
    response
}

/// A response with these headers and no others.
pub(crate) fn response_with_headers(
    headers: impl IntoIterator<Item = (HeaderName, &'static str)>,
    body: impl Into<Body>,
) -> Response {
    let mut response = Response::new(body.into());
    for (name, value) in headers {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

pub(crate) fn json_ok_at_slot(slot: Slot, body: &impl Serialize) -> Response {
    json_response(StatusCode::OK, JSON, Some(slot), body)
}

/// A document that does not depend on the log.
pub(crate) fn json_ok_without_slot(body: &impl Serialize) -> Response {
    json_response(StatusCode::OK, JSON, None, body)
}

/// Adds an `ETag`, which the `If-Match` of a change names.
pub(crate) fn with_etag(mut response: Response, tag: u64) -> Response {
    let tag = HeaderValue::from_str(&format!("\"{tag}\""));
    let tag = tag.expect("digits in quotes are a header");
    response.headers_mut().insert(header::ETAG, tag);
    response
}

pub(crate) fn add_header_if_stale(mut response: Response, is_stale: bool) -> Response {
    if is_stale {
        let label = HeaderValue::from_static("true");
        response.headers_mut().insert("tenure-stale", label);
    }
    response
}

/// A value that documents have as a string. Its text goes straight into the document.
#[derive(PartialEq)]
pub(crate) struct AsText<T>(pub(crate) T);

impl<T: Display> Serialize for AsText<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&self.0)
    }
}

impl<T> JsonSchema for AsText<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        String::schema_name()
    }

    fn json_schema(schemas: &mut SchemaGenerator) -> Schema {
        String::json_schema(schemas)
    }
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Reads a field that may have an unknown form, such as a variant of a newer server.
///
/// # Errors
///
/// The input is not JSON.
pub fn none_if_unreadable<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    from: D,
) -> Result<Option<T>, D::Error> {
    Ok(serde_json::from_value(Value::deserialize(from)?).ok())
}

/// A name that a client chose, which need not be UTF-8.
pub(crate) fn utf8_lossy(name: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(name)
}

pub(crate) fn to_strings(all: &[impl ToString]) -> Vec<String> {
    all.iter().map(ToString::to_string).collect()
}

/// The number of a fence. Zero stands for none.
pub(crate) fn nonzero_fence(fence: Fence) -> Option<u64> {
    (fence > Fence::default()).then(|| fence.get())
}

pub(crate) const fn fence_if_granted(claim: Claim) -> Option<u64> {
    match claim {
        Claim::Grant(fence) => Some(fence.get()),
        Claim::Ticket(_) => None,
    }
}

pub(crate) fn ticket_if_waiting(claim: Claim) -> Option<String> {
    match claim {
        Claim::Grant(_) => None,
        Claim::Ticket(ticket) => Some(ticket.to_string()),
    }
}

documents! {
    // The mode of a lock, as part of a holder, a waiter or a claim. This is no `///` comment, since
    // that would replace the descriptions of those in the schema.
    pub struct ModeBody {
        mode: Cow<'static, str>,
        permits?: Option<u32>,
        capacity?: Option<u32>,
    }

    /// A holder that blocks a claim, or one that lost a lock which is not free yet.
    pub struct BlockerBody<'a> of(blocker: &'a Blocker) {
        holder: Cow<'a, str> = utf8_lossy(&blocker.holder),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(blocker.mode),
        fence: u64 = blocker.fence.get(),
        /// The holder lost the lock, and no other client gets it for this time.
        lock_delay_remaining_ms?: Option<u64> = blocker.delay_ms,
    }
}

impl ModeBody {
    pub(crate) const fn from_mode(mode: Mode) -> Self {
        let (permits, capacity) = match mode {
            Mode::Permits { n, capacity } => (Some(n), Some(capacity)),
            Mode::Exclusive
            | Mode::Shared
            | Mode::Null
            | Mode::ConcurrentRead
            | Mode::ConcurrentWrite
            | Mode::ProtectedWrite => (None, None),
        };
        Self {
            mode: Cow::Borrowed(mode.name()),
            permits,
            capacity,
        }
    }
}
