//! Serves the operations of `routes.rs`, and pages for people.

use crate::address::{enter, is_of_zone};
use crate::context::{AppState, Context};
use crate::csrf::if_it_is_wanted;
use crate::docs;
use crate::handlers::health::healthy;
use crate::openapi;
use crate::problem::{Answered, Problem};
use crate::request::parts;
use crate::routes::find;
use crate::secure::if_its_caller_is_known;
use crate::trace;
use crate::ui;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::IntoResponse as _;
use axum::routing::{MethodRouter, get};
use std::sync::Arc;
use tenure_core::wire::codes;
use tenure_rt::sync::watch;

/// What a server with the maximum number of connections still answers.
const HEALTH: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

/// The routes of a server that is ready.
pub(crate) fn router(state: Arc<AppState>) -> Router {
    let wanted = from_fn_with_state(Arc::clone(&state), if_it_is_wanted);
    let in_zone = from_fn_with_state(state.config.clone(), enter);
    let followed = from_fn_with_state(Arc::clone(&state.metrics), trace::follow);
    Router::new()
        .route("/", page(get(ui::home)))
        .route("/ui/", page(get(ui::home)))
        .route("/ui", page(get(ui::page)))
        .route("/ui/{*file}", page(get(ui::file)))
        .route("/openapi.json", page(get(openapi::show)))
        .route("/docs", page(get(docs::show)))
        .route("/docs/{file}", page(get(docs::show)))
        .route("/ca.crt", page(get(certificate)))
        .fallback(answer)
        .with_state(state)
        .layer(from_fn(if_its_caller_is_known))
        .layer(in_zone)
        .layer(wanted)
        .layer(followed)
}

/// The routes of a server that already has the maximum number of connections. Operators can still
/// check its health.
pub(crate) fn full(state: Arc<AppState>) -> Router {
    let max = state.places_max;
    let wanted = from_fn_with_state(Arc::clone(&state), if_it_is_wanted);
    let health = move |state: State<Arc<AppState>>, request: Request| async move {
        let path = request.uri().path();
        find(request.method(), path)?;
        if HEALTH.contains(&path) {
            answer(state, request).await
        } else {
            let detail = format!(
                "this server has reached its limit of {max} connections: use another server, and close unused \
                 connections"
            );
            Err(Problem::new(codes::BUSY, detail))
        }
    };
    Router::new()
        .fallback(health)
        .with_state(state)
        .layer(from_fn(if_its_caller_is_known))
        .layer(wanted)
}

/// The routes of a server that is not ready yet.
pub(crate) fn waiting(why: watch::Receiver<String>) -> Router {
    let not_ready = || async move { Problem::new(codes::NOT_READY, why.borrow().clone()) };
    Router::new()
        .route("/healthz", page(get(|| async { healthy() })))
        .fallback(not_ready)
}

/// A page for people, which is no operation of the API.
fn page<S: Clone + Send + Sync + 'static>(on: MethodRouter<S>) -> MethodRouter<S> {
    on.fallback(|| async { Problem::method_not_allowed("GET") })
}

/// Lets the operation at the address of a request answer it.
async fn answer(State(state): State<Arc<AppState>>, request: Request) -> Answered {
    let path = request.uri().path();
    let found = find(request.method(), path)?;
    if is_of_zone(path) && !state.config.now().takes_clients() {
        let detail = "this is a quorum-only server, which serves no clients: use another one";
        return Err(Problem::new(codes::NOT_READY, detail));
    }
    let Some((operation, name)) = found else {
        return Err(match path {
            "/v1/locks/" => Problem::bad_value("path", "the lock's name is empty"),
            _ => Problem::not_found("there is nothing at this address"),
        });
    };
    let name = name.to_owned();
    let (head, body) = parts(request)?;
    let context = Context::new(state, head, name)?;
    operation.answer(context, body).await
}

/// The certificate with which clients verify the servers of this cluster.
async fn certificate(State(state): State<Arc<AppState>>) -> Answered {
    let none = || Problem::not_found("this server uses no TLS, and has no certificate");
    let secure = state.keyring.now().cluster.ok_or_else(none)?;
    let kind = (CONTENT_TYPE, "application/x-pem-file");
    Ok(([kind], secure.certificate.to_string()).into_response())
}
