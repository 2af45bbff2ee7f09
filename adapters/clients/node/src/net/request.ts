import { randomUUID } from "node:crypto";
import { now } from "../time.js";
import type { Routed } from "./directory.js";
import type { Accepted } from "./outcome.js";

/** The servers remember an `Idempotency-Key` for a minute, and a request takes effect within 10 s. */
const KEY_MS = 49_000;

/** An `Idempotency-Key`. */
export interface Key {
    value: string;
    /** The time after which no attempt may have it. */
    expires: number;
    /** The attempts that were written, and not refused as `not_applied`. Without any, the request had no effect. */
    uncertain: number;
}

export function newKey(lifetime = KEY_MS): Key {
    return { value: randomUUID(), expires: now() + lifetime, uncertain: 0 };
}

export interface Request extends Accepted, Routed {
    method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
    /** The path within the zone, such as `locks/a%2Fb:verify`, or with a leading `/` that at the server. */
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
    /** For a claim: how long it may wait. It does so in short requests. */
    wait?: number;
    /** For other requests: how long a healthy server may be silent. It is added to the timeout. */
    silence?: number;
    /** Default: the client's patience. */
    patience?: number;
    /** The time at which it fails, even if patience is left. */
    deadline?: number;
    /** Its answer may be of another group's log than the program's requests, so its `Lock-Index` is not kept. */
    ignoresIndex?: boolean;
    /** It fails with its first attempt. */
    isSingle?: boolean;
    /** It goes on although all servers are untrusted, or a proxy refuses it. */
    isPersistent?: boolean;
    signal?: AbortSignal;
    /** The request gives something back, so it also works after `close()`. */
    isCleanup?: boolean;
    /** The request keeps no process alive. Unless it has a `key`, it belongs to no trace. */
    background?: boolean;
}
