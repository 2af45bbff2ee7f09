//! Keys in addresses, in JSON and in cursors.

use crate::request::field_reader::{JsonMembers, unescape};
use crate::response::problem::Problem;
use bytes::Bytes;
use serde_json::value::RawValue;
use tenure_core::base::hex::from_hex;
use tenure_core::protocol::key::{Key, KeyError, Value};
use tenure_core::query::Group;

/// The key in the rest of a path, which is still escaped. A `:` in its last part begins a verb. One
/// that belongs to the name is escaped as `%3A`.
pub(crate) fn parse_lock_key_in_path(raw: &str) -> Result<Key, Problem> {
    let last = || raw.rsplit('/').next().unwrap_or(raw);
    if raw.contains(':')
        && let Some((_, verb)) = last().split_once(':')
    {
        let detail = format!(
            "unknown action `:{}`; write %3A for a `:` in a name",
            verb.chars().take(32).collect::<String>()
        );
        return Err(Problem::not_found(detail));
    }
    let bad = |detail: String| Problem::bad_value("path", detail);
    let text = unescape(raw.as_bytes()).map_err(|detail| bad(detail.to_owned()))?;
    let parts = || raw.split('/').map(|part| unescape(part.as_bytes()));
    if text.contains('.') && parts().any(|part| part.is_ok_and(|part| part == "." || part == ".."))
    {
        let detail = "clients and proxies remove `.` and `..` from an address, which would name another lock: \
                      write the `/` beside them as %2F";
        return Err(bad(detail.to_owned()));
    }
    Key::from_text(&text).map_err(|error| bad(error.to_string()))
}

/// Parses a key such as `{"env": "prod", "shard": {"type": "u8", "value": 5}}`, which is in `field`.
pub(crate) fn parse_json_pairs(field: &'static str, json: &RawValue) -> Result<Key, Problem> {
    let pairs = parse_object_members(field, json, parse_pair_value)?;
    let pairs: Vec<_> = pairs
        .iter()
        .map(|(name, value)| (&**name, value.clone()))
        .collect();
    Key::from_pairs(&pairs).map_err(|error| invalid_pairs_error(field, &error))
}

/// Parses the group of a limit: a list of names, or typed pairs in which `null` accepts every value.
pub(crate) fn parse_json_group(field: &'static str, json: &RawValue) -> Result<Group, Problem> {
    let pairs = if json.get().starts_with('[') {
        let names = serde_json::from_str::<Vec<String>>(json.get());
        let names =
            names.map_err(|_| Problem::bad_value(field, r#"expected names: ["repo", …]"#))?;
        names.into_iter().map(|name| (name, None)).collect()
    } else {
        parse_object_members(field, json, parse_optional_value)?
    };
    let pairs: Vec<_> = pairs
        .iter()
        .map(|(name, value)| (&**name, value.clone()))
        .collect();
    Group::of(&pairs).map_err(|error| invalid_pairs_error(field, &error))
}

/// The error for the pairs in `field`, which need not be the name of a lock.
fn invalid_pairs_error(field: &'static str, error: &KeyError) -> Problem {
    match error {
        KeyError::Empty => Problem::bad_value(field, "it is empty: give at least one pair"),
        error => Problem::bad_value(field, error.to_string()),
    }
}

/// The members of the object in `field`, each with the value that `read` finds in it.
fn parse_object_members<T>(
    field: &'static str,
    json: &RawValue,
    read: impl Fn(&RawValue) -> Result<T, String>,
) -> Result<Vec<(String, T)>, Problem> {
    let Ok(JsonMembers(pairs)) = serde_json::from_str(json.get()) else {
        let shape = r#"expected pairs, such as {"env": "prod"}"#;
        return Err(Problem::bad_value(field, shape));
    };
    let typed = pairs.into_iter().map(|(name, pair)| match read(pair) {
        Ok(value) => Ok((name.into_owned(), value)),
        Err(reason) => {
            let name: String = name.chars().take(64).collect();
            Err(Problem::bad_value(format!("{field}.{name}"), reason))
        }
    });
    typed.collect()
}

fn parse_pair_value(pair: &RawValue) -> Result<Value, String> {
    parse_optional_value(pair)?.ok_or_else(|| "it needs a value".to_owned())
}

fn parse_optional_value(pair: &RawValue) -> Result<Option<Value>, String> {
    Value::from_json(pair.get()).map_err(|error| match error {
        // The offset would count from the value, not from the request.
        KeyError::Text { expected, .. } => format!("expected {expected}"),
        error => error.to_string(),
    })
}

/// The key whose canonical bytes are given in hex digits.
pub(crate) fn parse_hex_key(text: &str) -> Option<Key> {
    Key::parse(Bytes::from(from_hex(text)?)).ok()
}
