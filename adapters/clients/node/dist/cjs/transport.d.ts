import type { Log } from "./log.js";
import type { Accepted, Answer } from "./outcome.js";
import type { Settings } from "./settings.js";
/** An `Idempotency-Key`, and the time after which no attempt may have it. */
export interface Key {
    value: string;
    expires: number;
}
export declare function newKey(lifetime?: number): Key;
export interface Request extends Accepted {
    method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
    /** The path within the zone, such as `locks/a`, or with a leading `/` that at the server. */
    path: string;
    /** The fields, or a function that makes them for each attempt. */
    body?: object | (() => object);
    headers?: Record<string, string>;
    token?: string;
    /** Every change needs one, except a renewal. */
    key?: Key;
    /** The first timeout, if it is below the usual one. */
    timeout?: number;
    /** An attempt that has timed out stays open until the next has timed out too. */
    isRenewal?: boolean;
    /** For a claim: how long it may wait. Checks of the server then replace the timeout. */
    wait?: number;
    /** For other requests: how long a healthy server may be silent. It is added to the timeout. */
    silence?: number;
    /** Default: the client's patience. */
    patience?: number;
    signal?: AbortSignal;
    /** The request gives something back, so it also works after `close()`. */
    isCleanup?: boolean;
    /** The request keeps no process alive, and belongs to no trace. */
    background?: boolean;
    /** The program wrote it. It may concern another zone, or the group that the client names. */
    isRaw?: boolean;
}
/** Sends a request to one server after another, until one knows its outcome. */
export declare class Transport {
    #private;
    constructor(settings: Settings);
    get patience(): number;
    get log(): Log;
    /** Aborts when the client is closed. */
    get closed(): AbortSignal;
    /** Cancels all requests except cleanups, and refuses new ones. */
    close(): void;
    closeIdleConnections(): void;
    send<Body>(request: Request): Promise<Answer<Body>>;
}
