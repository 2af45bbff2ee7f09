export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        AcquireLocksRequest: {
            /** @description The lock on these pairs. The type `bytes` takes hex digits, and a number may be a string. A value without a `type` is text: `{"env": "prod"}`. */
            key_values?: {
                [key: string]: {
                    /** @enum {unknown} */
                    type: "u8" | "u16" | "u32" | "u64" | "i8" | "i16" | "i32" | "i64" | "f32" | "f64" | "string" | "bytes";
                    value: string | number;
                } | string | number | boolean;
            };
            /** @description Several locks, each named by `lock` or `key_values`, with its own `mode`, or `permits` and `capacity`. Only in JSON. */
            all?: {
                lock?: string;
                key_values?: Record<string, never>;
                mode?: string;
                permits?: number;
                capacity?: number;
            }[];
            /**
             * @description Take one of several locks: the first free one, a random one, or each in turn.
             * @enum {string}
             */
            any?: "first" | "random" | "round-robin";
            /** @description With `any`: take this many of the locks at once, as one grant. Default: 1. */
            count?: number;
            /** @description Only names that begin with this. */
            prefix?: string;
            /** @description Only locks, or identifiers of sessions, with matching pairs, such as `env="prod" and shard>=3u8`. */
            selector?: string;
            /** @description The labels of a lock, such as `{kind="gpu"}`; in a search, a condition on them, such as `kind="gpu"`. */
            labels?: string;
            /** @description Lock each pair by itself, so that sets with a common pair exclude each other. */
            overlap?: boolean;
            /** @description The holder's name, for people. Default: the session's `identifier`, the user, or the client's IP address. */
            holder?: string;
            /** @description The time until the lock ends without a renewal: 500 ms to 30 days, for a session to 24 h; default `30s`. `none`: until it is released. `connection`: as long as the client reads the response; not with an `Idempotency-Key`, a `public_key` or a session. Such a lock can be released and verified. Do not renew it. An upgrade ends the response. */
            ttl?: string;
            /** @description Instead of a `ttl`: the lock ends after this time, 500 ms to ten years, and needs no renewal. */
            expires?: string;
            /** @description How long to wait. Default: not at all. */
            wait?: string;
            /**
             * @description The mode of the lock. Default: `exclusive`.
             * @enum {string}
             */
            mode?: "exclusive" | "shared" | "nl" | "cr" | "cw" | "pr" | "pw" | "ex";
            /** @description The number of permits to take, of the lock's `capacity`. In a claim with `limits` and no `capacity`: of each limit; default: 1. */
            permits?: number;
            /** @description The number of permits that the lock has. */
            capacity?: number;
            /** @description If the claim has to wait, answer 202 at once, with a `ticket` to poll. Needs an `Idempotency-Key` or `seq`. */
            async?: boolean;
            /** @description How long the lock stays closed after its holder has lost it; at most 60 s. */
            lock_delay?: string;
            /** @description The priority of the claim: each level counts as an arrival one minute earlier. */
            priority?: number;
            /** @description Taints of the lock to accept. */
            tolerates?: string;
            /** @description An Ed25519 public key: each use of the token then needs a signature by it. */
            public_key?: string;
            /** @description A signature by the key that the token is bound to, of the action and the token, such as `release 7.ab…`. In a claim: by `public_key`, of its locks and that key, such as `take "a" exclusive d7…`. */
            signature?: string;
            /** @description The number of the request in its session: 1, 2, 3 and so on. A retry has the same number. */
            seq?: number;
            /** @description The client has the answers to all requests up to this number. Default: the one before `seq`. A client with concurrent requests must set it, or gets `forgotten`. */
            done_through?: number;
            /** @description The session can take the lock again while it holds it. */
            reentrant?: boolean;
            /** @description Also take permits of all limits that apply to these pairs, given like `key_values` or as text: `repo="web", user="ann"`. */
            limits?: string | {
                [key: string]: {
                    /** @enum {unknown} */
                    type: "u8" | "u16" | "u32" | "u64" | "i8" | "i16" | "i32" | "i64" | "f32" | "f64" | "string" | "bytes";
                    value: string | number;
                } | string | number | boolean;
            };
            /** @description A text that the grant writes on the lock in the same step, such as a leader's address, unless the zone has no room for values. Not with several locks, `any`, `limits` or `reentrant`. */
            value?: string;
            /** @description With `ttl=connection`: each line after the grant has `deadline_ms`, for how long after the client sent its request the lock is held, even if the connection ends. */
            deadlines?: boolean;
            /** @description A name for the grant. For the same user it replaces the token in a renewal, a release and a check. A claim for a lock that its owner holds is refused. */
            owner?: string;
            /** @description Answer 202 if the claim still waits after this time, 10 ms to 50 s. Repeat the request within 4 s, with the same `Idempotency-Key`. When the claim's turn comes after more than 250 ms, the open request gets 202 with position 0, and the next request gets the lock. Earlier repeats at the same server write nothing to the log. */
            ask_again?: string;
            /** @description Book when free: if the claim has to wait, answer 202, and grant it later without a client. For one lock or `labels`. Needs `owner`, and `ttl` or `expires`. `wait` defaults to `30d`. */
            detached?: boolean;
            /** @description With `limits`: fail with `no-such-limit` unless these limits apply. Separate names by commas. */
            require_limit?: string;
        };
        TakeItemRequest: {
            /** @description Only matching pairs, such as `kind="web"`. A limit has the pairs of its group and `_limit`, a channel its own and `_queue`, and a queue only `_queue`. */
            selector?: string;
            /**
             * @description The order among the ready channels. Default: `oldest`.
             * @enum {string}
             */
            order?: "oldest" | "round-robin" | "random" | "priority";
            /** @description Taints of the lock to accept. */
            tolerates?: string;
            /** @description The holder's name, for people. Default: the session's `identifier`, the user, or the client's IP address. */
            holder?: string;
            /** @description The time until the lock ends without a renewal: 500 ms to 30 days, for a session to 24 h; default `30s`. `none`: until it is released. `connection`: as long as the client reads the response; not with an `Idempotency-Key`, a `public_key` or a session. Such a lock can be released and verified. Do not renew it. An upgrade ends the response. */
            ttl?: string;
            /** @description Instead of a `ttl`: the lock ends after this time, 500 ms to ten years, and needs no renewal. */
            expires?: string;
            /** @description How long to wait. Default: not at all. */
            wait?: string;
            /** @description If the claim has to wait, answer 202 at once, with a `ticket` to poll. Needs an `Idempotency-Key` or `seq`. */
            async?: boolean;
            /** @description An Ed25519 public key: each use of the token then needs a signature by it. */
            public_key?: string;
            /** @description A signature by the key that the token is bound to, of the action and the token, such as `release 7.ab…`. In a claim: by `public_key`, of its locks and that key, such as `take "a" exclusive d7…`. */
            signature?: string;
            /** @description The number of the request in its session: 1, 2, 3 and so on. A retry has the same number. */
            seq?: number;
            /** @description The client has the answers to all requests up to this number. Default: the one before `seq`. A client with concurrent requests must set it, or gets `forgotten`. */
            done_through?: number;
            /** @description With `ttl=connection`: each line after the grant has `deadline_ms`, for how long after the client sent its request the lock is held, even if the connection ends. */
            deadlines?: boolean;
            /** @description Answer 202 if the claim still waits after this time, 10 ms to 50 s. Repeat the request within 4 s, with the same `Idempotency-Key`. When the claim's turn comes after more than 250 ms, the open request gets 202 with position 0, and the next request gets the lock. Earlier repeats at the same server write nothing to the log. */
            ask_again?: string;
        };
        PushItemRequest: {
            /** @description The pairs of the channel, given like `key_values` or as text: `kind="web", name="cart"`. Default: the channel without pairs. */
            channel?: string | {
                [key: string]: {
                    /** @enum {unknown} */
                    type: "u8" | "u16" | "u32" | "u64" | "i8" | "i16" | "i32" | "i64" | "f32" | "f64" | "string" | "bytes";
                    value: string | number;
                } | string | number | boolean;
            };
            /** @description The data of the item, as text of at most 16 KiB. A JSON object or list is stored as its text. */
            data?: string;
            /** @description Instead of `data`: at most 16 KiB of any bytes, in hex digits. */
            data_hex?: string;
            /** @description Update the last item of the channel instead of adding one. If a worker has that item, the new one follows it. */
            replace?: boolean;
            /** @description The time until the item joins its channel; at most a year. */
            delay?: string;
            /** @description Workers that ask for the order `priority` get higher ones first. Default: 0. */
            priority?: number;
            /** @description The most attempts, after which the item is kept as failed. `none`: it is retried without end. Default: 10. */
            attempts?: string;
            /**
             * @description The position of the item in its channel after a failed attempt. Default: `front`.
             * @enum {string}
             */
            retry?: "front" | "back";
        };
        PutLimitRequest: {
            /** @description The pairs that a claim must have: `user, kind="build"`. Each value of a name without one is counted separately. In JSON also a list of names, or typed pairs with `null` for such a name. An override has the pairs of its limit too. */
            group: string | (string[] | {
                [key: string]: Record<string, never> | string | number | boolean | null;
            });
            /** @description The most permits at once for each combination of values, up to 2^30. `0` denies; `none` counts without a bound. */
            max: string;
            /** @description Makes a new limit a rate: each grant counts for this time, up to 24 h, whenever it is released. */
            per?: string;
        };
        WriteOnLockRequest: {
            /** @description A signature by the key that the token is bound to, of the action and the token, such as `release 7.ab…`. In a claim: by `public_key`, of its locks and that key, such as `take "a" exclusive d7…`. */
            signature?: string;
            /** @description The number of the request in its session: 1, 2, 3 and so on. A retry has the same number. */
            seq?: number;
            /** @description The client has the answers to all requests up to this number. Default: the one before `seq`. A client with concurrent requests must set it, or gets `forgotten`. */
            done_through?: number;
            /** @description Write only if the lock still has data of this `version`; `0`: only if it has none. */
            version?: string;
            /** @description Any text; an empty one removes it. */
            value?: string;
            /** @description The labels of a lock, such as `{kind="gpu"}`; in a search, a condition on them, such as `kind="gpu"`. */
            labels?: string;
            /** @description Reasons not to take the lock: only claims that tolerate them get it. */
            taints?: string;
        };
        /** @description A grant, as its holder gets it. */
        GrantBody: {
            /**
             * @description The name of the lock. For a claim on many locks this is the first one, by which the grant is
             *     renewed and released.
             */
            lock: string;
            /** @description The secret with which the holder renews and releases the lock, in the header `Lock-Token`. */
            token: string;
            /**
             * Format: uint64
             * @description The fence to send to your storage. It is greater than all earlier ones.
             */
            fence: number;
            /**
             * Format: uint64
             * @description The time to live, which each renewal restarts. null if the lock is not renewed: it has a
             *     fixed end, belongs to a session, or never expires.
             */
            ttl_ms: number | null;
            holder: string;
            /** @description The session to which the grant belongs. */
            session?: string | null;
            /**
             * Format: uint32
             * @description How often the session has entered the lock, if the grant is re-entrant.
             */
            entered?: number | null;
            /** @description All locks of a claim on more than one lock. */
            all?: components["schemas"]["PartBody"][];
            /**
             * @description For a claim for limits or for an item: the address at which the holder renews and releases the
             *     grant. With `:done` or `:fail` appended, it ends the attempt at an item.
             */
            location?: string | null;
            /** @description The item, in the answer to a worker. */
            item?: components["schemas"]["ItemBody"] | null;
            /**
             * Format: uint64
             * @description The remaining time, if it is less than `ttl_ms` or if there is no `ttl_ms`.
             */
            remaining_ms?: number | null;
            /** @description The lock was granted to an earlier attempt of the same request. */
            replayed?: boolean;
            /** @description Warnings about the request. */
            warnings?: string[];
        };
        /** @description One lock of a claim on many locks. */
        PartBody: {
            lock: string;
            mode: string;
            /** Format: uint32 */
            permits?: number | null;
            /** Format: uint32 */
            capacity?: number | null;
        };
        /** @description An item of a work queue. */
        ItemBody: {
            /** @description The number of the item. A push that replaces its data keeps it. */
            item: string;
            queue: string;
            /** @description The pairs of its channel, if that has any. */
            channel?: string | null;
            /** @enum {string} */
            state: "waiting" | "delayed" | "retrying" | "taken" | "failed";
            /** @description The data, if it is text. */
            data?: string | null;
            /** @description The data in hex digits, if it is not text. */
            data_hex?: string | null;
            /** Format: uint8 */
            priority?: number;
            /**
             * Format: uint32
             * @description The attempts so far, including the present one.
             */
            attempts: number;
            /**
             * Format: uint32
             * @description The most attempts. null if the item is retried without end.
             */
            attempts_max: number | null;
            /**
             * Format: uint32
             * @description The same as `attempts_max`.
             */
            max_attempts?: number | null;
            /**
             * Format: uint64
             * @description The time since the push.
             */
            age_ms: number;
            /**
             * Format: uint64
             * @description The time until a delay or a pause between attempts ends, or until a failed item is removed.
             */
            remaining_ms?: number | null;
            /** @description The worker that has the item. */
            holder?: string;
            /**
             * Format: uint64
             * @description The fence of that worker.
             */
            fence?: number | null;
            /** @description The last failed attempt. */
            last_failure?: components["schemas"]["FailureBody"] | null;
        };
        /** @description A failed attempt at an item. */
        FailureBody: {
            worker: string;
            /**
             * Format: int32
             * @description The exit status of the worker's command, if the worker reported one.
             */
            exit_status?: number | null;
            /** @description The worker's explanation, or how it lost the item. */
            reason?: string | null;
        };
        /** @description A claim that waits. */
        TicketBody: {
            ticket: string;
            /**
             * Format: uint64
             * @description The position in the queue. The first one is 1.
             */
            position?: number | null;
            /** @description Whether the queue entry stays for a retry. If not, the claim is cancelled now. */
            kept: boolean;
            /**
             * Format: uint64
             * @description A longer `ask_again` for the next request, which then ends early if the turn comes near.
             */
            ask_again_ms?: number | null;
        };
        /** @description A renewed grant. */
        RenewedBody: {
            lock: string;
            /** Format: uint64 */
            fence: number;
            /**
             * Format: uint64
             * @description The time to live from now on.
             */
            ttl_ms: number;
            /**
             * Format: uint32
             * @description The number of this renewal, from 1.
             */
            renewal?: number | null;
            /**
             * Format: uint64
             * @description The lease keeps an end that is later than `ttl_ms`, after this time.
             */
            remaining_ms?: number | null;
            /**
             * Format: uint64
             * @description An operator has revoked the grant, and it ends after this time.
             */
            revoked_ms?: number | null;
            /** @description Warnings about the request. */
            warnings?: string[];
        };
        /** @description A released grant, or one from which an entry was removed. */
        ReleasedBody: {
            lock: string;
            /**
             * Format: uint64
             * @description The fence of the grant. 0 if an `owner` held none.
             */
            fence: number;
            /** @description The grant had ended before. */
            already: boolean;
            /**
             * Format: uint32
             * @description How many entries of the session remain.
             */
            entered?: number | null;
            /** @description Warnings about the request. */
            warnings?: string[];
        };
        /** @description The state of a lock. */
        LockBody: {
            lock: string;
            /** @enum {string} */
            state: "free" | "kept" | "delayed" | "held";
            holders: components["schemas"]["HolderBody"][];
            /** @description Former holders, while no other client may have the lock: they lost it, or released it with `at_least`. */
            lost?: components["schemas"]["BlockerBody"][];
            /** @description The first 100 entries of the queue. */
            waiters: components["schemas"]["WaiterBody"][];
            /**
             * Format: uint64
             * @description The length of the queue.
             */
            waiting: number;
            written?: components["schemas"]["CardBody"] | null;
            /**
             * Format: uint64
             * @description The highest fence that has passed the gate, if the lock has one.
             */
            gate?: number | null;
            /** @description The longest prefix of the path that has taints. They count like those of the lock. */
            tainted_prefix?: components["schemas"]["TaintedPrefixBody"] | null;
        };
        /** @description A holder of a lock. */
        HolderBody: {
            holder: string;
            /** @description The user who claimed the lock, if the client had an API key. */
            user?: string;
            /** @description The owner that the claim named. */
            owner?: string;
            mode: string;
            /** Format: uint32 */
            permits?: number | null;
            /** Format: uint32 */
            capacity?: number | null;
            /** Format: uint64 */
            fence: number;
            session?: string | null;
            /** Format: uint64 */
            held_ms: number;
            /**
             * Format: uint64
             * @description The time until the grant expires. null if it never does.
             */
            remaining_ms: number | null;
            /**
             * Format: uint64
             * @description The same for a grant that has an `owner`, over six hours left, or a revocation. Absent for a job, which renews its lease.
             */
            expected_end_ms?: number | null;
            /**
             * Format: uint64
             * @description An operator has revoked the grant, and it ends after this time.
             */
            revoked_ms?: number | null;
            /**
             * Format: uint32
             * @description How often the session has entered a re-entrant grant.
             */
            entered?: number | null;
            /** @description The other locks of the same claim, which end with this one. */
            others?: string[];
        };
        /** @description A holder that blocks a claim, or one that lost a lock which is not free yet. */
        BlockerBody: {
            holder: string;
            mode: string;
            /** Format: uint32 */
            permits?: number | null;
            /** Format: uint32 */
            capacity?: number | null;
            /** Format: uint64 */
            fence: number;
            /**
             * Format: uint64
             * @description The holder lost the lock, and no other client gets it for this time.
             */
            lock_delay_remaining_ms?: number | null;
        };
        /** @description A claim that waits for a lock. */
        WaiterBody: {
            holder: string;
            mode: string;
            /** Format: uint32 */
            permits?: number | null;
            /** Format: uint32 */
            capacity?: number | null;
            ticket: string;
            /** Format: uint64 */
            waiting_ms: number;
            /** Format: uint8 */
            priority?: number;
            /** @description The claim waits for the removal of a taint. Meanwhile all others go first. */
            tainted?: boolean;
            /** @description The user who made the claim. Not in lists of locks or sessions, or in `ahead`. */
            user?: string;
            /** @description The owner that the claim named. It is shown where `user` is. */
            owner?: string;
            /**
             * Format: uint64
             * @description The claim's `position`, if claims outside this queue may count for it. It is shown where `user` is.
             */
            claim_position?: number | null;
        };
        /** @description The data on a lock. */
        CardBody: {
            version: string;
            value?: string | null;
            /** @description The value in hex digits, if it is not text. */
            value_hex?: string | null;
            /**
             * Format: uint64
             * @description The fence of the grant with which the value was written, if any.
             */
            fence?: number | null;
            labels?: string | null;
            taints?: string | null;
        };
        /** @description The taints of all paths that begin with a prefix. */
        TaintedPrefixBody: {
            prefix: string;
            taints: string;
        };
        /** @description An item that is in its channel. */
        PushedBody: {
            item: string;
            queue: string;
            /** @description An item that was waiting got the data, instead of a new one. */
            replaced: boolean;
            /** @description Warnings about the request. */
            warnings?: string[];
        };
        /** @description The description of an error (RFC 9457). */
        ProblemBody: {
            type: string;
            title: string;
            /** Format: uint16 */
            status: number;
            /** @description The error, for people. */
            detail: string;
            /**
             * @description The error, for programs. The codes are the same in all protocols.
             * @enum {string}
             */
            code: "held" | "wait-timeout" | "cancelled" | "not-held" | "not-leased" | "no-such-ticket" | "session-gone" | "identifier-in-use" | "session-busy" | "forgotten" | "request-id-reused" | "quota" | "config-moved" | "config-unfit" | "not-invited" | "invitation-used" | "invitation-over" | "has-capacity" | "no-permits" | "not-covered" | "entered" | "converting" | "upgrade-deadlock" | "deadlock" | "search-limit" | "fence-changed" | "no-such-session" | "revoked" | "tainted" | "version-moved" | "fence-behind" | "zone-closed" | "over" | "limited" | "no-such-limit" | "limit-conflict" | "no-item" | "no-such-item" | "item-taken" | "owned" | "invalid-command-body" | "busy" | "no-quorum" | "outcome-unknown" | "bad-proof" | "invalid" | "disk-full" | "not-ready" | "too-fast" | "unauthenticated" | "forbidden" | "late" | "invalid-command" | "too-long" | "bad-stream" | "missing" | "bad-value" | "unknown-zone" | "wrong-cluster" | "unproved-session" | "unsupported" | "not-found" | "method-not-allowed" | "unknown-field" | "unsupported-media-type" | "fence-mismatch";
            /** @description Whether the same request may succeed later. */
            retryable: boolean;
            /**
             * @description Whether anything changed. `unknown`: a retry with the same `Idempotency-Key` tells.
             * @enum {string}
             */
            outcome: "not_applied" | "unknown" | "applied";
            /** @description The parameter, header or part of the request that is wrong. */
            field?: string | null;
            limit?: components["schemas"]["LimitFullBody"] | null;
            /** @description The holders that block the request. */
            holders?: components["schemas"]["BlockingHolderBody"][];
            /** @description The `holder` of the waiting claim for which a free device is kept. */
            kept_for?: string | null;
            /**
             * Format: uint64
             * @description The last known position in the queue.
             */
            position?: number | null;
            /** Format: uint32 */
            capacity?: number | null;
            /** Format: uint64 */
            gate?: number | null;
            version?: string | null;
            /**
             * Format: uint64
             * @description The value of `Sent-After` with which a `late` request is repeated.
             */
            sent_after?: number | null;
            /**
             * Format: uint64
             * @description The earliest time for a retry. After `limited` or `zone-closed`, send a new `Idempotency-Key`.
             */
            retry_after_ms?: number | null;
            /** @description The ID of the failed request in the log. */
            request?: string | null;
            /** @description Warnings about the request. */
            warnings?: string[];
        };
        /** @description The limit that has no room for a claim. */
        LimitFullBody: {
            /** @description The name of the limit, or of an override as `LIMIT/OVERRIDE`. */
            name: string;
            /** @description The pairs for which it is full. */
            values: string;
            /** Format: uint32 */
            max: number;
            /**
             * Format: uint64
             * @description The permits in use.
             */
            used: number;
        };
        /** @description A holder that blocks a claim, or one that lost a lock which is not free yet. */
        BlockingHolderBody: {
            holder: string;
            mode: string;
            /** Format: uint32 */
            permits?: number | null;
            /** Format: uint32 */
            capacity?: number | null;
            /** Format: uint64 */
            fence: number;
            /**
             * Format: uint64
             * @description The holder lost the lock, and no other client gets it for this time.
             */
            lock_delay_remaining_ms?: number | null;
            /** @description The user who claimed the lock, if the client had an API key. */
            user?: string;
            /** @description The owner that its claim named. */
            owner?: string;
            /**
             * Format: uint64
             * @description The time until the grant expires, unless it is renewed.
             */
            remaining_ms?: number | null;
            /** @description Its locks, if the refused claim has several. */
            locks?: string[];
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type AcquireLocksRequest = components['schemas']['AcquireLocksRequest'];
export type TakeItemRequest = components['schemas']['TakeItemRequest'];
export type PushItemRequest = components['schemas']['PushItemRequest'];
export type PutLimitRequest = components['schemas']['PutLimitRequest'];
export type WriteOnLockRequest = components['schemas']['WriteOnLockRequest'];
export type GrantBody = components['schemas']['GrantBody'];
export type PartBody = components['schemas']['PartBody'];
export type ItemBody = components['schemas']['ItemBody'];
export type FailureBody = components['schemas']['FailureBody'];
export type TicketBody = components['schemas']['TicketBody'];
export type RenewedBody = components['schemas']['RenewedBody'];
export type ReleasedBody = components['schemas']['ReleasedBody'];
export type LockBody = components['schemas']['LockBody'];
export type HolderBody = components['schemas']['HolderBody'];
export type BlockerBody = components['schemas']['BlockerBody'];
export type WaiterBody = components['schemas']['WaiterBody'];
export type CardBody = components['schemas']['CardBody'];
export type TaintedPrefixBody = components['schemas']['TaintedPrefixBody'];
export type PushedBody = components['schemas']['PushedBody'];
export type ProblemBody = components['schemas']['ProblemBody'];
export type LimitFullBody = components['schemas']['LimitFullBody'];
export type BlockingHolderBody = components['schemas']['BlockingHolderBody'];
export type $defs = Record<string, never>;
export type operations = Record<string, never>;
