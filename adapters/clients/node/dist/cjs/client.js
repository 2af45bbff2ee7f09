"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Client = void 0;
const blocks_js_1 = require("./blocks.js");
const bookings_js_1 = require("./bookings.js");
const claim_js_1 = require("./claim.js");
const errors_js_1 = require("./errors.js");
const link_js_1 = require("./link.js");
const lock_js_1 = require("./lock.js");
const names_js_1 = require("./names.js");
const owned_js_1 = require("./owned.js");
const settings_js_1 = require("./settings/settings.js");
const state_js_1 = require("./state.js");
const time_js_1 = require("./time.js");
const directory_js_1 = require("./net/directory.js");
const request_js_1 = require("./net/request.js");
/** The fields of a claim on which the client's leases and retries depend. */
const OWN_FIELDS = ["ttl", "ttl_ms", "wait", "wait_ms", "async", "ask_again", "ask_again_ms"];
/** With these among its `fields`, the client does not know what a claim gets. */
const SHAPING_FIELDS = ["mode", "all", "any", "permits", "capacity"];
/** A client of one cluster. It connects when it is used. All clients of a process share their connections. */
class Client {
    /** The addresses of the servers. */
    urls;
    #link;
    #holder;
    #scope;
    constructor(options = {}, env = process.env) {
        const settings = (0, settings_js_1.settingsOf)(options, env);
        this.urls = settings.urls.map((url) => url.href);
        this.#link = new link_js_1.Link(settings);
        directory_js_1.directories.set(this, this.#link.transport.directory);
        this.#holder = settings.holder;
        this.#scope = JSON.stringify([this.urls.toSorted(), settings.zone ?? "default", settings.holder]);
    }
    /** Takes a lock, several at once, or `any` of several. Release it by `await using` or `release()`. */
    async lock(names, options = {}) {
        const { shared, mode, capacity, permits = capacity === undefined ? undefined : 1, reentrant, atLeast = 0, ...rest } = options;
        if (shared && mode !== undefined)
            throw new TypeError("shared and mode are both given: leave one out");
        const modes = modesOf(names, shared ? "shared" : mode);
        const wanted = this.#wanted(modes, { ...options, permits });
        options.signal?.throwIfAborted();
        const entered = reentrant && wanted ? (0, blocks_js_1.reenter)(wanted, this.#transport.log) : undefined;
        if (entered)
            return entered;
        await this.#refuseDeadlock(wanted, options);
        // Without a capacity, `permits` is for the limits.
        const semaphore = capacity === undefined ? {} : { permits, capacity };
        const all = [...modes].map(([lock, mode]) => ({ lock, mode, ...semaphore }));
        const common = {
            ...rest,
            limits: (0, names_js_1.pairsJson)(rest.limits),
            permits: capacity === undefined ? permits : undefined,
        };
        const claim = isList(names)
            ? this.#claim("locks", { ...common, all }, atLeast)
            : this.#claim((0, names_js_1.lockPath)(names), { ...common, mode: all[0].mode, ...semaphore }, atLeast);
        return new lock_js_1.Lock(await claim, wanted);
    }
    /** Takes one of the locks with these labels, or `count` of them. `names` tells which. */
    async lockFromPool(labels, { any = "first", count, ...options } = {}) {
        // Servers before version 0.4 refuse `count`.
        const search = { any, labels: (0, names_js_1.pairsJson)(labels), count: count === 1 ? undefined : count };
        const lease = await this.#claim("locks", { ...options, ...search });
        return new lock_js_1.Lock(lease, this.#wanted(modesOf(lease.grant.lock, options.mode), options));
    }
    /** Like `lock`, but returns `null` if the lock is not available. By default it does not wait. */
    async tryLock(names, options = {}) {
        try {
            return await this.lock(names, { ...options, wait: options.wait ?? 0 });
        }
        catch (error) {
            if (error instanceof errors_js_1.NotAcquired)
                return null;
            throw error;
        }
    }
    /** Calls `work` under a lock. Rejects with a `LockLost` if the lock was lost meanwhile. */
    async withLock(names, ...block) {
        const [options, work] = split(block);
        return (await this.lock(names, options)).run(work);
    }
    /**
     * Returns a function that calls `work` under a lock. `names` may be a function of the same arguments.
     * `currentLock()` gives `work` its lock.
     */
    wrap(names, ...block) {
        const [options, work] = split(block);
        const take = (args) => this.lock(typeof names === "function" ? names(...args) : names, options);
        const wrapper = async function (...args) {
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
    async adopt(name, token, { renew = true, exclusive, signal } = {}) {
        const takeOver = exclusive ? claim_js_1.adoptExclusively : claim_js_1.adopt;
        return new lock_js_1.Lock(await takeOver(this.#transport, { path: (0, names_js_1.lockPath)(name), token, signal }, renew));
    }
    /**
     * Books a lock, and returns at once. If the lock is held, the booking waits without this program. Nothing renews it.
     * After an `Unavailable` or an abort it may exist.
     */
    async bookWhenFree(name, options) {
        return (0, bookings_js_1.book)(this.#transport, (0, names_js_1.lockPath)(name), { holder: this.#holder, ...options });
    }
    /** Like `bookWhenFree`, for one of the locks with these labels. */
    async bookFromPool(labels, { any = "first", ...options }) {
        return (0, bookings_js_1.book)(this.#transport, "locks", { holder: this.#holder, ...options, any, labels: (0, names_js_1.pairsJson)(labels) });
    }
    /** Ends a booking of `bookWhenFree`, even if it has begun. Returns whether there was one. */
    async cancelBooking(name, owner, { signal } = {}) {
        return (0, bookings_js_1.cancel)(this.#transport, { owner, lock: (0, names_js_1.nameText)(name) }, signal);
    }
    /** Like `cancelBooking`, for a booking of `bookFromPool` with the same labels. */
    async cancelPoolBooking(labels, owner, { signal } = {}) {
        return (0, bookings_js_1.cancel)(this.#transport, { owner, labels: (0, names_js_1.pairsJson)(labels) }, signal);
    }
    /** The grant by which an `owner` of this client's user holds a lock, or `null`. */
    async findOwned(name, owner, { signal } = {}) {
        const path = (0, names_js_1.lockPath)(name);
        const request = { method: "POST", path: `${path}:verify`, body: { owner }, signal };
        const transport = this.#transport;
        const { held, fence } = (await transport.send(request)).body;
        return held ? new owned_js_1.OwnedLock(transport, path, owner, fence) : null;
    }
    /** Whether the grant with this fencing token still holds the lock. */
    async verify(name, fence, { signal, unlessRevoked } = {}) {
        const request = { method: "POST", path: `${(0, names_js_1.lockPath)(name)}:verify`, body: { fence }, signal };
        const { held, revoked_ms } = (await this.#transport.send(request)).body;
        return held && !(unlessRevoked && revoked_ms !== undefined);
    }
    /** The holder of a lock (the first, if it has several), or `null`. */
    async locked(name, options = {}) {
        return (await this.inspect(name, options)).holders[0] ?? null;
    }
    /** All holders of a lock, and the length of its queue. */
    async inspect(name, { signal } = {}) {
        return (0, state_js_1.stateOf)((await (0, state_js_1.read)(this.#transport, name, signal)).body);
    }
    /** Yields the state of a lock, and then each change. It may skip brief ones. */
    watch(name, { signal } = {}) {
        return (0, state_js_1.follow)(this.#transport, name, state_js_1.stateOf, signal);
    }
    /** Takes permits of all limits that apply to the pairs, such as `{ repo: "web", user: "ann" }`. */
    async limits(pairs, options = {}) {
        return new lock_js_1.Lock(await this.#claim("locks", { ...options, limits: (0, names_js_1.pairsJson)(pairs) }));
    }
    /** Calls `work` with permits of all limits that apply to the pairs. */
    async withLimits(pairs, ...block) {
        const [options, work] = split(block);
        return (await this.limits(pairs, options)).run(work);
    }
    /** Adds a limit or an override (`LIMIT/OVERRIDE`), or changes its maximum. `Infinity` only counts. */
    async setLimit(name, group, max, { signal } = {}) {
        const body = { group: (0, names_js_1.pairsJson)(group), max: count(max) };
        await this.#transport.send({ method: "PUT", path: limitPath(name), body, key: (0, request_js_1.newKey)(), signal });
    }
    async removeLimit(name, { signal } = {}) {
        await this.#transport.send({ method: "DELETE", path: limitPath(name), key: (0, request_js_1.newKey)(), signal });
    }
    /** Adds an item to a work queue. Returns its id. */
    async push(queue, data, options = {}) {
        const { signal, channel, delay, attempts, ...rest } = options;
        const body = {
            ...rest,
            ...(ArrayBuffer.isView(data) ? { data_hex: Buffer.from(data).toString("hex") } : { data }),
            channel: (0, names_js_1.pairsJson)(channel),
            delay: delay === undefined ? undefined : (0, time_js_1.span)((0, time_js_1.millis)("delay", delay)),
            attempts: attempts === undefined ? undefined : count(attempts),
        };
        const path = `queues/${encodeURIComponent(queue)}/items`;
        const request = { method: "POST", path, body, key: (0, request_js_1.newKey)(), signal };
        return (await this.#transport.send(request)).body.item;
    }
    /** Takes the next item of a work queue. End it by `done()` or `fail()`. */
    async take(queue, options = {}) {
        const fields = { ...options, selector: (0, names_js_1.pairsJson)(options.selector) };
        const lease = await this.#claim(`queues/${encodeURIComponent(queue)}:take`, fields);
        return new lock_js_1.Item(lease, lease.grant.item);
    }
    /** Calls `work` with the next item. The item is done if `work` returns, and has failed if it throws. */
    async withItem(queue, ...block) {
        const [options, work] = split(block);
        return (await this.take(queue, options)).run(work);
    }
    /** Waits until this client leads. The grant publishes the value. */
    async campaign(name, value, options = {}) {
        const wanted = this.#wanted(modesOf(name, undefined), options);
        await this.#refuseDeadlock(wanted, options);
        return new lock_js_1.Leadership(await this.#claim((0, names_js_1.lockPath)(name), { ...options, value }), wanted);
    }
    /** The present leader of an election, if there is one. */
    async leader(name, { signal } = {}) {
        return (0, state_js_1.leaderOf)((await (0, state_js_1.read)(this.#transport, name, signal)).body);
    }
    /** Yields the present leader, and then each change of it or of its value. It may skip brief ones. */
    observe(name, { signal } = {}) {
        return (0, state_js_1.follow)(this.#transport, name, state_js_1.leaderOf, signal);
    }
    /**
     * Sends any request of the HTTP API, with the client's retries, and returns its JSON, or else a `Buffer`.
     * A path without a leading `/` is within the client's zone, such as `locks?prefix=deploy/`.
     */
    async request(method, path, options = {}) {
        const { body, token, headers, signal, wait = 0 } = options;
        const isAsync = /[?&]async=true\b/i.test(path) || body?.async === true;
        const silence = (0, time_js_1.millis)("wait", wait);
        // A change that waits is a claim, whose key does not expire.
        const key = method === "GET" ? undefined : (0, request_js_1.newKey)(silence > 0 ? Infinity : undefined);
        const request = { method, path, body, token, headers, signal, key, silence, isRaw: true };
        const accepted = { acceptsTicket: isAsync, acceptsBytes: method === "GET" };
        return (await this.#transport.send({ ...request, ...accepted })).body;
    }
    /**
     * Cancels waits and watches, waits up to 5 s for withdrawals and releases, and closes idle connections.
     * Locks that are still being renewed are lost.
     * It does not release them, because their work may still run: `release()` and the end of a block do.
     */
    async close() {
        await this.#link.close();
    }
    async [Symbol.asyncDispose]() {
        await this.close();
    }
    get #transport() {
        return this.#link.current.transport;
    }
    #wanted(modes, options) {
        const { any, permits, capacity, limits, fields, atLeast = 0, lockDelay = 0 } = options;
        if (SHAPING_FIELDS.some((name) => fields?.[name] !== undefined))
            return undefined;
        return {
            scope: this.#scope,
            modes: new Map([...modes].map(([name, mode]) => [name, mode ?? "exclusive"])),
            isAny: any !== undefined,
            semaphore: permits !== undefined && capacity !== undefined ? { permits, capacity } : undefined,
            limits: limits === undefined ? undefined : JSON.stringify((0, names_js_1.pairsJson)(limits)),
            // A re-entry uses neither, so it only warns of an invalid one. Any other claim refuses it.
            atLeast: (0, time_js_1.parseMillis)(atLeast) ?? Infinity,
            lockDelay: (0, time_js_1.parseMillis)(lockDelay) ?? Infinity,
        };
    }
    /** A claim with a limit on its time cannot wait forever. */
    async #refuseDeadlock(wanted, { wait, timeout }) {
        if (wanted && (wait ?? timeout) === undefined)
            await (0, blocks_js_1.refuseDeadlock)(wanted, this.#transport.log);
    }
    /** The servers get all other options as they are, and so refuse a misspelt one. */
    async #claim(path, options, minimum = 0) {
        const { ttl: givenTtl = "30s", wait = Infinity, timeout = Infinity, renew = true, ...others } = options;
        const { lockDelay, releaseOnExit = false, fields = {}, signal, ...rest } = others;
        const own = OWN_FIELDS.find((name) => name in fields);
        if (own)
            throw new TypeError(`fields has ${own}, which the client controls: use the options ttl and wait`);
        const atLeast = (0, time_js_1.millis)("atLeast", minimum);
        const ttl = Math.max((0, time_js_1.ttlMillis)(givenTtl), atLeast);
        if (atLeast > 0 && ttl === Infinity)
            throw new TypeError("atLeast needs a ttl, and both must be finite");
        // The servers would grant the ttl, and refuse the release.
        if (atLeast > time_js_1.DAY_MS)
            throw new errors_js_1.TenureError("bad-value", "atLeast must be at most 24 hours");
        const delay = lockDelay === undefined ? 0 : (0, time_js_1.millis)("lockDelay", lockDelay);
        const given = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined));
        const { transport, withdrawals, claims } = this.#link.current;
        const claim = (0, claim_js_1.acquire)(transport, withdrawals, {
            path,
            fields: { holder: this.#holder, ...fields, ...given, ...(delay > 0 && { lock_delay: (0, time_js_1.span)(delay) }) },
            ttl,
            atLeast,
            wait: (0, time_js_1.timeoutMillis)("wait", wait),
            timeout: (0, time_js_1.timeoutMillis)("timeout", timeout),
            renews: renew && ttl < Infinity,
            mayHaveDelay: delay > 0 || "lock_delay" in fields || "lock_delay_ms" in fields,
            releaseOnExit,
            signal,
        });
        claims.add(claim);
        return claim.finally(() => claims.delete(claim));
    }
}
exports.Client = Client;
function isList(names) {
    return Array.isArray(names);
}
function modesOf(names, given) {
    const texts = (isList(names) ? names : [names]).map(names_js_1.nameText);
    if (texts.length === 0)
        throw new TypeError("the list of locks is empty");
    const list = Array.isArray(given) ? given : texts.map(() => given);
    if (list.length !== texts.length)
        throw new TypeError("mode is a list, so it needs one entry for each lock");
    const modes = new Map(texts.map((text, index) => [text, list[index]]));
    const doubled = texts.find((text, index) => modes.get(text) !== list[index]);
    if (doubled)
        throw new TypeError(`the lock ${doubled} is named with two modes: name it once`);
    return modes;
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
