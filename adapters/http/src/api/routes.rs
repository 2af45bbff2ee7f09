//! The table of all operations: their addresses, handlers and answers, and how `/openapi.json`
//! describes them.

use crate::api::operation::ResponseFormat::{
    File, Json, JsonOrCreated, JsonOrEvents, JsonOrTicket, Text,
};
use crate::api::operation::{ApiOperation, operations, schema_for};
use crate::client::BINARY;
use crate::handlers::bookings::{self, CancelledBookingBody};
use crate::handlers::cluster::{self, ClusterBody};
use crate::handlers::config::api_keys;
use crate::handlers::config::change::MarkBody;
use crate::handlers::config::login::{self, LoginBody, ProvidersBody};
use crate::handlers::config::trust_rules::{self, NewTrustRuleBody, SignOutBody};
use crate::handlers::config::{
    self, ConfigBody, HistoryBody, ListedZoneBody, MembersBody, ZonesBody,
};
use crate::handlers::events::history::closures::{self, ClosuresBody};
use crate::handlers::events::history::config_events::list_config_events;
use crate::handlers::events::history::deletion::{self, DeletionBody};
use crate::handlers::events::history::grants::{self, PastGrantsBody};
use crate::handlers::events::history::statistics::{self, StatisticsBody};
use crate::handlers::events::history::waits::{self, PastWaitsBody};
use crate::handlers::events::history::{self, PastEventsBody, extract};
use crate::handlers::events::{EventsBody, stream};
use crate::handlers::groups::all_zones::lists::{
    self as all_zones, AllZonesBody, AllZonesLimitsBody, AllZonesQueuesBody,
};
use crate::handlers::groups::peer_requests::{self, MESSAGE_BYTES_MAX};
use crate::handlers::groups::{self, GroupsBody};
use crate::handlers::health::{self, HealthBody, metrics};
use crate::handlers::limits::{self, LimitsBody, OneLimitBody, OverridesBody, RemovedLimitBody};
use crate::handlers::lock_bodies::{
    ConvertedBody, GrantBody, LockBody, LocksBody, ReleasedBody, RenewedBody, WrittenBody,
};
use crate::handlers::locks::attach::{self, AttachedBody};
use crate::handlers::locks::capacity::{self, ResizedBody};
use crate::handlers::locks::force_unlock::{self, ForcedBody, KilledBody};
use crate::handlers::locks::gate::{self, PassedBody};
use crate::handlers::locks::metadata::{self, EditedBody};
use crate::handlers::locks::transfer::{self, TransferredBody};
use crate::handlers::locks::verify::{self, VerifiedBody};
use crate::handlers::members::{self, InvitedBody, JoinedBody, NewBody};
use crate::handlers::server_status::{self, ServersBody, StatusBody};
use crate::handlers::sessions::{
    self, BelongingsBody, ClosedBody, KeptBody, OpenedBody, SessionsBody,
};
use crate::handlers::tickets::{self, CancelledBody, PlaceBody, TicketsBody, WithdrawnBody};
use crate::handlers::users::{self, MeBody, NewKeyBody, UsersBody};
use crate::handlers::work_queues::{
    self, ChangedItemBody, ChangedItemsBody, FailedAttemptBody, ItemsBody, PushedBody, QueueBody,
    QueuesBody,
};
use crate::handlers::{backup, locks, receipt_keys, zone_settings};
use crate::request::field_reader::ITEM_BODY_BYTES_MAX;
use crate::response::receipt::KeySet;
use schemars::{Schema, SchemaGenerator, json_schema};
use tenure_core::wire::codes::{self, Code};

/// The headers of requests that change something.
const KEYED: &[&str] = &["Idempotency-Key"];
/// The headers of requests that change something only if it still is as the client saw it.
const CHANGES: &[&str] = &["If-Match", "Idempotency-Key"];
/// Why a claim may get no lock.
const CLAIM: &[Code] = &[
    codes::HELD,
    codes::WAIT_TIMEOUT,
    codes::LIMITED,
    codes::NO_SUCH_LIMIT,
    codes::CANCELLED,
    codes::NOT_HELD,
    codes::OVER,
    codes::HAS_CAPACITY,
    codes::NO_PERMITS,
    codes::NOT_COVERED,
    codes::OWNED,
    codes::TAINTED,
    codes::DEADLOCK,
    codes::REVOKED,
    codes::ZONE_CLOSED,
    codes::SEARCH_LIMIT,
    codes::TOO_FAST,
];
/// Why a worker may get no item.
const TAKE: &[Code] = &[
    codes::NO_ITEM,
    codes::WAIT_TIMEOUT,
    codes::CANCELLED,
    codes::NOT_HELD,
    codes::OVER,
    codes::TAINTED,
    codes::REVOKED,
    codes::ZONE_CLOSED,
    codes::TOO_FAST,
];
/// Why the end of an attempt may be refused.
const REPORT: &[Code] = &[codes::NOT_HELD, codes::NO_SUCH_ITEM, codes::FENCE_MISMATCH];
/// Why an item may be neither retried nor dropped.
const ITEM: &[Code] = &[codes::NO_SUCH_ITEM, codes::ITEM_TAKEN];

operations! {
    // Locks.
    POST "/v1/locks/{lock}" acquireLock, locks::acquire => JsonOrTicket(schema_for::<GrantBody>),
        "Take a lock",
        "Takes the lock, or waits for it in its wait queue. The `token` of the response is the secret that renews and releases the lock, and `fence` is the fencing token for your storage. If another client holds the lock, or the `wait` ends, the status is 423, and the error names up to three `holders`.\n\n\
        The status 202 means that the claim is waiting: see `async`, `ask_again` and `detached`. Any other claim gets 202 only if the cluster has not ended its wait 5 s after `wait`. Without an `Idempotency-Key`, that claim is then cancelled, and `kept` is false.",
        is_basic: true, headers: KEYED, in_example: &["holder", "ttl"], error_codes: CLAIM;
    GET "/v1/locks/{lock}" showLock, locks::show => Json(schema_for::<LockBody>),
        "Show a lock",
        "Shows the holders and the first 100 waiting claims. Every name is a lock, so an unused name is `free`, not an error. The other states are `held`, `kept` (there is no holder, but claims wait) and `delayed` (the lock is in its lock delay).\n\n\
        If the lock has one holder, the `ETag` is that holder's fencing token. Send it as `If-Match` to tie a request to that grant.",
        is_basic: true;
    PATCH "/v1/locks/{lock}" renewLock, locks::update::update_grant => JsonOrTicket(patch_response_schema),
        "Renew, convert or adopt a lock",
        "Renews the grant with this `Lock-Token` or `owner` for `ttl`, by default for the grant's own ttl. A shorter `ttl` ends the lease earlier only with `shorten` or `follows`. The error `not-held` means that the grant has ended, and the field `revoked_ms` means that an operator wants the lock back.\n\n\
        With `mode`, or with `permits` and `capacity`, the request converts the grant instead. An upgrade accepts `wait`, and is answered like a claim, so send an `Idempotency-Key`. `all` names the locks to convert; the default is the grant's first lock. With `adopt`, the request exchanges the lock token for a new one, and is also answered like a claim.",
        is_basic: true, headers: CHANGES, in_example: &["Lock-Token", "ttl"],
        error_codes: &[codes::MISSING, codes::NOT_HELD, codes::NOT_LEASED, codes::FENCE_MISMATCH, codes::HELD, codes::WAIT_TIMEOUT,
            codes::CANCELLED, codes::ENTERED, codes::CONVERTING, codes::REVOKED, codes::UPGRADE_DEADLOCK,
            codes::DEADLOCK, codes::SEARCH_LIMIT, codes::HAS_CAPACITY, codes::NO_PERMITS, codes::ZONE_CLOSED,
            codes::QUOTA, codes::OVER];
    DELETE "/v1/locks/{lock}" releaseLock, locks::release::release => Json(schema_for::<ReleasedBody>),
        "Release a lock",
        "Releases the grant with this `Lock-Token` or `owner`. If the grant has already ended, the request succeeds, and `already` is true.\n\n\
        If you may retry a release by `owner`, send an `Idempotency-Key`, or the fencing token as `If-Match`. Otherwise a delayed copy of the request could release the owner's next grant.",
        is_basic: true, headers: CHANGES, in_example: &["Lock-Token"],
        error_codes: &[codes::MISSING, codes::NOT_HELD, codes::NOT_LEASED, codes::FENCE_MISMATCH, codes::ENTERED, codes::CONVERTING];
    GET "/v1/locks" listLocks, locks::list => Json(schema_for::<LocksBody>),
        "Find locks",
        "Lists the locks that have holders, waiting claims or data, sorted by name. A page ends after `limit` locks or 512 KiB. Paging neither skips nor repeats a lock that exists throughout, unless you sort by `waiting()` while wait queues change. In a large zone, `sort`, `selector` and `search` can be slow.",
        is_basic: true, in_example: &["prefix", "limit"];
    GET "/v1/all-zones/locks" listLocksOfAllZones, all_zones::list_locks => Json(schema_for::<AllZonesBody>),
        "Find locks in all zones",
        "Lists the locks of all zones that the client may read, sorted by name and zone. The rows of one lock name stay on one page, even beyond `limit`. With several groups of servers, each group is read at a different moment, and the request fails with `not-ready` if a group does not answer.",
        in_example: &["prefix", "limit"];
    POST "/v1/locks" acquireLocks, locks::acquire_many => JsonOrTicket(schema_for::<GrantBody>),
        "Take a lock on pairs, several locks, or permits of limits",
        "Takes the lock that `key_values` names, or all locks in `all` at once. With `any`, the claim takes one of the locks in `all`, or one of a pool that `labels`, `selector` or `prefix` finds. If too few locks match, the status is 404. A claim with `labels` gets a device that matches at the grant.\n\n\
        With `limits`, alone or beside locks, the claim takes permits of the limits that apply. Renew and release such a grant at its `location`. The error `limited` names the full `limit` and its `holders`. For a rate limit, `retry_after_ms` and the header `Retry-After` say when the next permit is available: try again then, with a new `Idempotency-Key`.\n\n\
        The body, or the value of `limits`, may also be a rule check of the limiter service Willow: `{\"KeyValues\":…}`. With `overlap`, such a body locks each of its pairs instead, and needs no limit.",
        headers: KEYED, in_example: &["key_values", "holder", "ttl"], error_codes: CLAIM;
    POST "/v1/locks/{lock}:verify" verifyLock, verify::verify_grant => Json(schema_for::<VerifiedBody>),
        "Check a grant",
        "Tells whether a grant still holds its lock. Name any of the grant's locks, and give its `fence`, its lock token or its `owner`. For a grant that has ended, `held` is false. A wrong lock token of a current grant gets `bad-proof`. A revoked grant still holds the lock, and has `revoked_ms`.",
        is_basic: true, headers: &["If-Match"], in_example: &["fence"], error_codes: &[codes::FENCE_MISMATCH];
    POST "/v1/locks/{lock}:attach" attachLock, attach::attach => Json(schema_for::<AttachedBody>),
        "Release a lock when its process ends",
        "The response stays open after its first line. If the client closes the connection, the grant with this `Lock-Token` ends. A reset or a timeout ends only the attachment. Keep renewing the lock, and attach again if the response ends.\n\n\
        Behind a proxy or NAT, the request fails with `unsupported`, and the lock stays a plain lease.",
        required: &["Lock-Token", "client_address"], error_codes: &[codes::NOT_HELD, codes::UNSUPPORTED];
    POST "/v1/locks/{lock}:transfer" transferLock, transfer::transfer => Json(schema_for::<TransferredBody>),
        "Transfer a lock",
        "Hands the lock from its holder to the waiting claim with the ticket `to`, ahead of all other claims.",
        headers: CHANGES, required: &["Lock-Token", "to"],
        error_codes: &[codes::HELD, codes::NOT_HELD, codes::FENCE_MISMATCH, codes::NO_SUCH_TICKET, codes::ENTERED, codes::OWNED,
            codes::CONVERTING, codes::REVOKED, codes::TAINTED, codes::ZONE_CLOSED];
    POST "/v1/locks/{lock}:revoke" revokeLock, force_unlock::revoke => Json(schema_for::<ForcedBody>),
        "Revoke a lock",
        "Ends a grant after giving its holder time to finish. `fence` or `If-Match` names the grant, and `remaining_ms` in the response is its latest end. A static lock cannot be revoked (`not-leased`): use `:force-unlock`.",
        headers: CHANGES, required: &["reason"], in_example: &["fence", "after", "by"],
        error_codes: &[codes::FENCE_CHANGED, codes::NOT_LEASED];
    POST "/v1/locks/{lock}:force-unlock" forceUnlock, force_unlock::force_unlock => Json(schema_for::<ForcedBody>),
        "Take a lock from its holder",
        "Ends the grant of a dead or stuck holder at once. The holder may still rely on the lock for `remaining_ms`. `fence` or `If-Match` names the grant. If another grant holds the lock by then, nothing changes, and the error is `fence-changed`.",
        headers: CHANGES, required: &["reason", "hard"], in_example: &["fence", "by"], error_codes: &[codes::FENCE_CHANGED];
    POST "/v1/locks/{lock}:write" writeOnLock, metadata::write_metadata => Json(schema_for::<WrittenBody>),
        "Write on a lock",
        "Replaces the `value`, all `labels` or all `taints` of a lock, whether it is held or free. A field that you omit stays as it is, and an empty field is removed. With a `Lock-Token`, the write succeeds only while that grant holds the lock.",
        headers: CHANGES, in_example: &["value"], error_codes: &[codes::VERSION_MOVED, codes::NOT_HELD, codes::FENCE_MISMATCH];
    POST "/v1/locks:write" taintPrefix, metadata::taint_prefix => Json(schema_for::<WrittenBody>),
        "Replace the taints of a prefix",
        "Replaces the taints of a `prefix`, which apply to all paths that begin with it. Holders keep their locks. New claims that do not tolerate the taints are refused, but waiting claims go on waiting. Lists show such a waiting claim as `tainted`, and its ticket names the `taints`. The request needs the permission `force` on the whole prefix.",
        headers: KEYED, required: &["prefix", "taints"], error_codes: &[codes::QUOTA];
    POST "/v1/locks/{lock}:label" editLabels, metadata::edit_labels => Json(schema_for::<EditedBody>),
        "Set and remove labels",
        "Sets the labels in `set` and removes the labels that `remove` names, in one step. Other labels stay.",
        headers: KEYED, in_example: &["set"], error_codes: &[codes::QUOTA];
    POST "/v1/locks/{lock}:taint" editTaints, metadata::edit_taints => Json(schema_for::<EditedBody>),
        "Set and remove taints",
        "Sets the taints in `set` and removes the taints that `remove` names, in one step. Other taints stay. New and waiting claims that name this lock are refused, unless they tolerate the taints.",
        headers: KEYED, in_example: &["remove"], error_codes: &[codes::QUOTA];
    POST "/v1/locks:taint" editPrefixTaints, metadata::edit_prefix_taints => Json(schema_for::<EditedBody>),
        "Set or lift a freeze",
        "Sets and removes the taints of a `prefix`, which apply to all paths that begin with it. `prefix=*` stands for all paths. Each of these locks shows the taints as `tainted_prefix`. The request needs the permission `force` on the whole prefix.",
        headers: KEYED, required: &["prefix"], in_example: &["remove"], error_codes: &[codes::QUOTA];
    POST "/v1/locks/{lock}:gate" passGate, gate::pass_or_remove_gate => Json(schema_for::<PassedBody>),
        "Check a fencing token before a write",
        "Checks a `fence` for a storage system that cannot remember fencing tokens itself. The fencing token passes the lock's gate unless a higher one has passed before.",
        headers: KEYED, in_example: &["fence"], error_codes: &[codes::FENCE_BEHIND, codes::NOT_HELD];
    POST "/v1/locks/{lock}:resize" resizeLock, capacity::resize_capacity => Json(schema_for::<ResizedBody>),
        "Change the number of permits of a lock",
        "Holders keep their permits. After a reduction, new claims wait until they fit.",
        headers: KEYED, required: &["capacity"], error_codes: &[codes::NO_PERMITS];

    // Limits.
    GET "/v1/all-zones/limits" listLimitsOfAllZones, all_zones::list_limits => Json(schema_for::<AllZonesLimitsBody>),
        "List the limits of all zones", "Lists the limits of all zones that the client may read, also of other groups, sorted by name and zone.",
        in_example: &["limit"];
    GET "/v1/limits" listLimits, limits::list => Json(schema_for::<LimitsBody>),
        "List limits",
        "Lists the limits by name, each followed by its overrides. With `pairs`, it lists the limits that apply to a claim with these pairs, with their free permits, their holders, and the overrides that replace them.",
        in_example: &["limit"], error_codes: &[codes::QUOTA, codes::INVALID];
    PUT "/v1/limits/{name}" putLimit, limits::put => JsonOrCreated(schema_for::<OneLimitBody>),
        "Add a limit, or change its maximum",
        "Adds a limit, or changes its `max`. The `group` and the period of a limit cannot be changed. No holder loses permits. A new limit counts only later grants, and `uncounted` says how many earlier grants are still running.\n\n\
        The body may also be a rule of the limiter service Willow, with `GroupBy` and `Limit`.",
        headers: KEYED, required: &["group", "max"], error_codes: &[codes::LIMIT_CONFLICT];
    GET "/v1/limits/{name}" showLimit, limits::show => Json(schema_for::<OneLimitBody>),
        "Show a limit", "Shows a limit with its permits in use and its first 100 overrides.",
        error_codes: &[codes::NO_SUCH_LIMIT];
    DELETE "/v1/limits/{name}" removeLimit, limits::remove => Json(schema_for::<RemovedLimitBody>),
        "Remove a limit", "Removes the limit with its overrides. Holders keep their grants.",
        headers: KEYED, error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/limits/{name}/overrides" listOverrides, limits::list_overrides => Json(schema_for::<OverridesBody>),
        "List the overrides of a limit", "Returns the overrides with their usage, sorted by name.",
        in_example: &["limit"], error_codes: &[codes::NO_SUCH_LIMIT];
    PUT "/v1/limits/{name}/overrides/{override}" putOverride, limits::put => JsonOrCreated(schema_for::<OneLimitBody>),
        "Add an override, or change its maximum",
        "For claims with the pairs of `group`, such as `repo=\"web\"`, the override counts instead of its limit.",
        headers: KEYED, required: &["group", "max"], error_codes: &[codes::NO_SUCH_LIMIT, codes::LIMIT_CONFLICT];
    GET "/v1/limits/{name}/overrides/{override}" showOverride, limits::show => Json(schema_for::<OneLimitBody>),
        "Show an override", "Shows an override with its permits in use.",
        error_codes: &[codes::NO_SUCH_LIMIT];
    DELETE "/v1/limits/{name}/overrides/{override}" removeOverride, limits::remove => Json(schema_for::<RemovedLimitBody>),
        "Remove an override", "Removes the override. Later grants count against its limit again.",
        headers: KEYED, error_codes: &[codes::NO_SUCH_LIMIT];

    // Work queues.
    POST "/v1/queues/{queue}/items" pushItem, work_queues::push_item => Json(schema_for::<PushedBody>),
        "Push an item", "Adds an item to the end of a channel. Queues and channels exist while they have items.",
        headers: KEYED, in_example: &["channel", "data"], body_bytes_max: ITEM_BODY_BYTES_MAX,
        error_codes: &[codes::ZONE_CLOSED, codes::TOO_FAST];
    POST "/v1/queues/{queue}:take" takeItem, work_queues::take_item => JsonOrTicket(schema_for::<GrantBody>),
        "Take an item",
        "Locks the next ready channel, and returns its first `item`. If no channel is ready within `wait`, the error is `no-item`. The worker renews the lock at `location`, and finishes with `:done` or `:fail` there. A lost lease counts as a failed attempt. A release puts the item back without counting the attempt.",
        headers: KEYED, in_example: &["holder", "ttl"], error_codes: TAKE;
    POST "/v1/locks/{lock}:done" completeItem, work_queues::complete_item => Json(schema_for::<ChangedItemBody>),
        "Report an item as done", "Removes the item of the grant from its queue, and releases its channel.",
        headers: CHANGES, required: &["Lock-Token"], error_codes: REPORT;
    POST "/v1/locks/{lock}:fail" failAttempt, work_queues::report_failed_attempt => Json(schema_for::<FailedAttemptBody>),
        "Report a failed attempt",
        "Releases the channel, and stores `reason` and `exit_status` as the item's `last_failure`. The item is retried after a pause that doubles from 1 s to 5 min. After its last attempt, the item is kept as failed for 7 days.",
        headers: CHANGES, required: &["Lock-Token"], error_codes: REPORT;
    GET "/v1/all-zones/queues" listQueuesOfAllZones, all_zones::list_queues => Json(schema_for::<AllZonesQueuesBody>),
        "List the work queues of all zones", "Lists the queues of all zones that the client may read, also of other groups, sorted by name and zone.",
        in_example: &["limit"];
    GET "/v1/queues" listQueues, work_queues::list => Json(schema_for::<QueuesBody>),
        "List work queues", "Lists the queues that have items, sorted by name.",
        in_example: &["limit"];
    GET "/v1/queues/{queue}" showQueue, work_queues::show => Json(schema_for::<QueueBody>),
        "Show a work queue", "Returns the numbers of items and idle workers. The status is 404 if the queue has no items, or if you may not read it.";
    GET "/v1/queues/{queue}/items" listItems, work_queues::list_items => Json(schema_for::<ItemsBody>),
        "List items", "Lists the items of a queue with their data, the oldest first.",
        in_example: &["limit"];
    POST "/v1/queues/{queue}/items/{item}:retry" retryItem, work_queues::retry_item => Json(schema_for::<ChangedItemBody>),
        "Retry an item", "Gives an item all its attempts again, and makes it available at once. An item that a worker has taken is refused.",
        headers: KEYED, error_codes: ITEM;
    DELETE "/v1/queues/{queue}/items/{item}" dropItem, work_queues::remove_item => Json(schema_for::<ChangedItemBody>),
        "Drop an item", "Removes an item, unless a worker has taken it.",
        headers: KEYED, error_codes: ITEM;
    POST "/v1/queues/{queue}:retry" retryItems, work_queues::retry_matching => Json(schema_for::<ChangedItemsBody>),
        "Retry failed items",
        "Retries up to `limit` failed items that match `selector`. For more, repeat the request with the `cursor` of the response. After an error, some items may have been retried, and you can repeat the request. If that gets `request-id-reused`, use a new `Idempotency-Key`.",
        headers: KEYED, in_example: &["selector"];
    POST "/v1/queues/{queue}:drop" dropItems, work_queues::remove_matching => Json(schema_for::<ChangedItemsBody>),
        "Drop items",
        "Removes up to `limit` items that match `selector` and `state`, except items that workers have taken. Continue with `cursor`, or after an error, as with `:retry`.",
        headers: KEYED, in_example: &["selector", "state"], error_codes: &[codes::MISSING];

    // Waiting claims, events and sessions.
    GET "/v1/tickets" listTickets, tickets::list => Json(schema_for::<TicketsBody>),
        "List waiting claims",
        "Lists the waiting claims, the oldest first. `blocked_by` names up to three holders or earlier claims, and `limit` names the full limit for which a claim waits. The claims and grants of one client have the same `session`.",
        in_example: &["prefix", "limit"];
    GET "/v1/tickets/{ticket}" showTicket, tickets::show_position => Json(schema_for::<PlaceBody>),
        "Show a waiting claim",
        "Shows the `position` of a waiting claim, up to 16 claims `ahead` of it, and an estimate of the remaining wait. With `wait` (at most 50 s) and the last known `position`, the response comes when the position changes.\n\n\
        Poll this route after a claim with `async`. When the position is 0, repeat the claim with its `Idempotency-Key` within 5 s to get the lock. After a 404, repeat the claim to learn how the wait ended.",
        is_basic: true, error_codes: &[codes::NO_SUCH_TICKET, codes::MISSING];
    DELETE "/v1/tickets/{ticket}" cancelTicket, tickets::cancel => Json(schema_for::<CancelledBody>),
        "Cancel a waiting claim", "Removes a claim from the wait queue. For a claim of a session, send `Lock-Session` and `seq`.",
        is_basic: true, headers: KEYED, error_codes: &[codes::NO_SUCH_TICKET];
    DELETE "/v1/bookings" cancelBooking, bookings::cancel => Json(schema_for::<CancelledBookingBody>),
        "Cancel a waiting booking",
        "Ends the `detached` claim of this `owner`, and releases its grant if it has one. Name its `lock`, or repeat its `labels`, `prefix` and `selector`.",
        headers: KEYED, required: &["owner"], in_example: &["lock"], error_codes: &[codes::MISSING];
    POST "/v1/claims:withdraw" withdrawClaim, tickets::withdraw => Json(schema_for::<WithdrawnBody>),
        "Withdraw a claim",
        "Ends the user's claim or conversion with this `Idempotency-Key`, and releases its whole grant. A taken item returns to its work queue, and the attempt does not count. If the claim has not arrived yet, it is refused with `request-id-reused` for the next 60 s.\n\n\
        The request can be repeated. It needs no lock token, only some permission to lock in the zone. It does not find a claim with `seq` or `public_key`: repeat such a claim, and release what you get.",
        headers: KEYED, required: KEYED, error_codes: &[codes::MISSING];
    GET "/v1/events" listEvents, stream::list_or_stream => JsonOrEvents(schema_for::<EventsBody>),
        "List events of locks",
        "Lists recent events, the oldest first. With `since`, the list continues after an earlier response of any server. Without `since`, it has the latest events, or with `wait` (at most 50 s) only new events. If `cut` is true, events are missing: read the locks again.\n\n\
        The events are `waits`, `left` (the wait ended, and `granted` may follow), `granted`, `released`, `converted`, `replaced` (by a new grant of the same holder), `revoked`, `expired`, `forced`, `killed`, `freed` (a lock delay ended) and `written` (with the writer's `fence`, or 0).\n\n\
        With `Accept: text/event-stream`, the response is a stream of server-sent events, and `limit`, `wait` and `stale` are not allowed. Each event has its name as `event`, its JSON as `data`, and the next `since` as `id`. The event `cut` reports missing events. After 15 idle seconds the server sends a comment with an `id`, which `heartbeat=true` turns into an event that browser scripts can see.\n\n\
        If the stream ends, or is silent for 30 s, reconnect after 2 s, preferably to another server. A browser gives up after the status 429 or 503, so open a new `EventSource` with `since`.",
        is_basic: true, headers: &["Last-Event-ID"], in_example: &["prefix", "limit"];
    GET "/v1/history" listHistory, history::list_events => Json(schema_for::<PastEventsBody>),
        "List past events",
        "Lists the events in this server's history, the oldest first. A page may be short or empty and still have a `cursor`. If you select no locks, `reserved=true` includes the changes of limits and of the configuration.\n\n\
        In every response of the history, `complete` means that nothing can be missing. Otherwise `coverage` gives the reason, and another server may have more. A server runs two searches of its history at a time, and users take turns. If 64 searches are waiting, a user who has eight of them gets `busy`.",
        in_example: &["prefix", "from", "limit"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/grants" listPastGrants, grants::list_grants => Json(schema_for::<PastGrantsBody>),
        "Find who held locks",
        "Lists the grants that held locks `at` a time, or at any time of a period, sorted by fencing token. A grant of several locks has a row for each lock, and counts once towards `limit`.",
        in_example: &["lock", "at"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/waits" listPastWaits, waits::list_waits => Json(schema_for::<PastWaitsBody>),
        "Find who waited for locks",
        "Lists the claims that waited `at` a time, or at any time of a period, sorted by ticket, and how each wait ended. A claim for several locks has a row for each lock. Idle workers are left out.",
        in_example: &["lock", "at"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/closures" listClosures, closures::list_closures => Json(schema_for::<ClosuresBody>),
        "Find when locks were closed",
        "Lists the taints, minimum times and lock delays that kept claims out `at` a time, or at any time of a period, sorted by their start. The taints of a prefix are one row, if they cover a selected lock. With the `limit_name` of a rate limit, each permit that counted is a row.",
        in_example: &["lock", "at"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/server/history-deletion" estimateHistoryDeletion, deletion::estimate_deletion => Json(schema_for::<DeletionBody>),
        "Estimate what a setting would delete",
        "Estimates how many events this server would delete with this `history_age` or `history_size`. The request changes nothing, and needs the permission to read all zones.",
        in_example: &["history_age"];
    GET "/v1/history/statistics" showStatistics, statistics::show_statistics => Json(schema_for::<StatisticsBody>),
        "Show statistics of a period",
        "Counts the grants, waits, refusals and items of some locks, a limit or a work queue, in total and as a `series` of `steps`. The default period is the last hour.",
        in_example: &["prefix", "from", "steps"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/extract" copyHistory, extract::send_extract => File(BINARY),
        "Copy a part of the history",
        "Only servers send this request, to fill the gaps of their histories. The response is empty if this server has none of these entries.",
        required: &["entries"];
    POST "/v1/sessions" openSession, sessions::open => Json(schema_for::<OpenedBody>),
        "Open a session",
        "Opens a session, which renews many locks with one request. Send its `secret` as `Lock-Session` with each claim of the session, and with each use of such a claim's lock token. Only the keep-alive renews these locks, and their claims cannot have a `public_key`.\n\n\
        Number the session's claims with `seq`. Its other requests may have an `Idempotency-Key` instead. The release of a re-entered lock needs one of the two.",
        headers: KEYED, in_example: &["identifier", "ttl"],
        error_codes: &[codes::IDENTIFIER_IN_USE, codes::ZONE_CLOSED, codes::TOO_FAST];
    GET "/v1/sessions" listSessions, sessions::list => Json(schema_for::<SessionsBody>),
        "List sessions", "Lists the sessions of all clients, with their locks and waiting claims. `prefix` and `selector` apply to the `identifier`.",
        in_example: &["limit"];
    GET "/v1/sessions/{session}" showSession, sessions::show => Json(schema_for::<BelongingsBody>),
        "Show a session",
        "Returns the grants of a session, 1,000 on a page, and its waiting claims. So a client needs only the session's secret to continue after a crash. A request that the client sent before the crash may still arrive afterwards.",
        required: &["Lock-Session"];
    DELETE "/v1/sessions/{session}" closeSession, sessions::close => Json(schema_for::<ClosedBody>),
        "Close a session", "Releases all locks that belong to the session, and cancels its waiting claims.",
        headers: KEYED, required: &["Lock-Session"];
    POST "/v1/sessions/{session}:keepalive" keepSessionAlive, sessions::keep_alive => Json(schema_for::<KeptBody>),
        "Keep a session alive",
        "Renews the session and its locks, and lists the grants that an operator has taken or revoked. Send this request after each third of the `ttl`. After the status 410, all locks of the session are lost.",
        headers: KEYED, required: &["Lock-Session"];
    POST "/v1/sessions/{session}:kill" killSession, force_unlock::kill_session => Json(schema_for::<KilledBody>),
        "End the session of another client",
        "Ends the session of a dead or stuck client, with all its locks and waiting claims.",
        headers: KEYED, required: &["reason", "hard"], in_example: &["by"], error_codes: &[codes::NO_SUCH_SESSION];

    // Users.
    GET "/v1/me" showMe, users::show_current_user => Json(schema_for::<MeBody>),
        "Show your own user", "Shows the user of this request's API key, with its permissions.";
    GET "/v1/users" listUsers, users::list => Json(schema_for::<UsersBody>),
        "List the users", "Lists the users with their permissions, and when their API keys expire and were last used.";
    POST "/v1/users" addUser, users::add => Json(schema_for::<NewKeyBody>),
        "Add a user", "Adds a user, with the permission `right` in `zone`. The response has the user's API key, which is never shown again.",
        headers: CHANGES, required: &["user"], in_example: &["right"], error_codes: &[codes::UNKNOWN_ZONE];
    DELETE "/v1/users/{user}" removeUser, users::remove => Json(schema_for::<MarkBody>),
        "Remove a user", "The user's API keys become invalid at once.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/users/{user}:key" giveKey, users::add_api_key => Json(schema_for::<NewKeyBody>),
        "Create another API key for a user", "The user's other API keys stay valid, except with `only`.",
        headers: CHANGES, in_example: &["only"], error_codes: &[codes::NOT_FOUND];
    PUT "/v1/api-keys/{key_id}" setApiKey, api_keys::put => Json(schema_for::<MarkBody>),
        "Extend or add an API key", "The key is valid for `ttl` from this request on, even if it has expired. With `user` and a whole ID, this adds a key from `tenure api-key`.",
        headers: CHANGES, in_example: &["user", "ttl"], error_codes: &[codes::NOT_FOUND];
    DELETE "/v1/api-keys/{key_id}" removeApiKey, api_keys::remove => Json(schema_for::<MarkBody>),
        "Remove an API key", "The key becomes invalid at once, and cannot be added again.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/users/{user}/trust-rules" addTrustRule, trust_rules::add => Json(schema_for::<NewTrustRuleBody>),
        "Add a trust rule", "Matching ID tokens can sign in, with the permissions of the user. A rule that differs only in `ttl` or in its `redirect_uris` is updated, and keeps its ID.",
        headers: CHANGES, required: &["issuer", "audience", "claims", "name_claim"], error_codes: &[codes::NOT_FOUND];
    GET "/v1/login" listProviders, login::list_providers => Json(schema_for::<ProvidersBody>),
        "List identity providers", "Returns where people can sign in, with an authorization code and PKCE. It needs no API key.",
        required: &["redirect_uri"];
    POST "/v1/login" signIn, login::sign_in => Json(schema_for::<LoginBody>),
        "Sign in", "Exchanges an ID token or an authorization code for a short-lived API key. Send the fields in the body. Only the server's log has the reason for a refusal.",
        in_example: &["id_token"], error_codes: &[codes::MISSING];
    DELETE "/v1/trust-rules/{rule_id}" removeTrustRule, trust_rules::remove => Json(schema_for::<MarkBody>),
        "Remove a trust rule", "Its keys become invalid at once, and their waiting bookings end.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/users/{user}:sign-out" signOut, trust_rules::sign_out => Json(schema_for::<SignOutBody>),
        "Sign out a person or job", "Ends all present keys and waiting claims of `USER+NAME`, also under other users with the same issuer and name claim. Its grants stay. It needs level 7.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/users/{user}:allow" allowUser, users::add_right => Json(schema_for::<MarkBody>),
        "Give a user a permission",
        "Adds a permission in the zone `default`, or in `zone`; `*` means all zones. If the user already has the permission, `max_locks` and `rate` change its quotas.",
        headers: CHANGES, required: &["right"], error_codes: &[codes::UNKNOWN_ZONE, codes::NOT_FOUND];
    POST "/v1/users/{user}:disallow" disallowUser, users::remove_right => Json(schema_for::<MarkBody>),
        "Remove a permission from a user", "Removes exactly this permission, whatever its quotas are.",
        headers: CHANGES, required: &["right"], error_codes: &[codes::UNKNOWN_ZONE, codes::NOT_FOUND];

    // Servers, members and the shared configuration.
    GET "/v1/cluster" showCluster, cluster::show => Json(schema_for::<ClusterBody>),
        "Show the cluster",
        "Shows the servers, the leader, and the progress of the answering server.\n\n\
        A client can also learn the servers by adding the header `Tenure-Members: 0` to any request. If the server knows the client as a user, the response has the same header, with a JSON object. Its `addresses` are the `HOST:PORT` of the servers in this group that serve clients. `group` is the ID of the group: check it before you use an address, as described for `GET /v1/groups`. `dev` is present and true at a server with `--dev`. Send the object's `version` in place of `0` to get the header only when the list changes.",
        is_basic: true;
    GET "/v1/servers" listServers, server_status::show_all => Json(schema_for::<ServersBody>),
        "Show the state of all servers",
        "Shows each server's own report, or why it did not answer within a second. The request needs no majority. A server's `state` is `leader`, `follower`, or `candidate` if it knows no leader.";
    GET "/v1/server" showServer, server_status::show_local => Json(schema_for::<StatusBody>),
        "Show the state of this server", "Shows this server's own report. The request needs no majority.";
    POST "/v1/cluster:transfer-leader" transferLeader, cluster::transfer_leader => Json(schema_for::<ClusterBody>),
        "Transfer the lead",
        "Asks the leader to hand over to the member `to`, or to the fittest member. The response still names the present leader, whose log shows the result.";
    GET "/v1/snapshot" saveSnapshot, backup::download_backup => File(BINARY),
        "Save a backup", "Downloads a backup, which has every change that was answered before this request. The backup does not contain the token key.",
        error_codes: &[codes::DISK_FULL];
    POST "/v1/snapshot:confirm" confirmSnapshot, backup::confirm_backup => Json(schema_for::<backup::ConfirmedBody>),
        "Confirm a backup", "Tells this server that a backup is stored, for the metric and the alert about its age.";
    PUT "/v1/token-key" rotateTokenKey, config::token_key::rotate => Json(schema_for::<config::token_key::TokenKeyBody>),
        "Rotate this server's token key",
        "`tenure token-key --rotate` sends this request to each server, over TLS and with `--root`. The error is `config-unfit` if the server has other keys, would skip a stage, or cannot replace its key file.",
        required: &["stage", "old_key_id", "new_key"], error_codes: &[codes::CONFIG_UNFIT];
    GET "/v1/config" showConfig, config::show => Json(schema_for::<ConfigBody>),
        "Show the shared configuration",
        "Shows the members, the zones with their quotas, and the settings of the cluster. The `ETag` is the number of the last change.";
    PATCH "/v1/config" changePolicy, config::change_policy => Json(schema_for::<MarkBody>),
        "Change settings of the cluster",
        "Changes the settings that you give. `members_min` and `leader_location` can share a request, and so can `history_age` and `history_size`. Every other setting needs a request of its own.",
        headers: CHANGES, in_example: &["members_min", "by"];
    GET "/v1/config/history" listChanges, config::show_change_history => Json(schema_for::<HistoryBody>),
        "List changes of the configuration", "Lists the last 64 changes with their authors, the newest first.";
    GET "/v1/config/events" listConfigEvents, list_config_events => Json(schema_for::<PastEventsBody<'static>>),
        "List past changes of the configuration", "Lists the changes in this server's history, the oldest first. With several groups, they are the changes of this server's group.",
        in_example: &["from"];
    GET "/v1/zones" listZones, config::list_zones => Json(schema_for::<ZonesBody>),
        "List the zones", "Returns all zones with their quotas. The group `home` answers, also with `stale`.";
    GET "/v1/zones/{zone}" showZone, config::show_zone => Json(schema_for::<ListedZoneBody>),
        "Show a zone", "Returns one entry of the list of zones. Send the `ETag` as `If-Match` to make a change conditional.",
        error_codes: &[codes::UNKNOWN_ZONE];
    PUT "/v1/zones/{zone}" putZone, zone_settings::put => Json(schema_for::<MarkBody>),
        "Create or change a zone",
        "Creates a zone, or changes the quotas that you give. `none` removes a quota. `state` and `rate` each need an existing zone, and a request of their own.",
        headers: CHANGES, in_example: &["locks", "by"];
    DELETE "/v1/zones/{zone}" removeZone, zone_settings::remove => Json(schema_for::<MarkBody>),
        "Remove a zone", "Removes a zone, and the permissions in it. The zone must be empty and `draining`; otherwise the error is `config-unfit`.",
        headers: CHANGES, error_codes: &[codes::UNKNOWN_ZONE];
    GET "/v1/members" listMembers, config::show_members => Json(schema_for::<MembersBody>),
        "List the members",
        "Lists the members with their roles, and the open invitations. Until the cluster is ready for a change, the member shows it as `next`: `{\"become\":ROLE}`, `{\"leave\":{}}`, `{\"make_room_for\":ID}`, or `{\"ask\":ROLE}` while it waits for approval.";
    POST "/v1/members" addMember, members::add => Json(schema_for::<NewBody>),
        "Add a member", "Adds a member. Start its server afterwards, with the `id` of the response. A retry does not add a second member.",
        headers: CHANGES, required: &["peer"], in_example: &["client", "http", "role"];
    PATCH "/v1/members/{member}" moveMember, members::change_addresses => Json(schema_for::<MarkBody>),
        "Change a member's addresses",
        "Changes the advertised addresses and the location of a member. It does not change where the server listens.",
        headers: CHANGES, in_example: &["location", "by"], error_codes: &[codes::NOT_FOUND];
    DELETE "/v1/members/{member}" removeMember, members::remove => Json(schema_for::<MarkBody>),
        "Remove a member",
        "Removes an observer at once, and a voter with the next epoch. The error is `config-unfit` if the other members could not elect a leader that has the locks.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:role" changeRole, members::change_role => Json(schema_for::<MarkBody>),
        "Change a member's role", "The change takes effect when the cluster is ready for it.",
        headers: CHANGES, required: &["role"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:replace" replaceMember, members::replace => Json(schema_for::<NewBody>),
        "Replace a member",
        "Adds a member that takes the role of a member that has lost its data. The new member gets a new `id`, and does not inherit the `location`. A retry does not add a second member. To correct the addresses before the new server has started, replace the new member, not the old one again.",
        headers: CHANGES, required: &["peer"], in_example: &["client", "http"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:approve" approveMember, members::approve => Json(schema_for::<MarkBody>),
        "Approve a server", "Admits a server that has joined and waits for approval. To refuse the server, remove the member.",
        headers: CHANGES, in_example: &["by"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:drain" drainMember, members::drain => Json(schema_for::<MarkBody>),
        "Drain a server",
        "Prepares a server for maintenance. The server stops serving clients and hands over the lead, but still votes. The error is `config-unfit` if no full voter would be left to lead.",
        headers: CHANGES, in_example: &["by"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:undrain" undrainMember, members::undrain => Json(schema_for::<MarkBody>),
        "End the drain of a server", "The server serves clients again, and can lead.",
        headers: CHANGES, in_example: &["by"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members:invite" inviteMember, members::invite => Json(schema_for::<InvitedBody>),
        "Invite a server", "Returns a `secret` with which one server can join. The cluster stores only its hash.",
        headers: CHANGES, in_example: &["role", "ttl"];
    POST "/v1/members:uninvite" uninviteMember, members::withdraw_invitation => Json(schema_for::<MarkBody>),
        "Withdraw an invitation", "Names the invitation by its `secret`, or by the first digits of its `secret_hash`.",
        headers: CHANGES, in_example: &["secret"], error_codes: &[codes::MISSING, codes::NOT_FOUND];
    POST "/v1/members:join" joinCluster, members::join => Json(schema_for::<JoinedBody>),
        "Join the cluster",
        "`tenure serve --join` sends this request, with the `secret` of an invitation or the `id` of an added member. If `level` is below the cluster's level, the error is `config-unfit`.",
        required: &["peer"], in_example: &["secret", "client", "http"],
        error_codes: &[codes::CONFIG_MOVED, codes::CONFIG_UNFIT, codes::MISSING, codes::NOT_INVITED,
            codes::INVITATION_USED, codes::INVITATION_OVER, codes::NOT_FOUND];
    GET "/v1/groups" listGroups, groups::list => Json(schema_for::<GroupsBody>),
        "List the groups",
        "Lists the groups of servers with their zones. A cluster without other groups is the group `home`. Only `home` lists the groups that wait for their first zone.\n\n\
        A server forwards any request for a zone of another group, and adds two headers to the response. `Tenure-Owner` lists the `HOST:PORT` of that group's servers, separated by commas, except after the status 401 or 403. `Tenure-Group` is the ID of that group, which a restore changes.\n\n\
        A client may send the zone's requests directly to those servers. In the client's network, an address may belong to another cluster, so first check that `GET /readyz` there returns the same `Tenure-Group`. Then send that header with each request, so that a server of any other group answers `not-ready`.";
    POST "/v1/groups/{group_name}:invite" inviteGroup, groups::invite => Json(schema_for::<InvitedBody>),
        "Invite the servers of a new group",
        "Returns a `secret` with which `count` servers can join a new group. They repeat `POST /v1/members:join` while its response has `waits`, and found the group when it gets its first zone. Until the group has started, a new invitation replaces this one.",
        headers: CHANGES, in_example: &["count", "ttl"];
    PATCH "/v1/groups/{group_name}" setGroupAddress, groups::set_address => Json(schema_for::<MarkBody>),
        "Update the address of a group", "Gives `home` an address of a group whose servers have all moved while `home` could not reach them.",
        headers: CHANGES, required: &["http"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups/{group_name}:move" moveZones, groups::move_zones => Json(schema_for::<MarkBody>),
        "Move zones to a new group",
        "Plans a move, if all servers of the new group have joined and can be reached. The list of groups then has a `last_move`, whose `id` is the `change` of this response, and whose `state` ends as `done` or `aborted`.",
        headers: CHANGES, required: &["zones"], in_example: &["max_pause"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups/{group_name}:cancel-move" cancelMove, groups::cancel_move => Json(schema_for::<GroupsBody<'static>>),
        "Cancel a move",
        "Aborts the running move to this group, and returns the list of groups. If the move is committed, or no move is running, the status is 409. The group from which the zones move can answer without `home`.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups/{group_name}:forget" forgetGroup, groups::forget => Json(schema_for::<MarkBody>),
        "Give up a group",
        "Gives up a group whose servers are stopped for good. Its zones stay closed until the group is restored, or until they are created in a new group.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups:sync" syncGroup, peer_requests::answer => File(BINARY),
        "Answer a server of another group", "Only servers send this, for copies of users and zones, moves and restores.",
        required: &["message"], body_bytes_max: MESSAGE_BYTES_MAX, error_codes: &[codes::CONFIG_UNFIT];
    GET "/.well-known/jwks.json" listKeys, receipt_keys::show_receipt_keys => Json(schema_for::<KeySet>),
        "Show the key that signs receipts", "Returns the public keys that verify receipts, as a JSON Web Key Set.";
    GET "/healthz" isAlive, health::healthz => Json(schema_for::<HealthBody>),
        "Check liveness", "Fails with the status 503 if the server has been unresponsive for 10 s. Restart such a server. The check needs no leader.",
        is_basic: true;
    GET "/readyz" isReady, health::readyz => Json(schema_for::<HealthBody>),
        "Check readiness",
        "Succeeds if the server knows a leader, has applied everything that was decided before the request, and serves clients. A server of a new or restored group must also have the users of `home`. Otherwise the status is 503 within a second, with the reason in `detail`. A port with TLS also answers this request without TLS, with the status alone.\n\n\
        A server that is short of disk space or of `members_min` stays ready, so that renewals still reach it. A quorum-only server is ready when it has the newest configuration.",
        is_basic: true;
    GET "/metrics" showMetrics, metrics::metrics => Text,
        "Show metrics", "Returns the metrics in the text format of Prometheus.",
        error_codes: &[codes::OUTCOME_UNKNOWN];
}

/// The result of a `PATCH`: a renewed grant, one with other modes, or a new one.
fn patch_response_schema(schemas: &mut SchemaGenerator) -> Schema {
    json_schema!({"anyOf": [
        schema_for::<RenewedBody>(schemas),
        schema_for::<ConvertedBody>(schemas),
        schema_for::<GrantBody>(schemas),
    ]})
}
