//! Takes the requests of other groups' servers, and of the founders of new groups.

use super::group_problem;
use crate::client::BINARY;
use crate::context::Context;
use crate::handlers::backup::{binary_response, snapshot_response};
use crate::handlers::events::history::extract::flush_records;
use crate::handlers::members::has_token_key;
use crate::request::params::{FieldSpec, Params, requests};
use crate::response::problem::{HandlerResult, Problem};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use tenure_core::base::hex::from_hex;
use tenure_core::base::ids::ZoneId;
use tenure_core::base::limits::CONFIG_BYTES_MAX;
use tenure_core::groups;
use tenure_core::node::output::Failure;
use tenure_core::protocol::history_record::LogSpan;
use tenure_core::wire::codes;
use tenure_core::wire::groups::{GroupMessage, GroupRequest};
use tenure_rt::clock;

/// The maximum size of a request: a configuration, and a few short fields. The smaller configurations of
/// version 0.2 also fit in hex digits.
pub(crate) const MESSAGE_BYTES_MAX: usize = CONFIG_BYTES_MAX + 8192;

requests! {
    HexMessageParams { message }
}

/// The bytes of a request. They are the body, or for servers of version 0.2 a field in hex digits.
pub(crate) struct MessageBytes(Option<Vec<u8>>);

impl Params for MessageBytes {
    const NAMES: &'static [&'static str] = HexMessageParams::NAMES;
    const SPECS: &'static [FieldSpec] = HexMessageParams::SPECS;

    fn read(head: &Parts, body: &[u8], warnings: &mut Vec<String>) -> Result<Box<Self>, Problem> {
        let bytes = match head
            .headers
            .get(CONTENT_TYPE)
            .is_some_and(|value| value == BINARY)
        {
            true => Some(body.to_vec()),
            false => HexMessageParams::read(head, body, warnings)?
                .message
                .as_deref()
                .and_then(from_hex),
        };
        Ok(Box::new(Self(bytes)))
    }
}

pub(crate) async fn answer(context: Context, message: Box<MessageBytes>) -> HandlerResult {
    if !has_token_key(&context) {
        return Err(Problem::new(
            codes::FORBIDDEN,
            "only servers send this request",
        ));
    }
    let context = Context::for_background_task(context.shared_state());
    let request = message.0.as_deref().and_then(GroupRequest::parse);
    let detail = "it is damaged, or needs a newer version of Tenure";
    let request = request.ok_or_else(|| Problem::bad_value("message", detail))?;
    let is_own_home = request.home == context.config().shared().home_cluster();
    match request.message {
        GroupMessage::Snapshot(id) if is_own_home => {
            snapshot_response(&context, id, clock::since_1970())
        }
        GroupMessage::History(zone, entries) if is_own_home => {
            read_history(&context, zone, entries)
                .await
                .map(binary_response)
        }
        _ => match groups::answer(context.state(), request).await {
            Ok(reply) => Ok(binary_response(reply.encode())),
            Err(error) => Err(group_problem(error)),
        },
    }
}

/// What this server has of a zone's history. The zone may have moved away.
async fn read_history(
    context: &Context,
    zone: ZoneId,
    entries: LogSpan,
) -> Result<Vec<u8>, Problem> {
    let Some(history) = &context.state().history else {
        return Ok(Vec::new());
    };
    drop(flush_records(context).await); // the caller asks again for what is missing
    let search = history.search(zone, context.principal(), move |view| {
        view.extract(entries).map(|extract| extract.encode())
    });
    let extract = search
        .await
        .map_err(|_| Problem::from_failure(&Failure::Busy))?;
    Ok(extract.unwrap_or_default())
}
