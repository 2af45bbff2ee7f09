import { type Wanted, reenter, refuseDeadlock } from "./blocks.js";
import { type Booking, book, cancel } from "./bookings.js";
import { type Verified, acquire, adopt, adoptExclusively } from "./claim.js";
import { NotAcquired, TenureError } from "./errors.js";
import type { Lease } from "./lease.js";
import { Link } from "./link.js";
import { Item, Leadership, Lock } from "./lock.js";
import type { Mode } from "./modes.js";
import { type Name, type Pairs, type Value, lockPath, nameText, pairsJson } from "./names.js";
import type * as api from "./openapi.js";
import type { AdoptOptions, CampaignOptions, Cancellable, LimitsOptions, LockOptions } from "./options.js";
import type { PoolOptions, PushOptions, RequestOptions, TakeOptions, VerifyOptions } from "./options.js";
import type { BookingOptions, PoolBookingOptions } from "./options.js";
import { OwnedLock } from "./owned.js";
import { type ClientOptions, settingsOf } from "./settings/settings.js";
import { type Holder, type Leader, type LockState, follow, leaderOf, read, stateOf } from "./state.js";
import { DAY_MS, type Duration, millis, parseMillis, span, timeoutMillis, ttlMillis } from "./time.js";
import { directories } from "./net/directory.js";
import { type Request, newKey } from "./net/request.js";
import type { Transport } from "./net/transport.js";

/** The fields of a claim on which the client's leases and retries depend. */
const OWN_FIELDS = ["ttl", "ttl_ms", "wait", "wait_ms", "async", "ask_again", "ask_again_ms"];
/** With these among its `fields`, the client does not know what a claim gets. */
const SHAPING_FIELDS = ["mode", "all", "any", "permits", "capacity"];

/** One lock, or several that are granted together. */
export type Names = Name | readonly Name[];

/** The pairs that a limit counts: names, or pairs in which `null` stands for each value. */
export type Group = string | readonly string[] | Readonly<Record<string, Value | null>>;

/** The last arguments of a method that takes a function. The options may be left out. */
export type WithOptions<Options, Work> = [work: Work] | [options: Options, work: Work];
export type Work<Held, T> = (held: Held) => T | PromiseLike<T>;

/** A client of one cluster. It connects when it is used. All clients of a process share their connections. */
export class Client implements AsyncDisposable {
    /** The addresses of the servers. */
    readonly urls: readonly string[];
    readonly #link: Link;
    readonly #holder: string;
    readonly #scope: string;

    constructor(options?: ClientOptions);
    /** @internal */
    constructor(options: ClientOptions, env: null);
    constructor(options: ClientOptions = {}, env: NodeJS.ProcessEnv | null = process.env) {
        const settings = settingsOf(options, env);
        this.urls = settings.urls.map((url) => url.href);
        this.#link = new Link(settings);
        directories.set(this, this.#link.transport.directory);
        this.#holder = settings.holder;
        this.#scope = JSON.stringify([this.urls.toSorted(), settings.zone ?? "default", settings.holder]);
    }

    /** Takes a lock, several at once, or `any` of several. Release it by `await using` or `release()`. */
    async lock(names: Names, options: LockOptions = {}): Promise<Lock> {
        const {
            shared,
            mode,
            capacity,
            permits = capacity === undefined ? undefined : 1,
            reentrant,
            atLeast = 0,
            ...rest
        } = options;
        if (shared && mode !== undefined) throw new TypeError("shared and mode are both given: leave one out");
        const modes = modesOf(names, shared ? "shared" : mode);
        const wanted = this.#wanted(modes, { ...options, permits });
        options.signal?.throwIfAborted();
        const entered = reentrant && wanted ? reenter(wanted, this.#transport.log) : undefined;
        if (entered) return entered;
        await this.#refuseDeadlock(wanted, options);
        // Without a capacity, `permits` is for the limits.
        const semaphore = capacity === undefined ? {} : { permits, capacity };
        const all = [...modes].map(([lock, mode]) => ({ lock, mode, ...semaphore }));
        const common = {
            ...rest,
            limits: pairsJson(rest.limits),
            permits: capacity === undefined ? permits : undefined,
        };
        const claim = isList(names)
            ? this.#claim("locks", { ...common, all }, atLeast)
            : this.#claim(lockPath(names), { ...common, mode: all[0]!.mode, ...semaphore }, atLeast);
        return new Lock(await claim, wanted);
    }

    /** Takes one of the locks with these labels, or `count` of them. `names` tells which. */
    async lockFromPool(labels: Pairs, { any = "first", count, ...options }: PoolOptions = {}): Promise<Lock> {
        // Servers before version 0.4 refuse `count`.
        const search = { any, labels: pairsJson(labels), count: count === 1 ? undefined : count };
        const lease = await this.#claim("locks", { ...options, ...search });
        return new Lock(lease, this.#wanted(modesOf(lease.grant.lock, options.mode), options));
    }

    /** Like `lock`, but returns `null` if the lock is not available. By default it does not wait. */
    async tryLock(names: Names, options: LockOptions = {}): Promise<Lock | null> {
        try {
            return await this.lock(names, { ...options, wait: options.wait ?? 0 });
        } catch (error) {
            if (error instanceof NotAcquired) return null;
            throw error;
        }
    }

    /** Calls `work` under a lock. Rejects with a `LockLost` if the lock was lost meanwhile. */
    async withLock<T>(names: Names, ...block: WithOptions<LockOptions, Work<Lock, T>>): Promise<T> {
        const [options, work] = split(block);
        return (await this.lock(names, options)).run(work);
    }

    /**
     * Returns a function that calls `work` under a lock. `names` may be a function of the same arguments.
     * `currentLock()` gives `work` its lock.
     */
    wrap<This, Args extends unknown[], T>(
        names: Names | ((...args: NoInferred<Args>) => Names),
        ...block: WithOptions<LockOptions, (this: This, ...args: Args) => T | PromiseLike<T>>
    ): (this: This, ...args: Args) => Promise<T> {
        const [options, work] = split(block);
        const take = (args: Args) =>
            this.lock(typeof names === "function" ? names(...(args as NoInferred<Args>)) : names, options);
        const wrapper = async function (this: This, ...args: Args) {
            return (await take(args)).run(() => work.apply(this, args));
        };
        return Object.defineProperties(wrapper, { name: { value: work.name }, length: { value: work.length } });
    }

    /**
     * Takes over a lock by the `name` and `token` of its grant. Rejects with a `LockLost` if that has ended.
     * Pass `exclusive: true`, or a second process can adopt the same token. If an exclusive adoption gets no answer,
     * the lock may stay held until it expires, or indefinitely with `ttl: "none"`.
     *
     * Without `exclusive`, locks with `ttl=connection` are refused. If the ttl is 10 s, checking for this takes 4 s,
     * and fails with `not-leased` if another process renews meanwhile.
     */
    async adopt(name: Name, token: string, { renew = true, exclusive, signal }: AdoptOptions = {}): Promise<Lock> {
        const takeOver = exclusive ? adoptExclusively : adopt;
        return new Lock(await takeOver(this.#transport, { path: lockPath(name), token, signal }, renew));
    }

    /**
     * Books a lock, and returns at once. If the lock is held, the booking waits without this program. Nothing renews it.
     * After an `Unavailable` or an abort it may exist.
     */
    async bookWhenFree(name: Name, options: BookingOptions): Promise<Booking> {
        return book(this.#transport, lockPath(name), { holder: this.#holder, ...options });
    }

    /** Like `bookWhenFree`, for one of the locks with these labels. */
    async bookFromPool(labels: Pairs, { any = "first", ...options }: PoolBookingOptions): Promise<Booking> {
        return book(this.#transport, "locks", { holder: this.#holder, ...options, any, labels: pairsJson(labels) });
    }

    /** Ends a booking of `bookWhenFree`, even if it has begun. Returns whether there was one. */
    async cancelBooking(name: Name, owner: string, { signal }: Cancellable = {}): Promise<boolean> {
        return cancel(this.#transport, { owner, lock: nameText(name) }, signal);
    }

    /** Like `cancelBooking`, for a booking of `bookFromPool` with the same labels. */
    async cancelPoolBooking(labels: Pairs, owner: string, { signal }: Cancellable = {}): Promise<boolean> {
        return cancel(this.#transport, { owner, labels: pairsJson(labels) }, signal);
    }

    /** The grant by which an `owner` of this client's user holds a lock, or `null`. */
    async findOwned(name: Name, owner: string, { signal }: Cancellable = {}): Promise<OwnedLock | null> {
        const path = lockPath(name);
        const request = { method: "POST", path: `${path}:verify`, body: { owner }, signal } as const;
        const transport = this.#transport;
        const { held, fence } = (await transport.send<Verified>(request)).body;
        return held ? new OwnedLock(transport, path, owner, fence) : null;
    }

    /** Whether the grant with this fencing token still holds the lock. */
    async verify(name: Name, fence: number, { signal, unlessRevoked }: VerifyOptions = {}): Promise<boolean> {
        const request = { method: "POST", path: `${lockPath(name)}:verify`, body: { fence }, signal } as const;
        const { held, revoked_ms } = (await this.#transport.send<Verified>(request)).body;
        return held && !(unlessRevoked && revoked_ms !== undefined);
    }

    /** The holder of a lock (the first, if it has several), or `null`. */
    async locked(name: Name, options: Cancellable = {}): Promise<Holder | null> {
        return (await this.inspect(name, options)).holders[0] ?? null;
    }

    /** All holders of a lock, and the length of its queue. */
    async inspect(name: Name, { signal }: Cancellable = {}): Promise<LockState> {
        return stateOf((await read(this.#transport, name, signal)).body);
    }

    /** Yields the state of a lock, and then each change. It may skip brief ones. */
    watch(name: Name, { signal }: Cancellable = {}): AsyncGenerator<LockState, never> {
        return follow(this.#transport, name, stateOf, signal);
    }

    /** Takes permits of all limits that apply to the pairs, such as `{ repo: "web", user: "ann" }`. */
    async limits(pairs: Pairs, options: LimitsOptions = {}): Promise<Lock> {
        return new Lock(await this.#claim("locks", { ...options, limits: pairsJson(pairs) }));
    }

    /** Calls `work` with permits of all limits that apply to the pairs. */
    async withLimits<T>(pairs: Pairs, ...block: WithOptions<LimitsOptions, Work<Lock, T>>): Promise<T> {
        const [options, work] = split(block);
        return (await this.limits(pairs, options)).run(work);
    }

    /** Adds a limit or an override (`LIMIT/OVERRIDE`), or changes its maximum. `Infinity` only counts. */
    async setLimit(name: string, group: Group, max: number, { signal }: Cancellable = {}): Promise<void> {
        const body = { group: pairsJson(group), max: count(max) };
        await this.#transport.send({ method: "PUT", path: limitPath(name), body, key: newKey(), signal });
    }

    async removeLimit(name: string, { signal }: Cancellable = {}): Promise<void> {
        await this.#transport.send({ method: "DELETE", path: limitPath(name), key: newKey(), signal });
    }

    /** Adds an item to a work queue. Returns its id. */
    async push(queue: string, data: string | Uint8Array, options: PushOptions = {}): Promise<string> {
        const { signal, channel, delay, attempts, ...rest } = options;
        const body: api.PushItemRequest = {
            ...rest,
            ...(ArrayBuffer.isView(data) ? { data_hex: Buffer.from(data).toString("hex") } : { data }),
            channel: pairsJson(channel),
            delay: delay === undefined ? undefined : span(millis("delay", delay)),
            attempts: attempts === undefined ? undefined : count(attempts),
        };
        const path = `queues/${encodeURIComponent(queue)}/items`;
        const request = { method: "POST", path, body, key: newKey(), signal } as const;
        return (await this.#transport.send<api.PushedBody>(request)).body.item;
    }

    /** Takes the next item of a work queue. End it by `done()` or `fail()`. */
    async take(queue: string, options: TakeOptions = {}): Promise<Item> {
        const fields = { ...options, selector: pairsJson(options.selector) };
        const lease = await this.#claim(`queues/${encodeURIComponent(queue)}:take`, fields);
        return new Item(lease, lease.grant.item!);
    }

    /** Calls `work` with the next item. The item is done if `work` returns, and has failed if it throws. */
    async withItem<T>(queue: string, ...block: WithOptions<TakeOptions, Work<Item, T>>): Promise<T> {
        const [options, work] = split(block);
        return (await this.take(queue, options)).run(work);
    }

    /** Waits until this client leads. The grant publishes the value. */
    async campaign(name: Name, value: string, options: CampaignOptions = {}): Promise<Leadership> {
        const wanted = this.#wanted(modesOf(name, undefined), options);
        await this.#refuseDeadlock(wanted, options);
        return new Leadership(await this.#claim(lockPath(name), { ...options, value }), wanted);
    }

    /** The present leader of an election, if there is one. */
    async leader(name: Name, { signal }: Cancellable = {}): Promise<Leader | undefined> {
        return leaderOf((await read(this.#transport, name, signal)).body);
    }

    /** Yields the present leader, and then each change of it or of its value. It may skip brief ones. */
    observe(name: Name, { signal }: Cancellable = {}): AsyncGenerator<Leader | undefined, never> {
        return follow(this.#transport, name, leaderOf, signal);
    }

    /**
     * Sends any request of the HTTP API, with the client's retries, and returns its JSON, or else a `Buffer`.
     * A path without a leading `/` is within the client's zone, such as `locks?prefix=deploy/`.
     */
    async request<Body = unknown>(
        method: Request["method"],
        path: string,
        options: RequestOptions = {},
    ): Promise<Body> {
        const { body, token, headers, signal, wait = 0 } = options;
        const isAsync = /[?&]async=true\b/i.test(path) || (body as { async?: unknown } | undefined)?.async === true;
        const silence = millis("wait", wait);
        // A change that waits is a claim, whose key does not expire.
        const key = method === "GET" ? undefined : newKey(silence > 0 ? Infinity : undefined);
        const request = { method, path, body, token, headers, signal, key, silence, isRaw: true };
        const accepted = { acceptsTicket: isAsync, acceptsBytes: method === "GET" };
        return (await this.#transport.send<Body>({ ...request, ...accepted })).body;
    }

    /**
     * Cancels waits and watches, waits up to 5 s for withdrawals and releases, and closes idle connections.
     * Locks that are still being renewed are lost.
     * It does not release them, because their work may still run: `release()` and the end of a block do.
     */
    async close(): Promise<void> {
        await this.#link.close();
    }

    async [Symbol.asyncDispose](): Promise<void> {
        await this.close();
    }

    get #transport(): Transport {
        return this.#link.current.transport;
    }

    #wanted(modes: Modes, options: LockOptions): Wanted | undefined {
        const { any, permits, capacity, limits, fields, atLeast = 0, lockDelay = 0 } = options;
        if (SHAPING_FIELDS.some((name) => fields?.[name] !== undefined)) return undefined;
        return {
            scope: this.#scope,
            modes: new Map([...modes].map(([name, mode]) => [name, mode ?? "exclusive"])),
            isAny: any !== undefined,
            semaphore: permits !== undefined && capacity !== undefined ? { permits, capacity } : undefined,
            limits: limits === undefined ? undefined : JSON.stringify(pairsJson(limits)),
            // A re-entry uses neither, so it only warns of an invalid one. Any other claim refuses it.
            atLeast: parseMillis(atLeast) ?? Infinity,
            lockDelay: parseMillis(lockDelay) ?? Infinity,
        };
    }

    /** A claim with a limit on its time cannot wait forever. */
    async #refuseDeadlock(wanted: Wanted | undefined, { wait, timeout }: CampaignOptions): Promise<void> {
        if (wanted && (wait ?? timeout) === undefined) await refuseDeadlock(wanted, this.#transport.log);
    }

    /** The servers get all other options as they are, and so refuse a misspelt one. */
    async #claim<Options extends CampaignOptions>(
        path: string,
        options: Options,
        minimum: Duration = 0,
    ): Promise<Lease> {
        const { ttl: givenTtl = "30s", wait = Infinity, timeout = Infinity, renew = true, ...others } = options;
        const { lockDelay, releaseOnExit = false, fields = {}, signal, ...rest } = others;
        const own = OWN_FIELDS.find((name) => name in fields);
        if (own) throw new TypeError(`fields has ${own}, which the client controls: use the options ttl and wait`);
        const atLeast = millis("atLeast", minimum);
        const ttl = Math.max(ttlMillis(givenTtl), atLeast);
        if (atLeast > 0 && ttl === Infinity) throw new TypeError("atLeast needs a ttl, and both must be finite");
        // The servers would grant the ttl, and refuse the release.
        if (atLeast > DAY_MS) throw new TenureError("bad-value", "atLeast must be at most 24 hours");
        const delay = lockDelay === undefined ? 0 : millis("lockDelay", lockDelay);
        const given = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined));
        const { transport, withdrawals, claims } = this.#link.current;
        const claim = acquire(transport, withdrawals, {
            path,
            fields: { holder: this.#holder, ...fields, ...given, ...(delay > 0 && { lock_delay: span(delay) }) },
            ttl,
            atLeast,
            wait: timeoutMillis("wait", wait),
            timeout: timeoutMillis("timeout", timeout),
            renews: renew && ttl < Infinity,
            mayHaveDelay: delay > 0 || "lock_delay" in fields || "lock_delay_ms" in fields,
            releaseOnExit,
            signal,
        });
        claims.add(claim);
        return claim.finally(() => claims.delete(claim));
    }
}

/** `NoInfer`, for TypeScript before 5.4. */
type NoInferred<T> = [T][T extends unknown ? 0 : never];

function isList(names: Names): names is readonly Name[] {
    return Array.isArray(names);
}

/** The mode that the program has given for each lock, by its name. */
type Modes = Map<string, Mode | undefined>;

function modesOf(names: Names, given: LockOptions["mode"]): Modes {
    const texts = (isList(names) ? names : [names]).map(nameText);
    if (texts.length === 0) throw new TypeError("the list of locks is empty");
    const list = Array.isArray(given) ? (given as Mode[]) : texts.map(() => given as Mode | undefined);
    if (list.length !== texts.length) throw new TypeError("mode is a list, so it needs one entry for each lock");
    const modes = new Map(texts.map((text, index) => [text, list[index]]));
    const doubled = texts.find((text, index) => modes.get(text) !== list[index]);
    if (doubled) throw new TypeError(`the lock ${doubled} is named with two modes: name it once`);
    return modes;
}

function split<Options, Work>(block: WithOptions<Options, Work>): [Options | undefined, Work] {
    const [options, work] = block.length === 1 ? [undefined, block[0]] : block;
    if (typeof work !== "function") throw new TypeError("the last argument must be the function to call");
    return [options, work];
}

function limitPath(name: string): string {
    return `limits/${encodeURIComponent(name).replace("%2F", "/overrides/")}`;
}

function count(most: number): string {
    return most === Infinity ? "none" : String(most);
}
