import { waitForCleanup } from "./abort.js";
import { coveringLock, refuseDeadlock } from "./blocks.js";
import { acquire, adopt } from "./claim.js";
import { NotAcquired } from "./errors.js";
import { Item, Leadership, Lock } from "./lock.js";
import { lockPath, nameText, pairsJson } from "./names.js";
import { settingsOf } from "./settings.js";
import { follow, leaderOf, read, stateOf } from "./state.js";
import { millis, span, timeoutMillis, ttlMillis } from "./time.js";
import { Transport, newKey } from "./transport.js";
export class Client {
    urls;
    #transport;
    #holder;
    #scope;
    #claims = new Set();
    constructor(options = {}, env = process.env) {
        const settings = settingsOf(options, env);
        this.urls = settings.urls.map((url) => url.href);
        this.#transport = new Transport(settings);
        this.#holder = settings.holder;
        this.#scope = JSON.stringify([this.urls.toSorted(), settings.zone ?? "default", settings.holder]);
    }
    async lock(names, options = {}) {
        const { shared, capacity, permits = capacity === undefined ? undefined : 1, reentrant, ...rest } = options;
        const wanted = this.#wanted(names, { ...options, permits });
        options.signal?.throwIfAborted();
        const covering = reentrant ? coveringLock(wanted) : undefined;
        if (covering)
            return covering.enter();
        if (options.wait === undefined)
            await refuseDeadlock(wanted, this.#transport.log);
        const each = {
            ...(shared && { mode: "shared" }),
            ...(capacity !== undefined && { permits, capacity }),
        };
        const fields = {
            ...rest,
            limits: pairsJson(rest.limits),
            permits: capacity === undefined ? permits : undefined,
        };
        const claim = isList(names)
            ? this.#claim("locks", { ...fields, all: wanted.names.map((lock) => ({ lock, ...each })) })
            : this.#claim(lockPath(names), { ...fields, ...each });
        return new Lock(await claim, wanted);
    }
    async tryLock(names, options = {}) {
        try {
            return await this.lock(names, { ...options, wait: options.wait ?? 0 });
        }
        catch (error) {
            if (error instanceof NotAcquired)
                return null;
            throw error;
        }
    }
    async withLock(names, ...block) {
        const [options, work] = split(block);
        return (await this.lock(names, options)).run(work);
    }
    wrap(names, ...block) {
        const [options, work] = split(block);
        const take = (args) => this.lock(typeof names === "function" ? names(...args) : names, options);
        const wrapper = async function (...args) {
            return (await take(args)).run(() => work.apply(this, args));
        };
        return Object.defineProperties(wrapper, { name: { value: work.name }, length: { value: work.length } });
    }
    async adopt(name, token, { renew = true, signal } = {}) {
        return new Lock(await adopt(this.#transport, { path: lockPath(name), token, signal }, renew));
    }
    async locked(name, options = {}) {
        return (await this.inspect(name, options)).holders[0] ?? null;
    }
    async inspect(name, { signal } = {}) {
        return stateOf((await read(this.#transport, name, signal)).body);
    }
    watch(name, { signal } = {}) {
        return follow(this.#transport, name, stateOf, signal);
    }
    async limits(pairs, options = {}) {
        return new Lock(await this.#claim("locks", { ...options, limits: pairsJson(pairs) }));
    }
    async withLimits(pairs, ...block) {
        const [options, work] = split(block);
        return (await this.limits(pairs, options)).run(work);
    }
    async setLimit(name, group, max, { signal } = {}) {
        const body = { group: pairsJson(group), max: count(max) };
        await this.#transport.send({ method: "PUT", path: limitPath(name), body, key: newKey(), signal });
    }
    async removeLimit(name, { signal } = {}) {
        await this.#transport.send({ method: "DELETE", path: limitPath(name), key: newKey(), signal });
    }
    async push(queue, data, options = {}) {
        const { signal, channel, delay, attempts, ...rest } = options;
        const body = {
            ...rest,
            ...(ArrayBuffer.isView(data) ? { data_hex: Buffer.from(data).toString("hex") } : { data }),
            channel: pairsJson(channel),
            delay: delay === undefined ? undefined : span(millis("delay", delay)),
            attempts: attempts === undefined ? undefined : count(attempts),
        };
        const path = `queues/${encodeURIComponent(queue)}/items`;
        const request = { method: "POST", path, body, key: newKey(), signal };
        return (await this.#transport.send(request)).body.item;
    }
    async take(queue, options = {}) {
        const fields = { ...options, selector: pairsJson(options.selector) };
        const lease = await this.#claim(`queues/${encodeURIComponent(queue)}:take`, fields);
        return new Item(lease, lease.grant.item);
    }
    async withItem(queue, ...block) {
        const [options, work] = split(block);
        return (await this.take(queue, options)).run(work);
    }
    async campaign(name, value, options = {}) {
        const wanted = this.#wanted(name, {});
        if (options.wait === undefined)
            await refuseDeadlock(wanted, this.#transport.log);
        const leadership = new Leadership(await this.#claim(lockPath(name), options), wanted);
        try {
            await leadership.proclaim(value, options);
            leadership.check();
            return leadership;
        }
        catch (error) {
            await waitForCleanup(leadership.resign());
            throw error;
        }
    }
    async leader(name, { signal } = {}) {
        return leaderOf((await read(this.#transport, name, signal)).body);
    }
    observe(name, { signal } = {}) {
        return follow(this.#transport, name, leaderOf, signal);
    }
    async request(method, path, options = {}) {
        const { body, token, headers, signal, wait = 0 } = options;
        const isAsync = /[?&]async=true\b/i.test(path) || body?.async === true;
        const silence = millis("wait", wait);
        const key = method === "GET" ? undefined : newKey(silence > 0 ? Infinity : undefined);
        const request = { method, path, body, token, headers, signal, key, silence, isRaw: true };
        const accepted = { acceptsTicket: isAsync, acceptsBytes: method === "GET" };
        return (await this.#transport.send({ ...request, ...accepted })).body;
    }
    async close() {
        this.#transport.close();
        await Promise.allSettled(this.#claims);
        this.#transport.closeIdleConnections();
    }
    async [Symbol.asyncDispose]() {
        await this.close();
    }
    #wanted(names, { shared = false, permits, capacity, limits }) {
        if (isList(names) && names.length === 0)
            throw new TypeError("the list of locks is empty");
        return {
            scope: this.#scope,
            names: [...new Set((isList(names) ? names : [names]).map(nameText))],
            shared,
            semaphore: permits !== undefined && capacity !== undefined ? { permits, capacity } : undefined,
            limits: limits === undefined ? undefined : JSON.stringify(pairsJson(limits)),
        };
    }
    async #claim(path, options) {
        const { ttl: givenTtl = "30s", wait = Infinity, renew = true, lockDelay, signal, ...rest } = options;
        const ttl = ttlMillis(givenTtl);
        const delay = lockDelay === undefined ? 0 : millis("lockDelay", lockDelay);
        const claim = acquire(this.#transport, {
            path,
            fields: { holder: this.#holder, ...rest, ...(delay > 0 && { lock_delay: span(delay) }) },
            ttl,
            wait: timeoutMillis("wait", wait),
            renews: renew && ttl < Infinity,
            mayHaveDelay: delay > 0,
            signal,
        });
        this.#claims.add(claim);
        return claim.finally(() => this.#claims.delete(claim));
    }
}
function isList(names) {
    return Array.isArray(names);
}
function split(block) {
    const [options, work] = block.length === 1 ? [undefined, block[0]] : block;
    if (typeof work !== "function")
        throw new TypeError("the last argument must be the function to call");
    return [options, work];
}
function limitPath(name) {
    return `limits/${encodeURIComponent(name).replace("%2F", "/overrides/")}`;
}
function count(most) {
    return most === Infinity ? "none" : String(most);
}
