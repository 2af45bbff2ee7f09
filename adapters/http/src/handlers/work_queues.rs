//! Work queues: push and take items, end attempts, and list, retry and drop items.

use crate::context::item_list_key::ItemListKey;
use crate::context::query_results::{Seen, read};
use crate::context::{Context, answer_to_problem, next_answer_with_token, respond};
use crate::handlers::lock_bodies::ItemBody;
use crate::handlers::locks;
use crate::request::cursor::CursorCodec;
use crate::request::params::{ClaimParams, Inspect, requests};
use crate::response::dry_run;
use crate::response::json_document::{add_header_if_stale, documents, json_ok_at_slot};
use crate::response::problem::{HandlerResult, Problem, reject_field_if};
use std::borrow::Cow;
use std::num::NonZeroU32;
use tenure_core::base::ids::{ItemId, Slot};
use tenure_core::base::limits::ATTEMPTS_DEFAULT;
use tenure_core::base::value_parsers::ParsedDuration;
use tenure_core::node::input::{ClientRequest, Query};
use tenure_core::protocol::answer::{Answer, Refusal};
use tenure_core::protocol::command::RetryIdentity;
use tenure_core::protocol::key::{Key, QUEUE_NAME};
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::query::{ItemQuery, ItemState, ItemView, Paging, QueueView, RowPage, Selector};

/// How many changes of one request wait for the log at the same time. They can share an entry.
const CHANGES_AT_ONCE: usize = 64;

requests! {
    PushParams { channel, data, data_hex, replace, delay, item_priority, attempts, retry }
    TakeParams {
        row_selector, order, tolerates, holder, ttl, expires, wait, r#async, public_key, signature, session, seq,
        done_through, deadlines, ask_again
    }
    /// The end of an attempt.
    ReportParams { token, signature, session, seq, done_through }
    /// The end of a failed attempt.
    FailParams { token, signature, session, seq, done_through, exit_status, failure_reason }
    QueuesParams { row_selector, row_sort, limit, cursor, stale }
    ItemsParams { item_state, row_selector, row_sort, limit, cursor, stale }
    RetryItemsParams { row_selector, limit, cursor }
    DropItemsParams { item_state, row_selector, limit, cursor }
}

documents! {
    /// An item that is in its channel.
    struct PushedBody<'a> of(channel: &'a Key, item: ItemId, replaced: bool) {
        item: String = item.to_string(),
        queue: &'a str = channel.queue(),
        /// An item that was waiting got the data, instead of a new one.
        replaced: bool,
        /// Warnings about the request.
        warnings?: Vec<String> = Vec::new(),
    }

    /// The item that a request changed or removed.
    struct ChangedItemBody<'a> of(key: &'a Key, item: ItemId) {
        item: String = item.to_string(),
        queue: &'a str = key.queue(),
    }

    /// The items that a request changed or removed.
    struct ChangedItemsBody<'a> of(key: &'a Key, items: &[ItemId], cursor: Option<String>) {
        items: Vec<String> = items.iter().map(ItemId::to_string).collect(),
        queue: &'a str = key.queue(),
        /// If more items match, repeat the request with this cursor.
        cursor?: Option<String>,
    }

    /// An item after a failed attempt.
    struct FailedAttemptBody<'a> of(channel: &'a Key, item: ItemId, retry_ms: Option<u64>) {
        item: String = item.to_string(),
        queue: &'a str = channel.queue(),
        /// The time until the next attempt. 0 if a push has replaced the item, and null if its attempts
        /// are used up.
        retry_ms: Option<u64>,
    }

    /// A page of items.
    struct ItemsBody<'a> of(page: &'a RowPage<ItemView>, cursors: &CursorCodec) {
        items: Vec<ItemBody<'a>> = page.rows.iter().map(ItemBody::of).collect(),
        /// The cursor of the next page, if there is one.
        cursor?: Option<String> = cursors.encode_next_row_cursor(page, ItemView::cursor),
    }

    /// A work queue with items.
    pub struct QueueBody<'a> of(view: &'a QueueView) {
        queue: Cow<'a, str> = Cow::from(&*view.name),
        /// The items that wait, are delayed or will be retried.
        depth: u64 = view.depth,
        /// The channels whose next item waits for a worker.
        ready: u64 = view.ready,
        /// The items that workers have.
        taken: u64 = view.taken,
        /// The items whose attempts are used up.
        failed: u64 = view.failed,
        /// The bytes that count towards the bound of the queue.
        bytes: u64 = view.bytes,
        /// The workers that wait for an item.
        workers: u64 = view.workers,
        /// The age of the oldest item that has not failed. null if there is none.
        oldest_ms: Option<u64> = view.oldest_ms,
    }

    /// A page of work queues.
    pub struct QueuesBody<'a> of(page: &'a RowPage<QueueView>, cursors: &CursorCodec) {
        queues: Vec<QueueBody<'a>> = page.rows.iter().map(QueueBody::of).collect(),
        /// The cursor of the next page, if there is one.
        cursor?: Option<String> = cursors.encode_next_row_cursor(page, QueueView::cursor),
    }
}

/// Adds an item to a channel, or updates its last one.
pub(crate) async fn push_item(context: Context, fields: Box<PushParams>) -> HandlerResult {
    let channel = Key::channel(queue_in_path(&context)?.queue(), fields.channel.as_ref());
    let channel = channel.map_err(|error| Problem::bad_value("channel", error.to_string()))?;
    let has_both = fields.data.is_some() && fields.data_hex.is_some();
    reject_field_if(has_both, "data_hex", "give `data` or `data_hex`, not both")?;
    let data = fields.data.map(String::into_bytes).or(fields.data_hex);
    let or_endless = |max: Option<NonZeroU32>| max.map_or(0, NonZeroU32::get);
    let push = ClientRequest::Push {
        channel: channel.clone(),
        data: data.unwrap_or_default().into(),
        replace: fields.replace.unwrap_or_default(),
        delay_ms: fields.delay.map_or(0, ParsedDuration::as_ms),
        priority: fields.item_priority.unwrap_or_default(),
        attempts: fields.attempts.map_or(ATTEMPTS_DEFAULT, or_endless),
        retries_last: fields.retry.unwrap_or_default(),
    };
    let decided = context
        .submit_change(context.idempotency_identity()?, push)
        .await?;
    respond!(decided, Answer::Pushed { item, replaced } =>
        PushedBody::of(&channel, item, replaced))
}

/// Takes the next item by a claim for its channel.
pub(crate) async fn take_item(context: Context, fields: Box<TakeParams>) -> HandlerResult {
    let selector = fields.row_selector;
    let order = fields.order.unwrap_or_default();
    let next = LockSet::next_item(queue_in_path(&context)?.queue(), selector.as_ref(), order);
    let next = next.map_err(|error| Problem::bad_value("selector", error.to_string()))?;
    let claim = Box::new(ClaimParams {
        tolerates: fields.tolerates,
        holder: fields.holder,
        ttl: fields.ttl,
        expires: fields.expires,
        wait: fields.wait,
        r#async: fields.r#async,
        ask_again: fields.ask_again,
        public_key: fields.public_key,
        signature: fields.signature,
        session: fields.session,
        seq: fields.seq,
        done_through: fields.done_through,
        deadlines: fields.deadlines,
        ..ClaimParams::default()
    });
    locks::acquire_lock_set(context, next.into(), claim).await
}

/// Removes the item of a grant, and releases its channel.
pub(crate) async fn complete_item(context: Context, fields: Box<ReportParams>) -> HandlerResult {
    let proof = context.grant_proof(fields.token, fields.signature, fields.session)?;
    let client = context
        .retry_identity(fields.session, fields.seq, fields.done_through)
        .await?;
    let decided = context
        .submit_change(client, ClientRequest::Complete { proof })
        .await?;
    respond!(decided, Answer::Completed { item } => ChangedItemBody::of(&context.lock_key(), item))
}

/// Counts the attempt at the item of a grant as failed, and releases its channel.
pub(crate) async fn report_failed_attempt(
    context: Context,
    fields: Box<FailParams>,
) -> HandlerResult {
    let proof = context.grant_proof(fields.token, fields.signature, fields.session)?;
    let client = context
        .retry_identity(fields.session, fields.seq, fields.done_through)
        .await?;
    let reason = fields.failure_reason.unwrap_or_default();
    let report = ClientRequest::fail_attempt(proof, fields.exit_status, reason);
    let decided = context.submit_change(client, report).await?;
    respond!(decided, Answer::AttemptFailed { item, retry_ms } =>
        FailedAttemptBody::of(&context.lock_key(), item, retry_ms))
}

pub(crate) async fn list(context: Context, fields: Box<QueuesParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let cursors = context.cursors();
    let cursor = fields.cursor.as_deref();
    let paging =
        cursors.parse_paging(fields.row_selector, fields.row_sort, cursor, fields.limit)?;
    let (page, slot) = query_queues(&context, paging, is_stale).await?;
    let body = QueuesBody::of(&page, cursors);
    Ok(add_header_if_stale(json_ok_at_slot(slot, &body), is_stale))
}

pub(crate) async fn show(context: Context, fields: Box<Inspect>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let condition = format!("{QUEUE_NAME}=\"{}\"", queue_in_path(&context)?.queue());
    let paging = Paging {
        selector: Some(Selector::parse(&condition).expect("a queue's name needs no escapes")),
        ..Paging::default()
    };
    let (page, slot) = query_queues(&context, paging, is_stale).await?;
    let absent = || Problem::not_found("this work queue has no items, or you may not read it");
    let body = QueueBody::of(page.rows.first().ok_or_else(absent)?);
    Ok(add_header_if_stale(json_ok_at_slot(slot, &body), is_stale))
}

async fn query_queues(
    context: &Context,
    paging: Paging,
    is_stale: bool,
) -> Result<(RowPage<QueueView>, Slot), Problem> {
    let seen = read!(
        context,
        Query::Queues(paging).into_request(is_stale),
        Queues
    )?;
    Ok((seen.value, seen.slot))
}

pub(crate) async fn list_items(context: Context, fields: Box<ItemsParams>) -> HandlerResult {
    let is_stale = fields.stale.unwrap_or_default();
    let cursors = context.cursors();
    let cursor = fields.cursor.as_deref();
    let query = ItemQuery {
        queue: queue_in_path(&context)?,
        state: fields.item_state,
        paging: cursors.parse_paging(fields.row_selector, fields.row_sort, cursor, fields.limit)?,
    };
    let seen = read!(context, Query::Items(query).into_request(is_stale), Items)?;
    Ok(seen.respond(&ItemsBody::of(&seen.value, cursors)))
}

/// Lets an item wait for a worker at once, with all of its attempts.
pub(crate) async fn retry_item(context: Context, _: Box<()>) -> HandlerResult {
    let key = queue_in_path(&context)?;
    let item = item_in_path(&context)?;
    let queue = key.clone();
    let retry = ClientRequest::RetryItem { queue, item };
    let decided = context
        .submit_change(context.idempotency_identity()?, retry)
        .await?;
    respond!(decided, Answer::ItemRetried { item } => ChangedItemBody::of(&key, item))
}

/// Removes an item that no worker has.
pub(crate) async fn remove_item(context: Context, _: Box<()>) -> HandlerResult {
    let key = queue_in_path(&context)?;
    let item = item_in_path(&context)?;
    let queue = key.clone();
    let remove = ClientRequest::DropItem { queue, item };
    let decided = context
        .submit_change(context.idempotency_identity()?, remove)
        .await?;
    respond!(decided, Answer::ItemDropped { item } => ChangedItemBody::of(&key, item))
}

/// Retries a page of the failed items that match a selector.
pub(crate) async fn retry_matching(
    context: Context,
    fields: Box<RetryItemsParams>,
) -> HandlerResult {
    let cursor = fields.cursor.as_deref();
    let query = ItemQuery {
        queue: queue_in_path(&context)?,
        state: Some(ItemState::Failed),
        paging: context
            .cursors()
            .parse_paging(fields.row_selector, None, cursor, fields.limit)?,
    };
    change_matching_items(&context, query, |queue, item| ClientRequest::RetryItem {
        queue,
        item,
    })
    .await
}

/// Removes a page of the items that match a state or a selector.
pub(crate) async fn remove_matching(
    context: Context,
    fields: Box<DropItemsParams>,
) -> HandlerResult {
    if fields.item_state.is_none() && fields.row_selector.is_none() {
        let detail = "say which items to drop: give a `selector`, a `state`, or both";
        return Err(Problem::missing_field("selector", detail));
    }
    let cursor = fields.cursor.as_deref();
    let query = ItemQuery {
        queue: queue_in_path(&context)?,
        state: fields.item_state,
        paging: context
            .cursors()
            .parse_paging(fields.row_selector, None, cursor, fields.limit)?,
    };
    change_matching_items(
        &context,
        query,
        ClientRequest::drop_item_in(fields.item_state),
    )
    .await
}

/// Reads a page of items, and requests a change for each. Skips those that a worker has, or that are
/// gone by then.
async fn change_matching_items(
    context: &Context,
    query: ItemQuery,
    change: fn(Key, ItemId) -> ClientRequest,
) -> HandlerResult {
    let queue = query.queue.clone();
    let key = ItemListKey::of_request(context, &queue, query.paging.after.as_ref(), change)?;
    // A dry run checks the permission, also if no item matches.
    let dry_run = dry_run::to_dry_run(change(queue.clone(), ItemId::new(0)));
    context.query_node(dry_run).await?;
    if let Some(key) = &key {
        key.bind(&query).await?;
    }
    let Seen {
        value: page,
        mut slot,
        ..
    } = read!(context, ClientRequest::Read(Query::Items(query)), Items)?;
    let listed: Vec<ItemId> = page.rows.iter().map(|item| item.id).collect();
    let cursor = context
        .cursors()
        .encode_next_row_cursor(&page, ItemView::cursor);
    drop(page);
    if let Some(key) = &key
        && !key.begin(&listed).await?
    {
        return Ok(json_ok_at_slot(
            slot,
            &ChangedItemsBody::of(&queue, &[], None),
        ));
    }
    let mut changed = Vec::new();
    for batch in listed.chunks(CHANGES_AT_ONCE) {
        let send = |item: &ItemId| {
            let client = key
                .as_ref()
                .map_or(RetryIdentity::None, |key| key.for_item(*item));
            context.start_node_call(client, change(queue.clone(), *item))
        };
        for mut call in batch.iter().map(send).collect::<Result<Vec<_>, _>>()? {
            let (answer, _, at) = next_answer_with_token(&mut call).await?;
            slot = slot.max(at);
            match answer {
                Answer::ItemRetried { item } | Answer::ItemDropped { item } => changed.push(item),
                Answer::Refused(Refusal::ItemTaken | Refusal::NoSuchItem) => {}
                answer => return Err(answer_to_problem(answer, at)),
            }
        }
    }
    if let Some(key) = key.filter(|_| cursor.is_none()) {
        key.complete().await?;
    }
    Ok(json_ok_at_slot(
        slot,
        &ChangedItemsBody::of(&queue, &changed, cursor),
    ))
}

/// The queue in the address, as the key of its channel without pairs.
fn queue_in_path(context: &Context) -> Result<Key, Problem> {
    let queue = Key::channel(&context.path_names()?.0, None);
    queue.map_err(|error| Problem::bad_value("queue", error.to_string()))
}

fn item_in_path(context: &Context) -> Result<ItemId, Problem> {
    let (_, item) = context.path_names()?;
    let item = item.and_then(|item| item.parse().ok()).map(ItemId::new);
    let detail = "expected the `item` of another answer: a number";
    item.ok_or_else(|| Problem::bad_value("item", detail))
}
