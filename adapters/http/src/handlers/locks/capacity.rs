//! Changes the number of permits of a lock.

use crate::context::{Context, respond};
use crate::request::params::requests;
use crate::response::json_document::documents;
use crate::response::problem::{HandlerResult, Problem};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::key::Key;

requests! {
    ResizeParams { capacity }
}

documents! {
    /// The number of permits of a lock.
    struct ResizedBody of(key: &Key, capacity: u32) {
        lock: String = key.to_string(),
        capacity: u32,
    }
}

pub(crate) async fn resize_capacity(context: Context, fields: Box<ResizeParams>) -> HandlerResult {
    let capacity = fields.capacity;
    let capacity = capacity.ok_or_else(|| Problem::missing_field("capacity", "how many?"))?;
    let key = context.lock_key();
    let request = ClientRequest::Resize { key, capacity };
    let decided = context
        .submit_change(context.idempotency_identity()?, request)
        .await?;
    respond!(decided, Answer::Resized { capacity } => ResizedBody::of(&context.lock_key(), capacity))
}
