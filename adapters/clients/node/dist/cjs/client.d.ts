import { type Booking } from "./bookings.js";
import { Item, Leadership, Lock } from "./lock.js";
import { type Name, type Pairs, type Value } from "./names.js";
import type { AdoptOptions, CampaignOptions, Cancellable, LimitsOptions, LockOptions } from "./options.js";
import type { PoolOptions, PushOptions, RequestOptions, TakeOptions, VerifyOptions } from "./options.js";
import type { BookingOptions, PoolBookingOptions } from "./options.js";
import { OwnedLock } from "./owned.js";
import { type ClientOptions } from "./settings/settings.js";
import { type Holder, type Leader, type LockState } from "./state.js";
import { type Request } from "./net/request.js";
/** One lock, or several that are granted together. */
export type Names = Name | readonly Name[];
/** The pairs that a limit counts: names, or pairs in which `null` stands for each value. */
export type Group = string | readonly string[] | Readonly<Record<string, Value | null>>;
/** The last arguments of a method that takes a function. The options may be left out. */
export type WithOptions<Options, Work> = [work: Work] | [options: Options, work: Work];
export type Work<Held, T> = (held: Held) => T | PromiseLike<T>;
/** A client of one cluster. It connects when it is used. All clients of a process share their connections. */
export declare class Client implements AsyncDisposable {
    #private;
    /** The addresses of the servers. */
    readonly urls: readonly string[];
    constructor(options?: ClientOptions);
    /** Takes a lock, several at once, or `any` of several. Release it by `await using` or `release()`. */
    lock(names: Names, options?: LockOptions): Promise<Lock>;
    /** Takes one of the locks with these labels, or `count` of them. `names` tells which. */
    lockFromPool(labels: Pairs, { any, count, ...options }?: PoolOptions): Promise<Lock>;
    /** Like `lock`, but returns `null` if the lock is not available. By default it does not wait. */
    tryLock(names: Names, options?: LockOptions): Promise<Lock | null>;
    /** Calls `work` under a lock. Rejects with a `LockLost` if the lock was lost meanwhile. */
    withLock<T>(names: Names, ...block: WithOptions<LockOptions, Work<Lock, T>>): Promise<T>;
    /**
     * Returns a function that calls `work` under a lock. `names` may be a function of the same arguments.
     * `currentLock()` gives `work` its lock.
     */
    wrap<This, Args extends unknown[], T>(names: Names | ((...args: NoInferred<Args>) => Names), ...block: WithOptions<LockOptions, (this: This, ...args: Args) => T | PromiseLike<T>>): (this: This, ...args: Args) => Promise<T>;
    /**
     * Takes over a lock by the `name` and `token` of its grant. Rejects with a `LockLost` if that has ended.
     * Pass `exclusive: true`, or a second process can adopt the same token. If an exclusive adoption gets no answer,
     * the lock may stay held until it expires, or indefinitely with `ttl: "none"`.
     *
     * Without `exclusive`, locks with `ttl=connection` are refused. If the ttl is 10 s, checking for this takes 4 s,
     * and fails with `not-leased` if another process renews meanwhile.
     */
    adopt(name: Name, token: string, { renew, exclusive, signal }?: AdoptOptions): Promise<Lock>;
    /**
     * Books a lock, and returns at once. If the lock is held, the booking waits without this program. Nothing renews it.
     * After an `Unavailable` or an abort it may exist.
     */
    bookWhenFree(name: Name, options: BookingOptions): Promise<Booking>;
    /** Like `bookWhenFree`, for one of the locks with these labels. */
    bookFromPool(labels: Pairs, { any, ...options }: PoolBookingOptions): Promise<Booking>;
    /** Ends a booking of `bookWhenFree`, even if it has begun. Returns whether there was one. */
    cancelBooking(name: Name, owner: string, { signal }?: Cancellable): Promise<boolean>;
    /** Like `cancelBooking`, for a booking of `bookFromPool` with the same labels. */
    cancelPoolBooking(labels: Pairs, owner: string, { signal }?: Cancellable): Promise<boolean>;
    /** The grant by which an `owner` of this client's user holds a lock, or `null`. */
    findOwned(name: Name, owner: string, { signal }?: Cancellable): Promise<OwnedLock | null>;
    /** Whether the grant with this fencing token still holds the lock. */
    verify(name: Name, fence: number, { signal, unlessRevoked }?: VerifyOptions): Promise<boolean>;
    /** The holder of a lock (the first, if it has several), or `null`. */
    locked(name: Name, options?: Cancellable): Promise<Holder | null>;
    /** All holders of a lock, and the length of its queue. */
    inspect(name: Name, { signal }?: Cancellable): Promise<LockState>;
    /** Yields the state of a lock, and then each change. It may skip brief ones. */
    watch(name: Name, { signal }?: Cancellable): AsyncGenerator<LockState, never>;
    /** Takes permits of all limits that apply to the pairs, such as `{ repo: "web", user: "ann" }`. */
    limits(pairs: Pairs, options?: LimitsOptions): Promise<Lock>;
    /** Calls `work` with permits of all limits that apply to the pairs. */
    withLimits<T>(pairs: Pairs, ...block: WithOptions<LimitsOptions, Work<Lock, T>>): Promise<T>;
    /** Adds a limit or an override (`LIMIT/OVERRIDE`), or changes its maximum. `Infinity` only counts. */
    setLimit(name: string, group: Group, max: number, { signal }?: Cancellable): Promise<void>;
    removeLimit(name: string, { signal }?: Cancellable): Promise<void>;
    /** Adds an item to a work queue. Returns its id. */
    push(queue: string, data: string | Uint8Array, options?: PushOptions): Promise<string>;
    /** Takes the next item of a work queue. End it by `done()` or `fail()`. */
    take(queue: string, options?: TakeOptions): Promise<Item>;
    /** Calls `work` with the next item. The item is done if `work` returns, and has failed if it throws. */
    withItem<T>(queue: string, ...block: WithOptions<TakeOptions, Work<Item, T>>): Promise<T>;
    /** Waits until this client leads. The grant publishes the value. */
    campaign(name: Name, value: string, options?: CampaignOptions): Promise<Leadership>;
    /** The present leader of an election, if there is one. */
    leader(name: Name, { signal }?: Cancellable): Promise<Leader | undefined>;
    /** Yields the present leader, and then each change of it or of its value. It may skip brief ones. */
    observe(name: Name, { signal }?: Cancellable): AsyncGenerator<Leader | undefined, never>;
    /**
     * Sends any request of the HTTP API, with the client's retries, and returns its JSON, or else a `Buffer`.
     * A path without a leading `/` is within the client's zone, such as `locks?prefix=deploy/`.
     */
    request<Body = unknown>(method: Request["method"], path: string, options?: RequestOptions): Promise<Body>;
    /**
     * Cancels waits and watches, waits up to 5 s for withdrawals and releases, and closes idle connections.
     * Locks that are still being renewed are lost.
     * It does not release them, because their work may still run: `release()` and the end of a block do.
     */
    close(): Promise<void>;
    [Symbol.asyncDispose](): Promise<void>;
}
/** `NoInfer`, for TypeScript before 5.4. */
type NoInferred<T> = [T][T extends unknown ? 0 : never];
export {};
