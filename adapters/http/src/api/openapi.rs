//! `GET /openapi.json`: describes this API as an `OpenAPI` document, for programs and for `/docs`.
//!
//! ```text
//! routes      ──┐   params' own lists ──> what each may say
//! fields      ──┼──> document
//! answers     ──┘   the structs that are written ──> schemas
//! ```
//! Tests send every field that an operation takes, compare the operations with the routes, and
//! compare all responses in any test with the document.

use crate::api::routes::OPERATIONS;
use crate::request::head::check_size_and_path;
use crate::response::json_document::json_ok_without_slot;
use crate::response::problem::HandlerResult;
use http::request::Parts;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};
use std::sync::LazyLock;

const ABOUT: &str = "\
A lock service. `POST` takes a lock, `PATCH` renews it, `DELETE` releases it, `GET` shows it.

* Send parameters in the body, as JSON or as a form, or in the query, each of them once.
* Durations are `60s`, `250ms`, `5m`, `2h`, `7d`, or milliseconds.
* `/v1/locks`, `/v1/tickets`, `/v1/events`, `/v1/sessions`, `/v1/limits` and `/v1/queues` belong to the zone `default`. Other zones have the same paths below their names: `/v1/zones/batch/locks/deploy%2Fprod`.
* With `explain=true` in its query, a request changes nothing, and the answer says what it `would` do.
* Users send an API key: `Authorization: Bearer tnr_…`. Servers on loopback also accept requests without one. A service that acts on behalf of a user of its own adds `On-Behalf-Of: alice`.
* `Lock-Index` in an answer is the position in the log to which it refers. Reads are linearizable at every server, except with `stale`.";

/// The document. It does not change while the program runs.
pub(crate) static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let settings = SchemaSettings::draft2020_12()
        .for_serialize()
        .with(|settings| {
            settings.definitions_path = "/components/schemas".into();
            settings.meta_schema = None;
        });
    let mut schemas = settings.into_generator();
    let mut paths = Map::new();
    for operation in OPERATIONS {
        let on = paths.entry(operation.path).or_insert_with(|| json!({}));
        on[operation.method.to_lowercase()] = operation.openapi_entry(&mut schemas);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Tenure",
            "version": env!("CARGO_PKG_VERSION"),
            "description": ABOUT,
            "license": {"name": "MIT OR Apache-2.0", "identifier": "MIT OR Apache-2.0"},
            "contact": {"name": "The operator of this server"},
        },
        "servers": [{"url": "/", "description": "This server. All servers of its cluster answer the same."}],
        "tags": [
            {"name": "basics", "description": "The functions that most clients need."},
            {"name": "advanced", "description": "All other functions."},
        ],
        "paths": paths,
        "components": {"schemas": schemas.take_definitions(true)},
    })
});

pub(crate) fn serve_document(head: &Parts) -> HandlerResult {
    check_size_and_path(head)?;
    Ok(json_ok_without_slot(&*DOCUMENT))
}
