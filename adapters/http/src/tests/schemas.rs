//! Checks responses against the schemas of the `OpenAPI` document.

use super::openapi::DOCUMENT;
use crate::api::operation::ApiOperation;
use jsonschema::Validator;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};

/// A validator for a response according to the document.
fn validator(operation: &ApiOperation, status: &str, kind: &str) -> Arc<Validator> {
    type Known = BTreeMap<String, Arc<Validator>>;
    static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(Mutex::default);
    let name = format!("{} {status} {kind}", operation.id);
    let mut known = KNOWN.lock().expect("no test fails while it has it");
    let make = || {
        let responses =
            &DOCUMENT["paths"][operation.path][operation.method.to_lowercase()]["responses"];
        let mut schema = responses[status]["content"][kind]["schema"].clone();
        schema["components"] = DOCUMENT["components"].clone();
        Arc::new(jsonschema::validator_for(&schema).expect("it is a schema"))
    };
    Arc::clone(known.entry(name).or_insert_with(make))
}

/// Fails if `body` does not fit the schema of this response.
pub(super) fn check(operation: &ApiOperation, status: &str, kind: &str, body: &Value) {
    let errors = validator(operation, status, kind);
    let errors = errors.iter_errors(body).map(|error| error.to_string());
    let wrong: Vec<String> = errors.collect();
    assert!(wrong.is_empty(), "{}: {wrong:?}: {body}", operation.id);
}

#[test]
fn the_schema_of_a_ttl_accepts_what_the_server_accepts() {
    let schema = crate::request::params::find_spec("ttl").schema();
    for ttl in ["1500", "60s", "1m30s", "1.5h", "none", "connection"] {
        assert!(jsonschema::is_valid(&schema, &ttl.into()), "{ttl}");
    }
    for ttl in ["", "1m30", "1.h", "never"] {
        assert!(!jsonschema::is_valid(&schema, &ttl.into()), "{ttl}");
    }
}
