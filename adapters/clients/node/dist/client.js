import { acquire } from "./claim.js";
import { Item, Leadership, Lock } from "./lock.js";
import { settingsOf } from "./settings.js";
import { briefly, millis, span, timeoutMillis } from "./time.js";
import { Transport, lockPath } from "./transport.js";
/** An observer reads the lock again after this time, since its server may be cut off. */
const OBSERVE_MS = { wait: 5000, silence: 7000 };
/** A client of one cluster. It connects when it is used, and needs no closing. */
export class Client {
    /** The addresses of the servers. */
    urls;
    #transport;
    #holder;
    constructor(options = {}) {
        const settings = settingsOf(options, process.env);
        this.urls = settings.urls.map((url) => url.href);
        this.#transport = new Transport(settings);
        this.#holder = settings.holder;
    }
    /** Takes a lock. Release it by `await using` or `release()`. */
    async lock(name, options = {}) {
        const { shared, permits = options.capacity === undefined ? undefined : 1, ...rest } = options;
        return new Lock(await this.#claim(lockPath(name), { ...rest, permits, ...(shared && { mode: "shared" }) }));
    }
    /** Calls `work` under a lock. Rejects with a `LockLost` if the lock was lost meanwhile. */
    async withLock(name, ...block) {
        return run(block, (options) => this.lock(name, options));
    }
    /** Takes permits of all limits that apply to the pairs, such as `repo="web", user="ann"`. */
    async limits(pairs, options = {}) {
        return new Lock(await this.#claim("/locks", { ...options, limits: pairs }));
    }
    /** Calls `work` with permits of all limits that apply to the pairs. */
    async withLimits(pairs, ...block) {
        return run(block, (options) => this.limits(pairs, options));
    }
    /** Adds a limit or an override (`LIMIT/OVERRIDE`), or changes its maximum. `Infinity` only counts. */
    async setLimit(name, group, max, { signal } = {}) {
        const body = { group, max: count(max) };
        await this.#transport.send({ method: "PUT", path: limitPath(name), body, signal });
    }
    async removeLimit(name, { signal } = {}) {
        await this.#transport.send({ method: "DELETE", path: limitPath(name), signal });
    }
    /** Adds an item to a work queue. Returns its id. */
    async push(queue, data, options = {}) {
        const { signal, delay, attempts, ...rest } = options;
        const body = {
            ...rest,
            ...(data instanceof Uint8Array ? { data_hex: Buffer.from(data).toString("hex") } : { data }),
            delay: delay === undefined ? undefined : span(millis("delay", delay)),
            attempts: attempts === undefined ? undefined : count(attempts),
        };
        const path = `/queues/${encodeURIComponent(queue)}/items`;
        return (await this.#transport.send({ method: "POST", path, body, signal })).body.item;
    }
    /** Takes the next item of a work queue. End it by `done()` or `fail()`. */
    async take(queue, options = {}) {
        const lease = await this.#claim(`/queues/${encodeURIComponent(queue)}:take`, options);
        return new Item(lease, lease.grant.item);
    }
    /** Calls `work` with the next item. The item is done if `work` returns, and has failed if it throws. */
    async withItem(queue, ...block) {
        return run(block, (options) => this.take(queue, options));
    }
    /** Waits until this client leads, and publishes the value. */
    async campaign(name, value, options = {}) {
        const leadership = new Leadership(await this.#claim(lockPath(name), options));
        try {
            await leadership.proclaim(value, options);
            leadership.check();
            return leadership;
        }
        catch (error) {
            await briefly(leadership.resign());
            throw error;
        }
    }
    /** The present leader of an election, if there is one. */
    async leader(name, { signal } = {}) {
        return leaderOf((await this.#transport.send({ method: "GET", path: lockPath(name), signal })).body);
    }
    /** Yields the present leader, and then each change of it or of its value. It may skip brief ones. */
    async *observe(name, { signal } = {}) {
        let known;
        for (;;) {
            const { body, index } = await this.#transport.send({
                method: "GET",
                path: lockPath(name),
                signal,
            });
            const leader = leaderOf(body);
            const seen = JSON.stringify([leader]);
            if (seen !== known)
                yield leader;
            known = seen;
            const path = `/events?lock=${encodeURIComponent(name)}&since=${index}&wait=${span(OBSERVE_MS.wait)}`;
            await this.#transport.send({ method: "GET", path, ...OBSERVE_MS, signal });
        }
    }
    /** The servers get all other options as they are, and so refuse a misspelt one. */
    async #claim(path, options) {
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
async function run(block, take) {
    const [options, work] = block.length === 1 ? [undefined, block[0]] : block;
    if (typeof work !== "function")
        throw new TypeError("the last argument must be the function to call");
    return (await take(options)).run(work);
}
function limitPath(name) {
    return `/limits/${encodeURIComponent(name).replace("%2F", "/overrides/")}`;
}
function count(most) {
    return most === Infinity ? "none" : String(most);
}
function leaderOf({ holders: [first], written }) {
    if (!first)
        return undefined;
    const value = written?.fence === first.fence ? written.value : undefined;
    return { fence: first.fence, holder: first.holder, value: value || undefined };
}
