import { Item, Leadership, Lock } from "./lock.js";
import type * as api from "./openapi.js";
import { type ClientOptions } from "./settings.js";
import { type Duration } from "./time.js";
export interface Cancellable {
    /** Cancels the call, which then rejects with the signal's reason. */
    signal?: AbortSignal;
}
export interface ClaimOptions extends Cancellable {
    /** How long the lock outlasts its last renewal. Default: 30 s. */
    ttl?: Duration;
    /** How long to wait; 0 tries once. Default: `"forever"`. */
    wait?: Duration;
    /** With `false` the lock ends after its ttl. */
    renew?: boolean;
}
export interface LockOptions extends ClaimOptions, Pick<api.AcquireLocksRequest, "permits" | "capacity" | "limits"> {
    /** Shares the lock with other readers. */
    shared?: boolean;
}
export interface LimitsOptions extends ClaimOptions, Pick<api.AcquireLocksRequest, "permits"> {
}
export interface TakeOptions extends ClaimOptions, Pick<api.TakeItemRequest, "selector" | "order"> {
}
export interface PushOptions extends Cancellable, Pick<api.PushItemRequest, "channel" | "replace" | "priority" | "retry"> {
    /** How long workers do not get the item. */
    delay?: Duration;
    /** How often workers try the item, or `Infinity`. Default: 10. */
    attempts?: number;
}
export interface Leader {
    fence: number;
    holder: string;
    /** What this leader has published, if anything. */
    value: string | undefined;
}
/** The last arguments of a method that calls a function under a lock. The options may be left out. */
export type Block<Options, Held, T> = [work: Work<Held, T>] | [options: Options, work: Work<Held, T>];
export type Work<Held, T> = (held: Held) => T | PromiseLike<T>;
/** A client of one cluster. It connects when it is used, and needs no closing. */
export declare class Client {
    #private;
    /** The addresses of the servers. */
    readonly urls: readonly string[];
    constructor(options?: ClientOptions);
    /** Takes a lock. Release it by `await using` or `release()`. */
    lock(name: string, options?: LockOptions): Promise<Lock>;
    /** Calls `work` under a lock. Rejects with a `LockLost` if the lock was lost meanwhile. */
    withLock<T>(name: string, ...block: Block<LockOptions, Lock, T>): Promise<T>;
    /** Takes permits of all limits that apply to the pairs, such as `repo="web", user="ann"`. */
    limits(pairs: string, options?: LimitsOptions): Promise<Lock>;
    /** Calls `work` with permits of all limits that apply to the pairs. */
    withLimits<T>(pairs: string, ...block: Block<LimitsOptions, Lock, T>): Promise<T>;
    /** Adds a limit or an override (`LIMIT/OVERRIDE`), or changes its maximum. `Infinity` only counts. */
    setLimit(name: string, group: string, max: number, { signal }?: Cancellable): Promise<void>;
    removeLimit(name: string, { signal }?: Cancellable): Promise<void>;
    /** Adds an item to a work queue. Returns its id. */
    push(queue: string, data: string | Uint8Array, options?: PushOptions): Promise<string>;
    /** Takes the next item of a work queue. End it by `done()` or `fail()`. */
    take(queue: string, options?: TakeOptions): Promise<Item>;
    /** Calls `work` with the next item. The item is done if `work` returns, and has failed if it throws. */
    withItem<T>(queue: string, ...block: Block<TakeOptions, Item, T>): Promise<T>;
    /** Waits until this client leads, and publishes the value. */
    campaign(name: string, value: string, options?: ClaimOptions): Promise<Leadership>;
    /** The present leader of an election, if there is one. */
    leader(name: string, { signal }?: Cancellable): Promise<Leader | undefined>;
    /** Yields the present leader, and then each change of it or of its value. It may skip brief ones. */
    observe(name: string, { signal }?: Cancellable): AsyncGenerator<Leader | undefined, never>;
}
