//! The HTTP interface: everything in the `/openapi.json` of a release is still in that of this
//! source.

use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use tenure_tests::http::Http;
use tenure_tests::members::{Members, PATIENCE};
use tenure_tests::release::Release;

/// The fields of a schema that limit a value.
const BOUNDS: [&str; 11] = [
    "format",
    "pattern",
    "minimum",
    "maximum",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "minProperties",
    "default",
    "const",
];

/// Patterns that accept more than the released ones, which come first.
const WIDER: [(&str, &str); 2] = [
    (
        "^[0-9]+(ms|s|m|h|d)?$",
        r"^([0-9]+|([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+)$",
    ),
    (
        "^([0-9]+(ms|s|m|h|d)?|none|connection)$",
        r"^([0-9]+|([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+|none|connection)$",
    ),
];

/// Lists that may have another number of entries than in a release. A set of keys has any number by
/// RFC 7517, and verifiers choose by `kid`: while the token key is rotated, there are two.
const LISTS: [&str; 1] = ["get /.well-known/jwks.json 200 application/json.keys: "];

/// Whether the bound `wide` accepts every value that `narrow` accepts.
fn is_wider(bound: &str, wide: Option<&Value>, narrow: Option<&Value>) -> bool {
    let (Some(wide), Some(narrow)) = (wide, narrow) else {
        return wide.is_none();
    };
    let numbers = (wide.as_f64(), narrow.as_f64());
    match (bound.get(..3), numbers) {
        (Some("max"), (Some(wide), Some(narrow))) => wide >= narrow,
        (Some("min"), (Some(wide), Some(narrow))) => wide <= narrow,
        _ => wide == narrow || WIDER.iter().any(|(old, new)| narrow == old && wide == new),
    }
}

/// The direction of a value. A client may continue to send what it sent, and gets what it got.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Direction {
    Request,
    Response,
}

/// Two documents, and what the second one lacks.
struct Comparison<'a> {
    old: &'a Value,
    new: &'a Value,
    /// The pairs of schema names that were compared, or are being compared.
    known: BTreeSet<(String, String, bool)>,
    broken: Vec<String>,
}

#[test]
fn all_of_the_interface_is_there() {
    let mut members = Members::new(1);
    members.start_all();
    let http = Http::connect(members.http(1), PATIENCE);
    let new = http.and_then(|mut http| http.request("GET", "/openapi.json", &[], PATIENCE));
    let new = new.expect("it answers").json();
    let releases = Release::all().into_iter();
    let mut broken: Vec<_> = releases
        .flat_map(|release| compare(&document(release), &new))
        .collect();
    broken.retain(|problem| {
        let is_count = problem.ends_with("Items is another one");
        !is_count || !LISTS.iter().any(|list| problem.starts_with(list))
    });
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn what_breaks_a_client_is_found() {
    let old = document(Release::all()[0]);
    assert_eq!(compare(&old, &old), Vec::<String>::new());
    let grant = "/components/schemas/GrantBody";
    let acquire = "/paths/~1v1~1locks~1{lock}/post";
    let body = "requestBody/content/application~1json/schema/properties";
    let changes = [
        ("/paths".to_owned(), "/readyz", Value::Null),
        ("/paths/~1v1~1locks".to_owned(), "get", Value::Null),
        (format!("{acquire}/responses"), "423", Value::Null),
        (format!("{acquire}/parameters/1"), "required", json!(true)),
        (format!("{acquire}/parameters/2"), "name", json!("Key")),
        (format!("{acquire}/{body}"), "wait", Value::Null),
        (format!("{acquire}/{body}/holder"), "maxLength", json!(64)),
        (format!("{grant}/properties"), "fence", Value::Null),
        (format!("{grant}/properties/fence"), "type", json!("string")),
        (grant.to_owned(), "required", json!(["lock"])),
    ];
    for (pointer, name, value) in changes {
        let mut new = old.clone();
        let changed = new.pointer_mut(&pointer).and_then(Value::as_object_mut);
        let changed = changed.unwrap_or_else(|| panic!("{pointer} is there"));
        let before = changed.remove(name);
        assert_ne!(before.as_ref(), Some(&value));
        if !value.is_null() {
            changed.insert(name.to_owned(), value);
        }
        assert_ne!(
            compare(&old, &new),
            Vec::<String>::new(),
            "{pointer}/{name}"
        );
    }
}

fn document(release: Release) -> Value {
    serde_json::from_str(&release.text("openapi.json")).expect("it is JSON")
}

fn compare(old: &Value, new: &Value) -> Vec<String> {
    let mut compared = Comparison {
        old,
        new,
        known: BTreeSet::new(),
        broken: Vec::new(),
    };
    for (path, old) in members(&old["paths"]) {
        for (method, old) in members(old) {
            let location = format!("{method} {path}");
            match new["paths"][path].get(method) {
                Some(new) => compared.operation(&location, old, new),
                None => compared.broken.push(format!("{location} is gone")),
            }
        }
    }
    compared.broken
}

impl Comparison<'_> {
    fn require(&mut self, holds: bool, location: &str, problem: &str) {
        if !holds {
            self.broken.push(format!("{location}: {problem}"));
        }
    }

    fn operation(&mut self, location: &str, old: &Value, new: &Value) {
        let id = |parameter: &Value| (parameter["in"].clone(), parameter["name"].clone());
        for old in list(&old["parameters"]) {
            let location = format!("{location} {}", old["name"]);
            match list(&new["parameters"])
                .iter()
                .find(|new| id(new) == id(old))
            {
                Some(new) => self.schema(
                    &location,
                    &old["schema"],
                    &new["schema"],
                    Direction::Request,
                ),
                None => self.require(false, &location, "is gone"),
            }
        }
        let is_required = |operation: &Value, candidate: &Value| {
            let mut parameters = list(&operation["parameters"]).iter();
            parameters.any(|one| id(one) == id(candidate) && one["required"] == true)
        };
        for new in list(&new["parameters"]) {
            let holds = new["required"] != true || is_required(old, new);
            self.require(holds, location, &format!("{} must be said", new["name"]));
        }
        let (old_body, new_body) = (&old["requestBody"], &new["requestBody"]);
        let holds = new_body["required"] != true || old_body["required"] == true;
        self.require(holds, location, "a body must be there");
        self.content(location, old_body, new_body, Direction::Request);
        for (status, old) in members(&old["responses"]) {
            let location = format!("{location} {status}");
            match new["responses"].get(status) {
                Some(new) => self.content(&location, old, new, Direction::Response),
                None => self.require(false, &location, "is gone"),
            }
        }
    }

    fn content(&mut self, location: &str, old: &Value, new: &Value, way: Direction) {
        for (form, old) in members(&old["content"]) {
            let location = format!("{location} {form}");
            match new["content"].get(form) {
                Some(new) => self.schema(&location, &old["schema"], &new["schema"], way),
                None => self.require(false, &location, "is gone"),
            }
        }
    }

    fn schema(&mut self, location: &str, old: &Value, new: &Value, way: Direction) {
        let name = |schema: &Value| schema["$ref"].as_str().unwrap_or_default().to_owned();
        let names = (name(old), name(new), way == Direction::Request);
        let (old, new) = (resolved(self.old, old), resolved(self.new, new));
        if !names.0.is_empty() && !self.known.insert(names) {
            return;
        }
        // A request must accept at least the values that it accepted, and an answer may contain at
        // most those that it contained.
        let (wide, narrow) = match way {
            Direction::Request => (new, old),
            Direction::Response => (old, new),
        };
        for bound in BOUNDS {
            let holds = is_wider(bound, wide.get(bound), narrow.get(bound));
            self.require(holds, location, &format!("its {bound} is another one"));
        }
        let types = |schema: &Value| one_or_more(&schema["type"]);
        let is_within = !types(narrow).is_empty() && types(narrow).is_subset(&types(wide));
        let holds = is_within || types(wide).is_empty();
        self.require(holds, location, "its type is another one");
        let needs = |schema: &Value| one_or_more(&schema["required"]);
        let holds = needs(wide).is_subset(&needs(narrow));
        self.require(holds, location, "what is always there is different");
        // Every released word must stay, so that clients can still send it. New words may be added.
        let words = |schema: &Value| one_or_more(&schema["enum"]);
        let holds = words(old).is_subset(&words(new)) || words(new).is_empty();
        self.require(holds, location, "one of its words is gone");
        for (name, old) in members(&old["properties"]) {
            let location = format!("{location}.{name}");
            match new["properties"].get(name) {
                Some(new) => self.schema(&location, old, new, way),
                None => self.require(false, &location, "is gone"),
            }
        }
        for inner in ["items", "additionalProperties"] {
            if old[inner].is_object() {
                self.schema(
                    &format!("{location}.{inner}"),
                    &old[inner],
                    &new[inner],
                    way,
                );
            }
        }
        self.choices(location, old, new, way);
    }

    /// Checks that each alternative of the old schema is also in the new one.
    fn choices(&mut self, location: &str, old: &Value, new: &Value, way: Direction) {
        for word in ["anyOf", "oneOf"] {
            for (index, old) in list(&old[word]).iter().enumerate() {
                let is_like = |new: &&Value| {
                    let mut compared = Comparison {
                        old: self.old,
                        new: self.new,
                        known: self.known.clone(),
                        broken: Vec::new(),
                    };
                    compared.schema(location, old, new, way);
                    compared.broken.is_empty()
                };
                let holds = list(&new[word]).iter().any(|new| is_like(&new));
                self.require(holds, location, &format!("{word} {index} is gone"));
            }
        }
    }
}

/// The schema behind a `$ref`, or the schema itself.
fn resolved<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    let pointer = schema["$ref"]
        .as_str()
        .and_then(|pointer| pointer.strip_prefix('#'));
    pointer.map_or(schema, |pointer| {
        let found = document.pointer(pointer);
        found.unwrap_or_else(|| panic!("there is no {pointer}"))
    })
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn one_or_more(value: &Value) -> BTreeSet<String> {
    let all = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    let present = all.iter().filter(|value| !value.is_null());
    present.map(Value::to_string).collect()
}
