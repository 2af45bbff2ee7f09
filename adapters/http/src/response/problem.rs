//! Error documents (RFC 9457), with the codes of all protocols.

use crate::response::blocking_holder::{BlockingHolder, BlockingHolderBody, RefusalText};
use crate::response::json_document::{PROBLEM, documents, json_response};
use crate::response::limit_bodies::LimitFullBody;
use crate::transport::body::Response;
use http::{HeaderValue, StatusCode, header};
use std::borrow::Cow;
use tenure_core::base::ids::{Slot, TraceId};
use tenure_core::node::output::{Failure, NotReady};
use tenure_core::protocol::answer::{LimitFull, Refusal};
use tenure_core::wire::codes::{self, Code};

/// When to repeat a request that a busy or unavailable server has refused.
const RETRY_AFTER_MS: u64 = 1_000;

/// What a request is answered.
pub(crate) type HandlerResult = Result<Response, Problem>;

/// Why a request does not get its normal answer.
#[derive(Debug)]
pub(crate) enum Problem {
    /// It was refused, or failed.
    Error(Box<ProblemDetails>),
    /// It was only to be explained, and this is the dry run.
    Explained(Box<Response>),
}

#[derive(Debug)]
pub(crate) struct ProblemDetails {
    pub(crate) code: Code,
    status: StatusCode,
    detail: Cow<'static, str>,
    field: Option<Cow<'static, str>>,
    holders: Vec<BlockingHolder>,
    kept_for: Option<String>,
    position: Option<u64>,
    /// The capacity of the lock, if the claim names another one.
    capacity: Option<u32>,
    limit: Option<LimitFull>,
    /// When the next permit of a rate limit returns, or the freeze of a restore ends.
    opens_in_ms: Option<u64>,
    gate: Option<u64>,
    version: Option<String>,
    slot: Option<Slot>,
    allow: Option<HeaderValue>,
    warnings: Vec<String>,
    /// Whether the node allows the request, and another group must answer it.
    is_for_other_group: bool,
}

documents! {
    /// The description of an error (RFC 9457).
    struct ProblemBody<'a> of(error: &'a ProblemDetails, request: Option<TraceId>) {
        r#type: String = format!("urn:tenure:problem:{}", error.code.name),
        title: String = error.code.name.replace('-', " "),
        status: u16 = error.status.as_u16(),
        /// The error, for people.
        detail: &'a str = &error.detail,
        /// The error, for programs. The codes are the same in all protocols.
        #[schemars(extend("enum" = codes::ALL.iter().map(|code| code.name).collect::<Vec<_>>()))]
        code: &'static str = error.code.name,
        /// Whether the same request may succeed later.
        retryable: bool = error.code.retryable,
        /// Whether anything changed. `unknown`: a retry with the same `Idempotency-Key` tells.
        #[schemars(extend("enum" = ["not_applied", "unknown", "applied"]))]
        outcome: &'static str = error.code.outcome.name(),
        /// The parameter, header or part of the request that is wrong.
        field?: Option<&'a str> = error.field.as_deref(),
        limit?: Option<LimitFullBody<'a>> = error.limit.as_ref().map(LimitFullBody::of),
        /// The holders that block the request.
        holders?: Vec<BlockingHolderBody<'a>> = error.holders.iter().map(BlockingHolderBody::of).collect(),
        /// The `holder` of the waiting claim for which a free device is kept.
        kept_for?: Option<&'a str> = error.kept_for.as_deref(),
        /// The last known position in the queue.
        position?: Option<u64> = error.position,
        capacity?: Option<u32> = error.capacity,
        gate?: Option<u64> = error.gate,
        version?: Option<&'a str> = error.version.as_deref(),
        /// The value of `Sent-After` with which a `late` request is repeated.
        sent_after?: Option<u64> = error.slot.filter(|_| error.code == codes::LATE).map(Slot::get),
        /// The earliest time for a retry. After `limited` or `zone-closed`, send a new `Idempotency-Key`.
        retry_after_ms?: Option<u64> = error.retry_after_ms(),
        /// The ID of the failed request in the log.
        request?: Option<String> = request.map(|request| request.to_string()),
        /// Warnings about the request.
        warnings?: Vec<&'a str> = error.warnings.iter().map(String::as_str).collect(),
    }
}

/// The HTTP status of a code. A held lock is 423 and never 408, because proxies retry that by
/// themselves. A full limit is 423 too: after 429 clients repeat a request with its key, and would get
/// the same refusal again.
pub(crate) fn http_status(code: Code) -> StatusCode {
    match code {
        codes::HELD | codes::WAIT_TIMEOUT | codes::LIMITED => StatusCode::LOCKED,
        codes::CANCELLED
        | codes::NOT_HELD
        | codes::OVER
        | codes::NOT_LEASED
        | codes::IDENTIFIER_IN_USE
        | codes::FORGOTTEN
        | codes::REQUEST_ID_REUSED
        | codes::CONFIG_MOVED
        | codes::CONFIG_UNFIT
        | codes::HAS_CAPACITY
        | codes::NO_PERMITS
        | codes::NOT_COVERED
        | codes::ENTERED
        | codes::CONVERTING
        | codes::REVOKED
        | codes::TAINTED
        | codes::OWNED
        | codes::ZONE_CLOSED
        | codes::UPGRADE_DEADLOCK
        | codes::DEADLOCK
        | codes::INVITATION_USED
        | codes::LIMIT_CONFLICT
        | codes::ITEM_TAKEN
        | codes::WRONG_CLUSTER => StatusCode::CONFLICT,
        codes::NO_SUCH_TICKET
        | codes::NO_SUCH_SESSION
        | codes::NO_SUCH_LIMIT
        | codes::NO_SUCH_ITEM
        | codes::NO_ITEM
        | codes::UNKNOWN_ZONE
        | codes::NOT_FOUND => StatusCode::NOT_FOUND,
        codes::SESSION_GONE | codes::INVITATION_OVER => StatusCode::GONE,
        codes::SESSION_BUSY
        | codes::QUOTA
        | codes::BUSY
        | codes::TOO_FAST
        | codes::SEARCH_LIMIT => StatusCode::TOO_MANY_REQUESTS,
        codes::NO_QUORUM | codes::DISK_FULL | codes::NOT_READY => StatusCode::SERVICE_UNAVAILABLE,
        codes::UNAUTHENTICATED => StatusCode::UNAUTHORIZED,
        codes::BAD_PROOF | codes::UNPROVED_SESSION | codes::NOT_INVITED | codes::FORBIDDEN => {
            StatusCode::FORBIDDEN
        }
        codes::FENCE_MISMATCH
        | codes::FENCE_CHANGED
        | codes::VERSION_MOVED
        | codes::LATE
        | codes::FENCE_BEHIND => StatusCode::PRECONDITION_FAILED,
        codes::METHOD_NOT_ALLOWED => StatusCode::METHOD_NOT_ALLOWED,
        codes::UNSUPPORTED_MEDIA_TYPE => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        codes::TOO_LONG => StatusCode::PAYLOAD_TOO_LARGE,
        codes::INVALID_COMMAND_BODY
        | codes::INVALID
        | codes::INVALID_COMMAND
        | codes::BAD_STREAM
        | codes::MISSING
        | codes::BAD_VALUE
        | codes::UNSUPPORTED
        | codes::UNKNOWN_FIELD => StatusCode::BAD_REQUEST,
        // `OUTCOME_UNKNOWN`, and new codes without a line here. This status makes the fewest
        // promises. It is never 502 or 504, because proxies and libraries retry those by
        // themselves.
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Escapes line ends and other control characters. A message may repeat a part of the request, and
/// clients print it.
fn escape_control_chars(text: Cow<'static, str>) -> Cow<'static, str> {
    if !text.contains(char::is_control) {
        return text;
    }
    let visible = |letter: char| match letter.is_control() {
        true => letter.escape_default().collect(),
        false => String::from(letter),
    };
    text.chars().map(visible).collect::<String>().into()
}

impl ProblemDetails {
    fn new(code: Code, detail: impl Into<Cow<'static, str>>) -> Box<Self> {
        Box::new(Self {
            code,
            status: http_status(code),
            detail: escape_control_chars(detail.into()),
            field: None,
            holders: Vec::new(),
            kept_for: None,
            position: None,
            capacity: None,
            limit: None,
            opens_in_ms: None,
            gate: None,
            version: None,
            slot: None,
            allow: None,
            warnings: Vec::new(),
            is_for_other_group: false,
        })
    }

    fn retry_after_ms(&self) -> Option<u64> {
        let is_temporary = self.status == StatusCode::TOO_MANY_REQUESTS
            || self.status == StatusCode::SERVICE_UNAVAILABLE;
        self.opens_in_ms.or(is_temporary.then_some(RETRY_AFTER_MS))
    }

    /// Whether the cause is the server, and not the request or the lock.
    pub(crate) fn is_server_failure(&self) -> bool {
        self.code == codes::BUSY || self.status.is_server_error()
    }

    /// The response, for a request with this ID in the log.
    pub(crate) fn to_response(&self, request: Option<TraceId>) -> Response {
        let body = ProblemBody::of(self, request);
        let mut response = json_response(self.status, PROBLEM, self.slot, &body);
        let headers = response.headers_mut();
        if let Some(ms) = self.retry_after_ms() {
            headers.insert(header::RETRY_AFTER, ms.div_ceil(1_000).into());
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(allow) = &self.allow {
            headers.insert(header::ALLOW, allow.clone());
        }
        response
    }
}

impl Problem {
    pub(crate) fn new(code: Code, detail: impl Into<Cow<'static, str>>) -> Self {
        Self::Error(ProblemDetails::new(code, detail))
    }

    /// The log refused the request at `slot`. `position` is the last known one in the queue.
    pub(crate) fn from_refusal(refusal: Refusal, position: Option<u64>, slot: Slot) -> Self {
        let code = codes::of_refusal(&refusal);
        let mut document = ProblemDetails::new(code, String::new());
        document.slot = Some(slot);
        document.opens_in_ms = refusal.retry_after_ms();
        match &refusal {
            Refusal::HasCapacity { capacity } => document.capacity = Some(*capacity),
            Refusal::Limited { limit, .. } => document.limit = Some((**limit).clone()),
            Refusal::FenceBehind { gate } => document.gate = Some(gate.get()),
            Refusal::VersionMoved { now } => document.version = Some(now.to_string()),
            _ => {}
        }
        if let Refusal::Held { .. } | Refusal::WaitTimeout { .. } = refusal {
            document.position = position;
        }
        let text = RefusalText::of(refusal);
        document.detail = escape_control_chars(text.detail.into());
        document.kept_for = text.kept_for;
        document.holders = Vec::from_iter(text.holders.into_iter().map(BlockingHolder::new));
        Self::Error(document)
    }

    /// The log gave no answer.
    pub(crate) fn from_failure(failure: &Failure) -> Self {
        let mut document = ProblemDetails::new(codes::of_failure(failure), failure.to_string());
        if let Failure::Late { slot } = failure {
            document.slot = Some(*slot);
        }
        document.is_for_other_group = matches!(failure, Failure::NotReady(NotReady::OtherGroup));
        Self::Error(document)
    }

    /// The response, without the ID of the request.
    pub(crate) fn into_response(self) -> Response {
        match self {
            Self::Error(document) => document.to_response(None),
            Self::Explained(answer) => *answer,
        }
    }

    /// The same problem, with warnings about the request.
    pub(crate) fn with_warnings(mut self, warnings: Vec<String>) -> Self {
        if let Self::Error(document) = &mut self {
            document.warnings.extend(warnings);
        }
        self
    }

    pub(crate) fn holders_mut(&mut self) -> &mut [BlockingHolder] {
        match self {
            Self::Error(document) => &mut document.holders,
            Self::Explained(_) => &mut [],
        }
    }

    pub(crate) fn has_code(&self, code: Code) -> bool {
        matches!(self, Self::Error(document) if document.code == code)
    }

    /// Whether the node allows the request, and another group must answer it.
    pub(crate) fn is_for_other_group(&self) -> bool {
        matches!(self, Self::Error(document) if document.is_for_other_group)
    }

    /// The error, for people.
    pub(crate) fn detail(&self) -> &str {
        match self {
            Self::Error(document) => &document.detail,
            Self::Explained(_) => "",
        }
    }

    /// A parameter, field or header has an invalid value.
    pub(crate) fn bad_value(
        field: impl Into<Cow<'static, str>>,
        detail: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self::for_field(codes::BAD_VALUE, field, detail)
    }

    pub(crate) fn missing_field(field: &'static str, detail: &'static str) -> Self {
        Self::for_field(codes::MISSING, field, detail)
    }

    /// The request does not accept this parameter or field. `known` are those that it accepts.
    pub(crate) fn unknown_field(field: &str, known: &[&str]) -> Self {
        let detail = match known {
            [] => "this request takes no parameters".to_owned(),
            known => format!("this request takes {}", known.join(", ")),
        };
        Self::for_field(codes::UNKNOWN_FIELD, truncate_for_message(field), detail)
    }

    pub(crate) fn duplicate_field(field: &'static str) -> Self {
        Self::for_field(codes::BAD_VALUE, field, "it was given twice")
    }

    /// An error about one parameter, field or header.
    pub(crate) fn for_field(
        code: Code,
        field: impl Into<Cow<'static, str>>,
        detail: impl Into<Cow<'static, str>>,
    ) -> Self {
        let mut document = ProblemDetails::new(code, detail);
        document.field = Some(field.into());
        Self::Error(document)
    }

    /// A part of the request is too long.
    pub(crate) fn too_long(status: StatusCode, part: &'static str, detail: String) -> Self {
        let mut document = ProblemDetails::new(codes::TOO_LONG, detail);
        document.field = Some(part.into());
        document.status = status;
        Self::Error(document)
    }

    /// There is nothing at this address.
    pub(crate) fn not_found(detail: impl Into<Cow<'static, str>>) -> Self {
        Self::new(codes::NOT_FOUND, detail)
    }

    pub(crate) fn no_such_member() -> Self {
        Self::not_found("there is no such member")
    }

    pub(crate) fn unknown_zone(name: &str) -> Self {
        let detail = format!("there is no zone {}", truncate_for_message(name));
        Self::for_field(codes::UNKNOWN_ZONE, "zone", detail)
    }

    /// The address does not support this method, but those in `allow`.
    pub(crate) fn method_not_allowed(allow: &str) -> Self {
        let detail = format!("this address supports {allow}");
        let mut document = ProblemDetails::new(codes::METHOD_NOT_ALLOWED, detail);
        document.allow = HeaderValue::from_str(allow).ok();
        Self::Error(document)
    }

    /// The client proved nothing at a port with TLS.
    pub(crate) fn unauthenticated() -> Self {
        // The text of the native protocol is shorter: a golden vector fixes it, and `tenure` itself
        // names `tenure login`.
        let detail = "not authenticated: send an API key or a client certificate; `tenure login` stores an API key, also \
                      for curl; an operator who can read the token key adds --root DIR, the data directory";
        Self::new(codes::UNAUTHENTICATED, detail.to_owned())
    }

    pub(crate) fn invitation_expired() -> Self {
        let detail = "the invitation has expired: ask for another one";
        Self::for_field(codes::INVITATION_OVER, "secret", detail)
    }

    /// `field` names another fence than the token, or than the rest of the request.
    pub(crate) fn fence_mismatch(field: &'static str) -> Self {
        let detail = format!("{field} names another fence than the rest of the request");
        Self::for_field(codes::FENCE_MISMATCH, field, detail)
    }
}

/// Refuses a request whose `field` is wrong, or does not fit the other fields.
pub(crate) fn reject_field_if(
    is_wrong: bool,
    field: &'static str,
    detail: &'static str,
) -> Result<(), Problem> {
    match is_wrong {
        true => Err(Problem::bad_value(field, detail)),
        false => Ok(()),
    }
}

/// Text of a client for an answer, shortened to a useful length.
fn truncate_for_message(text: &str) -> String {
    text.chars().take(64).collect()
}
