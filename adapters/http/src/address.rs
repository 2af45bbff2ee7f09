//! The addresses of requests: their escapes, and the zones in them.

use crate::credentials::principal;
use crate::fields::unescape;
use crate::problem::{Answered, Problem};
use axum::extract::{Request, State};
use axum::middleware::Next;
use std::borrow::Cow;
use std::sync::Arc;
use tenure_core::config::Principal;
use tenure_core::ids::ZoneId;
use tenure_host::Published;

/// The zone that the address of a request names.
#[derive(Clone)]
pub(crate) enum InZone {
    /// An existing zone.
    Known(ZoneId),
    /// A zone that does not exist. The node decides what the client may learn about that.
    Unknown(Arc<str>),
}

/// A part of an address, without its escapes.
pub(crate) fn decoded(part: &str) -> Result<String, Problem> {
    let decoded = unescape(part.as_bytes()).map(Cow::into_owned);
    decoded.map_err(|detail| Problem::bad_value("path", detail))
}

/// Whether an address belongs to a zone.
pub(crate) fn is_of_zone(path: &str) -> bool {
    let mut areas = ["locks", "tickets", "events", "sessions", "limits", "queues"].iter();
    let address = path.strip_prefix("/v1/").unwrap_or_default();
    areas.any(|area| {
        let after = address.strip_prefix(area);
        after.is_some_and(|after| after.is_empty() || after.starts_with('/'))
    })
}

/// The name of a zone in the address, and the address within the zone.
fn split(path: &str) -> Option<(&str, String)> {
    let (name, rest) = path.strip_prefix("/v1/zones/")?.split_once('/')?;
    let is_split = !name.is_empty() && !rest.is_empty();
    is_split.then(|| (name, format!("/v1/{rest}")))
}

/// Serves `/v1/zones/{zone}/locks/…` like `/v1/locks/…`, in another zone.
pub(crate) async fn enter(
    State(config): State<Published>,
    mut request: Request,
    next: Next,
) -> Answered {
    let Some((name, mut address)) = split(request.uri().path()) else {
        return Ok(next.run(request).await);
    };
    if !is_of_zone(&address) {
        let detail = "a zone has only locks, tickets, events, sessions, limits and queues";
        return Err(Problem::not_found(detail));
    }
    let name = decoded(name)?;
    let zone = config.now().shared().zone_named(&name);
    let zone = match zone {
        Some(zone) => InZone::Known(zone),
        None if principal(request.headers(), request.extensions()) == Principal::Local => {
            return Err(Problem::unknown_zone(&name));
        }
        None => InZone::Unknown(name.into()),
    };
    if let Some(query) = request.uri().query() {
        address = format!("{address}?{query}");
    }
    let address = address.parse();
    *request.uri_mut() =
        address.map_err(|_| Problem::bad_value("path", "it is not a valid address"))?;
    request.extensions_mut().insert(zone);
    Ok(next.run(request).await)
}
