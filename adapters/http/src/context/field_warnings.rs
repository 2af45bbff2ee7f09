//! Warnings about fields that a client may have meant differently. Every JSON answer can have them,
//! also an error: a `wait` of 30 ms instead of 30 s ends with one.

use crate::request::field_reader::JsonMembers;
use crate::response::problem::{HandlerResult, Problem};
use crate::transport::body::{Body, Response};
use http_body_util::BodyExt as _;
use serde::ser::{SerializeMap as _, Serializer as _};

const MEMBER: &str = "warnings";

/// Adds warnings to the answer, after those that it has.
pub(crate) async fn add_warnings(answered: HandlerResult, warnings: Vec<String>) -> HandlerResult {
    match answered {
        _ if warnings.is_empty() => answered,
        Ok(response) => Ok(add_to_response_body(response, warnings).await),
        Err(Problem::Explained(dry_run)) => {
            let dry_run = add_to_response_body(*dry_run, warnings).await;
            Err(Problem::Explained(Box::new(dry_run)))
        }
        Err(problem) => Err(problem.with_warnings(warnings)),
    }
}

/// For warnings about the result of a change.
pub(crate) async fn add_warnings_to_success(
    answered: HandlerResult,
    warnings: Vec<String>,
) -> HandlerResult {
    match answered {
        Ok(_) | Err(Problem::Explained(_)) => add_warnings(answered, warnings).await,
        Err(_) => answered,
    }
}

/// A body that comes in parts, or is no JSON object, stays as it is.
async fn add_to_response_body(response: Response, warnings: Vec<String>) -> Response {
    let (head, body) = response.into_parts();
    let Body::Complete(whole) = body else {
        return Response::from_parts(head, body);
    };
    let Ok(collected) = whole.collect().await;
    let json = collected.to_bytes();
    let body = merge_into_json(&json, warnings).map_or_else(|_| json.clone().into(), Body::from);
    Response::from_parts(head, body)
}

fn merge_into_json(json: &[u8], more: Vec<String>) -> serde_json::Result<Vec<u8>> {
    let JsonMembers(members) = serde_json::from_slice(json)?;
    let mut merged = Vec::new();
    let mut warnings = Vec::<String>::new();
    let mut serializer = serde_json::Serializer::new(&mut merged);
    let mut object = serializer.serialize_map(None)?;
    for (name, value) in members {
        match name == MEMBER {
            true => warnings = serde_json::from_str(value.get())?,
            false => object.serialize_entry(&name, value)?,
        }
    }
    warnings.extend(more);
    object.serialize_entry(MEMBER, &warnings)?;
    object.end()?;
    merged.extend(json.last().filter(|last| **last == b'\n'));
    Ok(merged)
}
