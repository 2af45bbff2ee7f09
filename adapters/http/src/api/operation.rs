//! One operation of the API: its address, its handler and its description. What follows from its
//! fields and headers is generated.

use crate::context::Context;
use crate::context::field_warnings;
use crate::handlers::lock_bodies::TicketBody;
use crate::request::authentication::is_public_path;
use crate::request::body_reader::{BODY_TIMEOUT, read_body};
use crate::request::params::{FieldSpec, IN_HEADER, Params, find_spec};
use crate::request::path::is_zone_scoped;
use crate::response::problem::{HandlerResult, Problem, ProblemBody, http_status, reject_field_if};
use crate::transport::body::Body;
use bytes::Bytes;
use http::StatusCode;
use http::header::{IF_MATCH, IF_NONE_MATCH};
use http::request::Parts;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::pin::Pin;
use tenure_core::wire::codes::{
    BAD_PROOF, BAD_VALUE, BUSY, CONFIG_MOVED, CONFIG_UNFIT, Code, DISK_FULL, FORBIDDEN, FORGOTTEN,
    INVALID, INVALID_COMMAND_BODY, LATE, MISSING, NO_QUORUM, NOT_FOUND, NOT_READY, OUTCOME_UNKNOWN,
    QUOTA, REQUEST_ID_REUSED, SESSION_BUSY, SESSION_GONE, TOO_LONG, UNAUTHENTICATED, UNKNOWN_FIELD,
    UNKNOWN_ZONE, UNSUPPORTED_MEDIA_TYPE,
};

/// The error codes of all operations that change something.
const CHANGE_ERRORS: &[Code] = &[OUTCOME_UNKNOWN, DISK_FULL, TOO_LONG, UNSUPPORTED_MEDIA_TYPE];
/// The error codes of all operations.
const COMMON_ERRORS: &[Code] = &[
    BUSY,
    NO_QUORUM,
    NOT_READY,
    UNAUTHENTICATED,
    FORBIDDEN,
    INVALID,
];

type HandlerFuture = Pin<Box<dyn Future<Output = HandlerResult> + Send>>;

#[derive(Clone, Copy)]
pub(crate) enum ResponseFormat {
    /// JSON with this schema.
    Json(fn(&mut SchemaGenerator) -> Schema),
    /// JSON with this schema, or status 202 with a ticket for a claim that waits.
    JsonOrTicket(fn(&mut SchemaGenerator) -> Schema),
    /// JSON with this schema, with status 201 if the request created something.
    JsonOrCreated(fn(&mut SchemaGenerator) -> Schema),
    /// JSON with this schema, or server-sent events.
    JsonOrEvents(fn(&mut SchemaGenerator) -> Schema),
    /// Plain text.
    Text,
    /// A file of this type.
    File(&'static str),
}

/// A method of an address.
#[derive(Clone, Copy)]
pub(crate) struct ApiOperation {
    pub(crate) method: &'static str,
    /// The path in the notation of `OpenAPI`.
    pub(crate) path: &'static str,
    pub(crate) id: &'static str,
    /// Whether this is one of the few operations that most clients need.
    pub(crate) is_basic: bool,
    pub(crate) summary: &'static str,
    pub(crate) description: &'static str,
    /// The headers that it reads, without those that stand for a field.
    pub(crate) headers: &'static [&'static str],
    /// The fields that its handler takes.
    pub(crate) fields: &'static [&'static str],
    /// The descriptions of these fields.
    pub(crate) specs: &'static [FieldSpec],
    pub(crate) body_bytes_max: usize,
    pub(crate) handler: fn(Context, Bytes) -> HandlerFuture,
    /// Reads the fields as the handler does, for the fuzz target.
    pub(crate) check_fields: fn(&Parts, &[u8]) -> Result<(), Problem>,
    /// The fields and headers that are required.
    pub(crate) required: &'static [&'static str],
    /// The optional fields that its example includes.
    pub(crate) in_example: &'static [&'static str],
    pub(crate) response: ResponseFormat,
    /// The error codes that only this operation has.
    pub(crate) error_codes: &'static [Code],
}

/// Makes the table of operations. Each row has the method, the path and the ID; the handler, whose
/// type says which fields it takes; the answer; a summary and a description; and then what else the
/// operation has.
macro_rules! operations {
    ($(
        $method:ident $path:literal $id:ident, $handler:path => $answer:expr,
        $summary:literal, $about:literal $(, $more:ident: $value:expr)*;
    )*) => {
        /// All operations of this API.
        pub(crate) const OPERATIONS: &[ApiOperation] = &[$(ApiOperation {
            $($more: $value,)*
            ..ApiOperation {
                method: stringify!($method),
                path: $path,
                id: stringify!($id),
                is_basic: false,
                summary: $summary,
                description: $about,
                headers: &[],
                fields: $crate::api::operation::handler_field_specs($handler).0,
                specs: $crate::api::operation::handler_field_specs($handler).1,
                body_bytes_max: $crate::request::field_reader::BODY_BYTES_MAX,
                handler: |context, body| Box::pin($crate::api::operation::run_handler(context, body, $handler)),
                check_fields: $crate::api::operation::field_check_for($handler),
                required: &[],
                in_example: &[],
                response: $answer,
                error_codes: &[],
            }
        }),*];
    };
}
pub(crate) use operations;

/// The names and the descriptions of the fields that a handler takes.
pub(crate) const fn handler_field_specs<P: Params, F>(
    _: fn(Context, Box<P>) -> F,
) -> (&'static [&'static str], &'static [FieldSpec]) {
    (P::NAMES, P::SPECS)
}

pub(crate) const fn field_check_for<P: Params, F>(
    _: fn(Context, Box<P>) -> F,
) -> fn(&Parts, &[u8]) -> Result<(), Problem> {
    |head, body| P::read(head, body, &mut Vec::new()).map(drop)
}

/// Reads the fields of a request, and lets its handler answer.
pub(crate) async fn run_handler<P: Params, F: Future<Output = HandlerResult>>(
    mut context: Context,
    body: Bytes,
    handler: fn(Context, Box<P>) -> F,
) -> HandlerResult {
    let fields = context.read_fields(&body)?;
    drop(body);
    let warnings = context.field_warnings();
    field_warnings::add_warnings(handler(context, fields).await, warnings).await
}

impl ApiOperation {
    /// Authenticates the client and checks the head of its request, and only then reads the body.
    pub(crate) async fn admit_request(
        &self,
        context: &Context,
        body: Body,
    ) -> Result<Bytes, Problem> {
        context.authenticate().await?;
        if !self.is_reading_fields() {
            return Ok(Bytes::new());
        }
        // The client relies on its condition, so one without effect is refused.
        let is_ignored =
            context.headers().contains_key(IF_MATCH) && !self.headers.contains(&"If-Match");
        reject_field_if(is_ignored, "If-Match", "this request supports no condition")?;
        // A claim never replaces a grant, which is what programs for version 0.2.0 mean by `*`.
        let is_claim = self.fields.contains(&"ask_again");
        let is_met = |condition| is_claim && condition == "*";
        let mut conditions = context.headers().get_all(IF_NONE_MATCH).iter();
        let is_ignored = self.method != "GET" && !conditions.all(is_met);
        reject_field_if(
            is_ignored,
            "If-None-Match",
            "no change supports this condition: remove it",
        )?;
        read_body(context.head(), body, self.body_bytes_max, BODY_TIMEOUT).await
    }

    pub(crate) async fn handle_request(&self, context: Context, bytes: Bytes) -> HandlerResult {
        // The answers to changes are small, and health checks and operators must not wait for room.
        let reads_zones = is_zone_scoped(self.path) || self.path.starts_with("/v1/all-zones/");
        if self.method != "GET" || !reads_zones {
            return (self.handler)(context, bytes).await;
        }
        let build = |is_repeated| (self.handler)(context.for_attempt(is_repeated), bytes.clone());
        let limit = &context.state().answer_limit;
        limit.build_within_limit(context.reader(), build).await
    }

    /// The description of one of its fields, headers or names in the address.
    fn field_spec(&self, name: &str) -> &'static FieldSpec {
        let is_field = self.documented_fields().any(|field| field == name);
        let own = self
            .specs
            .iter()
            .find(|spec| is_field && spec.name() == name);
        own.unwrap_or_else(|| find_spec(name))
    }

    /// Whether it reads its fields. Health checks and metrics ignore them.
    fn is_reading_fields(&self) -> bool {
        self.path.starts_with("/v1/")
    }

    /// Whether the fields are in the body. They may be in the address as well.
    pub(crate) fn has_body(&self) -> bool {
        !["GET", "DELETE"].contains(&self.method)
    }

    /// The fields that the document lists. The others have a header.
    pub(crate) fn documented_fields(&self) -> impl Iterator<Item = &'static str> {
        let is_listed = |name: &&str| IN_HEADER.iter().all(|(field, _)| field != name);
        self.fields.iter().copied().filter(is_listed)
    }

    pub(crate) fn accepted_headers(&self) -> impl Iterator<Item = &'static str> {
        let of_fields = IN_HEADER.iter();
        let of_fields = of_fields.filter(|(field, _)| self.fields.contains(field));
        let of_fields = of_fields.map(|(_, header)| *header);
        let of_changes = (self.method != "GET").then_some("Sent-After");
        of_fields
            .chain(self.headers.iter().copied())
            .chain(of_changes)
    }

    /// The names in the braces of the path.
    pub(crate) fn path_parameters(&self) -> impl Iterator<Item = &'static str> {
        let parts = self.path.split('{').skip(1);
        parts.filter_map(|part| part.split('}').next())
    }

    /// The status codes of its errors, each with the error codes.
    pub(crate) fn error_codes_by_status(&self) -> BTreeMap<u16, Vec<&'static str>> {
        let has = |name| self.accepted_headers().any(|header| header == name);
        let is_change = self.method != "GET";
        let has_fields = self.is_reading_fields();
        let is_of_zone = is_zone_scoped(self.path);
        let changes_config = has("If-Match") && !is_of_zone;
        let sets: [(bool, &[Code]); 14] = [
            (is_of_zone, &[UNKNOWN_ZONE]),
            (has_fields, &[BAD_VALUE, UNKNOWN_FIELD]),
            (has_fields && is_change, &[INVALID_COMMAND_BODY]),
            (!self.required.is_empty(), &[MISSING]),
            (has("Lock-Token"), &[BAD_PROOF]),
            (has("Lock-Session"), &[BAD_PROOF, SESSION_GONE, MISSING]),
            (has("Idempotency-Key"), &[REQUEST_ID_REUSED, QUOTA]),
            (self.fields.contains(&"seq"), &[FORGOTTEN, SESSION_BUSY]),
            (is_change, CHANGE_ERRORS),
            (has("Sent-After"), &[BAD_VALUE, LATE]),
            (changes_config, &[CONFIG_MOVED, CONFIG_UNFIT]),
            (true, self.error_codes),
            (is_of_zone, &[NOT_FOUND]),
            (true, COMMON_ERRORS),
        ];
        let sets = sets.iter().filter(|(applies, _)| *applies);
        let mut problems = BTreeMap::<u16, Vec<&str>>::new();
        for code in sets.flat_map(|(_, set)| *set) {
            let names = problems.entry(http_status(*code).as_u16()).or_default();
            if !names.contains(&code.name) {
                names.push(code.name);
            }
        }
        for status in [
            StatusCode::URI_TOO_LONG,
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
        ] {
            problems.insert(status.as_u16(), vec![TOO_LONG.name]);
        }
        problems
    }

    pub(crate) fn openapi_entry(&self, schemas: &mut SchemaGenerator) -> Value {
        let mut document = json!({
            "operationId": self.id,
            "tags": [if self.is_basic { "basics" } else { "advanced" }],
            "summary": self.summary,
            "description": self.description,
            "parameters": self.openapi_parameters(),
            "responses": self.openapi_responses(schemas),
        });
        if self.has_body() {
            document["requestBody"] = self.openapi_request_body();
        }
        if is_public_path(self.path) {
            document["security"] = json!([]);
        }
        document
    }

    fn openapi_parameters(&self) -> Vec<Value> {
        let in_path = self.path_parameters().map(|name| ("path", name));
        let headers = self.accepted_headers().map(|name| ("header", name));
        let has_query = !self.has_body();
        let query = self
            .documented_fields()
            .filter(|_| has_query)
            .map(|name| ("query", name));
        let all = in_path.chain(headers).chain(query);
        let parameter = |(location, name)| {
            let is_needed = location == "path" || self.required.contains(&name);
            let in_example = is_needed || self.is_in_example(name);
            self.field_spec(name)
                .openapi_parameter(location, is_needed, in_example)
        };
        all.map(parameter).collect()
    }

    fn openapi_request_body(&self) -> Value {
        let field = |name: &str| (name.to_owned(), self.field_spec(name).schema());
        let fields: Map<String, Value> = self.documented_fields().map(field).collect();
        let needed: Vec<&str> = self
            .documented_fields()
            .filter(|field| self.required.contains(field))
            .collect();
        let mut schema =
            json!({"type": "object", "properties": fields, "additionalProperties": false});
        if !needed.is_empty() {
            schema["required"] = json!(needed);
        }
        let body =
            json!({"schema": schema, "examples": {"example": {"value": self.example_body()}}});
        let content = json!({"application/json": body, "application/x-www-form-urlencoded": body});
        json!({"required": !needed.is_empty(), "content": content})
    }

    /// Whether its example has this field or header.
    pub(crate) fn is_in_example(&self, name: &str) -> bool {
        self.required.contains(&name) || self.in_example.contains(&name)
    }

    /// The fields of its example, without those in the address and the headers.
    pub(crate) fn example_body(&self) -> Map<String, Value> {
        let example = |name: &str| (name.to_owned(), self.field_spec(name).example());
        self.documented_fields()
            .filter(|name| self.is_in_example(name))
            .map(example)
            .collect()
    }

    fn openapi_responses(&self, schemas: &mut SchemaGenerator) -> Map<String, Value> {
        let document = |schema: Schema| json!({"application/json": {"schema": schema}});
        let text = json!({"schema": {"type": "string"}});
        let done = match self.response {
            ResponseFormat::Json(of)
            | ResponseFormat::JsonOrTicket(of)
            | ResponseFormat::JsonOrCreated(of) => document(of(schemas)),
            ResponseFormat::JsonOrEvents(of) => {
                let mut either = document(of(schemas));
                either["text/event-stream"] = text;
                either
            }
            ResponseFormat::Text => json!({"text/plain": text}),
            ResponseFormat::File(kind) => json!({kind: {}}),
        };
        let mut responses = Map::new();
        let mut add = |status: &str, about: &str, content: Value| {
            let response = json!({"description": about, "content": content});
            responses.insert(status.to_owned(), response);
        };
        add("200", "The request succeeded.", done.clone());
        if let ResponseFormat::JsonOrCreated(_) = self.response {
            add("201", "The request created it.", done);
        }
        if let ResponseFormat::JsonOrTicket(_) = self.response {
            let about = "The claim is waiting.";
            add("202", about, document(schema_for::<TicketBody>(schemas)));
        }
        let problem = schema_for::<ProblemBody>(schemas);
        for (status, codes) in self.error_codes_by_status() {
            let about = format!("`{}`", codes.join("`, `"));
            let content = json!({"application/problem+json": {"schema": problem}});
            add(&status.to_string(), &about, content);
        }
        responses
    }
}

/// The schema of a document, generated from the struct that is serialized.
pub(crate) fn schema_for<T: JsonSchema>(schemas: &mut SchemaGenerator) -> Schema {
    schemas.subschema_for::<T>()
}
