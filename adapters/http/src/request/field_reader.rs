//! Reads the fields of a request. A query, a form and a JSON object are equivalent.

use crate::response::problem::Problem;
use http::header;
use http::request::Parts;
use percent_encoding::percent_decode;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;
use tenure_core::base::limits::{ITEM_BYTES_MAX, PAIRS_BYTES_MAX};
use tenure_core::base::value_parsers::{self, TextError};
use tenure_core::wire::codes;

/// The maximum size of most bodies. The largest one has a key of typed pairs in JSON, with hex digits.
pub(crate) const BODY_BYTES_MAX: usize = 64 << 10;
/// The maximum size of a body with an item. JSON may write each byte of its data as `\u0000`.
pub(crate) const ITEM_BODY_BYTES_MAX: usize = 128 << 10;
const _: () = assert!(6 * (ITEM_BYTES_MAX + PAIRS_BYTES_MAX) < ITEM_BODY_BYTES_MAX);

/// The value of one field.
pub(crate) enum RawField<'a> {
    /// Text from a query, a form or a header.
    Text(Cow<'a, str>),
    /// Raw JSON.
    Json(&'a RawValue),
}

impl<'a> RawField<'a> {
    /// Whether it is `null`. Many programs write that for each field that is not set.
    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Self::Json(raw) if raw.get() == "null")
    }

    pub(crate) fn as_array_or_object(&self) -> Option<&'a RawValue> {
        match self {
            Self::Json(raw) if raw.get().starts_with(['{', '[']) => Some(raw),
            Self::Json(_) | Self::Text(_) => None,
        }
    }

    /// The raw JSON of a list or an object. `detail` says that no other form has these.
    pub(crate) fn require_json(
        self,
        field: &'static str,
        detail: &'static str,
    ) -> Result<&'a RawValue, Problem> {
        match self {
            Self::Json(raw) => Ok(raw),
            Self::Text(_) => Err(Problem::bad_value(field, detail)),
        }
    }

    /// Like [`Self::require_text`], but `None` for a list, an object and `null`.
    pub(crate) fn as_text(&self) -> Option<Cow<'_, str>> {
        match self {
            Self::Text(text) => Some(Cow::Borrowed(text)),
            Self::Json(raw) => json_scalar_text(raw),
        }
    }

    /// The text of a string. A JSON number or boolean is converted to text.
    pub(crate) fn require_text(self, field: &'static str) -> Result<Cow<'a, str>, Problem> {
        match self {
            Self::Text(text) => Ok(text),
            Self::Json(raw) => {
                json_scalar_text(raw).ok_or_else(|| Problem::bad_value(field, "expected a string"))
            }
        }
    }
}

/// A JSON string. It is copied only if it has escapes.
#[derive(Deserialize)]
struct JsonString<'a>(#[serde(borrow)] Cow<'a, str>);

/// The text of a JSON string, number or boolean.
fn json_scalar_text(raw: &RawValue) -> Option<Cow<'_, str>> {
    match raw.get().as_bytes().first()? {
        b'"' => serde_json::from_str(raw.get())
            .ok()
            .map(|JsonString(text)| text),
        b'{' | b'[' | b'n' => None,
        _ => Some(Cow::Borrowed(raw.get())),
    }
}

pub(crate) fn json_string_text(raw: &RawValue) -> Option<String> {
    serde_json::from_str(raw.get()).ok()
}

/// The members of a JSON object in their order, with duplicates. A map would keep only the last one
/// of a name.
pub(crate) struct JsonMembers<'a>(pub(crate) Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'a> JsonMembers<'a> {
    /// The members of `json`. What is no object has none.
    pub(crate) fn from_json(json: &'a RawValue) -> Self {
        serde_json::from_str(json.get()).unwrap_or(Self(Vec::new()))
    }

    /// The value of the member `name`, if there is no other member.
    pub(crate) fn sole_member(&self, name: &str) -> Option<&'a RawValue> {
        match &*self.0 {
            [(only, value)] if only == name => Some(*value),
            _ => None,
        }
    }
}

impl<'de> Deserialize<'de> for JsonMembers<'de> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Members_;
        impl<'de> Visitor<'de> for Members_ {
            type Value = JsonMembers<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut members = Vec::new();
                while let Some((JsonString(name), value)) = map.next_entry()? {
                    members.push((name, value));
                }
                Ok(JsonMembers(members))
            }
        }
        from.deserialize_map(Members_)
    }
}

/// Takes the name and the value of a field.
type FieldSetter<'s> = &'s mut dyn FnMut(&str, RawField<'_>) -> Result<(), Problem>;

/// Calls `set` with each field of the query and of the body.
pub(crate) fn for_each_field(
    head: &Parts,
    body: &[u8],
    mut set: impl FnMut(&str, RawField<'_>) -> Result<(), Problem>,
) -> Result<(), Problem> {
    if let Some(query) = head.uri.query() {
        for_each_form_pair(query.as_bytes(), "query", &mut set)?;
    }
    let body = match value_parsers::decode_text(body) {
        Ok(text) => text.as_bytes(),
        Err(TextError::OtherEncoding) => body, // `for_each_form_pair` names the invalid part
        Err(error @ (TextError::Utf16 | TextError::CodeFence)) => {
            return Err(Problem::bad_value("body", error.to_string()));
        }
    };
    match body.trim_ascii_start().first() {
        None => Ok(()),
        // No form begins with `{`, so JSON needs no header. `curl -d '{…}'` sends the header for a
        // form.
        Some(b'{') => for_each_json_member(body, &mut set),
        Some(_) => match &*value_parsers::normalize_keyword(media_type(head)) {
            "application/json" => for_each_json_member(body, &mut set),
            "application/x-www-form-urlencoded" => for_each_form_pair(body, "body", &mut set),
            _ => {
                let detail = "send application/json or application/x-www-form-urlencoded";
                let code = codes::UNSUPPORTED_MEDIA_TYPE;
                Err(Problem::for_field(code, "Content-Type", detail))
            }
        },
    }
}

fn media_type(head: &Parts) -> &str {
    let kind = head.headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    kind.split(';').next().unwrap_or_default().trim()
}

fn for_each_json_member(body: &[u8], set: FieldSetter<'_>) -> Result<(), Problem> {
    let mended;
    let members = match serde_json::from_slice(body) {
        Ok(members) => Ok(members),
        Err(_) => {
            mended = without_trailing_commas(body);
            serde_json::from_slice(&mended)
        }
    };
    let JsonMembers(members) = members
        .map_err(|error| Problem::bad_value("body", format!("not a JSON object: {error}")))?;
    for (name, value) in members {
        set(&name, RawField::Json(value))?;
    }
    Ok(())
}

/// Replaces each comma before `}` or `]` by a space. JSON that people write often has these.
fn without_trailing_commas(json: &[u8]) -> Vec<u8> {
    let mut mended = json.to_vec();
    let mut is_in_string = false;
    let mut is_escaped = false;
    let mut comma = None;
    for (at, byte) in json.iter().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if is_in_string => is_escaped = true,
            b'"' => (is_in_string, comma) = (!is_in_string, None),
            _ if is_in_string || byte.is_ascii_whitespace() => {}
            b',' => comma = Some(at),
            b'}' | b']' => comma.take().into_iter().for_each(|at| mended[at] = b' '),
            _ => comma = None,
        }
    }
    mended
}

fn for_each_form_pair(
    text: &[u8],
    location: &'static str,
    set: FieldSetter<'_>,
) -> Result<(), Problem> {
    for pair in text.trim_ascii_end().split(|byte| *byte == b'&') {
        if pair.is_empty() {
            continue;
        }
        let equals = pair.iter().position(|byte| *byte == b'=');
        let (name, value) = pair.split_at(equals.unwrap_or(pair.len()));
        let value = value.strip_prefix(b"=").unwrap_or_default();
        let plain =
            |part| unescape_form(part).map_err(|detail| Problem::bad_value(location, detail));
        let name = plain(name)?;
        let value = plain(value)?;
        set(&name, RawField::Text(value))?;
    }
    Ok(())
}

/// Like [`unescape`], for a form, which encodes a space as `+`.
pub(super) fn unescape_form(part: &[u8]) -> Result<Cow<'_, str>, &'static str> {
    if !part.contains(&b'+') {
        return unescape(part);
    }
    let spaced = |byte: &u8| if *byte == b'+' { b' ' } else { *byte };
    let spaced: Vec<u8> = part.iter().map(spaced).collect();
    Ok(Cow::Owned(unescape(&spaced)?.into_owned()))
}

/// Decodes the escapes of an address, or returns what is wrong with them.
pub(crate) fn unescape(part: &[u8]) -> Result<Cow<'_, str>, &'static str> {
    const NOT_TEXT: &str = "it is not valid UTF-8";
    if !part.contains(&b'%') {
        return str::from_utf8(part)
            .map(Cow::Borrowed)
            .map_err(|_| NOT_TEXT);
    }
    let mut after_signs = part.split(|byte| *byte == b'%').skip(1);
    let is_escape = |rest: &[u8]| {
        let digits = rest.get(..2);
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if !after_signs.all(is_escape) {
        return Err("two hex digits must follow each %; write %25 for the sign itself");
    }
    let text = percent_decode(part).decode_utf8();
    text.map_err(|_| NOT_TEXT)
}
