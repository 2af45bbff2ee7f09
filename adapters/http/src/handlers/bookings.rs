//! Cancels a detached claim by its owner and its lock or pool.

use crate::context::{Context, answer_to_problem};
use crate::handlers::acquire::any_of::build_pool;
use crate::request::params::requests;
use crate::response::json_document::{documents, json_ok_at_slot};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use bytes::Bytes;
use tenure_core::base::ids::{Fence, TicketId};
use tenure_core::node::input::ClientRequest;
use tenure_core::protocol::answer::Answer;
use tenure_core::protocol::key::encode_path_prefix;

const NO_BOOKING: &str = "nothing was cancelled: this user and owner have no detached claim with exactly this lock or these labels";

requests! {
    BookingParams { owner, lock, condition, prefix, selector }
}

documents! {
    /// A cancelled booking.
    struct CancelledBookingBody of(ticket: Option<TicketId>, fence: Option<Fence>) {
        /// The booking was waiting.
        cancelled: bool = ticket.is_some(),
        /// The booking had begun.
        released: bool = fence.is_some(),
        ticket?: Option<String> = ticket.map(|ticket| ticket.to_string()),
        fence?: Option<u64> = fence.map(Fence::get),
        /// Warnings about the request.
        warnings?: Vec<&'static str> = Vec::from_iter((ticket.is_none() && fence.is_none()).then_some(NO_BOOKING)),
    }
}

pub(crate) async fn cancel(context: Context, fields: Box<BookingParams>) -> HandlerResult {
    let request = read_cancellation(*fields)?;
    let (answer, slot) = context
        .submit_change(context.idempotency_identity()?, request)
        .await?;
    let body = match answer {
        Answer::Cancelled { ticket } => CancelledBookingBody::of(Some(ticket), None),
        Answer::Released { fence, already, .. } => {
            CancelledBookingBody::of(None, (!already).then_some(fence))
        }
        answer => return Err(answer_to_problem(answer, slot)),
    };
    Ok(json_ok_at_slot(slot, &body))
}

fn read_cancellation(fields: BookingParams) -> Result<ClientRequest, Problem> {
    let owner = fields
        .owner
        .ok_or_else(|| Problem::missing_field("owner", "name the owner of the booking"))?;
    let detail = "name either the `lock` of the booking, or the `labels` of its pool";
    let has_search =
        fields.condition.is_some() || fields.prefix.is_some() || fields.selector.is_some();
    reject_field_if(fields.lock.is_some() && has_search, "lock", detail)?;
    let prefix = fields
        .prefix
        .as_deref()
        .map_or_else(Bytes::new, encode_path_prefix);
    let pool = fields
        .condition
        .and_then(|labels| build_pool(labels, prefix, fields.selector));
    if fields.lock.is_none() && pool.is_none() {
        return Err(Problem::missing_field("lock", detail));
    }
    Ok(ClientRequest::CancelBooking {
        owner: owner.into(),
        key: fields.lock,
        pool,
    })
}
