import type { Mode } from "./modes.js";
import type { Pairs } from "./names.js";
import type * as api from "./openapi.js";
import type { Duration } from "./time.js";

export interface Cancellable {
    /** Cancels the call, which then rejects with the signal's reason. */
    signal?: AbortSignal;
}

export interface ClaimOptions extends Cancellable {
    /** How long the lock outlasts its last renewal. With `"none"` it lasts until its release. Default: 30 s. */
    ttl?: Duration;
    /** How long to wait; 0 tries once. Default: `"forever"`. */
    wait?: Duration;
    /** With `false` the lock ends after its ttl. */
    renew?: boolean;
    /**
     * Bounds the whole call, also in an outage; the servers get up to 1 s more to end a wait. The error is a
     * `NotAcquired` if they say that the lock is held, and otherwise an `Unavailable`.
     */
    timeout?: Duration;
    /**
     * Frees the lock as soon as this process ends, even by SIGKILL, and although its children may work on. It needs
     * a direct connection to a server. Otherwise the client warns, and the lock is a plain lease: see `attached`.
     */
    releaseOnExit?: boolean;
    /** The taints of a lock that the claim accepts, such as `gpu=broken`. */
    tolerates?: string;
    /** Further fields of the claim in the HTTP API, except `ttl`, `wait` and `async`. */
    fields?: Readonly<Record<string, unknown>>;
}

export interface CampaignOptions extends ClaimOptions, Pick<api.AcquireLocksRequest, "priority"> {
    /** How long the next holder must wait if the lock is lost; at most a minute. */
    lockDelay?: Duration;
}

export interface LockOptions extends CampaignOptions, Pick<api.AcquireLocksRequest, "permits" | "capacity" | "any"> {
    /** Shares the lock with other readers. */
    shared?: boolean;
    /** The mode of all locks, or a list with one for each. Default: `"exclusive"`. */
    mode?: Mode | readonly Mode[];
    /** Also takes permits of all limits that apply to these pairs. */
    limits?: Pairs;
    /** Inside a block that holds the lock, enters it again. */
    reentrant?: boolean;
    /** A name of at most 128 bytes, by which any client of the same user finds the grant: see `findOwned`. */
    owner?: string;
    /** Keeps other claims out until this long after the grant, however early it is released. It raises the ttl. */
    atLeast?: Duration;
}

export interface PoolOptions extends CampaignOptions, Pick<LockOptions, "any" | "owner"> {
    /** How many locks to take at once, as one grant. Default: 1. */
    count?: number;
    mode?: Mode;
}

export interface BookingOptions extends Cancellable, Pick<LockOptions, "priority" | "tolerates"> {
    owner: string;
    /** How long the booking lasts, from its grant. */
    ttl: Duration;
    /** How long it may wait. Default: 30 days, which is the maximum. */
    wait?: Duration;
}

export interface PoolBookingOptions extends BookingOptions, Pick<LockOptions, "any"> {}

export interface LimitsOptions extends ClaimOptions, Pick<api.AcquireLocksRequest, "permits" | "priority"> {}

export interface AdoptOptions extends Cancellable, Pick<ClaimOptions, "renew"> {
    /**
     * Gives the lock a new token and fencing token, so that only one process can adopt it. Without this, two
     * processes that adopt one token both hold the lock. It needs version 0.3 on all servers.
     */
    exclusive?: boolean;
}

export interface VerifyOptions extends Cancellable {
    /** A revoked grant does not count. That needs servers of version 0.4. */
    unlessRevoked?: boolean;
}

export interface RenewOptions extends Cancellable {
    /** The new ttl. Default: the lock's own. */
    ttl?: Duration;
}

export interface ReleaseOptions {
    /** Rejects with an `Unavailable` if no server answers. Default: only for a static lock, which has no ttl. */
    confirm?: boolean;
    /** Ends the wait for the answer, and the call rejects with its reason. The release goes on. */
    signal?: AbortSignal;
}

export interface TakeOptions extends ClaimOptions, Pick<api.TakeItemRequest, "order"> {
    /** Only items of channels that match this selector, or that have these pairs. */
    selector?: Pairs;
}

export interface PushOptions extends Cancellable, Pick<api.PushItemRequest, "replace" | "priority" | "retry"> {
    /** The pairs of the item's channel. */
    channel?: Pairs;
    /** How long workers do not get the item. */
    delay?: Duration;
    /** How often workers try the item, or `Infinity`. Default: 10. */
    attempts?: number;
}

export interface RequestOptions extends Cancellable {
    /** The parameters, which are sent as JSON. */
    body?: object;
    /** The `Lock-Token`. */
    token?: string;
    headers?: Record<string, string>;
    /** How long the server may wait before it answers, if the request has a parameter `wait`. */
    wait?: Duration;
}
