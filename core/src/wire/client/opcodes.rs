//! The 16-bit numbers (opcodes) of the commands in the native protocol.
//!
//! A message is a sequence of commands. A command with a parameter sets a *register*: one field of the message, such
//! as `TTL_MS`. A command without a parameter, such as `SET_LOCK`, acts on the registers that are set. It then clears
//! them, except for those marked "Stays" below.
//!
//! The top four bits of a number determine the parameter:
//!
//! - 0 to 6: a value of 1, 2, 4, 8, 16, 32 or 64 bytes.
//! - 8 to 11: a string, after its length in 1, 2, 4 or 8 bytes.
//! - Otherwise: none.
//!
//! `schema!` adds the commands of `protocol/schema.rs` to the list below, and passes the whole list to `commands!`,
//! which defines a constant for each. A test checks that `docs/internals/wire.md` has a matching row for each.

use crate::base::limits::{
    HOLDER_BYTES_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX, OWNER_BYTES_MAX, TAGS_BYTES_MAX,
    VALUE_BYTES_MAX,
};
use crate::protocol::schema::schema;

/// The role of a command.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum CommandRole {
    /// Sets a register.
    Register,
    /// A client's request, and in most cases also the end of its answer.
    Execute,
    /// Ends one row of a list. `ADD_KEY`, which ends one key of a claim, is also used in requests.
    Row,
    /// The end of an answer, and never a request.
    Answer,
    /// Keeps its number, and is not served by this version.
    Reserved,
}

macro_rules! commands {
    ($($(#[$doc:meta])* $name:ident = $number:literal $kind:ident,)*) => {
        $($(#[$doc])* pub const $name: u16 = $number;)*

        /// Every command, with its number, name and kind.
        pub const ALL: &[(u16, &str, CommandRole)] = &[$(($number, stringify!($name), CommandRole::$kind)),*];

        /// The role of the command with this number. `None` if this version does not know it.
        pub const fn kind(number: u16) -> Option<CommandRole> {
            match number {
                $($number => Some(CommandRole::$kind),)*
                _ => None,
            }
        }
    };
}

schema! { numbers [commands!] {
    /// How the lock is shared: 0 exclusive, 1 shared, 2 null, 3 concurrent read, 4 concurrent write, 5 protected
    /// write.
    LOCK_MODE = 0x0000 Register,
    /// What ends the lock: 0 its ttl (lease), 1 a release (static lock), 2 the end of the session (session lock).
    LIFE = 0x0001 Register,
    /// 1 (default): a retry is known by `REQUEST_ID`. 0: the id only names the answer.
    REMEMBER = 0x0002 Register,
    /// 1: the answer to a retry. It extends no deadline.
    REPLAYED = 0x0003 Register,
    /// 1: the grant had ended before.
    ALREADY = 0x0004 Register,
    /// 1: the same request may succeed later.
    RETRYABLE = 0x0005 Register,
    /// Whether the request was applied: 0 no, 1 unknown, 2 yes.
    OUTCOME = 0x0006 Register,
    /// 1: more rows follow on the next page.
    MORE = 0x0007 Register,
    /// 1: this server is the leader.
    LEADER = 0x0008 Register,
    /// The server may have lost its quorum.
    JEOPARDY = 0x0009 Reserved,
    /// Priority of a claim, 0 to 9.
    PRIORITY = 0x000a Register,
    /// 1 in a query: the server may answer from what it has applied. 1 in an answer: it did.
    STALE = 0x000b Register,
    /// 1: the session may enter the lock again while it holds it.
    REENTRANT = 0x000c Register,
    /// 1: release the lock, however often the session has entered it.
    ALL_ENTRIES = 0x000d Register,
    /// 1: at once, though the holder may still rely on its lock.
    HARD = 0x000e Register,
    /// Kind of an event: 1 a claim waits, 2 its wait ended, 3 granted, 4 released, 5 converted, 6 replaced by
    /// another grant of its holder, 7 revoked, 8 expired, 9 taken by force, 10 session killed, 11 free after a lock
    /// delay, 12 written on.
    EVENT = 0x000f Register,
    /// 1: events are missing between `MOMENT` and the first row, because this server has forgotten them.
    CUT = 0x0010 Register,
    /// One of the claim's locks is enough. The value is the index of the first to try, in their order, and round; 0
    /// is the first.
    ANY = 0x0011 Register,
    /// 1: remove the lock's gate.
    NO_GATE = 0x0012 Register,
    /// State of an item: 1 waiting, 2 delayed, 3 retrying, 4 taken, 5 failed.
    ITEM_STATE = 0x0013 Register,
    /// 1: a push updates the channel's last item, or did so; in the row of a limit: overrides count instead.
    REPLACE = 0x0014 Register,
    /// 1: the item is retried after the others of its channel.
    RETRY_LAST = 0x0015 Register,
    /// 1: the limit counts without a bound.
    NO_MAXIMUM = 0x0016 Register,
    /// 1: the limit is new.
    CREATED = 0x0017 Register,
    /// 1: the server sends `MEMBER_ADDRESSES` on this connection.
    MEMBERS_WANTED = 0x001d Register,
    /// 1, before `MEMBER_ADDRESSES`: the server runs with `--dev`.
    DEV = 0x001e Register,
    /// 1: the session's client has several threads, so deadlocks are not searched.
    THREADS = 0x001f Register,
    /// 1: the claim waits for the removal of a taint.
    TAINTED = 0x0020 Register,
    /// How many locks `SET_COUNTED_LOCKS` takes.
    LOCK_COUNT = 0x0021 Register,
    /// 1: `EDIT_TAGS` changes taints, and not labels.
    OF_TAINTS = 0x0022 Register,
    /// 1: the list for a pool has its first free locks by name.
    POOL_FIRST = 0x0023 Register,

    /// Number of an execute command that this server knows; repeated.
    CAPABILITY = 0x1000 Register,
    /// Number of the command that was executed.
    OK_COMMAND = 0x1001 Reserved,
    /// Number of the execute command that the server does not know.
    INVALID_COMMAND = 0x1002 Register,
    /// Number of the error.
    ERROR_CODE = 0x1003 Register,
    /// Version of this protocol.
    VERSION = 0x1004 Register,

    /// Number of the execute command to explain; default `SET_LOCK_WAIT`.
    EXPLAINED = 0x1005 Register,

    /// The ttl in seconds.
    EXPIRE_SECONDS = 0x2000 Register,
    /// Number of permits that a claim takes, instead of a mode.
    PERMITS = 0x2001 Register,
    /// Selects one of 64 sets of registers, 0 to 63, for all that follows.
    STREAM_ID = 0x2002 Register,
    /// Most rows of one page.
    LIMIT = 0x2003 Register,
    /// How long a session outlives its client's last connection to any server. Without it only the ttl counts.
    GRACE_MS = 0x2004 Register,
    /// How long the lock stays closed after its holder lost it; in a row of that holder, what is left of the delay.
    LOCK_DELAY_MS = 0x2005 Register,
    /// Number of permits that the lock has.
    CAPACITY = 0x2006 Register,
    /// How often the session has entered the lock.
    ENTERED = 0x2007 Register,
    /// Most attempts of an item; 0: no end; default 10.
    ATTEMPTS_MAX = 0x2008 Register,
    /// Attempts of an item so far.
    ATTEMPTS = 0x2009 Register,
    /// Number of a lease's renewal, from 1. In a request: the one that it follows; 0: the grant.
    RENEWAL = 0x200a Register,
    /// Exit status of a failed attempt at an item, as a signed number.
    EXIT_STATUS = 0x200b Register,
    /// Between servers, as the first command: the number of the zone for which a connection is forwarded.
    FORWARDED_ZONE = 0x200c Register,
    /// Between servers: how long the following commands of all streams have waited at the forwarding server.
    FORWARDED_AGE_MS = 0x200d Register,
    /// With `PING`: close the connection after this long without input.
    SILENCE_MS = 0x200e Register,

    /// Fence of a grant.
    FENCE = 0x3001 Register,
    /// Position in the log at which the answer is true.
    LOG_INDEX = 0x3002 Register,
    /// The ttl in milliseconds.
    TTL_MS = 0x3003 Register,
    /// How long to wait, in milliseconds.
    LOCK_WAIT_TIMEOUT_MS = 0x3004 Register,
    /// Number of the last change of the shared configuration that the server knows.
    CONFIG_ID = 0x3005 Register,
    /// Number of the request in its session, from 1.
    REQUEST_SEQ = 0x3006 Register,
    /// The client has the answers to all requests of its session up to this number.
    DONE_THROUGH = 0x3007 Register,
    /// Number of a waiting claim.
    TICKET = 0x3008 Register,
    /// Position in the queue, from 1; 0: the lock is being offered to the claim, or the claim has missed its offer and must be repeated.
    POSITION = 0x3009 Register,
    /// What is left of a lifetime, in milliseconds.
    REMAINING_MS = 0x300a Register,
    /// How long the holder has had the lock, in milliseconds.
    HELD_MS = 0x300b Register,
    /// How long a claim has waited, in milliseconds.
    WAITING_MS = 0x300c Register,
    /// Number of waiting claims.
    WAITERS = 0x300d Register,
    /// The cluster's agreed time in nanoseconds.
    AGREED_TIME_NS = 0x300e Register,
    /// Number of a server.
    SERVER_ID = 0x300f Register,
    /// Digest of the server's state at `LOG_INDEX`.
    DIGEST = 0x3010 Register,
    /// Estimated wait in milliseconds.
    ETA_MS = 0x3015 Register,
    /// When a claim is given up.
    DEADLINE_MS = 0x3011 Reserved,
    /// Hash of the shared configuration after that change, and of every state before it.
    CONFIG_HASH = 0x3012 Register,
    /// Highest fence that holds the lock; missing if it is free.
    HIGHEST_FENCE = 0x3013 Register,
    /// An operator revoked the grant: it ends in so many milliseconds at the latest, whatever is renewed.
    REVOKED_MS = 0x3014 Register,

    /// Version of what is written on the lock; 0: nothing.
    CARD_VERSION = 0x3016 Register,
    /// Highest fence that has passed the lock's gate; 0: there is no gate.
    GATE = 0x3017 Register,
    /// Number of an item.
    ITEM = 0x3018 Register,
    /// Time until an item joins its channel, or is retried.
    DELAY_MS = 0x3019 Register,
    /// Permits of a limit that are in use.
    PERMITS_USED = 0x301a Register,
    /// Grants that are older than the limit, so that it does not count them.
    UNCOUNTED = 0x301b Register,
    /// Number of overrides that were removed with their limit.
    OVERRIDES = 0x301c Register,
    /// `LOG_INDEX` of the last answer that the client had when it sent this attempt; 0: none.
    SENT_AFTER = 0x301d Register,
    /// The minimum time of a lock from its grant, in milliseconds.
    AT_LEAST_MS = 0x301e Register,
    /// How long a grant counts for a rate limit, in milliseconds.
    PERIOD_MS = 0x301f Register,
    /// Items of a queue that wait, are delayed or will be retried.
    DEPTH = 0x3030 Register,
    /// Channels whose next item waits for a worker.
    READY_CHANNELS = 0x3031 Register,
    /// Items that workers have.
    ITEMS_TAKEN = 0x3032 Register,
    /// Items whose attempts are used up.
    ITEMS_FAILED = 0x3033 Register,
    /// Bytes that count towards a queue's bound.
    QUEUE_BYTES = 0x3034 Register,
    /// A random number. With it, `LIST` chooses the locks that a claim for a pool should name.
    POOL_SEED = 0x3035 Register,
    /// Between answers, after `MEMBERS_WANTED`: the API key expires soon, in so many milliseconds.
    KEY_EXPIRES_IN_MS = 0x3036 Register,

    /// Session of the request; 0: none. Stays.
    SESSION_ID = 0x4000 Register,
    /// Name of the request, chosen by the client.
    REQUEST_ID = 0x4001 Register,
    /// Id of the cluster.
    CLUSTER_ID = 0x4002 Register,
    /// Session of another client.
    OTHER_SESSION = 0x4003 Register,
    /// Position of an event: 8 bytes of `LOG_INDEX`, and 8 of its number there, of which the highest means the end
    /// of that entry.
    MOMENT = 0x4004 Register,
    /// Trace id of the request in the logs of all servers, as in W3C Trace Context.
    TRACE = 0x4005 Register,
    /// Only with groups: the ID of the server's group in `HELLO`, and that of the zone's group before `OWNER_ADDRESSES`.
    GROUP_ID = 0x4006 Register,
    /// The `REQUEST_ID` of the claim to withdraw.
    OTHER_REQUEST = 0x4007 Register,

    /// Ed25519 key that the token is bound to, or will be.
    UNLOCK_PUBLIC_KEY = 0x5000 Register,
    /// Token of the grant.
    UNLOCK_TOKEN = 0x5001 Register,
    /// Secret that proves the session.
    SESSION_SECRET = 0x5002 Register,
    /// Signature of the request by the key that the token is bound to.
    UNLOCK_SIGNATURE = 0x6000 Register,

    /// Takes the lock if that is possible at once.
    SET_LOCK = 0x7000 Execute,
    /// Takes the lock, or waits for it.
    SET_LOCK_WAIT = 0x7001 Execute,
    /// The client has the lock.
    LOCKED = 0x7002 Answer,
    /// The client does not get the lock.
    LOCK_FAILED = 0x7003 Answer,
    /// First message of a server; from a client, a check that the server is of `CLUSTER_ID`.
    HELLO = 0x7004 Execute,
    /// Makes this and all later requests of the connection as the user of an API key.
    AUTHENTICATE = 0x7005 Execute,
    /// Ends the row of a holder.
    HOLDER_ROW = 0x7006 Row,
    /// Ends the row of a waiting claim.
    WAITER_ROW = 0x7007 Row,
    /// Ends the row of a lock, after those of its holders and waiting claims.
    LOCK_ROW = 0x7008 Row,
    /// Ends the row of a server.
    SERVER_ROW = 0x7009 Row,
    /// Ends the row of an event.
    EVENT_ROW = 0x700a Row,
    /// Ends the row of a lock that a session holds.
    GRANT_ROW = 0x700b Row,
    /// Ends the row of a claim that a session waits with.
    TICKET_ROW = 0x700c Row,
    /// Ends the row of a limit, after those of its holders.
    LIMIT_ROW = 0x700d Row,
    /// Ends the row of an item, also before the registers of its grant.
    ITEM_ROW = 0x700e Row,
    /// Ends the row of a work queue.
    QUEUE_ROW = 0x700f Row,
    /// Reads the state of a lock.
    QUERY = 0x7013 Execute,
    /// Reads events of locks, or waits for the next one.
    WATCH = 0x7014 Execute,
    /// Lists the servers.
    SERVERS = 0x7015 Execute,
    /// Checks that the server answers.
    PING = 0x7016 Execute,
    /// Answers `PING`.
    PONG = 0x7017 Answer,
    /// Clears all registers of the stream.
    RESET = 0x7018 Execute,
    /// Proves a session on this connection.
    RESUME_SESSION = 0x701a Execute,
    /// Adds the lock that the registers name to a list of several: in claims, and in answers.
    ADD_KEY = 0x701d Row,
    /// Lists locks.
    LIST = 0x701e Execute,
    /// Changes or reads the shared configuration, which operators do over HTTP.
    CONFIGURE = 0x701f Reserved,
    /// The list of servers changed.
    SERVERS_CHANGED = 0x7022 Reserved,
    /// Changes the mode or the permits of a grant.
    CONVERT = 0x7030 Execute,
    /// Asks a holder for its lock, and ends the grant after a time.
    REVOKE = 0x7032 Execute,
    /// Checks whether a grant holds.
    VERIFY = 0x7034 Execute,
    /// Ends the grant of another client at once.
    FORCE_UNLOCK = 0x7035 Execute,
    /// Reads the position of a waiting claim, or waits until it changes.
    PLACE = 0x7037 Execute,
    /// Ends the session of another client at once.
    KILL_SESSION = 0x7036 Execute,
    /// Writes a value, labels or taints on a lock.
    WRITE = 0x7038 Execute,
    /// Tells what another command would do.
    EXPLAIN = 0x7039 Execute,
    /// Lists what a session holds and waits for.
    BELONGINGS = 0x703b Execute,
    /// Lists limits and overrides.
    LIST_LIMITS = 0x7043 Execute,
    /// Lists the items of a work queue.
    LIST_ITEMS = 0x7044 Execute,
    /// Lists work queues.
    LIST_QUEUES = 0x7045 Execute,
    /// Takes a lock for an owner. It waits for `LOCK_WAIT_TIMEOUT_MS`, if that is set.
    SET_OWNED_LOCK = 0x7048 Execute,
    /// Finds the grant of an owner, with its token.
    FIND_OWNED = 0x7049 Execute,
    /// Takes `LOCK_COUNT` of several locks. It waits for `LOCK_WAIT_TIMEOUT_MS`, if that is set.
    SET_COUNTED_LOCKS = 0x704e Execute,
    /// Finds the holder and the lock of a fence.
    FIND_HOLDER = 0x7050 Execute,
    /// Takes a lock or devices of a pool for an `OWNER`, or leaves a claim that waits without its client.
    SET_DETACHED_LOCK = 0x7052 Execute,
    /// As `SET_OWNED_LOCK`, with `REQUIRED_LIMITS`. `OWNER` is optional.
    SET_LIMITED_LOCK = 0x7054 Execute,

    /// Name of the holder, for people.
    HOLDER = 0x8000 Register,
    /// Why an operator ends or revokes a grant, or why an attempt at an item failed.
    REASON = 0x8001 Register,
    /// Name of the operator who ends or revokes a grant.
    TAKEN_BY = 0x8002 Register,
    /// Name of the worker whose attempt at an item failed last.
    FAILED_WORKER = 0x8003 Register,
    /// The owner of a grant.
    OWNER = 0x8004 Register,

    /// User of the connection.
    USERNAME = 0x9000 Register,
    /// API key of a user.
    PASSWORD = 0x9001 Register,
    /// User of a service, on whose behalf it acts. Empty: none. Stays.
    ON_BEHALF_OF = 0x9002 Register,
    /// Name of the zone; default `default`. Stays.
    ZONE = 0x9003 Register,
    /// Location of the client, or of a server. Stays.
    LOCATION_DOMAIN = 0x9004 Register,
    /// Name of a lock, if it is a path.
    LOCK_NAME = 0x9005 Register,
    /// Name of a server.
    SERVER_NAME = 0x9006 Reserved,
    /// Name of the client program, for logs. Stays.
    CLIENT_NAME = 0x9007 Register,
    /// Name of a session, unique among the live ones of the zone.
    IDENTIFIER = 0x9008 Register,
    /// The error in words.
    ERROR_TEXT = 0x9009 Register,
    /// Address of a server for native clients.
    CLIENT_ADDRESS = 0x900a Register,
    /// Address of a server for HTTP.
    HTTP_ADDRESS = 0x900b Register,
    /// Name of a limit, or `LIMIT/OVERRIDE`.
    LIMIT_NAME = 0x900c Register,
    /// Name of a work queue.
    QUEUE_NAME = 0x900d Register,
    /// Between servers, after `FORWARDED_ZONE`: the client whose connection is forwarded.
    FORWARDED_FOR = 0x900e Register,
    /// Limits that must apply, separated by commas.
    REQUIRED_LIMITS = 0x900f Register,
    /// With `LIST`: only locks held under this owner.
    HELD_BY_OWNER = 0x9010 Register,
    /// With `LIST`: only locks that this user holds.
    HELD_BY_USER = 0x9011 Register,

    /// Text that is written on a lock, for other clients.
    VALUE = 0xa000 Register,
    /// Name of a lock as typed pairs, in canonical bytes.
    KEY_VALUES = 0xa001 Register,
    /// Only locks whose name in canonical bytes begins with this.
    KEY_PREFIX = 0xa002 Register,
    /// Only locks after this one, in canonical bytes.
    KEY_AFTER = 0xa003 Register,
    /// Request for a certificate.
    CSR = 0xa004 Reserved,
    /// Condition on the pairs of a name, as text of at most 4 KiB.
    SELECTOR = 0xa005 Register,
    /// Order of a list, as text; by name if it is missing. After a page in order of `waiting()`, it has the length
    /// of the queue of `KEY_AFTER`: `waiting(7)`.
    ORDER = 0xa006 Register,
    /// Fences of the session's locks that operators took or revoked, 8 bytes each.
    TAKEN = 0xa007 Register,
    /// How many milliseconds the session still has each lock of `TAKEN`, 8 bytes each; missing if all were taken.
    TAKEN_LEFT_MS = 0xa008 Register,
    /// Labels of a lock: typed pairs in canonical bytes, at most 1 KiB.
    LABELS = 0xa009 Register,
    /// Taints of a lock, in the form of `LABELS`: a claim has to tolerate them.
    TAINTS = 0xa00a Register,
    /// Taints that a claim accepts; in a list, those that a lock may have.
    TOLERATES = 0xa00b Register,
    /// Condition on the labels of a lock, as text.
    LABEL_SELECTOR = 0xa00c Register,
    /// Data of an item.
    ITEM_DATA = 0xa00d Register,
    /// Group of a limit, in canonical bytes; an empty byte string stands for any value.
    GROUP = 0xa00e Register,
    /// Only limits that apply to these pairs, in canonical bytes.
    LIMIT_PAIRS = 0xa00f Register,
    /// Once, before an answer of a forwarded connection: the native addresses of the zone's group, separated by commas.
    OWNER_ADDRESSES = 0xa010 Register,
    /// Between answers: the native addresses of the group that answers, separated by commas.
    MEMBER_ADDRESSES = 0xa011 Register,
    /// Before `MEMBER_ADDRESSES`: the HTTP addresses of the same servers.
    MEMBER_HTTP_ADDRESSES = 0xa012 Register,
    /// The longest prefix of a path that has taints.
    TAINTED_PREFIX = 0xa013 Register,
    /// The taints of `TAINTED_PREFIX`.
    PREFIX_TAINTS = 0xa014 Register,
    /// In the form of `LABELS`: the pairs that `EDIT_TAGS` sets; in its answer, all after the change.
    NEW_TAGS = 0xa015 Register,
    /// In the form of `LABELS`: pairs whose names `EDIT_TAGS` removes; in its answer, all before the change.
    OLD_TAGS = 0xa016 Register,
    /// The taints that the claim for a pool tolerates.
    POOL_TOLERATES = 0xa017 Register,
    /// The pool of a claim or a booking: a condition on labels, as text. `KEY_PREFIX` and `SELECTOR` narrow it.
    POOL_LABELS = 0xa018 Register,

    /// The claim waits. Its end comes later under the same `REQUEST_ID`.
    ACCEPTED = 0xc000 Answer,
    /// The request is refused.
    REJECTED = 0xc001 Answer,
    /// The client could not prove its name.
    INVALID_AUTH = 0xc002 Reserved,
}}

/// The longest string that a command may have, in bytes. It is also defined for unknown commands.
pub const fn text_bytes_max(number: u16) -> usize {
    match number {
        HOLDER | TAKEN_BY | FAILED_WORKER => HOLDER_BYTES_MAX,
        OWNER => OWNER_BYTES_MAX,
        VALUE => VALUE_BYTES_MAX,
        LABELS | TAINTS | PREFIX_TAINTS | TOLERATES | NEW_TAGS | OLD_TAGS | POOL_TOLERATES => {
            TAGS_BYTES_MAX
        }
        // The top four bits give the size of the string's length field: one byte for 8, and two for 9.
        _ => match number >> 12 {
            8 => 255,
            9 => NAME_BYTES_MAX,
            _ => KEY_BYTES_MAX,
        },
    }
}
