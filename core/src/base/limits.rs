//! The limits of a cluster, its log and its locks. When one is reached, the request gets an answer
//! that says so. The limits of one connection are in `wire::client`.

use core::time::Duration;

/// Members of a cluster, including those that do not vote.
pub const MEMBERS_MAX: usize = 9;

/// Groups of servers besides the home group.
pub const GROUPS_MAX: usize = 64;
/// Zones of one move. Its plan must fit into the history of the configuration.
pub const MOVE_ZONES_MAX: usize = 256;
/// The longest pause that an operator can allow for a move.
pub const MOVE_PAUSE_MS_MAX: u64 = 600_000;
/// How long a move waits for all groups to get its plan, and then for its founders to reach the source.
pub const MOVE_STEP_TIMEOUT: Duration = Duration::from_secs(15);

/// Bytes of a member's address. With this limit all founding members fit in a superblock.
pub const ADDRESS_BYTES_MAX: usize = 112;
/// Bytes of a location, such as `au.perth.dh4`.
pub const LOCATION_BYTES_MAX: usize = 64;
/// Bytes of a zone's name.
pub const ZONE_NAME_BYTES_MAX: usize = 64;
/// Bytes of the zones, users and settings in the shared configuration. Each change copies and hashes
/// them on the node's thread. The most rules and API keys fit together if users and locks have names
/// of usual length; otherwise the change is refused.
pub const CONFIG_CONTENT_BYTES_MAX: usize = 1 << 20;
/// Bytes of the whole shared configuration. Beside its content it has 128 KiB for its history and for
/// leaving members, the warning time, revision and deadline of each API key, the withdrawn keys, and the
/// positions of the quotas for signed-in names.
pub const CONFIG_BYTES_MAX: usize = CONFIG_CONTENT_BYTES_MAX
    + (128 << 10)
    + 23 * API_KEYS_MAX
    + 8 * WITHDRAWN_KEYS_MAX
    + 2 * RULES_MAX;
/// How long a server may know of a newer configuration without getting it, before it refuses
/// clients.
pub const CONFIG_TIMEOUT: Duration = Duration::from_secs(1);
/// Changes of the shared configuration that are remembered with their authors.
pub const CONFIG_HISTORY_MAX: usize = 64;
/// How often a server tries a change of the configuration while other changes come first.
pub const CHANGE_TRIES: usize = 16;

/// Trust rules. A sign-in reads them all.
pub const TRUST_RULES_MAX: usize = 64;
/// Bytes of an encoded trust rule.
pub const TRUST_RULE_BYTES_MAX: usize = 1 << 10;
/// The longest life of a signed key, which cannot be withdrawn alone.
pub const SIGNED_KEY_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// Access rules for users.
pub const RULES_MAX: usize = 8192;
/// API keys of all users together.
pub const API_KEYS_MAX: usize = 8192;
/// Removed API keys that are remembered, so that no file brings them back.
pub const WITHDRAWN_KEYS_MAX: usize = 16_384;
/// The longest validity of an API key in milliseconds, ten years.
pub const API_KEY_MS_MAX: u64 = 3650 * 24 * 3_600_000;
/// Bytes of the lock pattern in a rule: 255 of a path, and the rest of its canonical form.
pub const LOCK_PATTERN_BYTES_MAX: usize = 255 + 8;

/// Open invitations for new servers.
pub const INVITES_MAX: usize = 16;
/// The longest validity of an invitation in milliseconds, a week.
pub const INVITE_MS_MAX: u64 = 7 * 24 * 3600 * 1000;

/// Entries in quick succession after which a follower tries to defer its syncs (rule 53). It has then
/// measured how long decisions take.
pub const STREAK_TO_DEFER: u32 = 64;

/// Bytes of one log entry.
pub const ENTRY_BYTES_MAX: usize = 1 << 20;
/// Commands in one log entry.
pub const ENTRY_COMMANDS_MAX: usize = 4096;
/// Bytes of one command: the largest key, a holder's name, and space for the rest.
pub const COMMAND_BYTES_MAX: usize = 24 << 10;

/// The cost of the commands in one entry (`machine/execute/cost_estimate.rs`), unless it has only one.
pub const ENTRY_COST_MAX: usize = 256;
/// Entries that a leader proposes for one sync of its log.
pub const GROUP_ENTRIES_MAX: usize = 4;
/// Work after which a round applies no further entry (`Node::total_work`), less than a millisecond.
pub const APPLY_WORK_MAX: u64 = 32 << 10;

/// Slots that a leader may have open: proposed and not decided.
pub const OPEN_SLOTS_MAX: usize = 1024;
/// Bytes that a leader may have open: proposed and not decided.
pub const OPEN_BYTES_MAX: usize = 8 << 20;
/// Commands that wait at the leader for a slot.
pub const PROPOSALS_MAX: usize = 16 << 10;
/// Requests of one server's own clients that wait for the log. This is less than [`COMMAND_ID_WINDOW`], so
/// a retry leaves that window only if it waits while as many other requests are done.
pub const PENDING_MAX: usize = 16 << 10;
/// For how many newer commands of a server the machine still recognizes a forwarded one.
pub const COMMAND_ID_WINDOW: usize = 64 << 10;
/// Clients of one server that wait for a ticket.
pub const WAITING_MAX: usize = 128 << 10;
/// Reads of one server that wait for the leader, and also those that wait for a budget.
pub const READS_MAX: usize = 16 << 10;
/// One in this many of those reads may be for a request with an unknown API key.
pub const STRANGER_SHARE_OF_READS: usize = 64;
/// A server asks the leader at most this often for such requests alone.
pub const STRANGER_READ_INTERVAL: Duration = Duration::from_millis(10);
/// Work of one round for each lane of reads (`machine/view/read_budget.rs`), about half a millisecond.
pub const READ_WORK_MAX: usize = 16 << 10;
/// How long a lane of reads rests when its budget leaves queries over. Without the rest, each round of
/// a command would include a slice, and the busy thread would lose its core to others more often.
pub const READ_PAUSE: Duration = Duration::from_millis(1);
/// Requests for a backup that wait for a snapshot at one server.
pub const BACKUPS_MAX: usize = 8;

/// Applied entries that stay in memory for followers that lag a little.
pub const WINDOW_SLOTS_MAX: usize = 4096;
/// Bytes of applied entries that stay in memory for followers that lag a little.
pub const WINDOW_BYTES_MAX: usize = 16 << 20;
/// Bytes of entries in one message: in an answer to a follower that catches up, in an accept, or in
/// a part of a promise.
pub const BATCH_BYTES_MAX: usize = 256 << 10;
/// Bytes of one frame between servers: a batch of entries, one of which may have the largest size,
/// and a head.
pub const FRAME_BYTES_MAX: usize = (1 << 20) + (512 << 10);

/// Bytes of log entries after which a snapshot is due.
pub const SNAPSHOT_BYTES: u64 = 128 << 20;
/// The minimum that each entry counts towards [`SNAPSHOT_BYTES`]. On the disk an entry is in a
/// group, which takes whole sectors.
pub const SNAPSHOT_ENTRY_BYTES_MIN: u64 = 4 << 10;
/// Bytes of one chunk of a snapshot.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 << 10;
/// Records that one slice of a snapshot writes, which takes about half a millisecond.
pub const SNAPSHOT_SLICE_RECORDS: usize = 2048;
/// Chunks that a server requests at a time.
pub const SNAPSHOT_WINDOW: u32 = 4;
/// Messages to peers that wait until the disk has what they state. A further message is dropped, as
/// if the network had lost it, and its receiver asks again.
pub const HELD_OUTPUTS_MAX: usize = 1024;
/// How long a source of a snapshot may be silent before the receiver tries another one.
pub const SNAPSHOT_SOURCE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a server keeps an old snapshot for a peer that asks for nothing of it.
pub const PIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How many newer snapshots may become durable before a server drops an old one that a peer is
/// fetching. The log since then stays too.
pub const PIN_NEWER_MAX: u32 = 8;
/// How often a server that cannot make snapshots asks a peer for one that is due.
pub const SNAPSHOT_REQUEST_EVERY: Duration = Duration::from_secs(1);
/// The longest pause after a received snapshot could not be stored. The first pause is
/// [`SNAPSHOT_REQUEST_EVERY`], and each later one is twice as long.
pub const SNAPSHOT_REQUEST_WAIT_MAX: Duration = Duration::from_secs(64);
/// Bytes per second that a server sends to peers that catch up, from its log and snapshots.
pub const CATCHUP_BYTES_PER_SECOND: u64 = 32 << 20;
/// Bytes that a server may send at once to peers that catch up, after a pause.
pub const CATCHUP_BYTES_MAX: u64 = 1 << 20;
/// Chunks of a snapshot that may be on their way to the disk. A faster writer waits.
pub const SNAPSHOT_CHUNKS_OPEN: usize = 16;

/// The lowest election timeout (T_e), and the default. `config/election_timeout.rs` says which of the times
/// here grow with a higher one.
pub const ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(150);
/// The highest election timeout. A request can still outlast the election that follows it.
pub const ELECTION_TIMEOUT_MAX: Duration = Duration::from_secs(5);
/// How often a server pings its peers.
pub const PING_INTERVAL: Duration = Duration::from_millis(40);
/// How long a candidate waits for each server that ranks before it.
pub const RANK_DELAY: Duration = Duration::from_millis(25);
/// The longest time for which a server that failed as leader is not preferred.
pub const LEADERSHIP_BACKOFF_MAX: Duration = Duration::from_secs(15 * 60);
/// How old a leader's oldest open proposal may get before it reports that it has no quorum (rule
/// 26).
pub const COMMIT_STALL: Duration = Duration::from_secs(2);
/// How long a candidate or a leader waits for slow disks of its majority (rule 48). A promise takes
/// four syncs.
pub const DISK_TIMEOUT: Duration = Duration::from_secs(8);
/// How long the sync of a fast disk may hold up the node. Then a standby thread runs it.
pub const SYNC_BLOCKS_MAX: Duration = Duration::from_millis(10);
/// How long a forwarded command may be missing from the log before it is forwarded again.
pub const FORWARD_RETRY: Duration = Duration::from_millis(250);
/// How long a server may reach no leader before it ends and refuses requests that need one. An
/// election takes less.
pub const LEADERLESS_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Within this time a server that is cut off has ended all open requests, with the default T_e.
pub const CUT_OFF_NOTICE: Duration = Duration::from_secs(3);
/// How many waits, and how many watches, a server ends or checks again in one step.
pub const DISMISSALS_MAX: usize = 256;
/// How long a request may wait for the log before its client gets "outcome unknown".
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which the last group of the log is followed by an empty one (rule 12).
pub const TRAILING_SEAL_AFTER: Duration = Duration::from_millis(10);

/// Bytes of a path, or of a pair's name.
pub const NAME_BYTES_MAX: usize = 1 << 10;
/// Bytes of one value of a pair.
pub const VALUE_BYTES_MAX: usize = 4 << 10;
/// Bytes of one canonical key.
pub const KEY_BYTES_MAX: usize = 16 << 10;
/// Pairs of one key.
pub const KEY_PAIRS_MAX: usize = 64;
/// Bytes of a lock's labels, of its taints, and of the taints that a claim tolerates, each in
/// canonical form.
pub const TAGS_BYTES_MAX: usize = 1 << 10;
/// Bytes of all data written on the locks of one zone, including their keys.
pub const METADATA_BYTES_MAX: usize = 64 << 20;
/// Keys of one claim. All of them together have at most `KEY_BYTES_MAX` bytes.
pub const CLAIM_KEYS_MAX: usize = 64;
/// Bytes of a holder's name.
pub const HOLDER_BYTES_MAX: usize = 128;
/// Bytes of an owner's name.
pub const OWNER_BYTES_MAX: usize = 128;
/// Bytes of the reason that an operator gives.
pub const REASON_BYTES_MAX: usize = 255;
/// Bytes of a user's name.
pub const PRINCIPAL_BYTES_MAX: usize = 128;
/// Bytes of a session's identifier.
pub const IDENTIFIER_BYTES_MAX: usize = 1 << 10;

/// The shortest time that a session may outlive its client's last connection. It covers two of the
/// waits after which a server may have another leader, and four of those after which a client pings
/// a silent server.
pub const GRACE_MS_MIN: u64 = 2_000;
/// Servers whose connections keep one session alive. It is more than a client connects to.
pub const SESSION_SERVERS_MAX: usize = 16;

/// The shortest ttl: twice the longest grace after a change of leader.
pub const TTL_MS_MIN: u64 = 500;
/// The longest ttl of a session, and the longest minimum time: 24 hours. Below level 5 it also bounds leases.
pub const TTL_MS_MAX: u64 = 24 * 3_600_000;
/// The longest ttl of a lease, 30 days.
pub const LEASE_MS_MAX: u64 = 30 * TTL_MS_MAX;
const _: () = assert!(LEASE_MS_MAX < 1 << 32, "a grant stores its ttl in 32 bits");
/// The longest period of a rate limit. Each grant in it keeps a record.
pub const RATE_PERIOD_MS_MAX: u64 = 24 * 3_600_000;
/// The most prefixes with taints in one zone.
pub const TAINTED_PREFIXES_MAX: usize = 64;
/// A lock with a shorter ttl than this comes with a warning.
pub const TTL_MS_SHORT: u64 = 3_000;
/// The longest lifetime of a static lock that expires, ten years.
pub const FIXED_MS_MAX: u64 = 3650 * 24 * 3_600_000;
/// The ttl of a lock whose client names none.
pub const TTL_MS_DEFAULT: u64 = 30_000;
/// The longest wait of a claim.
pub const WAIT_MS_MAX: u64 = LEASE_MS_MAX;
/// The longest wait below level 6, and that of a native claim which names none.
pub const SHORT_WAIT_MS_MAX: u64 = 24 * 3_600_000;
/// The longest notice of a revocation.
pub const NOTICE_MS_MAX: u64 = 24 * 3_600_000;
/// A claim for several devices keeps none idle while it needs a lease that has more time left.
pub const LONG_LEASE_MS: u32 = 6 * 3_600_000;
/// The highest priority of a claim. The lowest is 0, which is also the default.
pub const PRIORITY_MAX: u8 = 9;
/// How much earlier a claim counts for each level of priority (rule 35).
pub const PRIORITY_STEP: Duration = Duration::from_secs(60);
/// The longest lock delay, for which a lost lock stays closed (rule 41).
pub const LOCK_DELAY_MS_MAX: u64 = 60_000;
/// How long an offer to a waiting claim without a session is valid if its client has to come back
/// (rule 32).
pub const OFFER_MS: u64 = 5_000;
/// How long an offer to a waiting claim is valid if a server has the client's connection, since
/// that server answers at once. After that the claims behind it go first.
pub const ANSWER_MS: u64 = 1_000;
/// For how long a claim's first request shows that its client is alive, if that client can repeat it.
pub const REQUEST_FRESHNESS: Duration = Duration::from_millis(250);
/// From level 4 on, the leader ends an offer after one of these times. If it does not, the offer ends
/// this much later.
pub const OFFER_RESERVE_MS: u64 = 10_000;
/// How long a client without a connection may take to ask again for its waiting claim or its static
/// lock, in agreed time.
pub const POSITION_RETENTION: Duration = Duration::from_secs(30);
/// Requests that were answered with one static lock and are remembered. After more of them, the
/// lock counts as known to its client.
pub const ANSWERED_MAX: usize = 16;
/// How long the answer to a request without a session is kept, in agreed time (rule 38).
pub const DEDUPE_MS: u64 = 60_000;
/// For how long a client may repeat a request with a key. The last attempt takes effect within
/// `REQUEST_TIMEOUT`, while the log still remembers the first.
pub const KEY_RETRY_MAX: Duration = Duration::from_secs(49);
/// Answers to requests without a session that a zone keeps.
pub const DEDUPE_MAX: usize = 1 << 20;
/// Answers of a session that are kept without confirmation by its client (rule 38).
pub const SESSION_WINDOW: u64 = 128;

/// How often a session may enter a re-entrant grant. One more is refused (`quota`).
pub const ENTRIES_MAX: u32 = 65_535;
/// Grants of one live session that operators have taken or revoked. One more is refused (`quota`),
/// because every keep-alive lists them.
pub const TAKEN_MAX: usize = 64;
/// Sessions ended by operators that a zone remembers. Their clients learn that an operator ended
/// the session. Others only learn that it is gone.
pub const KILLED_SESSIONS_MAX: usize = 64;
/// Waits that a search for a deadlock follows (rule 34).
pub const DEADLOCK_VISITS_MAX: usize = 1000;
/// Searches of full length for a deadlock in one entry, or a larger number of shorter ones. Claims
/// that would need another search are proposed again.
pub const DEADLOCK_SEARCHES_MAX: usize = 64;
/// Visits of all those searches together, from level 3 on. They take about a millisecond.
pub const ENTRY_VISITS_MAX: usize = 8 * DEADLOCK_VISITS_MAX;
/// Pieces of left-over work that one entry looks at, from level 3 on. A queue may have nothing to serve,
/// or wait for a search, and then uses no keys.
pub const ENTRY_CHANNELS_MAX: usize = 512;
/// Zones of one cluster.
pub const ZONES_MAX: usize = 1024;
/// The largest capacity of a lock that is shared by permits.
pub const PERMITS_MAX: u32 = 1 << 30;
/// Keys of all grants and tickets of one zone together.
pub const LOCKS_MAX: usize = 16 << 20;
/// Keys of all tickets of one zone, which is the number of its queue entries.
pub const TICKETS_MAX: usize = 1 << 20;
/// Sessions of one zone.
pub const SESSIONS_MAX: usize = 1 << 20;
/// Keys that one entry may take from expired holders or give to waiters. From level 3 on, its commands
/// may cause as many again. The next entries do the rest (rule 42).
pub const EXPIRY_BATCH_MAX: usize = 256;
/// From level 3 on, the keys that an entry ends or serves before so many commands. So a backlog delays
/// a few commands little, and still keeps up with many.
pub const fn key_budget_for_commands(commands: usize) -> usize {
    if commands == 0 { 96 } else { 32 + commands }
}
/// From level 3 on, the time from an entry that leaves work over to the next one, unless a command comes.
/// Without it, all servers would be busy until the backlog ends, and each command would wait for an entry.
pub const BACKLOG_PAUSE: Duration = Duration::from_millis(2);
/// Keys of expired holders and waiting claims that one entry removes in addition, because they
/// block its commands; from level 3 on, [`EXPIRY_BATCH_MAX`]. Commands that are blocked by more are
/// proposed again (rule 42).
pub const OVERDUE_BATCH_MAX: usize = ENTRY_COMMANDS_MAX;
/// For how long after a change of leader no ttl ends, so that waiting renewals reach the new leader. It does
/// not follow T_e, since agreed time stands still while there is no leader.
pub const GRACE: Duration = Duration::from_millis(300);
/// A change of leader extends ttls at most once in this agreed time.
pub const GRACE_INTERVAL: Duration = Duration::from_secs(10);
/// Queues that are searched for the longest ones. The search blocks the node.
pub const QUEUES_SCANNED_MAX: usize = 16 << 10;
/// Events of locks that a server remembers, for all zones together.
pub const HISTORY_MAX: usize = 128 << 10;
/// Bytes of the keys and names in the events of locks that a server remembers. This is at least two
/// pages for each zone.
pub const HISTORY_BYTES_MAX: usize = 2 * ZONES_MAX * HISTORY_PAGE_BYTES;
/// Bytes of one page of events. The largest key fits, with its holder's name, user and owner, an
/// operator and a reason.
pub const HISTORY_PAGE_BYTES: usize = 32 << 10;
/// Events in one answer.
pub const HISTORY_PAGE_MAX: usize = 1000;
/// Bytes of the keys and names in one answer with more than one event.
pub const HISTORY_ANSWER_BYTES: usize = 1 << 20;
/// The records that a node gathers for the history on disk before it passes them to its host.
pub const HISTORY_BATCH_BYTES: usize = 64 << 10;
/// The smallest `history_size` but zero. A smaller one would not hold the events of one entry.
pub const HISTORY_SIZE_MIN: u64 = 1 << 20;
/// The largest `history_size`. The list of the files grows with it, and is written as a whole.
pub const HISTORY_SIZE_MAX: u64 = 100 << 30;
/// The largest `history_age` in milliseconds: ten years.
pub const HISTORY_AGE_MS_MAX: u64 = 3653 * 24 * 3600 * 1000;
/// Corrections of the time of day that the state remembers, for the starts of grants.
pub const CLOCK_STEPS_MAX: usize = 256;
/// Waiters that are listed before a waiting claim when its client asks for its position.
pub const AHEAD_SHOWN_MAX: usize = 16;
/// Recent grants of a lock from which its waiting time is estimated.
pub const PACE_GRANTS: usize = 16;
/// Events that are searched for recent grants, for all locks of a claim together.
pub const PACE_EVENTS_MAX: usize = 2_000;
/// Clients of one server that watch locks.
pub const WATCHES_MAX: usize = 16 << 10;
/// The longest wait of a `WATCH` at a server. After that the client asks again, at a server that
/// has a leader. Proxies give up on an answer after 60 s by default.
pub const WATCH_MS_MAX: u64 = 50_000;
/// The minimum pause between two answers to a client that watches many locks. Each has all events
/// until then.
pub const WATCH_PAUSE: Duration = Duration::from_millis(20);
/// Locks in one page of a list.
pub const PAGE_MAX: usize = 1000;
/// Bytes of a selector, or of an order, as text.
pub const SELECTOR_BYTES_MAX: usize = 4 << 10;
/// Conditions in one selector. Each is looked up among the pairs of each key.
pub const SELECTOR_TERMS_MAX: usize = 64;
/// Depth of nested parentheses in a selector.
pub const SELECTOR_DEPTH_MAX: usize = 16;
/// Pairs by which a list is sorted.
pub const ORDER_NAMES_MAX: usize = 8;
/// Bytes of the name of a limit, an override or a work queue.
pub const LIMIT_NAME_BYTES_MAX: usize = 64;
/// Canonical bytes of the pairs of a limit's group, of a claim for limits, or of a channel. A claim
/// may hold a copy of them for each of its limits.
pub const PAIRS_BYTES_MAX: usize = 1 << 10;
/// Limits and overrides of one zone.
pub const LIMITS_MAX: usize = 64 << 10;
/// Limits and overrides that apply to one claim.
pub const CLAIM_LIMITS_MAX: usize = 64;
/// Bytes of an item's data.
pub const ITEM_BYTES_MAX: usize = 16 << 10;
/// Items of one work queue, including failed ones. A worker's search may pass all of them.
pub const QUEUE_ITEMS_MAX: usize = 100_000;
/// Bytes of the items of one work queue.
pub const QUEUE_BYTES_MAX: usize = 128 << 20;
/// Bytes of the items of one zone.
pub const ZONE_ITEM_BYTES_MAX: usize = 256 << 20;
/// Different combinations of queue, selector, order and tolerated taints with which the workers of
/// one zone wait. Each push checks those of its queue. A queue remembers as many round robins.
pub const SELECTORS_MAX: usize = 256;
/// Such combinations for which a zone remembers the channels that they reject: all that wait, and some
/// that do not.
pub const WORKER_KINDS_MAX: usize = SELECTORS_MAX + 64;
/// Steps of the searches for channels in one entry, of which one zone gets half. A step skips a channel
/// for good (rule 42).
pub const SEARCH_STEPS_MAX: usize = 384;
/// The longest delay of an item, a year.
pub const ITEM_DELAY_MS_MAX: u64 = 365 * 24 * 3_600_000;
/// The attempts of an item whose client names no number.
pub const ATTEMPTS_DEFAULT: u32 = 10;
/// The pause after the first failed attempt of an item. Each later one is twice as long.
pub const RETRY_FIRST: Duration = Duration::from_secs(1);
/// The longest pause between two attempts of an item.
pub const RETRY_MAX: Duration = Duration::from_secs(5 * 60);
/// How long an item is kept after its last attempt failed.
pub const FAILED_ITEM_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// Holders shown in a refusal.
pub const BLOCKERS_SHOWN_MAX: usize = 3;
/// Holders that are searched for those to show, since some may be expired and not yet removed.
pub const BLOCKERS_SOUGHT_MAX: usize = 64;
/// Claims for any of several locks that a search for a deadlock passes. After that it assumes that
/// the queues behind further ones are free.
pub const CHOICES_PASSED_MAX: usize = 64;
/// Claims of a cycle of waits that a refusal names, from its beginning and its end.
pub const CYCLE_SHOWN_MAX: usize = 8;
/// Locks shown with one session, and also tickets.
pub const SESSION_SHOWN_MAX: usize = 10;
/// Holders shown with one lock.
pub const HOLDERS_SHOWN_MAX: usize = 100;
/// Waiters shown with one lock.
pub const WAITERS_SHOWN_MAX: usize = 100;

/// The most items in a fair queue that takes `most` from any lane.
pub const fn fair_queue_capacity(most: usize) -> usize {
    most + most / 4
}

const _: () = {
    assert!(COMMAND_BYTES_MAX < ENTRY_BYTES_MAX);
    assert!(BATCH_BYTES_MAX + ENTRY_BYTES_MAX <= FRAME_BYTES_MAX);
    assert!(SNAPSHOT_CHUNK_BYTES <= BATCH_BYTES_MAX);
    assert!(KEY_BYTES_MAX + HOLDER_BYTES_MAX + PRINCIPAL_BYTES_MAX < COMMAND_BYTES_MAX);
    assert!(
        KEY_BYTES_MAX + HOLDER_BYTES_MAX + REASON_BYTES_MAX + PRINCIPAL_BYTES_MAX
            < COMMAND_BYTES_MAX
    );
    assert!(
        KEY_BYTES_MAX + VALUE_BYTES_MAX + 2 * TAGS_BYTES_MAX + PRINCIPAL_BYTES_MAX
            < COMMAND_BYTES_MAX
    );
    assert!(ITEM_BYTES_MAX + PAIRS_BYTES_MAX + PRINCIPAL_BYTES_MAX < COMMAND_BYTES_MAX);
    assert!(fair_queue_capacity(PENDING_MAX) < COMMAND_ID_WINDOW);
    // Commands overtake each other in the leader's queue.
    assert!(3 * fair_queue_capacity(PROPOSALS_MAX) < COMMAND_ID_WINDOW);
    // A request can take effect only while its key is remembered.
    assert!(
        KEY_RETRY_MAX.as_nanos() + REQUEST_TIMEOUT.as_nanos()
            < Duration::from_millis(DEDUPE_MS).as_nanos()
    );
    // A grant stores each of them in two bytes.
    assert!(LOCK_DELAY_MS_MAX >> 16 == 0 && ENTRIES_MAX >> 16 == 0);
    assert!(GRACE.as_nanos() < Duration::from_millis(TTL_MS_MIN).as_nanos());
    assert!(PING_INTERVAL.as_millis() * 3 < ELECTION_TIMEOUT_MIN.as_millis());
    // A server notices each of the two times at its next ping.
    assert!(
        2 * ELECTION_TIMEOUT_MIN.as_millis()
            + LEADERLESS_TIMEOUT.as_millis()
            + 2 * PING_INTERVAL.as_millis()
            < CUT_OFF_NOTICE.as_millis()
    );
    assert!(COMMIT_STALL.as_millis() + ELECTION_TIMEOUT_MAX.as_millis() < DISK_TIMEOUT.as_millis());
};
