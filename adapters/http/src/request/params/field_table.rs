//! The table of all fields of requests.
//!
//! A row has the name of a field; its type, and how it is read; its schema, an example and a
//! description. `requests!`, beside each handler, says which request has which fields.
#![allow(
    non_camel_case_types,
    non_upper_case_globals,
    reason = "types and constants are called like the fields"
)]

use super::duration::{self, TtlParam};
use super::field_spec::FieldParser::{self, Checked, Custom, Parsed};
use super::field_spec::ValueSyntax::{
    Digits, Duration, Flag, Json, Number, NumberOrNone, OneOf, Pattern, Text, TextOr, Ttl,
};
use super::field_spec::{FieldSpec, Parameter};
use super::lock_set;
use super::parsers::{self, AnyOfStrategy, ROLES};
use crate::request::field_reader::BODY_BYTES_MAX;
use crate::request::rotation_stage::RotationStage;
use crate::request::typed_time;
use jiff::tz::TimeZone;
use std::num::NonZeroU32;
use tenure_core::base::ids::{Fence, ItemId, NodeId, RequestSeq, TicketId, Version};
use tenure_core::base::limits::{
    ADDRESS_BYTES_MAX, CLAIM_KEYS_MAX, FIXED_MS_MAX, HOLDER_BYTES_MAX, ITEM_BYTES_MAX,
    ITEM_DELAY_MS_MAX, LIMIT_NAME_BYTES_MAX, LOCATION_BYTES_MAX, LOCK_DELAY_MS_MAX, MEMBERS_MAX,
    MOVE_PAUSE_MS_MAX, NAME_BYTES_MAX, NOTICE_MS_MAX, OWNER_BYTES_MAX, PAGE_MAX, PERMITS_MAX,
    PRINCIPAL_BYTES_MAX, PRIORITY_MAX, RATE_PERIOD_MS_MAX, REASON_BYTES_MAX, SELECTOR_BYTES_MAX,
    TAGS_BYTES_MAX, TRUST_RULE_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX, ZONE_NAME_BYTES_MAX,
};
use tenure_core::base::token::{PublicKey, SessionText, Signature, TokenText, from_hex};
use tenure_core::base::value_parsers::{
    ParsedDuration, parse_bool, parse_byte_size, parse_integer, trim_pasted_value,
};
use tenure_core::config::{Access, ElectionTimeout, Enforcement, Role};
use tenure_core::protocol::command::{Mode, parse_limit_names};
use tenure_core::protocol::key::Key;
use tenure_core::protocol::lock_set::LockSet;
use tenure_core::protocol::tags::Tags;
use tenure_core::query::{ChannelOrder, EventId, Group, ItemState, Order, Selector};

const PLAIN: FieldParser<String> = Custom(parsers::parse_any_text);
const WORD: FieldParser<String> = Custom(parsers::parse_unquoted_text);
const FLAG: FieldParser<bool> = Parsed(parse_bool, "expected true or false");
const BOUND: FieldParser<Option<u64>> = Parsed(
    parsers::parse_number_or_none,
    "expected a number, or \"none\"",
);
const SELECTOR: FieldParser<Selector> = Custom(parsers::parse_selector);
const ORDER: FieldParser<Order> =
    Checked(|text| Order::parse(text).map_err(|error| error.to_string()));
const SEQ: FieldParser<RequestSeq> = Parsed(
    parsers::parse_request_seq,
    "expected the number of a request: 1, 2, 3 …",
);

/// The longest time that programs print, with room to spare.
const TIME_BYTES_MAX: usize = 128;
const SEARCH_BYTES_MAX: usize = 256;

/// The name of a limit, an override or a work queue.
const NAME: &str = "^[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}$";

/// The schema of pairs. A value is text, or has a type.
const PAIRS: &str = r#"{"type": "object", "minProperties": 1, "additionalProperties": {
    "type": ["object", "string", "number", "boolean"],
    "required": ["type", "value"], "additionalProperties": false, "properties": {
        "type": {"enum": ["u8", "u16", "u32", "u64", "i8", "i16", "i32", "i64", "f32", "f64", "string", "bytes"]},
        "value": {"type": ["string", "number"]}}}}"#;
/// The schema of the group of a limit.
const GROUP: &str = r#"{"type": ["array", "object"], "minItems": 1, "items": {"type": "string"},
    "minProperties": 1, "additionalProperties": {"type": ["object", "string", "number", "boolean", "null"]}}"#;
/// The schema of a list of locks with their modes.
const LOCKS: &str = r#"{"type": "array", "minItems": 1, "maxItems": 64, "items": {
    "type": "object", "additionalProperties": false, "properties": {
        "lock": {"type": "string"}, "key_values": {"type": "object"}, "mode": {"type": "string"},
        "permits": {"type": "integer"}, "capacity": {"type": "integer"}}}}"#;

const TEXTS: &str = r#"{"type": "array", "items": {"type": "string"}}"#;

/// The schema of an exit status, which has 32 bits with or without a sign.
const EXIT_STATUS: &str = r#"{"type": "integer", "minimum": -2147483648, "maximum": 4294967295}"#;

/// The field, header or part of an address with this name.
pub(crate) fn find_spec(name: &str) -> &'static FieldSpec {
    let mut known = PLACES.iter().chain(FIELDS);
    let found = known.find(|field| field.name() == name);
    found.unwrap_or_else(|| panic!("nothing says what {name} is"))
}

macro_rules! fields {
    ($($field:ident: $type:ty = $read:expr, $form:expr, $example:literal, $about:literal;)*) => {
        $(
            pub(crate) type $field = $type;
            pub(crate) const $field: Parameter<$type> = Parameter {
                field: FieldSpec::new(stringify!($field), $form, $example, $about),
                parser: $read,
            };
        )*
        const FIELDS: &[FieldSpec] = &[$($field.field),*];
    };
}

/// Fields that some requests read in another way.
macro_rules! variants {
    ($($variant:ident: $type:ty = $read:expr, $field:ident;)*) => {$(
        pub(crate) type $variant = $type;
        pub(crate) const $variant: Parameter<$type> = Parameter { field: $field.field, parser: $read };
    )*};
}

/// Fields with the name of another one, and a meaning of their own.
macro_rules! namesakes {
    ($($namesake:ident as $field:ident: $type:ty = $read:expr, $form:expr, $example:literal, $about:literal;)*) => {$(
        pub(crate) type $namesake = $type;
        pub(crate) const $namesake: Parameter<$type> = Parameter {
            field: FieldSpec::new($field.name(), $form, $example, $about),
            parser: $read,
        };
    )*};
}

macro_rules! places {
    ($($name:literal, $form:expr, $example:literal, $about:literal;)*) => {
        /// What is only in addresses and headers.
        const PLACES: &[FieldSpec] = &[
            token.field.with_name("Lock-Token"),
            session.field.with_name("Lock-Session"),
            $(FieldSpec::new($name, $form, $example, $about)),*
        ];
    };
}

places! {
    "ticket", Digits, "77", "A waiting claim: the `ticket` of an answer.";
    "key_id", Pattern("^([0-9a-fA-F]{2}){4,32}$"), "5f0c81d2", "The `id` or the `hash` of an API key.";
    "rule_id", Pattern("^[0-9a-fA-F]{8}$"), "7c1e09b4", "The `id` of a trust rule.";
    "member", Digits, "3", "The number of a server.";
    "group_name", Pattern("^[a-zA-Z0-9._-]{1,64}$"), "perth", "The name of a group of servers.";
    "name", Pattern(NAME), "per-repo", "The name of a limit.";
    "override", Pattern(NAME), "web", "The name of an override of the limit.";
    "queue", Pattern(NAME), "deploys", "The name of a work queue.";
    "item", Digits, "77", "The `item` of another answer.";
    "Idempotency-Key", Text(255), "deploy-4711",
        "Identifies the request: a retry with the same key within 60 s, at any server, is never executed twice. A waiting claim gets 202 when its retry arrives at the same server.";
    "Sent-After", Digits, "4711",
        "The `Lock-Index` of the last answer that the client has, or 0. The request takes effect within 10 s of agreed time after it was sent, or is refused as `late`.";
    "If-Match", Pattern("^\"?[0-9]+\"?$"), r#""17""#,
        "Execute the request only if this is still the `ETag`: the fence of the grant, or the last change of the configuration.";
    "Last-Event-ID", Text(64), "4711.1", "The position after which a stream of events continues. Browsers send it automatically.";
    "session", Pattern("^[0-9a-f]{32}$"), "00000000000000010000000000000007",
        "The `session` of an answer. It is not a secret.";
}

fields! {
    lock: Key = Checked(|text| Key::from_text(text).map_err(|error| error.to_string())),
        Text(NAME_BYTES_MAX), "deploy/prod",
        "The name of a lock, as in answers: any text, or pairs such as `{env=\"prod\"}`. In an address, `/` may be written as `%2F`.";
    zone: String = PLAIN, Text(ZONE_NAME_BYTES_MAX), "batch", "The name of a zone.";
    token: TokenText = Parsed(|text| TokenText::parse(trim_pasted_value(text)), "expected the `token` of a grant: <fence>.<64 hex digits>"),
        Pattern("^[0-9]+\\.[0-9a-f]{64}(\\.[0-9a-f]{64})?$"), "17.ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb",
        "The `token` of the grant, its secret. (A parameter `token` works too, but ends up in the logs of proxies.)";
    session: SessionText = Parsed(|text| SessionText::parse(trim_pasted_value(text)), "expected the `secret` of a session: <32 hex digits>.<64 hex digits>"),
        Pattern("^[0-9a-f]{32}\\.[0-9a-f]{64}$"), "00000000000000010000000000000007.3f79bb7b435b05321651daefd374cdc681dc06faa65e374e38337b88ca046dea",
        "The `secret` of the session that makes this request. (A parameter `session` works too, but ends up in the logs of proxies.)";
    key_values: Key = Custom(parsers::parse_key_pairs),
        Json(PAIRS), r#"{"env":{"type":"string","value":"prod"},"shard":{"type":"u8","value":5}}"#,
        "The lock on these pairs. The type `bytes` takes hex digits, and a number may be a string. A value without a `type` is text: `{\"env\": \"prod\"}`.";
    all: LockSet = Custom(lock_set::parse_lock_list), Json(LOCKS), r#"[{"lock":"queue/in","mode":"shared"},{"lock":"deploy/eu"}]"#,
        "Several locks, each named by `lock` or `key_values`, with its own `mode`, or `permits` and `capacity`. Only in JSON.";
    any: AnyOfStrategy = Parsed(AnyOfStrategy::parse, r#"expected "first", "random" or "round-robin""#), OneOf(&["first", "random", "round-robin"]), "first",
        "Take one of several locks: the first free one, a random one, or each in turn.";
    prefix: String = PLAIN, Text(NAME_BYTES_MAX), "deploy/", "Only names that begin with this.";
    selector: Selector = SELECTOR, Text(SELECTOR_BYTES_MAX), r#"env="prod""#,
        "Only locks, or identifiers of sessions, with matching pairs, such as `env=\"prod\" and shard>=3u8`.";
    labels: Tags = Custom(parsers::parse_tags), Text(TAGS_BYTES_MAX), r#"{kind="gpu"}"#,
        "The labels of a lock, such as `{kind=\"gpu\"}`; in a search, a condition on them, such as `kind=\"gpu\"`.";
    reserved: bool = FLAG, Flag, "true", "Also the locks with reserved pairs, such as those of limits and work queues.";
    overlap: bool = FLAG, Flag, "true", "Lock each pair by itself, so that sets with a common pair exclude each other.";
    holder: String = Custom(parsers::parse_bounded_text), Text(HOLDER_BYTES_MAX), "alice",
        "The holder's name, for people. Default: the session's `identifier`, the user, or the client's IP address.";
    owner: String = Custom(parsers::parse_owner), Text(OWNER_BYTES_MAX), "ann",
        "A name for the grant. For the same user it replaces the token in a renewal, a release and a check. A claim for a lock that its owner holds is refused.";
    booked_by: String = Custom(parsers::parse_owner), Text(OWNER_BYTES_MAX), "ann", "Only the waiting bookings of this `owner`.";
    ttl: TtlParam = Checked(duration::parse_ttl), Ttl, "60s",
        "The time until the lock ends without a renewal: 500 ms to 30 days, for a session to 24 h; default `30s`. `none`: until it is released. `connection`: as long as the client reads the response; not with an `Idempotency-Key`, a `public_key` or a session. Such a lock can be released and verified. Do not renew it. An upgrade ends the response.";
    expires: ParsedDuration = Checked(duration::parse_bounded_duration::<FIXED_MS_MAX>), Duration, "7d",
        "Instead of a `ttl`: the lock ends after this time, 500 ms to ten years, and needs no renewal.";
    wait: ParsedDuration = Checked(duration::parse_wait), Duration, "20ms", "How long to wait. Default: not at all.";
    mode: Mode = Custom(parsers::parse_mode), OneOf(&["exclusive", "shared", "nl", "cr", "cw", "pr", "pw", "ex"]), "exclusive",
        "The mode of the lock. Default: `exclusive`.";
    permits: u32 = Custom(parsers::parse_permits), Number(1, PERMITS_MAX as u64), "1",
        "The number of permits to take, of the lock's `capacity`. In a claim with `limits` and no `capacity`: of each limit; default: 1.";
    capacity: u32 = Custom(parsers::parse_permits), Number(1, PERMITS_MAX as u64), "3", "The number of permits that the lock has.";
    r#async: bool = FLAG, Flag, "true", "If the claim has to wait, answer 202 at once, with a `ticket` to poll. Needs an `Idempotency-Key` or `seq`.";
    ask_again: ParsedDuration = Checked(duration::parse_ask_again), Duration, "2s",
        "Answer 202 if the claim still waits after this time, 10 ms to 50 s. Repeat the request within 4 s, with the same `Idempotency-Key`. When the claim's turn comes after more than 250 ms, the open request gets 202 with position 0, and the next request gets the lock. Earlier repeats at the same server write nothing to the log.";
    detached: bool = FLAG, Flag, "true",
        "Book when free: if the claim has to wait, answer 202, and grant it later without a client. For one lock or `labels`. Needs `owner`, and `ttl` or `expires`. `wait` defaults to `30d`.";
    lock_delay: ParsedDuration = Checked(duration::parse_bounded_duration::<LOCK_DELAY_MS_MAX>), Duration, "5s",
        "How long the lock stays closed after its holder has lost it; at most 60 s.";
    priority: u8 = Custom(parsers::parse_count), Number(0, PRIORITY_MAX as u64), "0",
        "The priority of the claim: each level counts as an arrival one minute earlier.";
    tolerates: Tags = Custom(parsers::parse_tags), Text(TAGS_BYTES_MAX), r#"{broken="fan"}"#,
        "Taints of the lock to accept.";
    public_key: PublicKey = Parsed(parsers::parse_public_key, "expected an Ed25519 key: 64 hex digits"),
        Pattern("^[0-9a-fA-F]{64}$"), "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
        "An Ed25519 public key: each use of the token then needs a signature by it.";
    signature: Signature = Parsed(|text| Signature::parse(trim_pasted_value(text)), "expected 128 hex digits"),
        Pattern("^[0-9a-fA-F]{128}$"), "3e23e8160039594a33894f6564e1b1348bbd7a0088d42c4acb73eeaed59c009d2e7d2c03a9507ae265ecf5b5356885a53393a2029d241394997265a1a25aefc6",
        "A signature by the key that the token is bound to, of the action and the token, such as `release 7.ab…`. In a claim: by `public_key`, of its locks and that key, such as `take \"a\" exclusive d7…`.";
    seq: RequestSeq = SEQ, Number(1, u64::MAX), "1",
        "The number of the request in its session: 1, 2, 3 and so on. A retry has the same number.";
    done_through: RequestSeq = SEQ, Number(0, u64::MAX), "0",
        "The client has the answers to all requests up to this number. Default: the one before `seq`. A client with concurrent requests must set it, or gets `forgotten`.";
    follows: u32 = Custom(parsers::parse_count), Number(0, u32::MAX as u64), "0",
        "The `renewal` of the last answer, or 0 after the grant. Only with it, or with `shorten`, does a shorter `ttl` move the end of the lease earlier.";
    shorten: bool = FLAG, Flag, "true",
        "Let `ttl` move the end of the lease earlier. Needs an `Idempotency-Key`. Repeat the request until it is answered before you renew again, or a late copy may shorten that renewal.";
    reentrant: bool = FLAG, Flag, "true", "The session can take the lock again while it holds it.";
    deadlines: bool = FLAG, Flag, "true",
        "With `ttl=connection`: each line after the grant has `deadline_ms`, for how long after the client sent its request the lock is held, even if the connection ends.";
    adopt: bool = FLAG, Flag, "true",
        "Take the grant over from another process. It gets a new `token` and `fence`, so only one process can adopt it.";
    at_least: ParsedDuration = Checked(duration::parse_bounded_duration::<TTL_MS_MAX>), Duration, "10m",
        "Keep the lock closed until this long after its grant, but no longer than its lease would last. A release warns if the lease ends sooner.";
    client_address: std::net::SocketAddr = Parsed(|text| trim_pasted_value(text).parse().ok(), "expected IP:PORT, with an IPv6 address in brackets"),
        Text(64), "10.0.0.7:50412", "The local address and port of the client's socket. The server compares it with the peer of the connection.";
    strict: bool = FLAG, Flag, "true", "With `owner`: fail with `not-held` if that owner does not hold the lock.";
    all_entries: bool = FLAG, Flag, "true", "Release the lock even if the session has taken it several times.";
    identifier: String = Custom(parsers::parse_session_name), TextOr(PAIRS), "web-1",
        "A name for the client: any text of at most 1 KiB, or pairs in any order, given like `key_values` or as text: `{app=\"web\"}`. It is unique among a user's open sessions in a zone. Text keeps its spelling; only a JSON object, and pairs in braces as Tenure prints them, are sorted.";
    threads: bool = FLAG, Flag, "true",
        "Several threads use this session: one can release a lock while another waits, so deadlocks are not detected.";
    version: Version = Parsed(|text| parse_integer(text).map(Version::new), "expected the `version` of another answer"),
        Digits, "0", "Write only if the lock still has data of this `version`; `0`: only if it has none.";
    value: String = Custom(parsers::parse_bounded_text), Text(VALUE_BYTES_MAX), "10.0.0.7:9000", "Any text; an empty one removes it.";
    taints: Tags = Custom(parsers::parse_tags), Text(TAGS_BYTES_MAX), r#"{broken="fan"}"#,
        "Reasons not to take the lock: only claims that tolerate them get it.";
    fence: Fence = Parsed(|text| parse_integer(text).map(Fence::new), "expected the `fence` of a grant"),
        Number(0, u64::MAX), "17", "The fencing token of the grant.";
    set: Tags = Custom(parsers::parse_tags), Text(TAGS_BYTES_MAX), r#"{slot="left"}"#,
        "The pairs to add. Each replaces the one with its name.";
    remove: bool = FLAG, Flag, "true", "Remove the gate.";
    to: TicketId = Parsed(|text| parse_integer(text).map(TicketId::new), "expected the `ticket` of a waiting claim"),
        Digits, "77", "The `ticket` of the next holder, or the number of the next leader.";
    receipt: bool = FLAG, Flag, "true", "Add a signed receipt, for a storage that cannot ask the servers.";
    reason: String = Custom(parsers::parse_bounded_text), Text(REASON_BYTES_MAX), "host-7 burnt down",
        "The reason, for the logs and the history. Not empty.";
    by: String = Custom(parsers::parse_bounded_text), Text(HOLDER_BYTES_MAX), "olga",
        "The operator's name, for people. Default: the client's IP address. With an API key, it is always the user's name.";
    hard: bool = FLAG, Flag, "true", "Required, as a confirmation: the lock is taken although its holder may still rely on it.";
    after: ParsedDuration = Checked(duration::parse_bounded_duration::<NOTICE_MS_MAX>), Duration, "10m", "How long the holder has to finish; at most 24 h.";
    sort: Order = ORDER,
        Text(NAME_BYTES_MAX), "-till", "Sort by the values of these pairs, by `waiting()`, by `random(NUMBER)`, or by `round-robin(NAME)`, which begins after that lock.";
    limit: usize = Custom(parsers::parse_count), Number(1, PAGE_MAX as u64), "10", "The maximum number of entries. Default: 100.";
    cursor: String = PLAIN, Text(NAME_BYTES_MAX), "5b1c3a2e-6465",
        "The `cursor` of the previous page, which continues the same list.";
    stale: bool = FLAG, Flag, "true",
        "Answer at once from the state of this server, also without a leader. The answer may be outdated.";
    since: EventId = Parsed(EventId::parse, "expected the `since` of another answer, or the `Lock-Index` of any"),
        Pattern("^[0-9]+(\\.[0-9]+)?$"), "0",
        "The position after which to continue: the `since` of the previous answer, or its `Lock-Index`.";
    position: u64 = Parsed(parse_integer, "expected the last known `position`"), Number(0, u64::MAX), "1",
        "The last known position: the answer comes when it changes.";
    members_min: u8 = Parsed(parse_integer, "expected a small number"), Number(0, 255), "1",
        "Servers grant new locks only while they are connected to this many members, themselves included.";
    leader_location: String = WORD, Text(LOCATION_BYTES_MAX), "au.perth",
        "The preferred location of the leader.";
    rights: Enforcement = Parsed(Enforcement::named, "expected on, warn or off"), OneOf(&["on", "warn", "off"]), "on",
        "What happens to a request without the needed permission: `on`: it is refused; `warn`: it is executed and logged; `off`: it is executed. Change it in a request of its own.";
    user: String = PLAIN, Text(PRINCIPAL_BYTES_MAX), "ci",
        "The name of a user. For permissions, also a prefix and `*`, or a service and all of its users: `dfs+*`.";
    right: String = PLAIN, Text(NAME_BYTES_MAX), "lock deploy/*",
        "A permission: `read`, `lock` or `force` with the locks, where `*` at the end stands for the rest of a name, and `{_queue=\"deploys\", *}` for all locks with these pairs; `backup`, for saving backups; or `admin`, for everything.";
    max_locks: Option<NonZeroU32> = Parsed(parsers::parse_number_or_none, "expected a number from 1, or none"), NumberOrNone, "100",
        "The most locks that the user can hold and wait for, in each zone. Only for the permission `lock`.";
    issuer: String = WORD, Text(TRUST_RULE_BYTES_MAX), "https://login.example", "The `iss` of the ID tokens.";
    audience: String = WORD, Text(TRUST_RULE_BYTES_MAX), "https://locks.example", "An `aud` of the ID tokens. For people, the client ID.";
    claims: Vec<String> = Custom(parsers::parse_texts), TextOr(TEXTS), "groups=ci",
        "`NAME=VALUE`, or a JSON list of them. Each claim must have its value, or be a list with it. A name that begins with `/` is a JSON pointer.";
    name_claim: String = WORD, Text(TRUST_RULE_BYTES_MAX), "sub", "The claim that names the person or job.";
    redirect_uris: Vec<String> = Custom(parsers::parse_texts), TextOr(TEXTS), "https://locks.example/ui",
        "For people: the address to which the provider returns them, or a JSON list. On loopback, any port matches.";
    id_token: String = WORD, Text(BODY_BYTES_MAX), "eyJhbGci", "The ID token of a job.";
    code: String = PLAIN, Text(BODY_BYTES_MAX), "SplxlOBeZQ", "Instead of `id_token`: the authorization code of a person. It needs all other fields but `user`.";
    code_verifier: String = PLAIN, Text(128), "dBjftJeZ4CVP", "The secret of PKCE.";
    nonce: String = PLAIN, Text(BODY_BYTES_MAX), "n-0S6_WzA2Mj", "The `nonce` of the authorization request.";
    client_id: String = WORD, Text(TRUST_RULE_BYTES_MAX), "tenure", "The `client_id` of the authorization request.";
    redirect_uri: String = WORD, Text(TRUST_RULE_BYTES_MAX), "https://locks.example/ui", "The address to which the provider returns the person.";
    for_import: bool = FLAG, Flag, "false", "Answer `not-ready` until all groups have level 6, and report the `authority`.";
    only: bool = FLAG, Flag, "true", "Invalidate the user's other API keys.";
    certificate: bool = FLAG, Flag, "false", "Return a client certificate that counts as an API key. Only with TLS.";
    locks: Option<u64> = BOUND, NumberOrNone, "100000", "The maximum number of grants and waiting claims in the zone.";
    tickets: Option<u64> = BOUND, NumberOrNone, "1000", "The maximum number of waiting claims in the zone.";
    sessions: Option<u64> = BOUND, NumberOrNone, "1000", "The maximum number of sessions in the zone.";
    state: Access = Parsed(Access::named, "expected open, draining or frozen"),
        OneOf(&["open", "draining", "frozen"]), "open", "Whether the zone grants new locks. Change it in a request of its own.";
    rate: Option<NonZeroU32> = Parsed(parsers::parse_number_or_none, "expected a number from 1, or none"), NumberOrNone, "500",
        "For the permission `lock`: the most changes that the user can start per second, at each server. For a zone: the most claims and new sessions per second, at each server; not with other fields.";
    role: Role = Parsed(parsers::parse_role, ROLES), OneOf(&["voter", "quorum-only", "observer"]), "observer",
        "The role of the server. A new server is a `voter` by default.";
    peer: String = Checked(parsers::parse_address), Text(ADDRESS_BYTES_MAX), "127.0.0.1:7632", "The server's address for other servers.";
    client: String = Checked(parsers::parse_address), Text(ADDRESS_BYTES_MAX), "127.0.0.1:7631",
        "The server's address for native clients.";
    http: String = Checked(parsers::parse_address), Text(ADDRESS_BYTES_MAX), "127.0.0.1:7630", "The server's address for HTTP.";
    location: String = WORD, Text(LOCATION_BYTES_MAX), "au.perth.dh4", "The location of the server.";
    approve: bool = FLAG, Flag, "true", "The server can join only after an operator has approved it.";
    secret: String = PLAIN, Text(64), "252f10c83610ebca1a059c0bae8255eba2f95be4d1d7bcfa89d7248a82d9f111",
        "The secret of an invitation.";
    stage: RotationStage = Parsed(RotationStage::named, "expected unchanged, added, swapped or dropped"),
        OneOf(&["unchanged", "added", "swapped", "dropped"]), "added", "The stage to reach. `unchanged` only checks that the server can take part.";
    old_key_id: String = WORD, Text(64), "18ac3e73", "The `token_key` in the server's status before the rotation.";
    new_key: [u8; 32] = Parsed(|text| from_hex(trim_pasted_value(text)), "expected 64 hex digits"), Pattern("^[0-9a-f]{64}$"),
        "3e23e8160039594a33894f6564e1b1348bbd7a0088d42c4acb73eeaed59c009d", "The new token key.";
    secret_hash: String = PLAIN, Pattern("^[0-9a-f]{1,64}$"), "18ac3e73",
        "The first digits of an invitation's hash, from the list of members.";
    id: NodeId = Custom(parsers::parse_member_id), Digits, "3", "The number of a member that was added.";
    level: u8 = Parsed(parse_integer, "expected a small number"), Number(0, 255), "3",
        "The highest level that the server's program knows. The default is 2.";
    count: u8 = Custom(parsers::parse_count), Number(1, MEMBERS_MAX as u64), "3", "How many servers found the group. Default: 3.";
    message: String = PLAIN, Pattern("^([0-9a-f]{2})*$"), "0707070707070707070707070707070703", "A request of another server, in hex digits.";
    zones: String = WORD, Text(BODY_BYTES_MAX), "builds,ci", "The names of zones of one group, separated by commas.";
    max_pause: ParsedDuration = Checked(duration::parse_bounded_duration::<MOVE_PAUSE_MS_MAX>), Duration, "10s",
        "The move is aborted if the zones would be unavailable for longer. Default: 10s.";
    from: String = PLAIN, Text(TIME_BYTES_MAX), "24h",
        "The start of the period: a time with its offset (RFC 3339) or in `time_zone`, an age such as `24h`, or `now`.";
    at: String = PLAIN, Text(TIME_BYTES_MAX), "5m", "Instead of a period: one time, written like `from`. It covers its whole day, minute or second, so write the milliseconds for one instant.";
    time_zone: TimeZone = Checked(typed_time::parse_time_zone), Text(64), "Europe/Berlin", "The time zone of times without an offset.";
    changed: bool = FLAG, Flag, "true", "Only the grants that began or ended in the period.";
    search: String = Custom(parsers::parse_bounded_text), Text(SEARCH_BYTES_MAX), "runner-14",
        "Only the locks that have each of these words in their name, or in that of a holder, its user or owner, or a waiter. The first 100 holders and waiters count.";
    newest: bool = FLAG, Flag, "true", "List the newest events first.";
    steps: u32 = Custom(parsers::parse_count), Number(1, 1000), "4", "Into how many steps the period is divided. Default: 60.";
    limit_name: String = WORD, Text(2 * LIMIT_NAME_BYTES_MAX + 1), "per-repo",
        "Instead of locks: the claims that have the pairs of this limit, or of this `LIMIT/OVERRIDE`.";
    entries: String = PLAIN, Pattern("^[0-9]+(\\.[0-9]+){3}$"), "0.0.100.0",
        "The slot and the time of the log entry before the wanted ones, and those of the last one.";
    freeze: bool = Parsed(|text| parse_bool(text).filter(|is_on| !is_on), "expected off: only a restore begins this freeze"),
        OneOf(&["off"]), "off", "End the freeze of a restore early. Leases of the lost cluster may still run. Not with other settings.";
    tunnel: bool = Parsed(parse_bool, "expected on or off"), OneOf(&["on", "off"]), "on",
        "Whether the HTTP port also carries native connections. Not with other settings.";
    election_timeout: ElectionTimeout = Checked(duration::parse_election_timeout), Duration, "1s",
        "How long the leader may be silent before the other servers replace it: 150ms (the default) to 5s.";
    history_age: ParsedDuration = Checked(duration::parse_history_age), Duration, "30d",
        "How long each server keeps its history; at most ten years. `0` deletes the history and turns it off. Not with other settings, except `history_size`.";
    history_size: u64 = Parsed(parse_byte_size, "expected a size, such as 500MiB or 1GiB"), Text(32), "1GiB",
        "The most history that each server keeps: 1MiB to 100GiB. `0` deletes the history and turns it off.";
    queue: String = WORD, Pattern(NAME), "deploys", "Instead of locks: the items of this work queue.";
    item: ItemId = Parsed(|text| parse_integer(text).map(ItemId::new), "expected the number of an item"), Digits, "77",
        "Only those of this item of a work queue.";
    heartbeat: bool = FLAG, Flag, "true", "Send an event every 15 s, also while nothing happens.";
    limits: Key = Custom(parsers::parse_limit_pairs), TextOr(PAIRS), r#"repo="web", user="ann""#,
        "Also take permits of all limits that apply to these pairs, given like `key_values` or as text: `repo=\"web\", user=\"ann\"`.";
    require_limit: String = Parsed(|text| parse_limit_names(text).ok(), "expected names of limits, separated by commas"), Text(NAME_BYTES_MAX), "per-repo",
        "With `limits`: fail with `no-such-limit` unless these limits apply. Separate names by commas.";
    pairs: Key = Custom(parsers::parse_limit_pairs), Text(SELECTOR_BYTES_MAX), r#"repo="web", user="ann""#,
        "Only the limits that apply to a claim with these pairs, with their use for these values, on one page.";
    group: Group = Custom(parsers::parse_limit_group), TextOr(GROUP), "repo",
        "The pairs that a claim must have: `user, kind=\"build\"`. Each value of a name without one is counted separately. In JSON also a list of names, or typed pairs with `null` for such a name. An override has the pairs of its limit too.";
    max: Option<u32> = Checked(parsers::parse_limit_maximum), NumberOrNone, "3",
        "The most permits at once for each combination of values, up to 2^30. `0` denies; `none` counts without a bound.";
    per: ParsedDuration = Checked(duration::parse_bounded_duration::<RATE_PERIOD_MS_MAX>), Duration, "1m",
        "Makes a new limit a rate: each grant counts for this time, up to 24 h, whenever it is released.";
    channel: Key = Custom(parsers::parse_key_pairs), TextOr(PAIRS), r#"kind="web", name="cart""#,
        "The pairs of the channel, given like `key_values` or as text: `kind=\"web\", name=\"cart\"`. Default: the channel without pairs.";
    data: String = Custom(parsers::parse_item_data), Text(ITEM_BYTES_MAX), "version 2", "The data of the item, as text of at most 16 KiB. A JSON object or list is stored as its text.";
    data_hex: Vec<u8> = Checked(parsers::parse_hex), Pattern("^([0-9a-fA-F]{2})*$"), "00ff",
        "Instead of `data`: at most 16 KiB of any bytes, in hex digits.";
    replace: bool = FLAG, Flag, "true",
        "Update the last item of the channel instead of adding one. If a worker has that item, the new one follows it.";
    delay: ParsedDuration = Checked(duration::parse_bounded_duration::<ITEM_DELAY_MS_MAX>), Duration, "10m", "The time until the item joins its channel; at most a year.";
    attempts: Option<NonZeroU32> = Parsed(parsers::parse_number_or_none, "expected a number from 1, or none"), Pattern("^([1-9][0-9]*|none)$"), "3",
        "The most attempts, after which the item is kept as failed. `none`: it is retried without end. Default: 10.";
    exit_status: i32 = Parsed(parsers::parse_exit_status, "expected a whole number of 32 bits, such as 3, or -9 for signal 9"),
        Json(EXIT_STATUS), "3", "The exit status of the command that failed. It may be negative, such as -9 for signal 9.";
    retry: bool = Parsed(parsers::parse_retry_at_back, "expected front or back"), OneOf(&["front", "back"]), "back",
        "The position of the item in its channel after a failed attempt. Default: `front`.";
    order: ChannelOrder = Parsed(parsers::parse_channel_order, "expected oldest, round-robin, random or priority"),
        OneOf(&["oldest", "round-robin", "random", "priority"]), "round-robin", "The order among the ready channels. Default: `oldest`.";
}

variants! {
    condition: Selector = SELECTOR, labels;
    leader: NodeId = Parsed(parsers::parse_node_id, "expected the id of a member"), to;
}

namesakes! {
    key_ttl as ttl: ParsedDuration = Parsed(|text| ParsedDuration::parse(text).ok(), "expected a duration, such as 90d"), Ttl, "60s",
        "How long the API key is valid; at most ten years. Default: a year.";
    signed_key_ttl as ttl: ParsedDuration = Parsed(|text| ParsedDuration::parse(text).ok(), "expected a duration, such as 12h"), Ttl, "60s",
        "How long a sign-in lasts; from `1s` to `7d`. Default: `12h`.";
    login_user as user: String = WORD, Text(PRINCIPAL_BYTES_MAX), "ci", "Only by the trust rules of this user.";
    invite_ttl as ttl: ParsedDuration = Parsed(|text| ParsedDuration::parse(text).ok(), "expected a duration, such as 1h"), Ttl, "60s",
        "How long the invitation is valid; at most a week. Default: `1h`.";
    lock_count as count: u8 = Custom(parsers::parse_count), Number(1, CLAIM_KEYS_MAX as u64), "1",
        "With `any`: take this many of the locks at once, as one grant. Default: 1.";
    removed_names as remove: Vec<String> = Custom(parsers::parse_names), TextOr(TEXTS), "loaner",
        "The names of the pairs to remove, separated by commas. In JSON also a list.";
    row_selector as selector: Selector = SELECTOR, Text(SELECTOR_BYTES_MAX), r#"kind="web""#,
        "Only matching pairs, such as `kind=\"web\"`. A limit has the pairs of its group and `_limit`, a channel its own and `_queue`, and a queue only `_queue`.";
    zone_group as group: String = WORD, Text(ZONE_NAME_BYTES_MAX), "perth", "The group of servers in which the zone is created. Not with other fields.";
    period_end as to: String = PLAIN, Text(TIME_BYTES_MAX), "now", "The end of the period, written like `from`. Default: `now`.";
    holding_owner as owner: String = Custom(parsers::parse_owner), Text(OWNER_BYTES_MAX), "ann", "Only locks held under this owner.";
    holding_user as user: String = WORD, Text(PRINCIPAL_BYTES_MAX), "ci", "Only locks that this user holds.";
    history_user as user: String = WORD, Text(PRINCIPAL_BYTES_MAX), "ci", "Only those of this authenticated user.";
    history_holder as holder: String = Custom(parsers::parse_bounded_text), Text(HOLDER_BYTES_MAX), "runner-14", "Only those with this text in the holder's name.";
    history_fence as fence: Fence = Parsed(|text| parse_integer(text).map(Fence::new), "expected the `fence` of a grant"),
        Number(0, u64::MAX), "17", "Only those of the grant with this `fence`.";
    claim_value as value: String = Custom(parsers::parse_bounded_text), Text(VALUE_BYTES_MAX), "10.0.0.7:9000",
        "A text that the grant writes on the lock in the same step, such as a leader's address, unless the zone has no room for values. Not with several locks, `any`, `limits` or `reentrant`.";
    failure_reason as reason: String = Custom(parsers::parse_failure_reason), Text(BODY_BYTES_MAX), "no such image",
        "Why the attempt failed. The item keeps the first 255 bytes.";
    row_sort as sort: Order = ORDER, Text(NAME_BYTES_MAX), "-kind", "Sort by the values of these pairs, or by `random(NUMBER)`.";
    item_state as state: ItemState = Parsed(parsers::parse_item_state, "expected waiting, delayed, retrying, taken or failed"),
        OneOf(&["waiting", "delayed", "retrying", "taken", "failed"]), "failed", "Only items in this state.";
    item_priority as priority: u8 = Custom(parsers::parse_count), Number(0, PRIORITY_MAX as u64), "0",
        "Workers that ask for the order `priority` get higher ones first. Default: 0.";
}
