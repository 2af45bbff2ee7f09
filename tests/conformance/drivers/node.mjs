// Drives the TypeScript client for the conformance suite, by the protocol of ../README.md.
import assert from "node:assert";
import { execFile } from "node:child_process";
import { createInterface } from "node:readline";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client, LockLost } from "tenure";

/** @import { ClaimOptions, Item, Leader, Leadership, Lock, Mode, OwnedLock } from "tenure" */

/**
 * The fields of all requests. Each operation reads those that it has.
 * @typedef {Record<"op" | "name" | "queue" | "value" | "data" | "group" | "limits" | "fence", string>
 *     & Record<"token" | "owner", string>
 *     & Record<"id" | "client" | "handle" | "request" | "max" | "tasks" | "for_ms", number>
 *     & Partial<Record<"api_key" | "ca" | "zone" | "channel" | "tolerates" | "reason" | "labels" | "prefix", string>
 *         & Record<"patience_ms" | "ttl_ms" | "wait_ms" | "timeout_ms" | "block_ms" | "at_least_ms", number>
 *         & Record<"permits" | "capacity" | "priority" | "count", number>
 *         & Record<"shared" | "renew" | "discovery" | "release_on_exit", boolean>
 *         & Record<"urls" | "endpoints" | "names", string[]>
 *         & { mode: Mode, modes: Mode[], any: "first", pick: "random", fields: Record<string, unknown> }>} Request
 */

const STEP_MS = 20;

// Each by the `id` of its request.
/** @type {Map<number, Client>} */
const clients = new Map();
/** @type {Map<number, AbortController>} */
const cancels = new Map();
/** @type {Map<number, { lock: Lock, stop: () => void }>} */
const handles = new Map();
/** @type {Map<number, OwnedLock>} */
const owned = new Map();

/** @type {<T>(map: Map<number, T>, id: number) => T} */
const find = (map, id) => map.get(id) ?? assert.fail(`no request had the id ${id}`);
/** @param {object} line */
const say = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const monotonic = () => Number(process.hrtime.bigint()) / 1e9;
/** @param {Leader | undefined} leader */
const describe = (leader) => (leader ? { fence: String(leader.fence), value: leader.value ?? null } : null);
/** @param {Request} request */
const clientOf = ({ client }) => find(clients, client);

/**
 * Works in steps until the client tells of a loss, or the returned function is called.
 * @param {number} handle
 * @param {Lock} lock
 */
function work(handle, lock) {
    let [untold, trusted] = [0, 0];
    const steps = setInterval(async () => {
        const at = monotonic();
        // After a pause of the process, the client's timer is as overdue as this one.
        await setImmediate();
        if (lock.signal.aborted) return;
        untold = at;
        if (lock.held) trusted = at;
    }, STEP_MS);
    lock.signal.addEventListener("abort", () => {
        if (lock.signal.reason instanceof LockLost)
            queueMicrotask(() => say({ event: "lost", handle, untold, trusted }));
    });
    return () => clearInterval(steps);
}

/**
 * @param {Request} request
 * @param {(options: ClaimOptions) => Promise<Lock & Partial<Pick<Item, "id" | "data" | "attempt">>>} take
 */
async function claim(
    { id, ttl_ms, wait_ms, timeout_ms, renew, tolerates, fields, release_on_exit: releaseOnExit },
    take,
) {
    const cancel = new AbortController();
    cancels.set(id, cancel);
    const times = { ttl: ttl_ms, wait: wait_ms, timeout: timeout_ms };
    const lock = await take({ ...times, renew, tolerates, fields, releaseOnExit, signal: cancel.signal });
    handles.set(id, { lock, stop: work(id, lock) });
    const { name, names, token, data, attempt } = lock;
    return { lock: name, names, fence: String(lock.fence), token, item: lock.id, data, attempt };
}

/**
 * Stops the work under a lock, and returns the lock.
 * @param {Request} request
 */
function stopped({ handle }) {
    const { lock, stop } = find(handles, handle);
    stop();
    return lock;
}

/** @type {Record<string, (request: Request) => object | void | Promise<object | void>>} */
const operations = {
    connect({ id, urls, endpoints, api_key, ca, zone, discovery, patience_ms }) {
        try {
            clients.set(
                id,
                new Client({ urls, endpoints, apiKey: api_key, ca, zone, discovery, patience: patience_ms }),
            );
        } catch (error) {
            throw Object.assign(/** @type {Error} */ (error), { code: "settings" });
        }
    },
    lock(request) {
        const { labels, count, pick } = request;
        if (labels)
            return claim(request, (options) =>
                clientOf(request).lockFromPool(labels, { ...options, count, any: pick }),
            );
        const { name, names = name, limits, shared, permits, capacity, priority, any, modes, mode = modes } = request;
        const own = { limits, shared, permits, capacity, priority, any, mode, owner: request.owner };
        return claim(request, (options) =>
            names === undefined
                ? clientOf(request).limits(limits, { ...options, permits, priority })
                : clientOf(request).lock(names, { ...options, ...own, atLeast: request.at_least_ms }),
        );
    },
    async burst(request) {
        const { name, prefix, tasks, ttl_ms, wait_ms } = request;
        const all = Array.from({ length: tasks }, async (_, task) => {
            const lock = await clientOf(request).lock(prefix ? prefix + task : name, { ttl: ttl_ms, wait: wait_ms });
            await lock.release({ confirm: true });
        });
        return { finished: (await Promise.all(all)).length };
    },
    async cycles(request) {
        const { prefix, tasks, for_ms, ttl_ms: ttl, wait_ms: wait, timeout_ms: timeout } = request;
        const end = performance.now() + for_ms;
        const counts = { finished: 0, failed: 0 };
        const all = Array.from({ length: tasks }, async (_, task) => {
            while (performance.now() < end) {
                try {
                    const lock = await clientOf(request).lock(`${prefix}${task}`, { ttl, wait, timeout });
                    await lock.release({ confirm: true });
                    counts.finished += 1;
                } catch {
                    counts.failed += 1;
                }
            }
        });
        await Promise.all(all);
        return counts;
    },
    renew: async ({ handle, ttl_ms }) => void (await find(handles, handle).lock.renew({ ttl: ttl_ms })),
    verify: async (request) => ({ held: await clientOf(request).verify(request.name, Number(request.fence)) }),
    adopt: (request) =>
        claim(request, ({ signal }) =>
            clientOf(request).adopt(request.name, request.token, { exclusive: true, signal }),
        ),
    async find_owned(request) {
        const lock = await clientOf(request).findOwned(request.name, request.owner);
        if (lock) owned.set(request.id, lock);
        return { fence: lock && String(lock.fence) };
    },
    verify_owned: async ({ handle }) => ({ held: await find(owned, handle).verify() }),
    renew_owned: async ({ handle, ttl_ms }) => ({ lasts_ms: await find(owned, handle).renew({ ttl: ttl_ms }) }),
    shorten_owned: async ({ handle, ttl_ms = 0 }) => ({ lasts_ms: await find(owned, handle).shorten(ttl_ms) }),
    async book(request) {
        const { name, labels, owner, pick, ttl_ms: ttl = 0, wait_ms: wait } = request;
        const booking = await (labels
            ? clientOf(request).bookFromPool(labels, { owner, ttl, wait, any: pick })
            : clientOf(request).bookWhenFree(name, { owner, ttl, wait }));
        if (booking.queued) return { ticket: booking.ticket, position: booking.position };
        return { lock: booking.name, fence: String(booking.fence) };
    },
    async cancel_booking(request) {
        const { name, labels, owner } = request;
        const client = clientOf(request);
        return { ended: await (labels ? client.cancelPoolBooking(labels, owner) : client.cancelBooking(name, owner)) };
    },
    release_owned: ({ handle }) => find(owned, handle).release(),
    close: (request) => clientOf(request).close(),
    take: (request) => claim(request, (options) => clientOf(request).take(request.queue, options)),
    campaign: (request) =>
        claim(request, (options) => clientOf(request).campaign(request.name, request.value, options)),
    cancel: ({ request }) => find(cancels, request).abort({ code: "cancelled" }),
    check({ handle, block_ms }) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, block_ms ?? 0);
        return { at: monotonic(), held: find(handles, handle).lock.held };
    },
    is_attached: ({ handle }) => ({ attached: find(handles, handle).lock.attached }),
    async collect_garbage() {
        setFlagsFromString("--expose-gc");
        runInNewContext("gc")();
        await setImmediate(); // finalizers run in a later task
    },
    run_child: async () => void (await promisify(execFile)(process.execPath, ["-e", ""])),
    release: (request) => stopped(request).release({ confirm: true }),
    done: (request) => /** @type {Item} */ (stopped(request)).done(),
    fail: (request) => /** @type {Item} */ (stopped(request)).fail(request.reason),
    resign: (request) => /** @type {Leadership} */ (stopped(request)).resign({ confirm: true }),
    proclaim: ({ handle, value }) => /** @type {Leadership} */ (find(handles, handle).lock).proclaim(value),
    async push(request) {
        return { item: await clientOf(request).push(request.queue, request.data, { channel: request.channel }) };
    },
    set_limit: (request) => clientOf(request).setLimit(request.name, request.group, request.max),
    remove_limit: (request) => clientOf(request).removeLimit(request.name),
    leader: async (request) => ({ leader: describe(await clientOf(request).leader(request.name)) }),
    observe(request) {
        const follow = async () => {
            for await (const leader of clientOf(request).observe(request.name))
                say({ event: "leader", handle: request.id, leader: describe(leader) });
        };
        follow().catch((error) => console.error(`the observer ${request.id} has ended: ${error}`));
    },
};

/** @param {Request} request */
async function serve(request) {
    const { id, op } = request;
    try {
        const operation = operations[op] ?? assert.fail(`no operation ${op}`);
        say({ id, ok: (await operation(request)) ?? {} });
    } catch (error) {
        const { code = "invalid", message } = /** @type {NodeJS.ErrnoException} */ (error);
        say({ id, error: code, detail: message });
    }
}

if (process.env["OUTLIVES_SIGTERM"]) process.on("SIGTERM", () => {});
for await (const line of createInterface({ input: process.stdin })) {
    void serve(JSON.parse(line, (_, value) => value ?? undefined));
}
process.exit();
