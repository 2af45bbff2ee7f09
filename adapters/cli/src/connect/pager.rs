//! Follows the cursors of a list over HTTP.

use crate::args::ServiceArgs;
use crate::connect::http;
use crate::connect::request::{Request, Retry};
use crate::connect::route::Route;
use crate::output::exit::Exit;
use crate::output::response_reader::{json_rows, read_body};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A position in a list.
pub(crate) struct Pager {
    first: Route,
    /// `None` after the last page.
    next: Option<Route>,
    list_name: &'static str,
    retry: Retry,
}

/// An answer with a part of a list.
pub(crate) struct Page {
    pub(crate) json: Value,
    list_name: &'static str,
    cursor: Option<String>,
}

impl Pager {
    /// `list_name` is the field of an answer that has the rows.
    pub(crate) fn new(first: Route, list_name: &'static str, retry: Retry) -> Self {
        Self {
            next: Some(first.clone()),
            first,
            list_name,
            retry,
        }
    }

    /// Reads the next page from a server that answers.
    pub(crate) async fn next(&mut self, service: &ServiceArgs) -> Result<Option<Page>, Exit> {
        let Some(request) = self.next_request() else {
            return Ok(None);
        };
        let page = Page::read(http::send(service, &request).await?, self.list_name)?;
        self.advance(&page);
        Ok(Some(page))
    }

    /// For callers that choose the server themselves, and then call [`Self::advance`].
    pub(crate) fn next_request(&self) -> Option<Request<'static>> {
        Some(Request::get(self.next.clone()?).with_retry(self.retry))
    }

    pub(crate) fn advance(&mut self, page: &Page) {
        let cursor = page.cursor.as_ref();
        self.next = cursor.map(|cursor| self.first.clone().field("cursor", cursor));
    }

    pub(crate) const fn has_more(&self) -> bool {
        self.next.is_some()
    }
}

impl Page {
    pub(crate) fn read(json: Value, list_name: &'static str) -> Result<Self, Exit> {
        /// What the pages of all lists have in common.
        #[derive(Deserialize)]
        struct Continuation {
            cursor: Option<String>,
        }
        let Continuation { cursor } = read_body(&json)?;
        Ok(Self {
            json,
            list_name,
            cursor,
        })
    }

    pub(crate) fn json_rows(&self) -> &[Value] {
        json_rows(&self.json, self.list_name)
    }

    pub(crate) fn rows<Row: DeserializeOwned>(&self) -> Result<Vec<Row>, Exit> {
        self.json_rows().iter().map(read_body).collect()
    }

    pub(crate) const fn is_last(&self) -> bool {
        self.cursor.is_none()
    }
}
