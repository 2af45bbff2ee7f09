//! Forwards a request to the group that must answer it. There is no redirect, since many clients
//! follow none, or drop their API key if they do.

use super::Context;
use crate::request::authentication::reject_credential;
use crate::request::head::{RequestHead, RequestZone, single_header_text};
use crate::request::params::is_event_stream_accepted;
use crate::request::path::is_zone_scoped;
use crate::request::trace_id::TRACEPARENT;
use crate::response::problem::{HandlerResult, Problem};
use crate::transport::body::{Body, Request, Response};
use crate::transport::connection_info::Source;
use crate::transport::upstream::{ANSWER_WINDOW_BYTES, EVENTS_WINDOW_BYTES, Route};
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, Version};
use std::net::Ipv4Addr;
use std::time::Duration;
use tenure_core::base::ids::{ServerGroupId, ZoneId};
use tenure_core::config::{Directory, GroupStage, SharedConfig};
use tenure_core::node::output::{Failure, NotReady};
use tenure_core::wire::codes;
use tenure_host::PublishedConfig;
use tenure_rt::clock;
use tenure_rt::tls::{AuthenticatedUser, ForwardedClient};

/// The header that describes the client of a forwarded request.
const FORWARDED_FOR: HeaderName = HeaderName::from_static("tenure-forwarded-for");
/// How many milliseconds a forwarded request has waited at the server that forwards it.
const FORWARDED_AGE: &str = "tenure-forwarded-age";
/// The HTTP addresses of the group that owns the zone of a forwarded request.
const OWNER: HeaderName = HeaderName::from_static("tenure-owner");
/// The ID of the group that has answered a forwarded request or `/readyz`, or that a client means.
const GROUP: HeaderName = HeaderName::from_static("tenure-group");
/// The headers of a client that the owner gets. No other one may pass: hyper removes the headers that
/// `Connection` names, also those that this server has added.
pub(crate) const FORWARDED_HEADERS: [&str; 11] = [
    "accept",
    "authorization",
    "content-type",
    "idempotency-key",
    "if-match",
    "last-event-id",
    "lock-session",
    "lock-token",
    "on-behalf-of",
    "sent-after",
    "traceparent",
];

/// Where a request comes from: its connection, or the client for which a server has forwarded it.
pub(crate) fn original_source(head: &Parts, source: Source) -> Result<Source, Problem> {
    let sender = source.connection_user();
    let Some(client) = head.headers.get(FORWARDED_FOR) else {
        // Servers use HTTP/2 only to forward, so such a request never has the rights of its sender.
        if sender == AuthenticatedUser::Server && head.version == Version::HTTP_2 {
            let reason = "the forwarded request names no client: remove `Tenure-Forwarded-For` from `Connection`";
            return Err(reject_credential(reason, source.client_ip()));
        }
        return Ok(source);
    };
    let client = ForwardedClient::parse(client.as_bytes(), &sender);
    let refusal = || Problem::bad_value("Tenure-Forwarded-For", "only servers send this header");
    Ok(source.on_behalf_of(client.ok_or_else(refusal)?))
}

/// How long a request has waited at another server. Version 0.2.0 does not tell.
pub(super) fn forwarded_age(head: &RequestHead) -> Result<Duration, Problem> {
    if !head.source.is_forwarded() {
        return Ok(Duration::ZERO);
    }
    let text = single_header_text(&head.parts.headers, FORWARDED_AGE)?;
    let age_ms = text.map_or(Ok(0), str::parse);
    let age_ms = age_ms.map_err(|_| Problem::bad_value(FORWARDED_AGE, "expected milliseconds"))?;
    Ok(Duration::from_millis(age_ms))
}

/// Whether a request with this path is about what home keeps for all groups.
pub(crate) fn is_home_scoped(path: &str) -> bool {
    ["/v1/users", "/v1/zones"].contains(&path)
        || [
            "/v1/users/",
            "/v1/api-keys/",
            "/v1/trust-rules/",
            "/v1/zones/",
            "/v1/groups/",
        ]
        .iter()
        .any(|prefix| path.starts_with(prefix))
}

/// The other group that must answer a request, if there is one. The path has no zone any more.
pub(crate) fn other_group_for(
    directory: &Directory,
    head: &RequestHead,
) -> Result<Option<ServerGroupId>, Problem> {
    let path = head.parts.uri.path();
    let group = match &head.zone {
        Some(RequestZone::Known(zone)) => Some(directory.owner_of(*zone)),
        Some(RequestZone::Unknown(_)) => None,
        None if is_zone_scoped(path) => Some(directory.owner_of(ZoneId::new(0))),
        // The source of a move ends its pause also without home.
        None if path.starts_with("/v1/groups/") && path.ends_with(":cancel-move") => {
            let begun = directory
                .running_move()
                .filter(|zone_move| zone_move.has_begun());
            let own = begun.filter(|zone_move| zone_move.source() == directory.own_group());
            Some(own.map_or(ServerGroupId::HOME, |zone_move| zone_move.source()))
        }
        None if is_home_scoped(path) => Some(ServerGroupId::HOME),
        None => return Ok(None),
    };
    // The sender knows a zone that this server has not learned yet.
    if head.source.is_forwarded() && group != Some(directory.own_group()) {
        return Err(Problem::from_failure(&Failure::NotReady(
            NotReady::OtherGroup,
        )));
    }
    Ok(group.filter(|group| *group != directory.own_group()))
}

/// Lets a client check that an address from [`OWNER`] means the same group in its own network. Only a group
/// knows its ID: the others know a restored home by that of the first, which a copy has too.
pub(crate) fn add_group_header(response: &mut Response, shared: &SharedConfig) {
    let id = HeaderValue::try_from(shared.cluster().to_string()).expect("digits are a header");
    response.headers_mut().insert(GROUP, id);
}

/// Refuses a request for another group. Since a client's check, the address may have gone to this server.
pub(crate) fn check_group_header(
    headers: &HeaderMap,
    config: &PublishedConfig,
) -> Result<(), Problem> {
    match headers.get(GROUP) {
        Some(expected) if *expected != config.current().cluster().to_string() => {
            let detail =
                "this server is not in the group that `Tenure-Group` names: use another address";
            Err(Problem::new(codes::NOT_READY, detail))
        }
        Some(_) | None => Ok(()),
    }
}

/// Names the servers to which the client can send the requests of a zone without a detour.
pub(crate) fn add_owner_header(
    response: &mut Response,
    shared: &SharedConfig,
    owner: ServerGroupId,
) {
    let servers = shared.directory().servers_of(owner).iter();
    let servers = servers.filter(|server| server.is_advertised());
    let addresses = Vec::from_iter(servers.map(|server| server.http.as_str())).join(", ");
    let is_refused = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status());
    let addresses = HeaderValue::try_from(addresses).ok();
    let is_from_owner = response.headers().contains_key(GROUP);
    if let Some(addresses) = addresses.filter(|_| is_from_owner && !is_refused) {
        response.headers_mut().insert(OWNER, addresses);
    }
}

impl Context {
    /// Whether a server of another group has sent the request for its client.
    pub(crate) fn is_forwarded(&self) -> bool {
        self.head.source.is_forwarded()
    }

    /// Sends the request with its original address to a server of `group`, and returns its answer.
    pub(crate) async fn forward(
        &self,
        group: ServerGroupId,
        uri: &Uri,
        body: Bytes,
    ) -> HandlerResult {
        let request = self.forwarded_request(self.head.parts.method.clone(), uri, body)?;
        self.send_to_group(group, request).await
    }

    /// Like [`Self::forward`], for a request without a zone and without a body. It also gets the body of
    /// the answer to `HEAD`.
    pub(crate) async fn forward_query(&self, group: ServerGroupId) -> HandlerResult {
        let request = self.forwarded_request(Method::GET, &self.head.parts.uri, Bytes::new())?;
        self.send_to_group(group, request).await
    }

    async fn send_to_group(&self, group: ServerGroupId, mut request: Request) -> HandlerResult {
        let config = self.config();
        let upstreams = self.head.source.upstreams();
        let name = config.shared().directory().name_of(group);
        let unreachable = |error: &dyn std::fmt::Display| {
            let detail = format!("group {name} can't be reached: {error}");
            Problem::new(codes::NOT_READY, detail)
        };
        if config.shared().directory().stage_of(group) == GroupStage::Forgotten {
            let detail = format!(
                "group {name} is forgotten, so its zones are closed: restore it, or create them in a new group"
            );
            return Err(Problem::new(codes::NOT_READY, detail));
        }
        let _waiting = self.count_as_waiting();
        let window_bytes = match is_event_stream_accepted(self.headers()) {
            true => EVENTS_WINDOW_BYTES,
            false => ANSWER_WINDOW_BYTES,
        };
        let route = Route {
            group,
            window_bytes,
        };
        let connected = upstreams.connect(&self.state.group_dialer, &config, route, || {
            self.head.charge()
        });
        let upstream = connected.await.map_err(|error| unreachable(&error))?;
        let age = self.arrived.map(|arrived| clock::now().since(arrived));
        let age_ms = clock::millis(age.unwrap_or_default());
        request.headers_mut().insert(FORWARDED_AGE, age_ms.into());
        let answered = upstream.send(request).await;
        if !answered
            .as_ref()
            .is_ok_and(|answer| !answer.status().is_server_error())
        {
            upstreams.forget(group);
        }
        match answered {
            Ok(mut response) => {
                *response.version_mut() = Version::default();
                Ok(response.map(|body| self.forwarded_body(body)))
            }
            Err(error) if error.message().is_some() || self.head.parts.method.is_safe() => {
                Err(unreachable(&"its server has stopped answering"))
            }
            Err(_) => Err(Problem::from_failure(&Failure::Unknown)),
        }
    }

    fn forwarded_request(
        &self,
        method: Method,
        uri: &Uri,
        body: Bytes,
    ) -> Result<Request, Problem> {
        let mut headers = HeaderMap::new();
        for (name, value) in self.headers() {
            if FORWARDED_HEADERS.contains(&name.as_str()) {
                headers.append(name, value.clone());
            }
        }
        let address = self.client_ip().unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let client = ForwardedClient::describe(address, self.connection_user().principal());
        let client = HeaderValue::try_from(client).expect("the names of users are printable");
        headers.insert(FORWARDED_FOR, client);
        // The request has the same ID at both servers.
        let trace = HeaderValue::try_from(format!("00-{}-0000000000000001-00", self.trace_id()));
        headers
            .entry(TRACEPARENT)
            .or_insert(trace.expect("digits are a header"));
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::new(Body::from(body));
        *request.uri_mut() = format!("http://localhost{path}")
            .parse()
            .map_err(|_| Problem::bad_value("path", "it is not a valid address"))?;
        *request.method_mut() = method;
        *request.headers_mut() = headers;
        Ok(request)
    }
}
