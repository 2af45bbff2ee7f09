//! The table of commands and their answers. A row spells each field once, and these follow from it:
//!
//! | from a command | from an answer |
//! |---|---|
//! | its variants of `ClientRequest` and `Operation`, and the way from one to the other | its variant of `Answer` |
//! | its bytes in the log, and the hash by which a retry is recognized | its bytes in snapshots and digests |
//! | its registers in the native protocol, in both directions | the same |
//! | its limits, right, rate, signature and level | |
//!
//! `execute.rs` says what a command does. A command whose values are a struct, such as `Acquire`, and
//! an answer that changes later, such as `Granted`, have rows in the table of each format instead.
//! `command/claim.rs` has the options of a claim.
//!
//! | column | |
//! |---|---|
//! | `= REGISTER` | the field in the native protocol, as `wire/client/fields.rs` describes it |
//! | `native` | the command that ends the message, with its number and its row in `docs/internals/wire.md` |
//! | `log`, `snapshot` | the number in the log, and in snapshots. Empty if it depends on the values: see `protocol/log_codec.rs` |
//! | `since` | the `Level` from which all servers know the command. It is refused before that |
//! | `check` | whether the values are within their limits |
//! | `needs` | the right that a user needs, in the terms of `node/rights.rs` |
//! | `counted` | whether it counts for a user's rate. What keeps or releases a lock does not |
//! | `signs` | what a client signs if its token is bound to a key |

mod expand;

pub(crate) use expand::{parts, pick};

/// Adds one part of each row to an enum, a `match` or a table: `schema!(part [head] { rest })` becomes
/// `head { rows rest }`. `protocol/schema/expand.rs` lists the parts.
macro_rules! schema {
    ($($usage:tt)*) => {
        $crate::protocol::schema::parts! {
            { $($usage)* }

            // A request has a proof of the grant. Its server checks that, and logs key and fence.
            commands_with proof key {
                /// Release a grant.
                Release {
                    /// Whether to end all entries of a re-entrant grant, instead of one.
                    all: bool = [ALL_ENTRIES],
                }
                /// Releases a lock.
                native: UNLOCK = 0x7010, log: [], since: FIRST, check: Ok(()),
                needs: RequiredRight::Identity, counted: false,
                signs: SignedAction::Release { all: *all };

                /// Release a lease, and keep its locks closed until a time after its grant.
                ReleaseAtLeast {
                    /// That time, in milliseconds of agreed time. The locks open no later than if the
                    /// lease expired.
                    at_least_ms: u64 = AT_LEAST_MS,
                }
                /// Releases a lease, and keeps its locks closed until a time after its grant.
                native: UNLOCK_AT_LEAST = 0x704b, log: [45], since: VERSION_0_3,
                check: check_not_an_item(key).and(check_min_hold_time(*at_least_ms)),
                needs: RequiredRight::Identity, counted: false,
                signs: SignedAction::ReleaseAtLeast(*at_least_ms);

                /// Replace a grant by one with the same locks, a new fence and a new token.
                Adopt {}
                /// Replaces a grant by one with a new fence and token.
                native: ADOPT = 0x704a, log: [44], since: VERSION_0_3, check: check_not_an_item(key),
                needs: right_for_targets(Verb::Lock, [&proof.key], [ClaimRef::Grant(proof.fence)]), counted: false,
                signs: SignedAction::Adopt;

                /// Release a grant, and give its locks to the claim of a ticket before all others. If
                /// that claim cannot get all of its locks, nothing changes.
                Transfer {
                    /// The ticket of the claim, which waits for a lock of the grant.
                    to: TicketId = TICKET,
                }
                /// Releases a grant to the claim of a ticket.
                native: TRANSFER = 0x7031, log: [20], since: FIRST, check: Ok(()),
                needs: right_for_targets(Verb::Lock, [&proof.key], [ClaimRef::Grant(proof.fence), ClaimRef::Ticket(*to)]),
                counted: false,
                signs: SignedAction::Transfer(*to);

                /// Extend a lease by its ttl, counted from the entry of this command.
                Renew {
                    /// The new ttl. `None` keeps the present one.
                    ttl_ms: Option<u64> = TTL_MS,
                }
                /// Renews a lease.
                native: RENEW = 0x7011, log: [RENEW], since: FIRST,
                check: ttl_ms.map_or(Ok(()), check_ttl),
                needs: right_for_targets(Verb::Lock, [&proof.key], [ClaimRef::Grant(proof.fence)]), counted: false,
                signs: SignedAction::Renew(*ttl_ms);

                /// Remove the item that a grant has from its queue, and release its channel.
                Complete {}
                /// Reports an item as done, and releases its channel.
                native: ITEM_DONE = 0x703f, log: [34], since: IN_TIME, check: Ok(()),
                needs: RequiredRight::Identity, counted: false,
                signs: SignedAction::Done;

                /// End the attempt at the item that a grant has, and release its channel. The item is
                /// retried later, unless its attempts are used up.
                FailAttempt {}
                /// Reports a failed attempt at an item, and releases its channel.
                native: ITEM_FAILED = 0x7040, log: [35], since: IN_TIME, check: Ok(()),
                needs: RequiredRight::Identity, counted: false,
                signs: SignedAction::Fail;
            }

            commands {
                /// End the wait of a claim.
                Cancel {
                    /// The ticket of the claim.
                    ticket: TicketId = TICKET,
                }
                /// Ends the wait of a claim.
                native: CANCEL = 0x7012, log: [4], since: FIRST, check: Ok(()),
                needs: right_for_targets(Verb::Lock, [], [ClaimRef::Ticket(*ticket)]), counted: false;

                /// Like `Cancel`, but the history records the wait as skipped.
                SkipWait {
                    /// The ticket of the claim.
                    ticket: TicketId = TICKET,
                    /// The number of the run that has overtaken it.
                    newer: Fence = FENCE,
                }
                /// Like `CANCEL`, but the history records the wait as skipped for the run with the number in `FENCE`.
                native: SKIP_WAIT = 0x7051, log: [51], since: VERSION_0_4, check: Ok(()),
                needs: right_for_targets(Verb::Lock, [], [ClaimRef::Ticket(*ticket)]), counted: false;

                /// End what the claim with a key has got: its wait, or its grant. The answer is that of
                /// `Cancel` or `Release`. If the key is unknown, a late copy of the claim is refused.
                Withdraw {
                    /// The key of the claim.
                    claim: RequestId = OTHER_REQUEST,
                }
                /// Ends the wait or the grant of the claim with a request id.
                native: WITHDRAW = 0x7047, log: [43], since: VERSION_0_3, check: Ok(()),
                needs: right_for_locks(Verb::Lock, []), counted: false;

                /// End what an owner's last detached claim for a lock or a pool has got: its wait, or its
                /// grant. The answer is that of `Cancel` or `Release`.
                CancelBooking {
                    /// The owner of the claim.
                    owner: Bytes = OWNER,
                    /// Its lock, if it is not for a pool.
                    key: Option<Key> = LOCK_NAME,
                    /// Its pool.
                    pool: Option<Box<Pool>> = POOL_LABELS,
                }
                /// Ends the wait or the grant of an owner's `SET_DETACHED_LOCK`.
                native: CANCEL_BOOKING = 0x7053, log: [52], since: VERSION_0_5,
                check: check_booking(owner, key.as_ref(), pool.as_deref()),
                needs: right_for_locks(Verb::Lock, key), counted: false;

                /// Open a session.
                OpenSession {
                    /// How long the session outlives its last keep-alive, in milliseconds of agreed
                    /// time.
                    ttl_ms: u64 = { TTL_MS or TTL_MS_DEFAULT },
                    /// The session's identifier: empty, or unique among the live sessions of the zone.
                    identifier: Bytes = [IDENTIFIER],
                    /// Whether the client has several threads. While one waits, another may release
                    /// what it waits for, so deadlocks are not searched. With a single thread, a claim
                    /// that would make the session wait for itself is refused.
                    threads: bool = [THREADS],
                    /// How long the session outlives its client's last connection to any server, in
                    /// milliseconds of agreed time. `None` if it does not depend on connections.
                    grace_ms: Option<u64> = GRACE_MS,
                }
                /// Opens a session.
                native: OPEN_SESSION = 0x7019, log: [], since: FIRST,
                check: check_session_settings(*ttl_ms, identifier, *grace_ms),
                needs: right_for_locks(Verb::Lock, []), counted: true;

                /// Extend a session and all its grants by the session's ttl. It is never answered from
                /// memory (rule 15).
                KeepAlive {
                    /// The session.
                    session: SessionId = (SESSION_ID),
                }
                /// Renews a session with all of its locks.
                native: KEEP_ALIVE = 0x701c, log: [KEEP_ALIVE], since: FIRST, check: Ok(()),
                needs: right_for_targets(Verb::Lock, [], [ClaimRef::HeldBy(*session)]), counted: false;

                /// Close a session and release its grants. The client has proved the session's secret.
                CloseSession {
                    /// The session.
                    session: SessionId = (SESSION_ID),
                }
                /// Closes a session and releases its locks.
                native: CLOSE_SESSION = 0x701b, log: [8], since: FIRST, check: Ok(()),
                needs: RequiredRight::Identity, counted: false;

                /// Change the number of permits of a lock. No holder loses permits. After a reduction
                /// nothing is granted until it fits.
                Resize {
                    /// The key of the lock.
                    key: Key = LOCK_NAME,
                    /// The new number of permits.
                    capacity: u32 = CAPACITY,
                }
                /// Changes how many permits a lock has.
                native: RESIZE = 0x7033, log: [11], since: FIRST,
                check: check_permit_capacity(*capacity).and(check_not_server_managed(key, Mode::Exclusive)),
                needs: right_for_locks(Verb::Lock, [key]), counted: true;

                /// Let a fence pass the gate of a lock, unless a higher one has passed. It is for a
                /// store that cannot remember the highest fence that it has seen.
                Pass {
                    /// The key of the lock, held or free.
                    key: Key = LOCK_NAME,
                    /// The fence of a grant of the lock. `None` removes the gate.
                    fence: Option<Fence> = { FENCE unless NO_GATE },
                }
                /// Asks a lock's gate to let a fence pass. From then on it stops all lower ones.
                native: PASS = 0x703a, log: [25], since: FIRST, check: Ok(()),
                needs: right_for_locks(Verb::Lock, [key]), counted: true;

                /// Add a limit or an override, or change its maximum. No holder loses permits.
                SetLimit {
                    /// The name of the limit, or of an override as `LIMIT/OVERRIDE`.
                    name: String = LIMIT_NAME,
                    /// The pairs that a claim must have. An override also has those of its limit.
                    group: Group = GROUP,
                    /// The most permits for each combination of values. `None` counts without a bound.
                    max: Option<u32> = { CAPACITY unless NO_MAXIMUM },
                }
                /// Adds a limit or an override, or changes its maximum.
                native: SET_LIMIT = 0x703c, log: [31], since: IN_TIME,
                check: check_limit_definition(name, group, *max),
                needs: RequiredRight::Everything(Verb::Admin), counted: false;

                /// Add a limit that allows so many permits in any period, or change its maximum.
                SetRateLimit {
                    /// The name of the limit.
                    name: String = LIMIT_NAME,
                    /// The pairs that a claim must have.
                    group: Group = GROUP,
                    /// The most permits for each combination of values. `None` counts without a bound.
                    max: Option<u32> = { CAPACITY unless NO_MAXIMUM },
                    /// How long each grant counts, in milliseconds of agreed time.
                    period_ms: u64 = PERIOD_MS,
                }
                /// Adds a limit with a period, or changes its maximum.
                native: SET_RATE_LIMIT = 0x704d, log: [47], since: VERSION_0_3,
                check: check_limit_definition(name, group, *max).and(check_rate_period(*period_ms)),
                needs: RequiredRight::Everything(Verb::Admin), counted: false;

                /// Replace the taints of all paths that begin with a prefix.
                TaintPrefix {
                    /// The prefix, as `Key::for_path_prefix` makes it.
                    prefix: Key = KEY_VALUES,
                    /// The taints. None removes them.
                    taints: Tags = [TAINTS],
                }
                /// Replaces the taints of a prefix, which is the single pair `_prefix`.
                native: TAINT_PREFIX = 0x704c, log: [46], since: VERSION_0_3,
                check: check_prefix_key(prefix),
                needs: right_for_locks(Verb::Force, [prefix]), counted: false;

                /// Set and remove labels or taints by name. For a prefix it is not counted, since a busy
                /// zone must not delay a freeze.
                EditTags {
                    /// The lock or prefix, and its changes.
                    edit: TagEdit = LOCK_NAME,
                }
                /// Sets and removes labels or taints by name.
                native: EDIT_TAGS = 0x704f, log: [50], since: VERSION_0_4, check: edit.check(),
                needs: right_for_tag_edit(edit), counted: edit.key.path_prefix().is_none();

                /// Remove an override, or a limit with its overrides.
                RemoveLimit {
                    /// The name of the limit, or of an override as `LIMIT/OVERRIDE`.
                    name: String = LIMIT_NAME,
                }
                /// Removes an override, or a limit with its overrides.
                native: REMOVE_LIMIT = 0x703d, log: [32], since: IN_TIME,
                check: check_limit_name(name),
                needs: RequiredRight::Everything(Verb::Admin), counted: false;

                /// Add an item to the end of a channel of a work queue.
                Push {
                    /// The channel, as `Key::channel` makes it.
                    channel: Key = KEY_VALUES,
                    /// The data, at most `ITEM_BYTES_MAX` bytes.
                    data: Bytes = [ITEM_DATA],
                    /// Whether to update the last item of the channel instead, if no worker has it.
                    replace: bool = [REPLACE],
                    /// The time until the item joins its channel, in milliseconds of agreed time.
                    delay_ms: u64 = [DELAY_MS],
                    /// The priority, from 0 to 9, for workers that ask for that order.
                    priority: u8 = [PRIORITY],
                    /// The most attempts. With 0 the item is retried without end.
                    attempts: u32 = { ATTEMPTS_MAX or ATTEMPTS_DEFAULT },
                    /// Whether the item is retried after the others of its channel, instead of before.
                    retries_last: bool = [RETRY_LAST],
                }
                /// Adds an item to a channel of a work queue.
                native: PUSH = 0x703e, log: [33], since: IN_TIME,
                check: check_item_push(channel, data, *delay_ms, *priority),
                needs: right_for_locks(Verb::Lock, [channel]), counted: true;

                /// Let an item that no worker has wait for one at once, with all of its attempts.
                RetryItem {
                    /// The queue, as the key of its channel without pairs.
                    queue: Key = KEY_VALUES,
                    /// The item.
                    item: ItemId = ITEM,
                }
                /// Gives an item its attempts again, and ends its delay.
                native: RETRY_ITEM = 0x7041, log: [36], since: IN_TIME, check: check_queue_key(queue),
                needs: right_for_locks(Verb::Force, [queue]), counted: false;

                /// Remove an item that no worker has.
                DropItem {
                    /// The queue, as the key of its channel without pairs.
                    queue: Key = KEY_VALUES,
                    /// The item.
                    item: ItemId = ITEM,
                }
                /// Removes an item that no worker has.
                native: DROP_ITEM = 0x7042, log: [37], since: IN_TIME, check: check_queue_key(queue),
                needs: right_for_locks(Verb::Force, [queue]), counted: false;

                /// Remove an item if it has used up its attempts. One that was retried meanwhile stays.
                DropFailedItem {
                    /// The queue, as the key of its channel without pairs.
                    queue: Key = KEY_VALUES,
                    /// The item.
                    item: ItemId = ITEM,
                }
                /// Removes an item if it has used up its attempts.
                native: DROP_FAILED_ITEM = 0x7046, log: [41], since: SENDER_TIME,
                check: check_queue_key(queue), needs: right_for_locks(Verb::Force, [queue]), counted: false;
            }

            // A retry gets a copy of these.
            answers {
                /// The grant ended, and its locks went to the claim of a ticket before all others.
                Transferred {
                    /// The fence of the grant that ended.
                    fence: Fence = FENCE,
                    /// The ticket that got the locks. If it has no session, they were offered to it
                    /// (rule 32).
                    to: TicketId = TICKET,
                }
                native: TRANSFER, snapshot: 18;

                /// The grant was converted to less, or to as much, and keeps its fence.
                Converted {
                    /// The fence of the grant.
                    fence: Fence = FENCE,
                }
                native: CONVERT, snapshot: 14;

                /// The claim does not wait any more.
                Cancelled {
                    /// The ticket of the claim.
                    ticket: TicketId = TICKET,
                }
                native: CANCEL, snapshot: 6;

                /// The session is open.
                SessionOpened {
                    /// The number of the session.
                    session: SessionId = SESSION_ID,
                    /// How long the session outlives its last keep-alive, in agreed time.
                    ttl_ms: u64 = TTL_MS,
                }
                native: OPEN_SESSION, snapshot: 7;

                /// The session was closed.
                SessionClosed {
                    /// The number of the session.
                    session: SessionId = SESSION_ID,
                }
                native: CLOSE_SESSION, snapshot: 9;

                /// The lock has a new number of permits.
                Resized {
                    /// The new number of permits.
                    capacity: u32 = CAPACITY,
                }
                native: RESIZE, snapshot: 12;

                /// The data was written on the lock.
                Written {
                    /// The version of the data. Zero if there is none any more.
                    version: Version = { CARD_VERSION or Version::default() },
                }
                native: WRITE, snapshot: 19;

                /// Labels or taints were set and removed by name.
                TagsEdited {
                    /// The version of the lock's data. Zero if there is none any more.
                    version: Version = { CARD_VERSION or Version::default() },
                    /// All labels or taints before the change.
                    old: Tags = [OLD_TAGS],
                    /// All of them after it.
                    new: Tags = [NEW_TAGS],
                }
                native: EDIT_TAGS, snapshot: 28;

                /// The fence passed the lock's gate.
                Passed {
                    /// The lowest fence that may still pass. Zero if there is no gate.
                    gate: Fence = { GATE or Fence::default() },
                }
                native: PASS, snapshot: 20;

                /// The limit or override has its maximum.
                LimitSet {
                    /// Whether it did not exist before.
                    is_new: bool = [CREATED],
                }
                native: SET_LIMIT, snapshot: 21;

                /// The limit or override was removed.
                LimitRemoved {
                    /// The number of overrides that were removed with it.
                    overrides: u64 = [OVERRIDES],
                }
                native: REMOVE_LIMIT, snapshot: 22;

                /// The item is in its channel.
                Pushed {
                    /// The item.
                    item: ItemId = ITEM,
                    /// Whether an item that was there got the data, instead of a new one.
                    replaced: bool = [REPLACE],
                }
                native: PUSH, snapshot: 23;

                /// The item was removed as done, and its channel was released.
                Completed {
                    /// The item.
                    item: ItemId = ITEM,
                }
                native: ITEM_DONE, snapshot: 24;

                /// The attempt at an item ended, and its channel was released.
                AttemptFailed {
                    /// The item.
                    item: ItemId = ITEM,
                    /// The time until the next attempt, in milliseconds. It is 0 if a push has replaced
                    /// the item, and `None` if its attempts are used up.
                    retry_ms: Option<u64> = DELAY_MS,
                }
                native: ITEM_FAILED, snapshot: 25;

                /// The item waits for a worker, with all of its attempts.
                ItemRetried {
                    /// The item.
                    item: ItemId = ITEM,
                }
                native: RETRY_ITEM, snapshot: 26;

                /// The item was removed.
                ItemDropped {
                    /// The item.
                    item: ItemId = ITEM,
                }
                native: DROP_ITEM, snapshot: 27;

                /// A detached claim waits. No further answer follows, but a retry gets its present state.
                BookingQueued {
                    /// The ticket of the claim.
                    ticket: TicketId = TICKET,
                    /// The number of claims before it plus one.
                    position: u64 = POSITION,
                }
                native: SET_DETACHED_LOCK, snapshot: 29;
            }
        }
    };
}

pub(crate) use schema;
