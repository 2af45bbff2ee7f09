import { acquire } from "./claim.js";
import type { Lease } from "./lease.js";
import { Item, Leadership, Lock } from "./lock.js";
import type * as api from "./openapi.js";
import { type ClientOptions, settingsOf } from "./settings.js";
import { type Duration, briefly, millis, span, timeoutMillis } from "./time.js";
import { Transport, lockPath } from "./transport.js";

/** An observer reads the lock again after this time, since its server may be cut off. */
const OBSERVE_MS = { wait: 5000, silence: 7000 };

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

export interface LimitsOptions extends ClaimOptions, Pick<api.AcquireLocksRequest, "permits"> {}

export interface TakeOptions extends ClaimOptions, Pick<api.TakeItemRequest, "selector" | "order"> {}

export interface PushOptions
    extends Cancellable, Pick<api.PushItemRequest, "channel" | "replace" | "priority" | "retry"> {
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
export class Client {
    /** The addresses of the servers. */
    readonly urls: readonly string[];
    readonly #transport: Transport;
    readonly #holder: string;

    constructor(options: ClientOptions = {}) {
        const settings = settingsOf(options, process.env);
        this.urls = settings.urls.map((url) => url.href);
        this.#transport = new Transport(settings);
        this.#holder = settings.holder;
    }

    /** Takes a lock. Release it by `await using` or `release()`. */
    async lock(name: string, options: LockOptions = {}): Promise<Lock> {
        const { shared, permits = options.capacity === undefined ? undefined : 1, ...rest } = options;
        return new Lock(await this.#claim(lockPath(name), { ...rest, permits, ...(shared && { mode: "shared" }) }));
    }

    /** Calls `work` under a lock. Rejects with a `LockLost` if the lock was lost meanwhile. */
    async withLock<T>(name: string, ...block: Block<LockOptions, Lock, T>): Promise<T> {
        return run(block, (options) => this.lock(name, options));
    }

    /** Takes permits of all limits that apply to the pairs, such as `repo="web", user="ann"`. */
    async limits(pairs: string, options: LimitsOptions = {}): Promise<Lock> {
        return new Lock(await this.#claim("/locks", { ...options, limits: pairs }));
    }

    /** Calls `work` with permits of all limits that apply to the pairs. */
    async withLimits<T>(pairs: string, ...block: Block<LimitsOptions, Lock, T>): Promise<T> {
        return run(block, (options) => this.limits(pairs, options));
    }

    /** Adds a limit or an override (`LIMIT/OVERRIDE`), or changes its maximum. `Infinity` only counts. */
    async setLimit(name: string, group: string, max: number, { signal }: Cancellable = {}): Promise<void> {
        const body: api.PutLimitRequest = { group, max: count(max) };
        await this.#transport.send({ method: "PUT", path: limitPath(name), body, signal });
    }

    async removeLimit(name: string, { signal }: Cancellable = {}): Promise<void> {
        await this.#transport.send({ method: "DELETE", path: limitPath(name), signal });
    }

    /** Adds an item to a work queue. Returns its id. */
    async push(queue: string, data: string | Uint8Array, options: PushOptions = {}): Promise<string> {
        const { signal, delay, attempts, ...rest } = options;
        const body: api.PushItemRequest = {
            ...rest,
            ...(data instanceof Uint8Array ? { data_hex: Buffer.from(data).toString("hex") } : { data }),
            delay: delay === undefined ? undefined : span(millis("delay", delay)),
            attempts: attempts === undefined ? undefined : count(attempts),
        };
        const path = `/queues/${encodeURIComponent(queue)}/items`;
        return (await this.#transport.send<api.PushedBody>({ method: "POST", path, body, signal })).body.item;
    }

    /** Takes the next item of a work queue. End it by `done()` or `fail()`. */
    async take(queue: string, options: TakeOptions = {}): Promise<Item> {
        const lease = await this.#claim(`/queues/${encodeURIComponent(queue)}:take`, options);
        return new Item(lease, lease.grant.item as api.ItemBody);
    }

    /** Calls `work` with the next item. The item is done if `work` returns, and has failed if it throws. */
    async withItem<T>(queue: string, ...block: Block<TakeOptions, Item, T>): Promise<T> {
        return run(block, (options) => this.take(queue, options));
    }

    /** Waits until this client leads, and publishes the value. */
    async campaign(name: string, value: string, options: ClaimOptions = {}): Promise<Leadership> {
        const leadership = new Leadership(await this.#claim(lockPath(name), options));
        try {
            await leadership.proclaim(value, options);
            leadership.check();
            return leadership;
        } catch (error) {
            await briefly(leadership.resign());
            throw error;
        }
    }

    /** The present leader of an election, if there is one. */
    async leader(name: string, { signal }: Cancellable = {}): Promise<Leader | undefined> {
        return leaderOf(
            (await this.#transport.send<api.LockBody>({ method: "GET", path: lockPath(name), signal })).body,
        );
    }

    /** Yields the present leader, and then each change of it or of its value. It may skip brief ones. */
    async *observe(name: string, { signal }: Cancellable = {}): AsyncGenerator<Leader | undefined, never> {
        let known: string | undefined;
        for (;;) {
            const { body, index } = await this.#transport.send<api.LockBody>({
                method: "GET",
                path: lockPath(name),
                signal,
            });
            const leader = leaderOf(body);
            const seen = JSON.stringify([leader]);
            if (seen !== known) yield leader;
            known = seen;
            const path = `/events?lock=${encodeURIComponent(name)}&since=${index}&wait=${span(OBSERVE_MS.wait)}`;
            await this.#transport.send({ method: "GET", path, ...OBSERVE_MS, signal });
        }
    }

    /** The servers get all other options as they are, and so refuse a misspelt one. */
    async #claim(path: string, options: ClaimOptions & Omit<api.AcquireLocksRequest, "ttl" | "wait">): Promise<Lease> {
        const { ttl = "30s", wait = Infinity, renew = true, signal, ...rest } = options;
        const fields = { holder: this.#holder, ...rest };
        return acquire(this.#transport, {
            path,
            fields,
            ttl: millis("ttl", ttl),
            wait: timeoutMillis("wait", wait),
            renews: renew,
            signal,
        });
    }
}

async function run<Options, Held extends Lock, T>(
    block: Block<Options, Held, T>,
    take: (options?: Options) => Promise<Held>,
): Promise<T> {
    const [options, work] = block.length === 1 ? [undefined, block[0]] : block;
    if (typeof work !== "function") throw new TypeError("the last argument must be the function to call");
    return (await take(options)).run(work);
}

function limitPath(name: string): string {
    return `/limits/${encodeURIComponent(name).replace("%2F", "/overrides/")}`;
}

function count(most: number): string {
    return most === Infinity ? "none" : String(most);
}

function leaderOf({ holders: [first], written }: api.LockBody): Leader | undefined {
    if (!first) return undefined;
    const value = written?.fence === first.fence ? written.value : undefined;
    return { fence: first.fence, holder: first.holder, value: value || undefined };
}
