//! Reads the JSON answers of the HTTP API.

use crate::output::escape::terminal_safe_text;
use crate::output::exit::{Code, Exit};
use crate::output::text::join_with;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::fmt;
use std::ops::Deref;

/// A body with the JSON from which it was read. It prints as that JSON, which has exactly the fields
/// that the server sent.
#[derive(Clone)]
pub(crate) struct Document<Body> {
    pub(crate) body: Body,
    pub(crate) json: Value,
}

impl<'de, Body: DeserializeOwned> Deserialize<'de> for Document<Body> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(from)?;
        let body = Body::deserialize(&json).map_err(D::Error::custom)?;
        Ok(Self { body, json })
    }
}

impl<Body> Deref for Document<Body> {
    type Target = Body;

    fn deref(&self) -> &Body {
        &self.body
    }
}

impl<Body> fmt::Display for Document<Body> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.json.fmt(f)
    }
}

/// Reads an answer as one of [`tenure_server::bodies`].
pub(crate) fn read_body<T: DeserializeOwned>(answer: &Value) -> Result<T, Exit> {
    T::deserialize(answer).map_err(Exit::with_subject(Code::Refused, "the server's answer"))
}

/// The rows of a list in an answer, as the server sent them.
pub(crate) fn json_rows<'a>(answer: &'a Value, list_name: &str) -> &'a [Value] {
    answer[list_name].as_array().map_or(&[], Vec::as_slice)
}

/// Like [`terminal_safe_text`], but it also accepts the `Cow` of a body.
pub(crate) fn safe_text(text: &str) -> String {
    terminal_safe_text(text)
}

pub(crate) fn safe_text_or_empty(text: Option<&str>) -> String {
    text.map(safe_text).unwrap_or_default()
}

pub(crate) fn join_safe_texts(texts: &[impl AsRef<str>], separator: &str) -> String {
    join_with(texts.iter().map(|text| safe_text(text.as_ref())), separator)
}
