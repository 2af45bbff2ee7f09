//! `?explain=true`: forecasts the result of a request.
//!
//! The request takes the usual way to the node. The node answers with the result that it would
//! have, and that ends the request. So every request that changes something can be explained,
//! without code of its own.

use crate::response::blocking_holder::{RefusalText, take_kept_for};
use crate::response::json_document::{BlockerBody, documents, json_ok_at_slot};
use crate::response::limit_bodies::LimitBody;
use crate::transport::body::Response;
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{Method, Uri};
use tenure_core::base::ids::Slot;
use tenure_core::base::value_parsers;
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::{Blocker, Refusal};
use tenure_core::query::{DryRun, LimitView};
use tenure_core::wire::codes;

/// The value of a parameter of the address, if that is `explain` with a boolean.
fn parse_explain_flag(pair: &str) -> Option<bool> {
    value_parsers::parse_bool(pair.strip_prefix("explain=")?)
}

/// Removes `explain` from the address of a request that changes something. Returns whether it was true.
pub(crate) fn take_explain_flag(head: &mut Parts) -> bool {
    let Some(query) = head.uri.query().filter(|_| head.method != Method::GET) else {
        return false;
    };
    // If they contradict each other, nothing is changed.
    let Some(explains) = query.split('&').filter_map(parse_explain_flag).max() else {
        return false;
    };
    let others: Vec<&str> = query
        .split('&')
        .filter(|pair| parse_explain_flag(pair).is_none())
        .collect();
    let address = format!("{}?{}", head.uri.path(), others.join("&"));
    let Ok(address) = PathAndQuery::try_from(address) else {
        return false;
    };
    let mut parts = head.uri.clone().into_parts();
    parts.path_and_query = Some(address);
    Uri::from_parts(parts).map(|uri| head.uri = uri).is_ok() && explains
}

/// What to ask the node instead. Queries and dry runs are not changed.
pub(crate) fn to_dry_run(request: ClientRequest) -> ClientRequest {
    match request {
        ClientRequest::Read(_)
        | ClientRequest::Stale(_)
        | ClientRequest::Watch(_)
        | ClientRequest::Servers
        | ClientRequest::Me
        | ClientRequest::Resume { .. }
        | ClientRequest::Explain { .. } => request,
        request => ClientRequest::Explain {
            body: Box::new(request),
            is_stale: false,
        },
    }
}

documents! {
    struct ForecastBody<'a> of(
        would: &'static str,
        position: Option<u64>,
        refusal: Option<&Refusal>,
        by: &'a [Blocker],
        limits: &'a [LimitView],
    ) {
        would: &'static str,
        position?: Option<u64>,
        code?: Option<&'static str> = refusal.map(|refusal| codes::of_refusal(refusal).name),
        detail?: Option<String> = None,
        kept_for?: Option<String> = None,
        holders?: Vec<BlockerBody<'a>> = by.iter().map(BlockerBody::of).collect(),
        limits?: Vec<LimitBody<'a>> = LimitBody::for_claim(limits),
    }
}

/// The result that a request would have. `limits` are those that apply to a claim.
pub(crate) fn dry_run_response(outcome: DryRun, limits: &[LimitView], slot: Slot) -> Response {
    let mut detail = None;
    let mut kept_for = None;
    let (would, position, refusal, by) = match outcome {
        DryRun::Get(_) => ("get", None, None, Vec::new()),
        DryRun::Wait { position, mut by } => {
            kept_for = take_kept_for(&mut by);
            ("wait", Some(position), None, by)
        }
        DryRun::Do { ends } => ("do", None, None, ends),
        DryRun::Fail(refusal) => {
            let text = RefusalText::of(refusal.clone());
            detail = Some(text.detail);
            kept_for = text.kept_for;
            ("fail", None, Some(refusal), text.holders)
        }
    };
    let body = ForecastBody {
        detail,
        kept_for,
        ..ForecastBody::of(would, position, refusal.as_ref(), &by, limits)
    };
    json_ok_at_slot(slot, &body)
}
