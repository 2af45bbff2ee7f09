//! Serves one request: checks its client, and passes it to an operation of `routes.rs` or to a page
//! for people.

use crate::api::operation::ApiOperation;
use crate::api::route_lookup::find_operation;
use crate::api::tunnel::answer_upgrade;
use crate::api::{csrf, openapi, openapi_viewer};
use crate::client::{KEY_EXPIRES_IN, RESTORING};
use crate::context::field_warnings;
use crate::context::forwarding::{
    add_group_header, add_owner_header, check_group_header, is_home_scoped, original_source,
    other_group_for,
};
use crate::context::{AppState, Context};
use crate::handlers::groups::lagging_group_warnings;
use crate::handlers::health::healthy_response;
use crate::request::authentication::require_authentication;
use crate::request::head::{RequestHead, check_size_and_path};
use crate::request::path::{is_zone_scoped, move_names_to_path, resolve_zone_prefix};
use crate::request::trace_id::TracedRequest;
use crate::response::json_document::response_with_headers;
use crate::response::member_list::{add_member_list, changed_member_list};
use crate::response::problem::{HandlerResult, Problem};
use crate::transport::body::{Body, Request, Response};
use crate::transport::connection_info::Source;
use crate::transport::unsent_answers::SharedBody;
use crate::ui;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderValue, Method, Uri};
use hyper::body::Body as _;
use std::sync::Arc;
use tenure_core::base::ids::{ClusterId, ServerGroupId, TraceId};
use tenure_core::config::Principal;
use tenure_core::node::output::{Failure, NotReady};
use tenure_core::wire::codes;
use tenure_rt::net::tunnel::TUNNEL_PATH;
use tenure_rt::select;
use tenure_rt::sync::watch;

/// What a server with the maximum number of connections still answers.
const HEALTH: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

/// What a server answers.
#[derive(Clone)]
pub(crate) enum Router {
    /// It is ready.
    Ready(Arc<AppState>),
    /// It already has the maximum number of connections. Operators can still check its health.
    Full(Arc<AppState>),
    /// It is not ready yet.
    Waiting {
        reason: watch::Receiver<String>,
        /// The cluster of the backup that it restores.
        restores: Option<ClusterId>,
    },
}

/// What becomes of a request that is not refused.
enum RouteOutcome {
    Page(Response),
    Operation(&'static ApiOperation, Context, Body, GroupRoute),
}

/// The list of members that a client has asked for.
struct RequestedMembers {
    list: HeaderValue,
    client: Principal,
}

/// What the groups have to do with a request.
enum GroupRoute {
    /// This group answers.
    Here,
    /// This is home, and the other groups copy the change.
    CopyToGroups,
    /// Another group answers.
    Forward(Box<Forwarding>),
}

/// Where a request is forwarded.
struct Forwarding {
    group: ServerGroupId,
    /// The original address.
    uri: Uri,
    /// Whether the group owns its zone. Otherwise it is home.
    is_of_zone: bool,
}

impl GroupRoute {
    /// The other group that owns the zone of the request.
    fn other_owner(&self) -> Option<ServerGroupId> {
        match self {
            Self::Forward(to) => to.is_of_zone.then_some(to.group),
            Self::Here | Self::CopyToGroups => None,
        }
    }

    async fn answer(self, operation: &ApiOperation, context: Context, body: Body) -> HandlerResult {
        let body = operation.admit_request(&context, body).await?;
        match self {
            Self::Here => operation.handle_request(context, body).await,
            Self::CopyToGroups => {
                let response = operation.handle_request(context.clone(), body).await?;
                let warnings = Box::pin(lagging_group_warnings(&context)).await;
                field_warnings::add_warnings(Ok(response), warnings).await
            }
            Self::Forward(to) => Box::pin(to.answer(operation, context, body)).await,
        }
    }
}

impl Forwarding {
    /// Forwards a request, if its client may learn of the other group.
    async fn answer(
        &self,
        operation: &ApiOperation,
        context: Context,
        body: Bytes,
    ) -> HandlerResult {
        if !self.is_of_zone {
            context.require_config_read_right().await?;
        } else if !context.is_zone_visible() {
            // The node refuses it as for a zone that does not exist, unless it allows it.
            let answered = operation
                .handle_request(context.clone(), body.clone())
                .await;
            if !answered.as_ref().is_err_and(Problem::is_for_other_group) {
                return answered;
            }
        }
        let config = context.config();
        if self.is_of_zone && config.shared().is_draining(config.me()) {
            let reason = NotReady::Drained { node: config.me() };
            return Err(Problem::from_failure(&Failure::NotReady(reason)));
        }
        context.forward(self.group, &self.uri, body).await
    }
}

impl Router {
    /// Answers a request. One that waits ends as soon as the client's certificate is no longer valid.
    pub(crate) async fn serve(self, request: Request, source: Source) -> Response {
        let is_head = request.method() == Method::HEAD;
        let traced = match &self {
            Self::Ready(state) => Some(TracedRequest::new(
                &request,
                &state.trace_ids,
                &state.metrics,
            )),
            Self::Full(_) | Self::Waiting { .. } => None,
        };
        let trace = traced.as_ref().map(TracedRequest::id).unwrap_or_default();
        let mut owner = None;
        let mut is_forwarded = false;
        let mut members = None;
        let mut principal = None;
        let answered = match self.route(request, source, trace, &mut members).await {
            Ok(RouteOutcome::Operation(operation, context, body, groups)) => {
                let certificate = context.client_certificate();
                principal = Some(context.principal());
                owner = groups.other_owner();
                is_forwarded = context.is_forwarded();
                select! { biased;
                    answered = groups.answer(operation, context, body) => answered,
                    problem = certificate.wait_until_invalid() => Err(problem),
                }
            }
            Ok(RouteOutcome::Page(mut page)) => {
                page.extensions_mut().insert(SharedBody);
                Ok(page)
            }
            Err(problem) => Err(problem),
        };
        let mut response = match traced {
            Some(traced) => traced.record_and_respond(answered),
            None => answered.unwrap_or_else(Problem::into_response),
        };
        match (&self, owner) {
            (Self::Ready(state), Some(owner)) => {
                add_owner_header(&mut response, state.config.current().shared(), owner);
            }
            (Self::Ready(state), None) if is_forwarded => {
                add_group_header(&mut response, state.config.current().shared());
            }
            (
                Self::Waiting {
                    restores: Some(cluster),
                    ..
                },
                _,
            ) => {
                let id = HeaderValue::try_from(cluster.to_string()).expect("digits are a header");
                response.headers_mut().insert(RESTORING, id);
            }
            _ => {}
        }
        // After the request, since this server may have learned of the user meanwhile.
        if let (Self::Ready(state), Some(RequestedMembers { list, client })) = (&self, members)
            && state.config.accepts(client, |_, _| true)
        {
            add_member_list(&mut response, list);
        }
        if let (Self::Ready(state), Some(key)) = (&self, principal.filter(Principal::is_api_key))
            && let Some(left) = state.config.record_key_use(key)
        {
            response
                .headers_mut()
                .insert(KEY_EXPIRES_IN, left.as_secs().into());
        }
        strip_head_response_body(response, is_head)
    }

    /// Sets `members` also if it then refuses the request: by that list, a client learns that a server
    /// which lacks its zone runs with `--dev`.
    async fn route(
        &self,
        request: Request,
        source: Source,
        trace: TraceId,
        members: &mut Option<RequestedMembers>,
    ) -> Result<RouteOutcome, Problem> {
        let (parts, body) = request.into_parts();
        let source = original_source(&parts, source)?;
        let mut head = RequestHead::new(parts, source, trace);
        let is_tunnel = head.parts.uri.path() == TUNNEL_PATH;
        match self {
            Self::Ready(state) if is_tunnel => Box::pin(answer_upgrade(state, head.parts))
                .await
                .map(RouteOutcome::Page),
            Self::Full(state) if is_tunnel => Err(too_many_connections(state)),
            Self::Ready(state) => {
                csrf::reject_cross_site(state, &head)?;
                check_group_header(&head.parts.headers, &state.config)?;
                move_names_to_path(&mut head.parts.uri)?;
                let uri = head.parts.uri.clone();
                resolve_zone_prefix(&state.config, &mut head)?;
                require_authentication(&head)?;
                let client = head.principal;
                *members = changed_member_list(&head.parts.headers, &state.config)
                    .map(|list| RequestedMembers { list, client });
                match find_web_page(head.parts.uri.path()) {
                    Some(page) => serve_web_page(&head.parts, || page(state, &head.parts)),
                    None => route_to_operation(state, head, uri, body).await,
                }
            }
            Self::Full(state) => {
                csrf::reject_cross_site(state, &head)?;
                require_authentication(&head)?;
                let path = head.parts.uri.path();
                if HEALTH.contains(&path) {
                    let uri = head.parts.uri.clone();
                    return route_to_operation(state, head, uri, body).await;
                }
                find_operation(&head.parts.method, path)?;
                Err(too_many_connections(state))
            }
            Self::Waiting { reason, restores } => match head.parts.uri.path() {
                "/healthz" => serve_web_page(&head.parts, || Ok(healthy_response())),
                _ if restores.is_some() && reason.borrow().is_empty() => Err(Problem::new(
                    codes::NOT_READY,
                    "this server is restoring a backup",
                )),
                _ => Err(Problem::new(codes::NOT_READY, reason.borrow().clone())),
            },
        }
    }
}

fn too_many_connections(state: &AppState) -> Problem {
    let detail = format!(
        "this server has reached its limit of {} connections: use another server, and close unused \
         connections",
        state.connections_max
    );
    Problem::new(codes::BUSY, detail)
}

/// The page for people at this address. These are no operations of the API.
fn find_web_page(path: &str) -> Option<fn(&AppState, &Parts) -> HandlerResult> {
    let is_file = |name: &str| !name.is_empty() && !name.contains('/');
    Some(match path {
        "/" | "/ui/" | "/ui/index.html" => |_, head| Ok(ui::redirect_to_dashboard(head)),
        "/ui" => |_, head| ui::serve_page(head),
        _ if path.starts_with("/ui/") => |_, head| ui::serve_file(head),
        "/docs" => |_, head| openapi_viewer::serve_viewer(head),
        _ if path.strip_prefix("/docs/").is_some_and(is_file) => {
            |_, head| openapi_viewer::serve_viewer(head)
        }
        "/openapi.json" => |_, head| openapi::serve_document(head),
        "/ca.crt" => |state, _| serve_ca_certificate(state),
        _ => return None,
    })
}

/// Answers with a page, which can only be read.
fn serve_web_page(
    head: &Parts,
    page: impl FnOnce() -> HandlerResult,
) -> Result<RouteOutcome, Problem> {
    match head.method {
        Method::GET | Method::HEAD => page().map(RouteOutcome::Page),
        _ => Err(Problem::method_not_allowed("GET, HEAD")),
    }
}

/// Passes a request to the operation at its address, which was `original` with its zone.
async fn route_to_operation(
    state: &Arc<AppState>,
    head: RequestHead,
    original: Uri,
    body: Body,
) -> Result<RouteOutcome, Problem> {
    let path = head.parts.uri.path();
    let found = find_operation(&head.parts.method, path)?;
    if is_zone_scoped(path) && !state.config.current().takes_clients() {
        let detail = "this is a quorum-only server, which serves no clients: use another one";
        return Err(Problem::new(codes::NOT_READY, detail));
    }
    let Some((operation, name)) = found else {
        return Err(match path {
            "/v1/locks/" => Problem::bad_value("path", "the lock's name is empty"),
            _ => Problem::not_found("there is nothing at this address"),
        });
    };
    check_size_and_path(&head.parts)?;
    let mut context = Context::new(Arc::clone(state), head, name)?;
    context.resolve_unknown_zone().await?;
    let head = context.head();
    let path = head.parts.uri.path();
    let config = state.config.current();
    let directory = config.shared().directory();
    let is_shared = || directory.is_home() && (is_home_scoped(path) || path == "/v1/config");
    let groups = match directory.is_empty() {
        true => GroupRoute::Here,
        false => match other_group_for(directory, head)? {
            Some(group) => GroupRoute::Forward(Box::new(Forwarding {
                group,
                uri: original,
                is_of_zone: is_zone_scoped(path),
            })),
            None if operation.method != "GET" && is_shared() => GroupRoute::CopyToGroups,
            None => GroupRoute::Here,
        },
    };
    Ok(RouteOutcome::Operation(operation, context, body, groups))
}

/// Removes the body from the answer to `HEAD`. Hyper states only the length of a body that it sends,
/// so this states that of the others.
fn strip_head_response_body(mut response: Response, is_head: bool) -> Response {
    if is_head || response.body().is_end_stream() {
        let body = std::mem::replace(response.body_mut(), Body::empty());
        if let Some(length) = body.size_hint().exact() {
            // A forwarded answer has its length already.
            response
                .headers_mut()
                .entry(CONTENT_LENGTH)
                .or_insert(length.into());
        }
    }
    response
}

/// The certificate with which clients verify the servers of this cluster.
fn serve_ca_certificate(state: &AppState) -> HandlerResult {
    let none = || Problem::not_found("this server uses no TLS, and has no certificate");
    let secure = state.keyring.current().cluster.ok_or_else(none)?;
    let kind = (CONTENT_TYPE, "application/x-pem-file");
    Ok(response_with_headers(
        [kind],
        secure.certificate.to_string(),
    ))
}
