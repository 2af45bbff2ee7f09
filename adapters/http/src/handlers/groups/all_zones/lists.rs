//! The lists that exist across zones: locks, limits and work queues.

use super::{ZoneList, read_page};
use crate::context::{Context, reply_to_problem};
use crate::handlers::lock_bodies::LockBody;
use crate::handlers::locks::{LocksParams, read_listing};
use crate::handlers::work_queues::{QueueBody, QueuesParams};
use crate::request::cursor::LockCursor;
use crate::response::json_document::documents;
use crate::response::limit_bodies::LimitBody;
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use serde::Serialize;
use tenure_core::base::hex::to_hex;
use tenure_core::node::input::Query;
use tenure_core::node::output::{LogPoint, QueryResult, Reply};
use tenure_core::protocol::key::Key;
use tenure_core::query::{
    HeldBy, LimitQuery, LimitView, Listing, LockView, Paging, QueueView, RowPage,
};

documents! {
    /// A page of the locks of all zones.
    struct AllZonesBody<'a> {
        locks: Vec<ZoneLockBody<'a>>,
        /// The cursor of the next page, if there is one.
        cursor?: Option<String>,
    }

    /// The state of a lock, with its zone.
    struct ZoneLockBody<'a> of(zone: &'a str, view: &'a LockView) {
        zone: &'a str = zone,
        #[serde(flatten)]
        lock: LockBody<'a> = LockBody::of(view),
    }

    /// A page of the limits of all zones.
    struct AllZonesLimitsBody<'a> {
        limits: Vec<ZoneLimitBody<'a>>,
        /// The cursor of the next page, if there is one.
        cursor?: Option<String>,
    }

    /// A limit or an override, with its zone.
    struct ZoneLimitBody<'a> of(zone: &'a str, view: &'a LimitView) {
        zone: &'a str = zone,
        #[serde(flatten)]
        limit: LimitBody<'a> = LimitBody::of(view),
    }

    /// A page of the work queues of all zones.
    struct AllZonesQueuesBody<'a> {
        queues: Vec<ZoneQueueBody<'a>>,
        /// The cursor of the next page, if there is one.
        cursor?: Option<String>,
    }

    /// A work queue, with its zone.
    struct ZoneQueueBody<'a> of(zone: &'a str, view: &'a QueueView) {
        zone: &'a str = zone,
        #[serde(flatten)]
        queue: QueueBody<'a> = QueueBody::of(view),
    }
}

struct Locks(Listing, HeldBy);
struct Limits(Paging);
struct Queues(Paging);

pub(crate) async fn list_locks(context: Context, fields: Box<LocksParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    reject_field_if(fields.search.is_some(), "search", "it needs one zone")?;
    let held_by = fields.held_by();
    let listing = read_listing(&context, *fields)?;
    read_page(&context, listing.limit, &Locks(listing, held_by), is_stale).await
}

pub(crate) async fn list_limits(context: Context, fields: Box<QueuesParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let paging = read_paging(&context, *fields)?;
    read_page(&context, paging.limit, &Limits(paging), is_stale).await
}

pub(crate) async fn list_queues(context: Context, fields: Box<QueuesParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let paging = read_paging(&context, *fields)?;
    read_page(&context, paging.limit, &Queues(paging), is_stale).await
}

fn read_paging(context: &Context, fields: QueuesParams) -> Result<Paging, Problem> {
    let cursor = fields.cursor.as_deref();
    context
        .cursors()
        .parse_paging(fields.row_selector, fields.row_sort, cursor, fields.limit)
}

impl ZoneList for Locks {
    type View = LockView;
    const FIELD: &str = "locks";

    fn query(&self, after: Option<&LockView>, limit: usize) -> Query {
        let mut listing = Listing {
            limit,
            ..self.0.clone()
        };
        if let Some(last) = after {
            LockCursor::from_view(last, &self.0.order).apply_to_listing(&mut listing);
        }
        Query::list_held_by(listing, self.1.clone())
    }

    fn rows(reply: Reply) -> Result<RowPage<LockView>, Problem> {
        match reply {
            Reply::Read(_, QueryResult::Locks(page)) => Ok(RowPage {
                rows: page.locks,
                more: page.more,
            }),
            reply => Err(reply_to_problem(reply)),
        }
    }

    fn sort_key(&self, view: &LockView) -> Vec<u8> {
        self.0.order.sort_key_of(view)
    }

    fn cursor(&self, view: &LockView) -> String {
        LockCursor::from_view(view, &self.0.order).to_string()
    }

    fn document<'a>(zone: &'a str, view: &'a LockView) -> impl Serialize + 'a {
        ZoneLockBody::of(zone, view)
    }
}

impl ZoneList for Limits {
    type View = LimitView;
    const FIELD: &str = "limits";

    fn query(&self, after: Option<&LimitView>, limit: usize) -> Query {
        Query::Limits(LimitQuery {
            paging: continue_paging(&self.0, after.map(LimitView::cursor), limit),
            ..LimitQuery::default()
        })
    }

    fn rows(reply: Reply) -> Result<RowPage<LimitView>, Problem> {
        match reply {
            Reply::Read(LogPoint { slot, .. }, QueryResult::Limits(page)) => {
                page.map_err(|refusal| Problem::from_refusal(refusal, None, slot))
            }
            reply => Err(reply_to_problem(reply)),
        }
    }

    fn sort_key(&self, view: &LimitView) -> Vec<u8> {
        self.0.sort_key_of_limit(view)
    }

    fn cursor(&self, view: &LimitView) -> String {
        to_hex(view.cursor().as_bytes())
    }

    fn document<'a>(zone: &'a str, view: &'a LimitView) -> impl Serialize + 'a {
        ZoneLimitBody::of(zone, view)
    }
}

impl ZoneList for Queues {
    type View = QueueView;
    const FIELD: &str = "queues";

    fn query(&self, after: Option<&QueueView>, limit: usize) -> Query {
        Query::Queues(continue_paging(
            &self.0,
            after.map(QueueView::cursor),
            limit,
        ))
    }

    fn rows(reply: Reply) -> Result<RowPage<QueueView>, Problem> {
        match reply {
            Reply::Read(_, QueryResult::Queues(page)) => Ok(page),
            reply => Err(reply_to_problem(reply)),
        }
    }

    fn sort_key(&self, view: &QueueView) -> Vec<u8> {
        self.0.sort_key_of_queue(view)
    }

    fn cursor(&self, view: &QueueView) -> String {
        to_hex(view.cursor().as_bytes())
    }

    fn document<'a>(zone: &'a str, view: &'a QueueView) -> impl Serialize + 'a {
        ZoneQueueBody::of(zone, view)
    }
}

fn continue_paging(paging: &Paging, after: Option<Key>, limit: usize) -> Paging {
    Paging {
        after: after.or_else(|| paging.after.clone()),
        limit,
        ..paging.clone()
    }
}
