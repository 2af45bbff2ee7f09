import { reenter, refuseDeadlock } from "./blocks.js";
import { book, cancel } from "./bookings.js";
import { acquire, adopt, adoptExclusively } from "./claim.js";
import { NotAcquired, TenureError } from "./errors.js";
import { Link } from "./link.js";
import { Item, Leadership, Lock } from "./lock.js";
import { lockPath, nameText, pairsJson } from "./names.js";
import { OwnedLock } from "./owned.js";
import { settingsOf } from "./settings/settings.js";
import { follow, leaderOf, read, stateOf } from "./state.js";
import { DAY_MS, millis, parseMillis, span, timeoutMillis, ttlMillis } from "./time.js";
import { directories } from "./net/directory.js";
import { newKey } from "./net/request.js";
const OWN_FIELDS = ["ttl", "ttl_ms", "wait", "wait_ms", "async", "ask_again", "ask_again_ms"];
const SHAPING_FIELDS = ["mode", "all", "any", "permits", "capacity"];
export class Client {
    urls;
    #link;
    #holder;
    #scope;
    constructor(options = {}, env = process.env) {
        const settings = settingsOf(options, env);
        this.urls = settings.urls.map((url) => url.href);
        this.#link = new Link(settings);
        directories.set(this, this.#link.transport.directory);
        this.#holder = settings.holder;
        this.#scope = JSON.stringify([this.urls.toSorted(), settings.zone ?? "default", settings.holder]);
    }
    async lock(names, options = {}) {
        const { shared, mode, capacity, permits = capacity === undefined ? undefined : 1, reentrant, atLeast = 0, ...rest } = options;
        if (shared && mode !== undefined)
            throw new TypeError("shared and mode are both given: leave one out");
        const modes = modesOf(names, shared ? "shared" : mode);
        const wanted = this.#wanted(modes, { ...options, permits });
        options.signal?.throwIfAborted();
        const entered = reentrant && wanted ? reenter(wanted, this.#transport.log) : undefined;
        if (entered)
            return entered;
        await this.#refuseDeadlock(wanted, options);
        const semaphore = capacity === undefined ? {} : { permits, capacity };
        const all = [...modes].map(([lock, mode]) => ({ lock, mode, ...semaphore }));
        const common = {
            ...rest,
            limits: pairsJson(rest.limits),
            permits: capacity === undefined ? permits : undefined,
        };
        const claim = isList(names)
            ? this.#claim("locks", { ...common, all }, atLeast)
            : this.#claim(lockPath(names), { ...common, mode: all[0].mode, ...semaphore }, atLeast);
        return new Lock(await claim, wanted);
    }
    async lockFromPool(labels, { any = "first", count, ...options } = {}) {
        const search = { any, labels: pairsJson(labels), count: count === 1 ? undefined : count };
        const lease = await this.#claim("locks", { ...options, ...search });
        return new Lock(lease, this.#wanted(modesOf(lease.grant.lock, options.mode), options));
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
    async adopt(name, token, { renew = true, exclusive, signal } = {}) {
        const takeOver = exclusive ? adoptExclusively : adopt;
        return new Lock(await takeOver(this.#transport, { path: lockPath(name), token, signal }, renew));
    }
    async bookWhenFree(name, options) {
        return book(this.#transport, lockPath(name), { holder: this.#holder, ...options });
    }
    async bookFromPool(labels, { any = "first", ...options }) {
        return book(this.#transport, "locks", { holder: this.#holder, ...options, any, labels: pairsJson(labels) });
    }
    async cancelBooking(name, owner, { signal } = {}) {
        return cancel(this.#transport, { owner, lock: nameText(name) }, signal);
    }
    async cancelPoolBooking(labels, owner, { signal } = {}) {
        return cancel(this.#transport, { owner, labels: pairsJson(labels) }, signal);
    }
    async findOwned(name, owner, { signal } = {}) {
        const path = lockPath(name);
        const request = { method: "POST", path: `${path}:verify`, body: { owner }, signal };
        const transport = this.#transport;
        const { held, fence } = (await transport.send(request)).body;
        return held ? new OwnedLock(transport, path, owner, fence) : null;
    }
    async verify(name, fence, { signal, unlessRevoked } = {}) {
        const request = { method: "POST", path: `${lockPath(name)}:verify`, body: { fence }, signal };
        const { held, revoked_ms } = (await this.#transport.send(request)).body;
        return held && !(unlessRevoked && revoked_ms !== undefined);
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
        const wanted = this.#wanted(modesOf(name, undefined), options);
        await this.#refuseDeadlock(wanted, options);
        return new Leadership(await this.#claim(lockPath(name), { ...options, value }), wanted);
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
            limits: limits === undefined ? undefined : JSON.stringify(pairsJson(limits)),
            atLeast: parseMillis(atLeast) ?? Infinity,
            lockDelay: parseMillis(lockDelay) ?? Infinity,
        };
    }
    async #refuseDeadlock(wanted, { wait, timeout }) {
        if (wanted && (wait ?? timeout) === undefined)
            await refuseDeadlock(wanted, this.#transport.log);
    }
    async #claim(path, options, minimum = 0) {
        const { ttl: givenTtl = "30s", wait = Infinity, timeout = Infinity, renew = true, ...others } = options;
        const { lockDelay, releaseOnExit = false, fields = {}, signal, ...rest } = others;
        const own = OWN_FIELDS.find((name) => name in fields);
        if (own)
            throw new TypeError(`fields has ${own}, which the client controls: use the options ttl and wait`);
        const atLeast = millis("atLeast", minimum);
        const ttl = Math.max(ttlMillis(givenTtl), atLeast);
        if (atLeast > 0 && ttl === Infinity)
            throw new TypeError("atLeast needs a ttl, and both must be finite");
        if (atLeast > DAY_MS)
            throw new TenureError("bad-value", "atLeast must be at most 24 hours");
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
function isList(names) {
    return Array.isArray(names);
}
function modesOf(names, given) {
    const texts = (isList(names) ? names : [names]).map(nameText);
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
