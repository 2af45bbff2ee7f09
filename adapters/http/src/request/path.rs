//! The addresses of requests: their escapes, and the names and zones in them.

use crate::client::percent_encode;
use crate::request::field_reader::{unescape, unescape_form};
use crate::request::head::{RequestHead, RequestZone};
use crate::response::problem::Problem;
use http::Uri;
use std::borrow::Cow;
use tenure_host::PublishedConfig;

const NAME_PARAMETER: &str = "name=";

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
        "bookings",
        "events",
        "history",
        "sessions",
        "limits",
        "queues",
        "claims:withdraw",
    ]
    .iter();
    let address = path.strip_prefix("/v1/").unwrap_or_default();
    areas.any(|area| {
        let after = address.strip_prefix(area);
        after.is_some_and(|after| after.is_empty() || after.starts_with(['/', ':']))
    })
}

/// Turns `/v1/locks/-?name=a//b` into `/v1/locks/a%2F%2Fb`. Each `name` replaces the next segment `-`.
///
/// Proxies rewrite paths, but not queries. Handlers and other groups see only the result, so the form
/// works for every route, also if the owner of the zone has an earlier version.
pub(crate) fn move_names_to_path(uri: &mut Uri) -> Result<(), Problem> {
    let Some(query) = uri.query().filter(|_| uri.path().contains("/-")) else {
        return Ok(());
    };
    let mut parameters = Vec::from_iter(query.split('&'));
    let mut names = parameters.extract_if(.., |parameter| parameter.starts_with(NAME_PARAMETER));
    let mut path = String::new();
    for segment in uri.path().split('/').skip(1) {
        let verb = segment.strip_prefix('-');
        let verb = verb.filter(|verb| verb.is_empty() || verb.starts_with(':'));
        let is_lock = path.ends_with("/locks");
        path.push('/');
        if let Some(verb) = verb
            && let Some(parameter) = names.next()
        {
            path += &name_as_segment(&parameter[NAME_PARAMETER.len()..], is_lock)?;
            path += verb;
        } else {
            path += segment;
        }
    }
    drop(names); // any further `name` stays, and is refused as an unknown field
    let address = format!("{path}?{}", parameters.join("&"));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(address.parse().map_err(|_| invalid_address())?);
    *uri = Uri::from_parts(parts).map_err(|_| invalid_address())?;
    Ok(())
}

fn name_as_segment(escaped: &str, is_lock: bool) -> Result<String, Problem> {
    let name = unescape_form(escaped.as_bytes());
    let name = name.map_err(|detail| Problem::bad_value("name", detail))?;
    match &*name {
        "" => Err(Problem::bad_value("name", "it is empty")),
        // In a path these are refused. In quotes they are the same locks.
        "." | ".." if is_lock => Ok(percent_encode(&format!("\"{name}\""))),
        name => Ok(percent_encode(name)),
    }
}

fn invalid_address() -> Problem {
    Problem::bad_value("path", "it is not a valid address")
}

/// The name of a zone in the address, and the address within the zone.
pub(crate) fn split_zone_prefix(path: &str) -> Option<(&str, String)> {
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
        let detail =
            "a zone has only locks, tickets, bookings, events, sessions, limits and queues";
        return Err(Problem::not_found(detail));
    }
    let name = percent_decode(name)?;
    let zone = config.current().shared().zone_named(&name);
    let zone = zone.map_or(RequestZone::Unknown(name), RequestZone::Known);
    if let Some(query) = head.parts.uri.query() {
        address = format!("{address}?{query}");
    }
    head.parts.uri = address.parse().map_err(|_| invalid_address())?;
    head.zone = Some(zone);
    Ok(())
}
