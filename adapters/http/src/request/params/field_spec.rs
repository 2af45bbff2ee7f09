//! One field of requests: how it is read, and how `/openapi.json` describes it.

use crate::request::field_reader::RawField;
use crate::response::problem::Problem;
use serde_json::{Value, json};

/// A duration such as `1500`, `90s`, `1m30s` or `1.5h`.
const TIME: &str = r"^([0-9]+|([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+)$";

/// A duration, or a word for a lock without one.
const TTL: &str = r"^([0-9]+|([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+|none|connection)$";

/// The form of a value.
#[derive(Clone, Copy)]
pub(super) enum ValueSyntax {
    /// Text with a maximum size in bytes.
    Text(usize),
    Pattern(&'static str),
    /// A number in a string, since many JSON libraries have no 64-bit numbers.
    Digits,
    Number(u64, u64),
    /// A duration.
    Duration,
    /// A duration, or a word for a lock without one.
    Ttl,
    /// A number, or `none`.
    NumberOrNone,
    Flag,
    OneOf(&'static [&'static str]),
    /// JSON with this schema.
    Json(&'static str),
    /// Text, or JSON with this schema. The example is text.
    TextOr(&'static str),
}

/// The description of a field, a header, or a part of an address.
#[derive(Clone, Copy)]
pub(crate) struct FieldSpec {
    name: &'static str,
    syntax: ValueSyntax,
    example: &'static str,
    description: &'static str,
}

impl FieldSpec {
    pub(super) const fn new(
        name: &'static str,
        form: ValueSyntax,
        example: &'static str,
        about: &'static str,
    ) -> Self {
        // A keyword of Rust is written like `r#async`.
        let name = match name.as_bytes() {
            [b'r', b'#', ..] => name.split_at(2).1,
            _ => name,
        };
        Self {
            name,
            syntax: form,
            example,
            description: about,
        }
    }

    /// The same field under another name.
    pub(super) const fn with_name(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    pub(crate) const fn name(&self) -> &'static str {
        self.name
    }

    pub(super) const fn is_duration(&self) -> bool {
        matches!(self.syntax, ValueSyntax::Duration | ValueSyntax::Ttl)
    }

    /// The maximum size of a text.
    pub(super) const fn bytes_max(&self) -> usize {
        match self.syntax {
            ValueSyntax::Text(bytes_max) => bytes_max,
            _ => usize::MAX,
        }
    }

    pub(super) const fn number_range(&self) -> (u64, u64) {
        match self.syntax {
            ValueSyntax::Number(min, max) => (min, max),
            _ => (0, u64::MAX),
        }
    }

    pub(crate) fn schema(&self) -> Value {
        let mut schema = match self.syntax {
            ValueSyntax::Text(bytes_max) => json!({"type": "string", "maxLength": bytes_max}),
            ValueSyntax::Pattern(pattern) => json!({"type": "string", "pattern": pattern}),
            ValueSyntax::Digits => json!({"type": "string", "pattern": "^[0-9]+$"}),
            ValueSyntax::Number(min, max) => {
                json!({"type": "integer", "minimum": min, "maximum": max})
            }
            ValueSyntax::Duration => json!({"type": "string", "pattern": TIME}),
            ValueSyntax::Ttl => json!({"type": "string", "pattern": TTL}),
            ValueSyntax::NumberOrNone => json!({"type": "string", "pattern": "^([0-9]+|none)$"}),
            ValueSyntax::Flag => json!({"type": "boolean"}),
            ValueSyntax::OneOf(of) => json!({"type": "string", "enum": of}),
            ValueSyntax::Json(schema) => serde_json::from_str(schema).expect("it is JSON"),
            ValueSyntax::TextOr(schema) => {
                let schema: Value = serde_json::from_str(schema).expect("it is JSON");
                json!({"anyOf": [{"type": "string"}, schema]})
            }
        };
        schema["description"] = self.description.into();
        schema
    }

    pub(crate) fn example(&self) -> Value {
        match self.syntax {
            ValueSyntax::Number(..) | ValueSyntax::Flag | ValueSyntax::Json(_) => {
                serde_json::from_str(self.example).expect("it is JSON")
            }
            _ => self.example.into(),
        }
    }

    /// The description of a parameter in the head. `location` says where it is.
    pub(crate) fn openapi_parameter(
        &self,
        location: &str,
        is_needed: bool,
        in_example: bool,
    ) -> Value {
        let mut parameter = json!({"name": self.name, "in": location, "schema": self.schema()});
        parameter["description"] = parameter["schema"]["description"].take();
        if let Some(schema) = parameter["schema"].as_object_mut() {
            schema.remove("description");
        }
        if is_needed {
            parameter["required"] = true.into();
        }
        if in_example {
            parameter["example"] = self.example();
        }
        parameter
    }
}

/// How the value of a field is read.
pub(super) enum FieldParser<T> {
    /// Parses its text, or says what was expected.
    Parsed(fn(&str) -> Option<T>, &'static str),
    /// Parses its text, or says what is wrong with it.
    Checked(fn(&str) -> Result<T, String>),
    /// Reads it in another way, with errors of its own.
    Custom(fn(&FieldSpec, RawField<'_>) -> Result<T, Problem>),
}

/// A field of requests, with the type that handlers get.
pub(crate) struct Parameter<T> {
    pub(super) field: FieldSpec,
    pub(super) parser: FieldParser<T>,
}

impl<T> Parameter<T> {
    pub(crate) const fn name(&self) -> &'static str {
        self.field.name
    }

    pub(crate) const fn spec(&self) -> FieldSpec {
        self.field
    }

    /// Reads a value, which messages call `label`.
    pub(super) fn parse(&self, label: &'static str, value: RawField<'_>) -> Result<T, Problem> {
        match self.parser {
            FieldParser::Parsed(parse, expected) => {
                let parsed = parse(&value.require_text(label)?);
                parsed.ok_or_else(|| Problem::bad_value(label, expected))
            }
            FieldParser::Checked(parse) => parse(&value.require_text(label)?)
                .map_err(|reason| Problem::bad_value(label, reason)),
            FieldParser::Custom(read) => read(&self.field.with_name(label), value),
        }
    }

    /// Reads a value into its place in a request, which has each field at most once.
    pub(crate) fn parse_into(
        &self,
        target: &mut Option<T>,
        label: Option<&'static str>,
        value: RawField<'_>,
    ) -> Result<(), Problem> {
        let value = match self.field.syntax {
            // Documents show a bound that was removed as `null`, and requests may send that too.
            ValueSyntax::NumberOrNone if value.is_null() => RawField::Text("none".into()),
            _ if value.is_null() => return Ok(()),
            _ => value,
        };
        let name = self.field.name;
        match target.replace(self.parse(label.unwrap_or(name), value)?) {
            Some(_) => Err(Problem::duplicate_field(name)),
            None => Ok(()),
        }
    }
}
