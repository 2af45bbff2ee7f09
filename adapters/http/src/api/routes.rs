//! The table of all operations: their addresses, handlers and answers, and how `/openapi.json`
//! describes them.

use crate::api::operation::ResponseFormat::{
    File, Json, JsonOrCreated, JsonOrEvents, JsonOrTicket, Text,
};
use crate::api::operation::{ApiOperation, operations, schema_for};
use crate::client::BINARY;
use crate::handlers::cluster::{self, ClusterBody};
use crate::handlers::config::change::MarkBody;
use crate::handlers::config::{self, ConfigBody, HistoryBody, MembersBody};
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
use crate::handlers::limits::{self, LimitsBody, OneLimitBody, RemovedLimitBody};
use crate::handlers::lock_bodies::{
    ConvertedBody, GrantBody, LockBody, LocksBody, ReleasedBody, RenewedBody, WrittenBody,
};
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
    self, ChangedItemBody, ChangedItemsBody, FailedAttemptBody, ItemsBody, PushedBody, QueuesBody,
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
        "Takes the lock, or waits in its queue. `token` in the answer is the secret that renews and releases it; `fence` is a number for your storage, which refuses smaller ones than it has seen.",
        is_basic: true, headers: KEYED, in_example: &["holder", "ttl"], error_codes: CLAIM;
    GET "/v1/locks/{lock}" showLock, locks::show => Json(schema_for::<LockBody>),
        "See a lock",
        "Its holders, and the first 100 claims in its queue. A lock without a holder is free; every name is a lock. The `ETag` is the fence of its holder, if it has only one.",
        is_basic: true;
    PATCH "/v1/locks/{lock}" renewLock, locks::renew_or_convert => JsonOrTicket(patch_response_schema),
        "Renew, convert or adopt a lock",
        "Restarts the ttl of the grant with this `Lock-Token` or `owner`. With `mode`, or `permits` and `capacity`, it converts the grant instead. With `adopt` it exchanges the token for a new one.",
        is_basic: true, headers: CHANGES, in_example: &["Lock-Token", "ttl"],
        error_codes: &[codes::MISSING, codes::NOT_HELD, codes::NOT_LEASED, codes::FENCE_MISMATCH, codes::HELD, codes::WAIT_TIMEOUT,
            codes::CANCELLED, codes::ENTERED, codes::CONVERTING, codes::REVOKED, codes::UPGRADE_DEADLOCK,
            codes::DEADLOCK, codes::SEARCH_LIMIT, codes::HAS_CAPACITY, codes::NO_PERMITS, codes::ZONE_CLOSED,
            codes::QUOTA, codes::OVER];
    DELETE "/v1/locks/{lock}" releaseLock, locks::release => Json(schema_for::<ReleasedBody>),
        "Release a lock", "Releases the grant with this `Lock-Token` or `owner`. `already` means that it had ended before.",
        is_basic: true, headers: CHANGES, in_example: &["Lock-Token"],
        error_codes: &[codes::MISSING, codes::NOT_HELD, codes::NOT_LEASED, codes::FENCE_MISMATCH, codes::ENTERED, codes::CONVERTING];
    GET "/v1/locks" listLocks, locks::list => Json(schema_for::<LocksBody>),
        "Find locks",
        "Locks that have holders, waiting claims or data, sorted by name.",
        is_basic: true, in_example: &["prefix", "limit"];
    GET "/v1/all-zones/locks" listLocksOfAllZones, all_zones::list_locks => Json(schema_for::<AllZonesBody>),
        "Find locks in all zones", "The locks of all zones that the client may read, also of other groups, sorted by name and zone.",
        in_example: &["prefix", "limit"];
    POST "/v1/locks" acquireLocks, locks::acquire_many => JsonOrTicket(schema_for::<GrantBody>),
        "Take a lock on pairs, several locks, or permits of limits",
        "Takes the lock on `key_values`; or `all` of several locks, or none; or, with `any`, one of those that are named or found. `limits`, alone or with locks, takes permits of the limits that apply.",
        headers: KEYED, in_example: &["key_values", "holder", "ttl"], error_codes: CLAIM;
    POST "/v1/locks/{lock}:verify" verifyLock, verify::verify_grant => Json(schema_for::<VerifiedBody>),
        "Check a grant",
        "Tells a server that relies on another client's grant whether it still holds, by its `fence`, its token or its `owner`. An ended grant is an answer, not an error.",
        is_basic: true, headers: &["If-Match"], in_example: &["fence"], error_codes: &[codes::FENCE_MISMATCH];
    POST "/v1/locks/{lock}:transfer" transferLock, transfer::transfer => Json(schema_for::<TransferredBody>),
        "Transfer a lock",
        "The holder gives the lock to one waiting client, before all others.",
        headers: CHANGES, required: &["Lock-Token", "to"],
        error_codes: &[codes::HELD, codes::NOT_HELD, codes::FENCE_MISMATCH, codes::NO_SUCH_TICKET, codes::ENTERED, codes::OWNED,
            codes::CONVERTING, codes::REVOKED, codes::TAINTED, codes::ZONE_CLOSED];
    POST "/v1/locks/{lock}:revoke" revokeLock, force_unlock::revoke => Json(schema_for::<ForcedBody>),
        "Revoke a lock",
        "An operator takes a lock after a time in which its holder can finish. `fence` (or `If-Match`) names the grant.",
        headers: CHANGES, required: &["reason"], in_example: &["fence", "after", "by"],
        error_codes: &[codes::FENCE_CHANGED, codes::NOT_LEASED];
    POST "/v1/locks/{lock}:force-unlock" forceUnlock, force_unlock::force_unlock => Json(schema_for::<ForcedBody>),
        "Take a lock from its holder",
        "An operator takes a lock at once from a holder that is dead or stuck. `fence` (or `If-Match`) names the grant: if another client holds the lock meanwhile, nothing changes.",
        headers: CHANGES, required: &["reason", "hard"], in_example: &["fence", "by"], error_codes: &[codes::FENCE_CHANGED];
    POST "/v1/locks/{lock}:write" writeOnLock, metadata::write_metadata => Json(schema_for::<WrittenBody>),
        "Write on a lock",
        "Writes a value, labels and taints on a lock, held or free. With a `Lock-Token` it works only while that grant holds the lock.",
        headers: CHANGES, in_example: &["value"], error_codes: &[codes::VERSION_MOVED, codes::NOT_HELD, codes::FENCE_MISMATCH];
    POST "/v1/locks:write" taintPrefix, metadata::taint_prefix => Json(schema_for::<WrittenBody>),
        "Replace the taints of a prefix",
        "Replaces the `taints` of all paths that begin with `prefix`. Only claims that tolerate them are granted; holders stay. It needs the permission `force` on the whole prefix.",
        headers: KEYED, required: &["prefix", "taints"], error_codes: &[codes::QUOTA];
    POST "/v1/locks/{lock}:label" editLabels, metadata::edit_labels => Json(schema_for::<EditedBody>),
        "Set and remove labels",
        "Changes the named labels of a lock in one step. Its other labels stay.",
        headers: KEYED, in_example: &["set"], error_codes: &[codes::QUOTA];
    POST "/v1/locks/{lock}:taint" editTaints, metadata::edit_taints => Json(schema_for::<EditedBody>),
        "Set and remove taints",
        "Changes the named taints of a lock in one step. Its other taints stay. Claims for this lock by name are refused, also those that wait, unless they tolerate the taints.",
        headers: KEYED, in_example: &["remove"], error_codes: &[codes::QUOTA];
    POST "/v1/locks:taint" editPrefixTaints, metadata::edit_prefix_taints => Json(schema_for::<EditedBody>),
        "Set or lift a freeze",
        "Changes the named taints of all paths that begin with `prefix`, like those of a lock. It needs the permission `force` on the whole prefix.",
        headers: KEYED, required: &["prefix"], in_example: &["remove"], error_codes: &[codes::QUOTA];
    POST "/v1/locks/{lock}:gate" passGate, gate::pass_or_remove_gate => Json(schema_for::<PassedBody>),
        "Check a fence before a write",
        "For a storage that cannot keep fences: the `fence` passes, unless a higher one has passed before.",
        headers: KEYED, in_example: &["fence"], error_codes: &[codes::FENCE_BEHIND, codes::NOT_HELD];
    POST "/v1/locks/{lock}:resize" resizeLock, capacity::resize_capacity => Json(schema_for::<ResizedBody>),
        "Change the number of permits of a lock",
        "Holders keep their permits. After a reduction, new claims wait until they fit.",
        headers: KEYED, required: &["capacity"], error_codes: &[codes::NO_PERMITS];

    // Limits.
    GET "/v1/all-zones/limits" listLimitsOfAllZones, all_zones::list_limits => Json(schema_for::<AllZonesLimitsBody>),
        "List the limits of all zones", "The limits of all zones that the client may read, also of other groups, sorted by name and zone.",
        in_example: &["limit"];
    GET "/v1/limits" listLimits, limits::list => Json(schema_for::<LimitsBody>),
        "List limits",
        "Limits sorted by name, each before its overrides. With `pairs`: the limits that apply to such a claim, which override replaces which limit, the room that is left, and the holders.",
        in_example: &["limit"], error_codes: &[codes::QUOTA, codes::INVALID];
    PUT "/v1/limits/{name}" putLimit, limits::put => JsonOrCreated(schema_for::<OneLimitBody>),
        "Add a limit, or change its maximum",
        "The limit counts later grants only: `uncounted` says how many earlier ones run. No holder loses permits. Its group and its period cannot be changed.",
        headers: KEYED, required: &["group", "max"], error_codes: &[codes::LIMIT_CONFLICT];
    GET "/v1/limits/{name}" showLimit, limits::show => Json(schema_for::<OneLimitBody>),
        "Show a limit", "The limit with its use and its first 100 overrides.",
        error_codes: &[codes::NO_SUCH_LIMIT];
    DELETE "/v1/limits/{name}" removeLimit, limits::remove => Json(schema_for::<RemovedLimitBody>),
        "Remove a limit", "Removes the limit with its overrides. Holders keep their grants.",
        headers: KEYED, error_codes: &[codes::NO_SUCH_LIMIT];
    PUT "/v1/limits/{name}/overrides/{override}" putOverride, limits::put => JsonOrCreated(schema_for::<OneLimitBody>),
        "Add an override, or change its maximum",
        "For claims with the pairs of `group`, such as `repo=\"web\"`, the override counts instead of its limit.",
        headers: KEYED, required: &["group", "max"], error_codes: &[codes::NO_SUCH_LIMIT, codes::LIMIT_CONFLICT];
    GET "/v1/limits/{name}/overrides/{override}" showOverride, limits::show => Json(schema_for::<OneLimitBody>),
        "Show an override", "The override with its use.",
        error_codes: &[codes::NO_SUCH_LIMIT];
    DELETE "/v1/limits/{name}/overrides/{override}" removeOverride, limits::remove => Json(schema_for::<RemovedLimitBody>),
        "Remove an override", "Its limit counts later grants.",
        headers: KEYED, error_codes: &[codes::NO_SUCH_LIMIT];

    // Work queues.
    POST "/v1/queues/{queue}/items" pushItem, work_queues::push_item => Json(schema_for::<PushedBody>),
        "Push an item", "Adds an item to the end of a channel. Queues and channels exist while they have items.",
        headers: KEYED, in_example: &["channel", "data"], body_bytes_max: ITEM_BODY_BYTES_MAX,
        error_codes: &[codes::ZONE_CLOSED, codes::TOO_FAST];
    POST "/v1/queues/{queue}:take" takeItem, work_queues::take_item => JsonOrTicket(schema_for::<GrantBody>),
        "Take an item",
        "Locks a ready channel, and returns its first `item`. At `location`, the worker renews the lock with its `token`, and reports `:done` or `:fail`. A lost lease counts as a failed attempt, and a release as none.",
        headers: KEYED, in_example: &["holder", "ttl"], error_codes: TAKE;
    POST "/v1/locks/{lock}:done" completeItem, work_queues::complete_item => Json(schema_for::<ChangedItemBody>),
        "Report an item as done", "Removes the item of the grant from its queue, and releases its channel.",
        headers: CHANGES, required: &["Lock-Token"], error_codes: REPORT;
    POST "/v1/locks/{lock}:fail" failAttempt, work_queues::report_failed_attempt => Json(schema_for::<FailedAttemptBody>),
        "Report a failed attempt",
        "Releases the channel. The item is retried after 1 s, doubling to 5 min. If its attempts are used up, it is kept as failed for 7 days.",
        headers: CHANGES, required: &["Lock-Token"], error_codes: REPORT;
    GET "/v1/all-zones/queues" listQueuesOfAllZones, all_zones::list_queues => Json(schema_for::<AllZonesQueuesBody>),
        "List the work queues of all zones", "The queues of all zones that the client may read, also of other groups, sorted by name and zone.",
        in_example: &["limit"];
    GET "/v1/queues" listQueues, work_queues::list => Json(schema_for::<QueuesBody>),
        "List work queues", "The queues that have items, sorted by name.",
        in_example: &["limit"];
    GET "/v1/queues/{queue}/items" listItems, work_queues::list_items => Json(schema_for::<ItemsBody>),
        "List items", "The items of a queue with their data, the oldest first.",
        in_example: &["limit"];
    POST "/v1/queues/{queue}/items/{item}:retry" retryItem, work_queues::retry_item => Json(schema_for::<ChangedItemBody>),
        "Retry an item", "An item that no worker has waits for one at once, with all of its attempts.",
        headers: KEYED, error_codes: ITEM;
    DELETE "/v1/queues/{queue}/items/{item}" dropItem, work_queues::remove_item => Json(schema_for::<ChangedItemBody>),
        "Drop an item", "Removes an item that no worker has.",
        headers: KEYED, error_codes: ITEM;
    POST "/v1/queues/{queue}:retry" retryItems, work_queues::retry_matching => Json(schema_for::<ChangedItemsBody>),
        "Retry failed items", "Retries the failed items that match `selector`, up to `limit`. After an error, some may have been retried.",
        headers: KEYED, in_example: &["selector"];
    POST "/v1/queues/{queue}:drop" dropItems, work_queues::remove_matching => Json(schema_for::<ChangedItemsBody>),
        "Drop items", "Removes the items that match `selector` and `state`, up to `limit`, except those that workers have. After an error, some may have been removed.",
        headers: KEYED, in_example: &["selector", "state"], error_codes: &[codes::MISSING];

    // Waiting claims, events and sessions.
    GET "/v1/tickets" listTickets, tickets::list => Json(schema_for::<TicketsBody>),
        "List waiting claims", "All waiting claims, the oldest first.",
        in_example: &["prefix", "limit"];
    GET "/v1/tickets/{ticket}" showTicket, tickets::show_position => Json(schema_for::<PlaceBody>),
        "Show a waiting claim",
        "The position of a waiting claim, the claims before it, and an estimate of the remaining wait.",
        is_basic: true, error_codes: &[codes::NO_SUCH_TICKET, codes::MISSING];
    DELETE "/v1/tickets/{ticket}" cancelTicket, tickets::cancel => Json(schema_for::<CancelledBody>),
        "Cancel a waiting claim", "Removes a waiting claim from the queue.",
        is_basic: true, headers: KEYED, error_codes: &[codes::NO_SUCH_TICKET];
    POST "/v1/claims:withdraw" withdrawClaim, tickets::withdraw => Json(schema_for::<WithdrawnBody>),
        "Withdraw a claim",
        "Ends the wait or the grant of the claim with this `Idempotency-Key`. If no such claim has arrived, a late copy of it is refused.",
        headers: KEYED, required: KEYED, error_codes: &[codes::MISSING];
    GET "/v1/events" listEvents, stream::list_or_stream => JsonOrEvents(schema_for::<EventsBody>),
        "List events of locks",
        "Grants, waits, releases and operators' interventions, the oldest first. With `wait` the answer comes with the next event. With `Accept: text/event-stream` the answer is a stream of all further events; `heartbeat=true` adds the event `heartbeat` every 15 s.",
        is_basic: true, headers: &["Last-Event-ID"], in_example: &["prefix", "limit"];
    GET "/v1/history" listHistory, history::list_events => Json(schema_for::<PastEventsBody>),
        "List past events",
        "The events in this server's history on disk, with their times and users. A page may be short or empty and still have a `cursor`.",
        in_example: &["prefix", "from", "limit"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/grants" listPastGrants, grants::list_grants => Json(schema_for::<PastGrantsBody>),
        "Find who held locks",
        "The grants that held locks `at` a time, or at any time of a period, by fence. A grant of several locks has a row for each.",
        in_example: &["lock", "at"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/waits" listPastWaits, waits::list_waits => Json(schema_for::<PastWaitsBody>),
        "Find who waited for locks",
        "The claims that waited `at` a time, or at any time of a period, by ticket, and how each wait ended. A claim for several locks has a row for each.",
        in_example: &["lock", "at"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/closures" listClosures, closures::list_closures => Json(schema_for::<ClosuresBody>),
        "Find when locks were closed",
        "The taints, minimum times and lock delays that kept claims out `at` a time, or at any time of a period, by their start. For a rate, the permits that counted.",
        in_example: &["lock", "at"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/server/history-deletion" estimateHistoryDeletion, deletion::estimate_deletion => Json(schema_for::<DeletionBody>),
        "Estimate what a setting would delete",
        "About how many events this server would delete with this `history_age` or `history_size`. It changes nothing.",
        in_example: &["history_age"];
    GET "/v1/history/statistics" showStatistics, statistics::show_statistics => Json(schema_for::<StatisticsBody>),
        "Show statistics of a period",
        "Grants, failed waits, wait and hold times, expiries, forced ends and items of some locks, a limit or a work queue. The default period is the last hour.",
        in_example: &["prefix", "from", "steps"], error_codes: &[codes::NO_SUCH_LIMIT];
    GET "/v1/history/extract" copyHistory, extract::send_extract => File(BINARY),
        "Copy a part of the history",
        "Servers fill the gaps of their histories with it. The answer is empty if this server has nothing of these entries.",
        required: &["entries"];
    POST "/v1/sessions" openSession, sessions::open => Json(schema_for::<OpenedBody>),
        "Open a session",
        "A session renews many locks with one request, and can take its own locks again. Its `secret` proves it at every server.",
        headers: KEYED, in_example: &["identifier", "ttl"],
        error_codes: &[codes::IDENTIFIER_IN_USE, codes::ZONE_CLOSED, codes::TOO_FAST];
    GET "/v1/sessions" listSessions, sessions::list => Json(schema_for::<SessionsBody>),
        "List sessions", "The sessions of all clients, with their locks and waiting claims.",
        in_example: &["limit"];
    GET "/v1/sessions/{session}" showSession, sessions::show => Json(schema_for::<BelongingsBody>),
        "Show a session",
        "All locks and waiting claims of a session, for its own client, which needs only the secret after a crash.",
        required: &["Lock-Session"];
    DELETE "/v1/sessions/{session}" closeSession, sessions::close => Json(schema_for::<ClosedBody>),
        "Close a session", "Releases all locks that belong to the session, and cancels its waiting claims.",
        headers: KEYED, required: &["Lock-Session"];
    POST "/v1/sessions/{session}:keepalive" keepSessionAlive, sessions::keep_alive => Json(schema_for::<KeptBody>),
        "Keep a session alive", "Extends the session and its locks by its `ttl` from now. Send this after each third of the `ttl`.",
        headers: KEYED, required: &["Lock-Session"];
    POST "/v1/sessions/{session}:kill" killSession, force_unlock::kill_session => Json(schema_for::<KilledBody>),
        "End the session of another client",
        "An operator ends the session of a client that is dead or stuck, with all its locks and waiting claims.",
        headers: KEYED, required: &["reason", "hard"], in_example: &["by"], error_codes: &[codes::NO_SUCH_SESSION];

    // Users.
    GET "/v1/me" showMe, users::show_current_user => Json(schema_for::<MeBody>),
        "Show your own user", "The user of the API key in this request, with its rights.";
    GET "/v1/users" listUsers, users::list => Json(schema_for::<UsersBody>),
        "List the users", "The users with their rights, and when their API keys expire.";
    POST "/v1/users" addUser, users::add => Json(schema_for::<NewKeyBody>),
        "Add a user", "The answer has an API key, which is never shown again. It is valid for a year, or for `ttl`.",
        headers: CHANGES, required: &["user"], in_example: &["right"], error_codes: &[codes::UNKNOWN_ZONE];
    DELETE "/v1/users/{user}" removeUser, users::remove => Json(schema_for::<MarkBody>),
        "Remove a user", "The user's API keys become invalid at once.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/users/{user}:key" giveKey, users::add_api_key => Json(schema_for::<NewKeyBody>),
        "Create another API key for a user", "The user's other API keys stay valid, except with `only`.",
        headers: CHANGES, in_example: &["only"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/users/{user}:allow" allowUser, users::add_right => Json(schema_for::<MarkBody>),
        "Give a user a right",
        "The right counts in the zone `default`, or in `zone`; `*` means all zones. If the user already has it, `max_locks` and `rate` change its limits.",
        headers: CHANGES, required: &["right"], error_codes: &[codes::UNKNOWN_ZONE, codes::NOT_FOUND];
    POST "/v1/users/{user}:disallow" disallowUser, users::remove_right => Json(schema_for::<MarkBody>),
        "Remove a right from a user", "Name the right as it was given, with or without its limits.",
        headers: CHANGES, required: &["right"], error_codes: &[codes::UNKNOWN_ZONE, codes::NOT_FOUND];

    // Servers, members and the shared configuration.
    GET "/v1/cluster" showCluster, cluster::show => Json(schema_for::<ClusterBody>),
        "Show the cluster", "The servers, the leader, and the progress of the answering server.",
        is_basic: true;
    GET "/v1/servers" listServers, server_status::show_all => Json(schema_for::<ServersBody>),
        "Show the state of all servers",
        "Each server's own report, also without a majority, or why it did not answer within a second.";
    GET "/v1/server" showServer, server_status::show_local => Json(schema_for::<StatusBody>),
        "Show the state of this server", "This server's own report, also without a majority.";
    POST "/v1/cluster:transfer-leader" transferLeader, cluster::transfer_leader => Json(schema_for::<ClusterBody>),
        "Transfer the lead",
        "Transfers the lead to the member `to`, or to the fittest one. The answer names the leader at that moment.";
    GET "/v1/snapshot" saveSnapshot, backup::download_backup => File(BINARY),
        "Save a backup", "The whole state, with everything that was answered before the request. The token key is not in it.",
        error_codes: &[codes::DISK_FULL];
    POST "/v1/snapshot:confirm" confirmSnapshot, backup::confirm_backup => Json(schema_for::<backup::ConfirmedBody>),
        "Confirm a backup", "Tells this server that a backup is stored, for the metric and the alert about its age.";
    GET "/v1/config" showConfig, config::show => Json(schema_for::<ConfigBody>),
        "Show the shared configuration",
        "Members, zones with their quotas, and settings of the cluster: the same at every server. The `ETag` is the last change.";
    PATCH "/v1/config" changePolicy, config::change_policy => Json(schema_for::<MarkBody>),
        "Change settings of the cluster", "Settings that are not given stay.",
        headers: CHANGES, in_example: &["members_min", "by"];
    GET "/v1/config/history" listChanges, config::show_change_history => Json(schema_for::<HistoryBody>),
        "List changes of the configuration", "The last 64 changes with their authors, the newest first.";
    GET "/v1/config/events" listConfigEvents, list_config_events => Json(schema_for::<PastEventsBody<'static>>),
        "List past changes of the configuration", "From this server's history on disk, the oldest first.",
        in_example: &["from"];
    PUT "/v1/zones/{zone}" putZone, zone_settings::put => Json(schema_for::<MarkBody>),
        "Create or change a zone",
        "Quotas that are not given stay. `state` and `rate`, each in a request of its own, need an existing zone.",
        headers: CHANGES, in_example: &["locks", "by"];
    DELETE "/v1/zones/{zone}" removeZone, zone_settings::remove => Json(schema_for::<MarkBody>),
        "Remove a zone", "It must be empty, and `draining`. The permissions in it are removed too.",
        headers: CHANGES, error_codes: &[codes::UNKNOWN_ZONE];
    GET "/v1/members" listMembers, config::show_members => Json(schema_for::<MembersBody>),
        "List the members",
        "The servers of the cluster with their roles and planned changes, and the invitations.";
    POST "/v1/members" addMember, members::add => Json(schema_for::<NewBody>),
        "Add a member", "Start the server afterwards, with the number in the answer.",
        headers: CHANGES, required: &["peer"], in_example: &["client", "http", "role"];
    PATCH "/v1/members/{member}" moveMember, members::change_addresses => Json(schema_for::<MarkBody>),
        "Change a member's addresses",
        "Changes the addresses and the location that clients and other servers get.",
        headers: CHANGES, in_example: &["location", "by"], error_codes: &[codes::NOT_FOUND];
    DELETE "/v1/members/{member}" removeMember, members::remove => Json(schema_for::<MarkBody>),
        "Remove a member", "An observer is removed at once, a voter with the next epoch.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:role" changeRole, members::change_role => Json(schema_for::<MarkBody>),
        "Change a member's role", "The change takes effect when the cluster is ready for it.",
        headers: CHANGES, required: &["role"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:replace" replaceMember, members::replace => Json(schema_for::<NewBody>),
        "Replace a member",
        "A new member takes its role, under a new number. Use this for a server that lost its data.",
        headers: CHANGES, required: &["peer"], in_example: &["client", "http"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:approve" approveMember, members::approve => Json(schema_for::<MarkBody>),
        "Approve a server", "Admits a server that waits for approval after joining.",
        headers: CHANGES, in_example: &["by"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:drain" drainMember, members::drain => Json(schema_for::<MarkBody>),
        "Drain a server",
        "The server stops serving clients, and transfers its lead. It still votes.",
        headers: CHANGES, in_example: &["by"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members/{member}:undrain" undrainMember, members::undrain => Json(schema_for::<MarkBody>),
        "End the drain of a server", "The server serves clients again, and can lead.",
        headers: CHANGES, in_example: &["by"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/members:invite" inviteMember, members::invite => Json(schema_for::<InvitedBody>),
        "Invite a server", "A server with the `secret` can join, once.",
        headers: CHANGES, in_example: &["role", "ttl"];
    POST "/v1/members:uninvite" uninviteMember, members::withdraw_invitation => Json(schema_for::<MarkBody>),
        "Withdraw an invitation", "Names the invitation by its `secret`, or by the first digits of its `secret_hash`.",
        headers: CHANGES, in_example: &["secret"], error_codes: &[codes::MISSING, codes::NOT_FOUND];
    POST "/v1/members:join" joinCluster, members::join => Json(schema_for::<JoinedBody>),
        "Join the cluster",
        "The request of a server at its first start: with the `secret` of an invitation, or with the `id` of a member that was added.",
        required: &["peer"], in_example: &["secret", "client", "http"],
        error_codes: &[codes::CONFIG_MOVED, codes::CONFIG_UNFIT, codes::MISSING, codes::NOT_INVITED,
            codes::INVITATION_USED, codes::INVITATION_OVER, codes::NOT_FOUND];
    GET "/v1/groups" listGroups, groups::list => Json(schema_for::<GroupsBody>),
        "List the groups", "The groups of servers with their zones. A cluster without other groups is the group `home`.";
    POST "/v1/groups/{group_name}:invite" inviteGroup, groups::invite => Json(schema_for::<InvitedBody>),
        "Invite the servers of a new group",
        "`count` servers can join with the `secret`. They found the group when it gets its first zone. Until it has started, another invitation replaces this one.",
        headers: CHANGES, in_example: &["count", "ttl"];
    PATCH "/v1/groups/{group_name}" setGroupAddress, groups::set_address => Json(schema_for::<MarkBody>),
        "Tell home where a group is", "For a group whose servers have all moved while `home` could not ask them.",
        headers: CHANGES, required: &["http"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups/{group_name}:move" moveZones, groups::move_zones => Json(schema_for::<MarkBody>),
        "Move zones to a new group", "Checks that the new servers can be reached, and plans the move, whose `id` is the `change` of the answer. The list of groups shows how it ends.",
        headers: CHANGES, required: &["zones"], in_example: &["max_pause"], error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups/{group_name}:cancel-move" cancelMove, groups::cancel_move => Json(schema_for::<GroupsBody<'static>>),
        "Cancel a move", "Aborts the running move to this group, unless it is committed. The answer is the list of groups.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups/{group_name}:forget" forgetGroup, groups::forget => Json(schema_for::<MarkBody>),
        "Give up a group", "Its servers must be stopped for good. Its zones stay closed until it is restored, or they are created in a new group.",
        headers: CHANGES, error_codes: &[codes::NOT_FOUND];
    POST "/v1/groups:sync" syncGroup, peer_requests::answer => File(BINARY),
        "Answer a server of another group", "Only servers send this, for copies of users and zones, moves and restores.",
        required: &["message"], body_bytes_max: MESSAGE_BYTES_MAX, error_codes: &[codes::CONFIG_UNFIT];
    GET "/.well-known/jwks.json" listKeys, receipt_keys::show_receipt_keys => Json(schema_for::<KeySet>),
        "Show the key that signs receipts", "A JSON Web Key Set.";
    GET "/healthz" isAlive, health::healthz => Json(schema_for::<HealthBody>),
        "Check liveness", "If this fails, restart the server.",
        is_basic: true;
    GET "/readyz" isReady, health::readyz => Json(schema_for::<HealthBody>),
        "Check readiness",
        "The server knows a leader, and has applied everything that was decided at the time of the request.",
        is_basic: true;
    GET "/metrics" showMetrics, metrics::metrics => Text,
        "Show metrics", "Metrics in the text format of Prometheus.",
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
