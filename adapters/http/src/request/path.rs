//! The addresses of requests: their escapes, and the zones in them.

use crate::request::field_reader::unescape;
use crate::request::head::{RequestHead, RequestZone};
use crate::response::problem::Problem;
use std::borrow::Cow;
use tenure_host::PublishedConfig;

/// A part of an address, without its escapes.
pub(crate) fn percent_decode(part: &str) -> Result<String, Problem> {
    let decoded = unescape(part.as_bytes()).map(Cow::into_owned);
    decoded.map_err(|detail| Problem::bad_value("path", detail))
}

/// Whether an address belongs to a zone.
pub(crate) fn is_zone_scoped(path: &str) -> bool {
    let mut areas = [
        "locks",
        "tickets",
        "events",
        "history",
        "sessions",
        "limits",
        "queues",
        "claims:withdraw",
        "locks:write",
    ]
    .iter();
    let address = path.strip_prefix("/v1/").unwrap_or_default();
    areas.any(|area| {
        let after = address.strip_prefix(area);
        after.is_some_and(|after| after.is_empty() || after.starts_with('/'))
    })
}

/// The name of a zone in the address, and the address within the zone.
fn split_zone_prefix(path: &str) -> Option<(&str, String)> {
    let (name, rest) = path.strip_prefix("/v1/zones/")?.split_once('/')?;
    let is_split = !name.is_empty() && !rest.is_empty();
    is_split.then(|| (name, format!("/v1/{rest}")))
}

/// Turns a request for `/v1/zones/{zone}/locks/…` into one for `/v1/locks/…`, in another zone.
pub(crate) fn resolve_zone_prefix(
    config: &PublishedConfig,
    head: &mut RequestHead,
) -> Result<(), Problem> {
    let Some((name, mut address)) = split_zone_prefix(head.parts.uri.path()) else {
        return Ok(());
    };
    if !is_zone_scoped(&address) {
        let detail = "a zone has only locks, tickets, events, sessions, limits and queues";
        return Err(Problem::not_found(detail));
    }
    let name = percent_decode(name)?;
    let zone = config.current().shared().zone_named(&name);
    let zone = zone.map_or(RequestZone::Unknown(name), RequestZone::Known);
    if let Some(query) = head.parts.uri.query() {
        address = format!("{address}?{query}");
    }
    let address = address.parse();
    head.parts.uri =
        address.map_err(|_| Problem::bad_value("path", "it is not a valid address"))?;
    head.zone = Some(zone);
    Ok(())
}
