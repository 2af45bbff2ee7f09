//! Cursors, which mark where the next page of a list begins.

use crate::request::{field_reader, lock_keys};
use crate::response::problem::{Problem, reject_field_if};
use http::request::Parts;
use std::fmt::{self, Display, Formatter};
use tenure_core::base::hash::hash64;
use tenure_core::base::hex;
use tenure_core::protocol::key::Key;
use tenure_core::query::{Listing, LockView, Order, Paging, RowPage, Selector};

/// The default number of entries in one page of a list.
pub(crate) const PAGE_DEFAULT: usize = 100;

/// The cursors of one list. A cursor is valid only for the same query in the same zone. With
/// another one it would skip entries that the client has not seen.
#[derive(Clone, Default)]
pub(crate) struct CursorCodec(String);

impl CursorCodec {
    /// The cursors of the list that this request asks for.
    pub(crate) fn from_request(zone: String, head: &Parts, body: &[u8]) -> Result<Self, Problem> {
        let mut query = vec![zone, head.uri.path().to_owned()];
        field_reader::for_each_field(head, body, |name, value| {
            // These fields may differ from page to page.
            if !["cursor", "limit", "stale"].contains(&name) && !value.is_null() {
                let text = match value.as_array_or_object() {
                    Some(json) => json.get().into(),
                    None => value.require_text("query")?,
                };
                query.push(format!("{name}={text}"));
            }
            Ok(())
        })?;
        query[2..].sort_unstable();
        let mark = hash64(query.join("\0").as_bytes()) >> 32;
        Ok(Self(format!("{mark:08x}-")))
    }

    /// The cursor after the last entry of `page`, if there are `more`. `name` identifies an entry.
    pub(crate) fn encode_next_cursor<T, N: Display>(
        &self,
        page: &[T],
        more: bool,
        name: impl Fn(&T) -> N,
    ) -> Option<String> {
        let last = page.last().filter(|_| more)?;
        Some(format!("{}{}", self.0, name(last)))
    }

    /// The cursor after the last row of a page of limits, queues or items. `key` is that of a row.
    pub(crate) fn encode_next_row_cursor<T>(
        &self,
        page: &RowPage<T>,
        key: fn(&T) -> Key,
    ) -> Option<String> {
        self.encode_next_cursor(&page.rows, page.more, |last| {
            hex::to_hex(key(last).as_bytes())
        })
    }

    /// The page of limits, queues or items that the fields of a request select.
    pub(crate) fn parse_paging(
        &self,
        selector: Option<Selector>,
        sort: Option<Order>,
        cursor: Option<&str>,
        limit: Option<usize>,
    ) -> Result<Paging, Problem> {
        let order = sort.unwrap_or_default();
        reject_field_if(
            order.is_by_queue_length(),
            "sort",
            "`waiting()` sorts only locks",
        )?;
        Ok(Paging {
            selector,
            order,
            after: self.decode(cursor, lock_keys::parse_hex_key)?,
            limit: limit.unwrap_or(PAGE_DEFAULT),
        })
    }

    /// The entry after which the page begins. None for the first page.
    pub(crate) fn decode<T>(
        &self,
        cursor: Option<&str>,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        let last = |cursor: &str| cursor.strip_prefix(&*self.0).and_then(&parse);
        let bad = || Problem::bad_value("cursor", "the cursor belongs to another list");
        let read = |cursor| last(cursor).ok_or_else(bad);
        cursor.map(read).transpose()
    }
}

/// The last lock of a page. If the list is ordered by queue length, this includes the length at
/// that time. The text is `HEX`, or `WAITING.HEX`.
pub(crate) struct LockCursor {
    key: Key,
    waiting: Option<u64>,
}

impl LockCursor {
    pub(crate) fn from_view(view: &LockView, order: &Order) -> Self {
        Self {
            key: view.key.clone(),
            waiting: order.is_by_queue_length().then_some(view.waiting),
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (waiting, key) = match text.split_once('.') {
            Some((waiting, key)) => (Some(waiting.parse().ok()?), key),
            None => (None, text),
        };
        let key = lock_keys::parse_hex_key(key)?;
        Some(Self { key, waiting })
    }

    pub(crate) fn apply_to_listing(self, listing: &mut Listing) {
        match self.waiting {
            Some(waiting) => listing.go_on_behind(self.key, waiting),
            None => listing.after = Some(self.key),
        }
    }
}

impl Display for LockCursor {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if let Some(waiting) = self.waiting {
            write!(f, "{waiting}.")?;
        }
        f.write_str(&hex::to_hex(self.key.as_bytes()))
    }
}
