//! Accepts tunnels for native connections (`tenure_rt::net::tunnel`). The request needs no credentials,
//! since the client shows those inside.

use crate::context::{AppState, reply_to_problem};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use crate::transport::body::Body;
use http::header::ORIGIN;
use http::request::Parts;
use http::{Request, Version};
use std::net::SocketAddr;
use std::sync::Arc;
use tenure_core::base::ids::Slot;
use tenure_core::groups::OwnNode as _;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::node::output::{QueryResult, Reply};
use tenure_core::wire::codes;
use tenure_rt::net::Stream;
use tenure_rt::net::tunnel::{NO_UPGRADE, TUNNEL_OFF};
use tenure_rt::{select, spawn};
use tungstenite::handshake::server::create_response_with_body;

fn is_tunnel_on(state: &AppState) -> bool {
    let known = state.was_founded_with_tunnel.get();
    known.is_some_and(|known| state.config.current().shared().allows_tunnel(*known))
}

fn not_ready() -> Problem {
    Problem::new(
        codes::NOT_READY,
        "this server accepts no clients at present: use another one",
    )
}

/// Answers the request for a tunnel with 101, after which the connection calls [`hand_over`].
pub(crate) async fn answer_upgrade(state: &AppState, parts: Parts) -> HandlerResult {
    // Browsers open WebSockets for any website, and always name it (RFC 6455, section 10.2).
    reject_field_if(
        parts.headers.contains_key(ORIGIN),
        "Origin",
        "web pages can't open a tunnel",
    )?;
    if state.tunnels.is_none() {
        return Err(Problem::not_found("a server without TLS has no tunnel"));
    }
    if !state.config.current().takes_clients() {
        return Err(not_ready());
    }
    let known = &state.was_founded_with_tunnel;
    if known.get().is_none() {
        match state.ask(ClientRequest::Stale(Query::Config)).await {
            Reply::Read(point, _) if point.slot == Slot::default() => return Err(not_ready()),
            Reply::Read(_, QueryResult::Config(config)) => {
                known.get_or_init(|| config.was_founded_with_tunnel)
            }
            reply => return Err(reply_to_problem(reply)),
        };
    }
    if !is_tunnel_on(state) {
        return Err(Problem::new(codes::FORBIDDEN, TUNNEL_OFF));
    }
    let request = Request::from_parts(parts, ());
    let response = create_response_with_body(&request, Body::empty).ok();
    response
        .filter(|_| request.version() == Version::HTTP_11)
        .ok_or_else(|| Problem::bad_value("Upgrade", NO_UPGRADE))
}

/// Passes a connection to the native port, and ends it if the tunnel is turned off.
pub(crate) async fn hand_over(state: Arc<AppState>, stream: Stream, from: SocketAddr) {
    let Some(sender) = &state.tunnels else {
        return;
    };
    let mut keep_open = sender.send(stream, from).await;
    drop(spawn(async move {
        let mut config = state.config.clone();
        select! { biased;
            () = keep_open.closed() => {}
            () = async { while is_tunnel_on(&state) && config.changed().await {} } => {}
        }
    }));
}
