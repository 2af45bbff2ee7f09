//! Lists of locks in JSON.

use super::field_spec::FieldSpec;
use super::parsers::{self, SharingParams, resolve_lock_mode};
use crate::request::field_reader::{JsonMembers, RawField, json_string_text};
use crate::request::lock_keys;
use crate::response::problem::{Problem, reject_field_if};
use serde_json::value::RawValue;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};

/// The fields of each lock of a claim.
const PART: &[&str] = &["lock", "key_values", "mode", "permits", "capacity"];

/// Reads a list such as `[{"lock": "deploy/prod", "mode": "shared"}, {"key_values": {…}}, …]`.
pub(super) fn parse_lock_list(field: &FieldSpec, value: RawField<'_>) -> Result<LockSet, Problem> {
    let list = value.require_json(field.name(), "several locks are a list: send them as JSON")?;
    let Ok(all) = serde_json::from_str::<Vec<&RawValue>>(list.get()) else {
        let shape = r#"expected [{"lock": "deploy/prod", "mode": "shared"}, …]"#;
        return Err(Problem::bad_value("all", shape));
    };
    let parts: Result<Vec<Part>, Problem> = all
        .into_iter()
        .map(|json| parse_lock_entry(field, json))
        .collect();
    LockSet::new(parts?).map_err(|error| Problem::bad_value("all", error.to_string()))
}

fn parse_lock_entry(field: &FieldSpec, json: &RawValue) -> Result<Part, Problem> {
    let Ok(JsonMembers(members)) = serde_json::from_str(json.get()) else {
        let shape = r#"expected {"lock": "deploy/prod"}, or {"key_values": {…}}"#;
        return Err(Problem::bad_value("all", shape));
    };
    let mut key = None;
    let mut mode = None;
    let mut permits = None;
    let mut capacity = None;
    for (name, raw) in members {
        let value = RawField::Json(raw);
        if PART.contains(&&*name) && value.is_null() {
            continue;
        }
        let count = |label| parsers::parse_permits(&field.with_name(label), RawField::Json(raw));
        let is_twice = match &*name {
            "lock" => key.replace(parse_lock_name(raw)?).is_some(),
            "key_values" => key
                .replace(lock_keys::parse_json_pairs("key_values", raw)?)
                .is_some(),
            "mode" => mode
                .replace(parsers::parse_mode(&field.with_name("all.mode"), value)?)
                .is_some(),
            "permits" => permits.replace(count("all.permits")?).is_some(),
            "capacity" => capacity.replace(count("all.capacity")?).is_some(),
            _ => return Err(Problem::unknown_field(&name, PART)),
        };
        reject_field_if(is_twice, "all", "each entry needs one lock and one mode")?;
    }
    let no_lock = || Problem::missing_field("all.lock", "name the lock: `lock` or `key_values`");
    let key = key.ok_or_else(no_lock)?;
    Ok(Part {
        key,
        mode: resolve_lock_mode(SharingParams {
            mode,
            permits,
            capacity,
        })?,
    })
}

fn parse_lock_name(json: &RawValue) -> Result<Key, Problem> {
    let name = json_string_text(json);
    let name = name.ok_or_else(|| Problem::bad_value("all.lock", "expected a string"))?;
    Key::from_text(&name).map_err(|error| Problem::bad_value("all.lock", error.to_string()))
}
