//! Builds the path and the query of a request, with their escapes.

use crate::args::ServiceArgs;
use std::fmt::{self, Display};
use tenure_server::client::percent_encode;

/// A path with its query.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    path: String,
    /// Each has the form `NAME=VALUE`.
    fields: Vec<String>,
}

impl Route {
    /// `path` must need no escapes.
    pub(crate) fn new(path: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            fields: Vec::new(),
        }
    }

    pub(crate) fn zone(zone: &str) -> Self {
        Self::new("/v1/zones").segment(zone)
    }

    /// The zone in which the command works.
    pub(crate) async fn own_zone(service: &ServiceArgs) -> Self {
        Self::zone(&service.settled_zone().await)
    }

    pub(crate) fn group(group: &str) -> Self {
        Self::new("/v1/groups").segment(group)
    }

    pub(crate) fn user(user: &str) -> Self {
        Self::new("/v1/users").segment(user)
    }

    pub(crate) fn segment(mut self, name: &str) -> Self {
        self.path += &format!("/{}", percent_encode(name));
        self
    }

    pub(crate) fn verb(mut self, verb: &str) -> Self {
        self.path += &format!(":{verb}");
        self
    }

    pub(crate) fn field(mut self, name: &str, value: impl Display) -> Self {
        let value = percent_encode(&value.to_string());
        self.fields
            .push(format!("{}={value}", percent_encode(name)));
        self
    }

    /// Adds those fields that have a value.
    pub(crate) fn fields(mut self, fields: &[(&str, Option<String>)]) -> Self {
        for (name, value) in fields {
            if let Some(value) = value {
                self = self.field(name, value);
            }
        }
        self
    }

    pub(crate) fn without_fields(&self) -> Self {
        Self::new(&self.path)
    }
}

impl From<&str> for Route {
    fn from(path: &str) -> Self {
        Self::new(path)
    }
}

impl Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fields.is_empty() {
            true => write!(f, "{}", self.path),
            false => write!(f, "{}?{}", self.path, self.fields.join("&")),
        }
    }
}
