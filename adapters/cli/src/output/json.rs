//! Reads fields of the JSON answers of the HTTP API.

use serde_json::Value;

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
