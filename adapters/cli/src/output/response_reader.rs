//! Reads fields of the JSON answers of the HTTP API.

use serde_json::Value;

pub(crate) fn str_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
