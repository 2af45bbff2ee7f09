//! Generates `docs/reference/routes.md` from the `OpenAPI` document and the tested examples.

use super::manual::{ROUTE_EXAMPLES, path_of_page, read_page};
use super::openapi::DOCUMENT;
use serde_json::Value;
use std::collections::BTreeSet;

const PAGE: &str = "docs/reference/routes.md";

const INTRODUCTION: &str = "\
<!-- Generated from the OpenAPI document. Do not edit. -->

# HTTP routes

This page describes every route of the HTTP API, with its parameters, response and errors.
If you are new to the API, read [HTTP API](http.md) first.
In the examples, `…` stands for a value that varies, and a variable such as `$TOKEN` for a field of an earlier response.";

/// The title of each section, and the resources whose routes it describes.
const SECTIONS: &[(&str, &[&str])] = &[
    ("Locks", &["locks"]),
    ("Waiting claims", &["tickets", "bookings", "claims"]),
    ("Sessions", &["sessions"]),
    ("Limits", &["limits"]),
    ("Work queues", &["queues"]),
    ("Events and history", &["events", "history"]),
    (
        "Users",
        &["me", "users", "api-keys", "trust-rules", "login"],
    ),
    ("Zones and settings", &["config", "zones"]),
    (
        "Servers",
        &["cluster", "servers", "server", "snapshot", "token-key"],
    ),
    ("Members", &["members"]),
    ("Groups", &["groups"]),
    ("Monitoring", &["healthz", "readyz", "metrics"]),
    ("Receipts", &[".well-known"]),
];

/// An error code of at least this many routes is listed once, and not with each route.
const COMMON_CODE_ROUTES: usize = 25;

struct Route {
    method: String,
    path: &'static str,
    operation: &'static Value,
}

impl Route {
    /// All routes, without their copies for named zones.
    fn all() -> Vec<Self> {
        let routes = entries(&DOCUMENT["paths"]).flat_map(|(path, methods)| {
            entries(methods).map(move |(method, operation)| Self {
                method: method.to_uppercase(),
                path,
                operation,
            })
        });
        routes
            .filter(|it| it.operation["tags"][0] != "zones")
            .collect()
    }

    fn section(&self) -> &'static str {
        let mut words = self.path.split(['/', ':']);
        let resource = match words.clone().next_back() {
            Some("done" | "fail") => Some("queues"),
            _ => words.find(|word| !["", "v1", "all-zones"].contains(word)),
        };
        let resource = resource.expect("a path names a resource");
        let section = SECTIONS.iter().find(|(_, all)| all.contains(&resource));
        section
            .unwrap_or_else(|| panic!("add `{resource}` to SECTIONS"))
            .0
    }

    fn index_row(&self) -> String {
        let summary = link(text(&self.operation["summary"]));
        format!("| {summary} | `{} {}` |", self.method, self.path)
    }

    fn parameters(&self, location: &str) -> impl Iterator<Item = &'static Value> {
        items(&self.operation["parameters"]).filter(move |it| it["in"] == location)
    }

    fn parameter_table(&self) -> String {
        let in_query = self.parameters("query").map(parameter_row);
        let body = &self.operation["requestBody"]["content"]["application/json"]["schema"];
        let in_body = entries(&body["properties"]).map(|(name, schema)| {
            let is_required = items(&body["required"]).any(|it| it == name);
            field_row(&label(name, is_required), schema, &schema["description"])
        });
        table(&["parameter", "type", "meaning"], in_query.chain(in_body))
    }

    fn codes(&self) -> impl Iterator<Item = &'static str> {
        let errors = entries(&self.operation["responses"]).filter(|(status, _)| *status >= "400");
        errors.flat_map(|(_, error)| text(&error["description"]).split(", "))
    }

    fn responses(&self) -> impl Iterator<Item = String> {
        let successes = entries(&self.operation["responses"]).filter(|(status, _)| *status < "400");
        successes.flat_map(|(status, response)| {
            entries(&response["content"]).map(move |(kind, content)| match kind {
                "application/json" => format!("{status} {}", type_of(&content["schema"])),
                _ => format!("{status} `{kind}`"),
            })
        })
    }

    fn example(&self, examples: &str) -> Option<String> {
        let heading = format!("## {}\n", text(&self.operation["operationId"]));
        let (_, rest) = examples.split_once(&heading)?;
        let lines = rest.split("\n\n").next()?.trim_end();
        Some(format!("```console\n{lines}\n```"))
    }

    fn blocks(&self, examples: &str, common_codes: &[&str]) -> [String; 6] {
        let headers = self
            .parameters("header")
            .map(|it| label(text(&it["name"]), it["required"] == true));
        let codes = self.codes().filter(|code| !common_codes.contains(code));
        let facts = [
            ("Headers", join(headers, ", ")),
            ("Response", join(self.responses(), "; ")),
            ("Errors", join(codes, ", ")),
        ];
        let facts = facts.iter().filter(|(_, list)| !list.is_empty());
        [
            format!("### {}", text(&self.operation["summary"])),
            format!("`{} {}`", self.method, self.path),
            text(&self.operation["description"]).to_owned(),
            self.example(examples).unwrap_or_default(),
            self.parameter_table(),
            join(facts.map(|(name, list)| format!("- {name}: {list}")), "\n"),
        ]
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn entries(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let entries = object.as_object().into_iter().flatten();
    entries.map(|(name, value)| (name.as_str(), value))
}

fn join(parts: impl Iterator<Item = impl Into<String>>, separator: &str) -> String {
    Vec::<String>::from_iter(parts.map(Into::into)).join(separator)
}

/// A link to a heading of the page.
fn link(heading: &str) -> String {
    let anchor = heading.to_lowercase().replace([',', '\''], "");
    format!("[{heading}](#{})", anchor.replace(' ', "-"))
}

fn label(name: &str, is_required: bool) -> String {
    format!("`{name}`{}", if is_required { " (required)" } else { "" })
}

/// A table, or nothing if there are no rows.
fn table(columns: &[&str], rows: impl Iterator<Item = String>) -> String {
    let rows = join(rows, "\n");
    if rows.is_empty() {
        return rows;
    }
    let rule = "---|".repeat(columns.len());
    format!("| {} |\n|{rule}\n{rows}", columns.join(" | "))
}

fn field_row(label: &str, schema: &Value, description: &Value) -> String {
    let meaning = text(description).replace('\n', " ").replace('|', "\\|");
    format!("| {label} | {} | {meaning} |", type_of(schema))
}

fn parameter_row(parameter: &Value) -> String {
    let label = label(text(&parameter["name"]), parameter["required"] == true);
    field_row(&label, &parameter["schema"], &parameter["description"])
}

fn type_of(schema: &Value) -> String {
    if let Some(name) = text(&schema["$ref"]).strip_prefix("#/components/schemas/") {
        link(name)
    } else if schema["anyOf"].is_array() {
        join(items(&schema["anyOf"]).map(type_of), " or ")
    } else if schema["enum"].is_array() {
        let words = items(&schema["enum"]).filter_map(Value::as_str);
        join(words.map(|word| format!("`{word}`")), ", ")
    } else if text(&schema["pattern"]).contains("ms|s|m") {
        "duration".to_owned()
    } else {
        let kinds = items(&schema["type"]).chain([&schema["type"]]);
        let kinds = kinds.filter_map(Value::as_str).map(|kind| match kind {
            "array" => format!("list of {}", type_of(&schema["items"])),
            _ => kind.to_owned(),
        });
        join(kinds, " or ")
    }
}

/// One table of the parameters that any of the routes has in its path, or as a header.
fn shared_parameters(routes: &[Route], location: &str, title: &str) -> String {
    let parameters = routes.iter().flat_map(|route| route.parameters(location));
    let rows =
        parameters.map(|it| format!("| `{}` | {} |", text(&it["name"]), text(&it["description"])));
    table(&[title, "meaning"], BTreeSet::from_iter(rows).into_iter())
}

fn object_blocks(name: &str, schema: &Value) -> [String; 3] {
    let variants = items(&schema["oneOf"]).chain([schema]);
    let fields = variants.flat_map(|variant| entries(&variant["properties"]));
    let rows =
        fields.map(|(name, field)| field_row(&label(name, false), field, &field["description"]));
    let mut description = text(&schema["description"]).to_owned();
    if schema["oneOf"].is_array() {
        description.push_str(" It has exactly one of these fields.");
    }
    [
        format!("### {name}"),
        description,
        table(&["field", "type", "meaning"], rows),
    ]
}

fn generate_page(examples: &str) -> String {
    let routes = Route::all();
    let codes = Vec::from_iter(routes.iter().flat_map(Route::codes));
    let mut common_codes = Vec::from_iter(BTreeSet::from_iter(codes.iter().copied()));
    common_codes.retain(|code| codes.iter().filter(|it| *it == code).count() >= COMMON_CODE_ROUTES);
    let titles = SECTIONS.iter().map(|(title, _)| *title);
    let contents = titles
        .clone()
        .chain(["Common to all routes", "Response objects"]);
    let mut blocks = vec![INTRODUCTION.to_owned(), join(contents.map(link), " ·\n")];
    for title in titles {
        let section = routes.iter().filter(|route| route.section() == title);
        blocks.push(format!("## {title}"));
        blocks.push(table(
            &["task", "route"],
            section.clone().map(Route::index_row),
        ));
        blocks.extend(section.flat_map(|route| route.blocks(examples, &common_codes)));
    }
    blocks.extend([
        "## Common to all routes".to_owned(),
        text(&DOCUMENT["info"]["description"]).to_owned(),
        shared_parameters(&routes, "path", "name in a path"),
        shared_parameters(&routes, "header", "header"),
        "An [error](http.md#errors) is a [ProblemBody](#problembody). Many routes share these codes, and do not list them:".to_owned(),
        common_codes.join(", "),
        "## Response objects".to_owned(),
        "A field that does not apply is absent or null. A field whose name ends with `_ms` is in milliseconds.".to_owned(),
    ]);
    let objects = entries(&DOCUMENT["components"]["schemas"]);
    blocks.extend(objects.flat_map(|(name, schema)| object_blocks(name, schema)));
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n\n") + "\n"
}

#[test]
fn the_page_of_routes_is_up_to_date() {
    let page = generate_page(&read_page(ROUTE_EXAMPLES));
    if std::env::var_os("TENURE_ACCEPT").is_some_and(|value| value == "1") {
        std::fs::write(path_of_page(PAGE), &page).expect("the page can be written");
    }
    assert!(
        read_page(PAGE) == page,
        "{PAGE} is stale: run this test with TENURE_ACCEPT=1"
    );
}

#[test]
fn every_route_has_its_example() {
    // These do not answer with JSON, stay open, or need a second group of servers or the certificate of `--root`.
    let exempt = [
        "attachLock",
        "copyHistory",
        "rotateTokenKey",
        "saveSnapshot",
        "setGroupAddress",
        "syncGroup",
        "showMetrics",
    ];
    let examples = read_page(ROUTE_EXAMPLES);
    for route in Route::all() {
        let id = text(&route.operation["operationId"]);
        let is_covered = route.example(&examples).is_some() || exempt.contains(&id);
        assert!(is_covered, "add an example of {id} to {ROUTE_EXAMPLES}");
    }
}
