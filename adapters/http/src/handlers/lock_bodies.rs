//! Turns the node's replies about locks into documents.

use crate::request::cursor::{CursorCodec, LockCursor};
use crate::response::json_document::{
    AsText, BlockerBody, JSON, ModeBody, documents, json_ok_at_slot, json_response, nonzero_fence,
    to_strings, utf8_lossy, with_etag,
};
use crate::transport::body::Response;
use http::{HeaderName, HeaderValue, StatusCode};
use std::borrow::Cow;
use tenure_core::base::hex::to_hex;
use tenure_core::base::ids::{Fence, SessionId, Slot, TicketId, Version};
use tenure_core::base::token::TokenText;
use tenure_core::protocol::answer::Grant;
use tenure_core::protocol::command::Lifetime;
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::{LockSet, Part};
use tenure_core::query::{
    HolderView, ItemFailure, ItemState, ItemView, LockView, MetadataView, Order, Page,
    TaintedPrefix, WaiterNames, WaiterView,
};

/// The header of an answer to a retry. Such an answer extends no timeout.
const IDEMPOTENT_REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");

documents! {
    /// A grant, as its holder gets it.
    struct GrantBody<'a> of(grant: &'a Grant, token: &TokenText) {
        /// The name of the lock. For a claim on many locks this is the first one, by which the grant is
        /// renewed and released.
        lock: AsText<&'a Key> = AsText(grant.key()),
        /// The secret with which the holder renews and releases the lock, in the header `Lock-Token`.
        token: AsText<TokenText> = AsText(*token),
        /// The fence to send to your storage. It is greater than all earlier ones.
        fence: u64 = grant.fence.get(),
        /// The time to live, which each renewal restarts. null if the lock is not renewed: it has a
        /// fixed end, belongs to a session, or never expires.
        ttl_ms: Option<u64> = renewable_ttl_ms(grant),
        holder: Cow<'a, str> = utf8_lossy(&grant.holder),
        /// The session to which the grant belongs.
        session?: Option<String> = grant.session.map(SessionId::to_hex),
        /// How often the session has entered the lock, if the grant is re-entrant.
        entered?: Option<u32> = reentry_count_field(grant.entered),
        /// All locks of a claim on more than one lock.
        all?: Vec<PartBody> = PartBody::from_lock_set(&grant.parts),
        /// For a claim for limits or for an item: the address at which the holder renews and releases the
        /// grant. With `:done` or `:fail` appended, it ends the attempt at an item.
        location?: Option<String> = None,
        /// The item, in the answer to a worker.
        item?: Option<ItemBody<'a>> = None,
        /// The remaining time, if it is less than `ttl_ms` or if there is no `ttl_ms`.
        remaining_ms?: Option<u64> = grant_remaining_ms(grant),
        /// The lock was granted to an earlier attempt of the same request.
        replayed?: bool = grant.replayed,
        /// Warnings about the request.
        warnings?: Vec<Cow<'static, str>> = grant.warnings().map(Cow::Borrowed).collect(),
    }

    /// An item of a work queue.
    struct ItemBody<'a> of(view: &'a ItemView) {
        /// The number of the item. A push that replaces its data keeps it.
        item: String = view.id.to_string(),
        queue: &'a str = view.channel.queue(),
        /// The pairs of its channel, if that has any.
        channel?: Option<String> = view.channel.own_pairs().map(|pairs| pairs.to_string()),
        #[schemars(extend("enum" = ItemState::ALL.map(ItemState::name)))]
        state: &'static str = view.state.name(),
        /// The data, if it is text.
        data?: Option<&'a str> = str::from_utf8(&view.data).ok(),
        /// The data in hex digits, if it is not text.
        data_hex?: Option<String> = str::from_utf8(&view.data).is_err().then(|| to_hex(&view.data)),
        priority?: u8 = view.priority,
        /// The attempts so far, including the present one.
        attempts: u32 = view.attempts,
        /// The most attempts. null if the item is retried without end.
        attempts_max: Option<u32> = (view.attempts_max > 0).then_some(view.attempts_max),
        /// The same as `attempts_max`.
        max_attempts?: Option<u32> = (view.attempts_max > 0).then_some(view.attempts_max),
        /// The time since the push.
        age_ms: u64 = view.age_ms,
        /// The time until a delay or a pause between attempts ends, or until a failed item is removed.
        remaining_ms?: Option<u64> = view.remaining_ms,
        /// The worker that has the item.
        holder?: Cow<'a, str> = utf8_lossy(&view.holder),
        /// The fence of that worker.
        fence?: Option<u64> = view.fence.map(Fence::get),
        /// The last failed attempt.
        last_failure?: Option<FailureBody<'a>> = view.last_failure.as_ref().map(FailureBody::of),
    }

    /// A failed attempt at an item.
    struct FailureBody<'a> of(failure: &'a ItemFailure) {
        worker: Cow<'a, str> = utf8_lossy(&failure.worker),
        /// The exit status of the worker's command, if the worker reported one.
        exit_status?: Option<i32> = failure.exit_status,
        /// The worker's explanation, or how it lost the item.
        reason?: Option<&'a str> = Some(&*failure.reason).filter(|reason| !reason.is_empty()),
    }

    /// One lock of a claim on many locks.
    struct PartBody of(part: &Part) {
        lock: String = part.key.to_string(),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(part.mode),
    }

    /// A claim that waits.
    struct TicketBody of(ticket: TicketId, position: Option<u64>, kept: bool, ask_again_ms: Option<u64>) {
        ticket: String = ticket.to_string(),
        /// The position in the queue. The first one is 1.
        position?: Option<u64>,
        /// Whether the queue entry stays for a retry. If not, the claim is cancelled now.
        kept: bool,
        /// A longer `ask_again` for the next request, which then ends early if the turn comes near.
        ask_again_ms?: Option<u64>,
    }

    /// A renewed grant.
    struct RenewedBody of(
        key: &Key,
        fence: Fence,
        ttl_ms: u64,
        revoked_ms: Option<u64>,
        renewal: Option<u32>,
        remaining_ms: Option<u64>,
        warnings: Vec<String>,
    ) {
        lock: AsText<Key> = AsText(key.clone()),
        fence: u64 = fence.get(),
        /// The time to live from now on.
        ttl_ms: u64,
        /// The number of this renewal, from 1.
        renewal?: Option<u32>,
        /// The lease keeps an end that is later than `ttl_ms`, after this time.
        remaining_ms?: Option<u64>,
        /// An operator has revoked the grant, and it ends after this time.
        revoked_ms?: Option<u64>,
        /// Warnings about the request.
        warnings?: Vec<String>,
    }

    /// A grant with other modes.
    struct ConvertedBody of(parts: &LockSet, fence: Fence) {
        lock: String = parts.first().key.to_string(),
        fence: u64 = fence.get(),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(parts.first().mode),
        all?: Vec<PartBody> = PartBody::from_lock_set(parts),
    }

    /// A released grant, or one from which an entry was removed.
    struct ReleasedBody of(key: &Key, fence: Fence, already: bool, entered: u32) {
        lock: AsText<Key> = AsText(key.clone()),
        /// The fence of the grant. 0 if an `owner` held none.
        fence: u64 = fence.get(),
        /// The grant had ended before.
        already: bool,
        /// How many entries of the session remain.
        entered?: Option<u32> = reentry_count_field(entered),
        /// Warnings about the request.
        warnings?: Vec<String> = Vec::new(),
    }

    /// The state of a lock.
    pub struct LockBody<'a> of(view: &'a LockView) {
        lock: String = view.key.to_string(),
        #[schemars(extend("enum" = ["free", "kept", "delayed", "held"]))]
        state: Cow<'static, str> = Cow::from(match (&*view.holders, &*view.delays) {
            _ if view.is_kept() => "kept",
            ([], []) => "free",
            ([], _) => "delayed",
            _ => "held",
        }),
        holders: Vec<HolderBody<'a>> = view.holders.iter().map(HolderBody::of).collect(),
        /// Former holders, while no other client may have the lock: they lost it, or released it with `at_least`.
        lost?: Vec<BlockerBody<'a>> = view.delays.iter().map(BlockerBody::of).collect(),
        /// The first 100 entries of the queue.
        waiters: Vec<WaiterBody<'a>> = view.waiters.iter().map(WaiterBody::of).collect(),
        /// The length of the queue.
        waiting: u64 = view.waiting,
        written?: Option<CardBody<'a>> =
            view.card.as_ref().filter(|card| card.version > Version::default()).map(CardBody::of),
        /// The highest fence that has passed the gate, if the lock has one.
        gate?: Option<u64> = view.card.as_ref().and_then(|card| nonzero_fence(card.gate)),
        /// The longest prefix of the path that has taints. They count like those of the lock.
        tainted_prefix?: Option<TaintedPrefixBody<'a>> = view.tainted_prefix.as_ref().map(TaintedPrefixBody::of),
    }

    /// The taints of all paths that begin with a prefix.
    pub struct TaintedPrefixBody<'a> of(view: &'a TaintedPrefix) {
        prefix: Cow<'a, str> = Cow::from(&*view.prefix),
        taints: String = view.taints.to_string(),
    }

    /// The data on a lock.
    pub struct CardBody<'a> of(card: &'a MetadataView) {
        version: String = card.version.to_string(),
        value?: Option<Cow<'a, str>> = str::from_utf8(&card.value).ok().filter(|text| !text.is_empty()).map(Cow::from),
        /// The value in hex digits, if it is not text.
        value_hex?: Option<String> =
            str::from_utf8(&card.value).is_err().then(|| to_hex(&card.value)),
        /// The fence of the grant with which the value was written, if any.
        fence?: Option<u64> = nonzero_fence(card.fence),
        labels?: Option<String> = (!card.labels.is_empty()).then(|| card.labels.to_string()),
        taints?: Option<String> = (!card.taints.is_empty()).then(|| card.taints.to_string()),
    }

    /// A holder of a lock.
    pub struct HolderBody<'a> of(view: &'a HolderView) {
        holder: Cow<'a, str> = utf8_lossy(&view.holder),
        /// The user who claimed the lock, if the client had an API key.
        user?: Cow<'a, str> = utf8_lossy(&view.user),
        /// The owner that the claim named.
        owner?: Cow<'a, str> = utf8_lossy(&view.owner),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(view.mode),
        fence: u64 = view.fence.get(),
        session?: Option<String> = view.session.map(SessionId::to_hex),
        held_ms: u64 = view.held_ms,
        /// The time until the grant expires. null if it never does.
        remaining_ms: Option<u64> = view.remaining_ms,
        /// The same for a grant that has an `owner`, over six hours left, or a revocation. Absent for a job, which renews its lease.
        expected_end_ms?: Option<u64> = view.expected_end_ms(),
        /// An operator has revoked the grant, and it ends after this time.
        revoked_ms?: Option<u64> = view.revoked_ms,
        /// How often the session has entered a re-entrant grant.
        entered?: Option<u32> = reentry_count_field(view.entered),
        /// The other locks of the same claim, which end with this one.
        others?: Vec<String> = to_strings(&view.others),
    }

    /// A claim that waits for a lock.
    pub struct WaiterBody<'a> of(view: &'a WaiterView) {
        holder: Cow<'a, str> = utf8_lossy(&view.holder),
        #[serde(flatten)]
        mode: ModeBody = ModeBody::from_mode(view.mode),
        ticket: String = view.ticket.to_string(),
        waiting_ms: u64 = view.waiting_ms,
        priority?: u8 = view.priority,
        /// The claim waits for the removal of a taint. Meanwhile all others go first.
        tainted?: bool = view.is_tainted,
        /// The user who made the claim. Not in lists of locks or sessions, or in `ahead`.
        user?: Cow<'a, str> = Cow::default(),
        /// The owner that the claim named. It is shown where `user` is.
        owner?: Cow<'a, str> = Cow::default(),
        /// The claim's `position`, if claims outside this queue may count for it. It is shown where `user` is.
        claim_position?: Option<u64> = None,
    }

    /// The version of the data on a lock after a change.
    struct WrittenBody of(key: &Key, version: Version) {
        lock: AsText<Key> = AsText(key.clone()),
        /// The version that the next writer has to name.
        version: String = version.to_string(),
    }

    /// A page of locks.
    pub struct LocksBody<'a> of(page: &'a Page, order: &Order, cursors: &CursorCodec) {
        locks: Vec<LockBody<'a>> = page.locks.iter().map(LockBody::of).collect(),
        /// The cursor of the next page, if there is one.
        cursor?: Option<String> =
            cursors.encode_next_cursor(&page.locks, page.more, |last| LockCursor::from_view(last, order)),
    }
}

impl PartBody {
    /// Empty for a single lock, since the grant names it already.
    fn from_lock_set(parts: &LockSet) -> Vec<Self> {
        let many = parts.count() > 1;
        parts.iter().filter(|_| many).map(Self::of).collect()
    }
}

/// The time that each renewal restarts.
const fn renewable_ttl_ms(grant: &Grant) -> Option<u64> {
    match grant.life {
        Lifetime::Lease { ttl_ms } => Some(ttl_ms),
        Lifetime::Static | Lifetime::Fixed { .. } | Lifetime::Session => None,
    }
}

/// The first answer needs no remaining time, since `ttl_ms` is the same, unless the grant continues
/// with less.
fn grant_remaining_ms(grant: &Grant) -> Option<u64> {
    let is_less = |left: u64| renewable_ttl_ms(grant).is_none_or(|ttl_ms| left < ttl_ms);
    grant
        .remaining_ms
        .filter(|left| grant.replayed || is_less(*left))
}

/// The number of entries. Zero means that the grant is not re-entrant, or has ended.
fn reentry_count_field(entered: u32) -> Option<u32> {
    (entered > 0).then_some(entered)
}

impl ReleasedBody {
    pub(crate) fn with_warnings(self, warnings: Vec<String>) -> Self {
        Self { warnings, ..self }
    }
}

impl<'a> GrantBody<'a> {
    /// The same grant with its `location`.
    pub(crate) fn with_location(self, location: Option<String>) -> Self {
        Self { location, ..self }
    }

    pub(crate) fn with_item(self, item: Option<&'a ItemView>) -> Self {
        let item = item.map(ItemBody::of);
        Self { item, ..self }
    }

    pub(crate) fn with_warnings(self, warnings: Vec<Cow<'static, str>>) -> Self {
        Self { warnings, ..self }
    }
}

pub(crate) fn grant_response(body: &GrantBody<'_>, slot: Slot) -> Response {
    let mut response = json_ok_at_slot(slot, body);
    if body.replayed {
        let headers = response.headers_mut();
        headers.insert(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"));
    }
    response
}

/// The claim still waits. If the client sent no key, it cannot ask for the ticket again, so the
/// entry does not stay.
pub(crate) fn ticket_response(
    ticket: TicketId,
    position: Option<u64>,
    is_retryable: bool,
    ask_again_ms: Option<u64>,
    slot: Slot,
) -> Response {
    let body = TicketBody::of(ticket, position, is_retryable, ask_again_ms);
    json_response(StatusCode::ACCEPTED, JSON, Some(slot), &body)
}

/// The state of a lock, with the fence of its holder as the `ETag`. A lock with several holders has
/// none, since it could name only one of them.
pub(crate) fn lock_state_response(view: &LockView, names: &[WaiterNames], slot: Slot) -> Response {
    let mut body = LockBody::of(view);
    for (row, waiter) in body.waiters.iter_mut().zip(&view.waiters) {
        if let Some(names) = names.iter().find(|names| names.ticket == waiter.ticket) {
            row.user = utf8_lossy(&names.user);
            row.owner = utf8_lossy(&names.owner);
            row.claim_position = names.position;
        }
    }
    let response = json_ok_at_slot(slot, &body);
    match &*view.holders {
        [holder] => with_etag(response, holder.fence.get()),
        _ => response,
    }
}
