//! Reads the waiting claims of one zone, or of all. Only HTTP lists them.

use super::all_zones::get_when_served;
use crate::args::ServiceArgs;
use crate::connect::pager::Pager;
use crate::connect::request::Retry;
use crate::connect::route::Route;
use crate::output::exit::Exit;
use crate::output::lock_fields::format_json_lock_name;
use crate::output::response_reader::safe_text;
use tenure_core::base::limits::PAGE_MAX;
use tenure_server::bodies::{BlockedBody, MeBody};

pub(crate) type WaitingClaim = BlockedBody<'static>;

/// The pool or the first lock of a claim.
pub(crate) fn describe_target(waiting: &WaitingClaim) -> String {
    match &waiting.labels {
        Some(labels) => format!("the pool {}", safe_text(labels)),
        None => format_json_lock_name(waiting.claim.locks.first().map_or("", String::as_str)),
    }
}

/// The zones that the user may see.
pub(crate) async fn visible_zones(service: &ServiceArgs) -> Result<Vec<String>, Exit> {
    let me: MeBody = get_when_served(service, "/v1/me").await?;
    Ok(me.zones.unwrap_or_default())
}

/// With `booked_by`, only the bookings of this owner are visited.
pub(crate) async fn visit_waiting_claims(
    service: &ServiceArgs,
    zone: &str,
    booked_by: Option<&str>,
    mut visit: impl FnMut(WaitingClaim),
) -> Result<(), Exit> {
    let route = Route::zone(zone)
        .segment("tickets")
        .field("limit", PAGE_MAX);
    let route = route.fields(&[("booked_by", booked_by.map(str::to_owned))]);
    let mut pager = Pager::new(route, "tickets", Retry::UntilServed);
    while let Some(page) = pager.next(service).await? {
        page.rows()?.into_iter().for_each(&mut visit);
    }
    Ok(())
}
