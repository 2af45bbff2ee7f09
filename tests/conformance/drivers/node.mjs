// Drives the TypeScript client for the conformance suite, by the protocol of ../README.md.
import { createInterface } from "node:readline";
import { setImmediate } from "node:timers/promises";
import { Client } from "tenure";

const STEP_MS = 20;

// Each by the `id` of its request.
const clients = new Map();
const cancels = new Map();
const handles = new Map();

const say = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const monotonic = () => Number(process.hrtime.bigint()) / 1e9;
const describe = (leader) => (leader ? { fence: String(leader.fence), value: leader.value ?? null } : null);

// Works in steps until the client tells of a loss, or the returned function is called.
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
    lock.signal.addEventListener("abort", () => queueMicrotask(() => say({ event: "lost", handle, untold, trusted })));
    return () => clearInterval(steps);
}

async function claim({ id, ttl_ms, wait_ms, renew }, take) {
    cancels.set(id, new AbortController());
    const lock = await take({ ttl: ttl_ms, wait: wait_ms, renew, signal: cancels.get(id).signal });
    handles.set(id, { lock, stop: work(id, lock) });
    return { fence: String(lock.fence), item: lock.id, data: lock.data, attempt: lock.attempt };
}

function end({ op, handle }) {
    const { lock, stop } = handles.get(handle);
    stop();
    return lock[op]();
}

const operations = {
    connect({ id, urls, api_key, ca, zone, patience_ms }) {
        clients.set(id, new Client({ urls, apiKey: api_key, ca, zone, patience: patience_ms }));
    },
    lock(request, client) {
        const { name, limits, shared, permits, capacity } = request;
        return claim(request, (options) =>
            name === undefined
                ? client.limits(limits, { ...options, permits })
                : client.lock(name, { ...options, limits, shared, permits, capacity }),
        );
    },
    take: (request, client) => claim(request, (options) => client.take(request.queue, options)),
    campaign: (request, client) => claim(request, (options) => client.campaign(request.name, request.value, options)),
    cancel: ({ request }) => cancels.get(request).abort({ code: "cancelled" }),
    check({ handle, block_ms }) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, block_ms ?? 0);
        return { at: monotonic(), held: handles.get(handle).lock.held };
    },
    release: end,
    done: end,
    fail: end,
    resign: end,
    proclaim: ({ handle, value }) => handles.get(handle).lock.proclaim(value),
    push: async ({ queue, data, channel }, client) => ({ item: await client.push(queue, data, { channel }) }),
    set_limit: ({ name, group, max }, client) => client.setLimit(name, group, max),
    remove_limit: ({ name }, client) => client.removeLimit(name),
    leader: async ({ name }, client) => ({ leader: describe(await client.leader(name)) }),
    observe({ id, name }, client) {
        const follow = async () => {
            for await (const leader of client.observe(name))
                say({ event: "leader", handle: id, leader: describe(leader) });
        };
        follow().catch((error) => console.error(`the observer ${id} has ended: ${error}`));
    },
};

async function serve(request) {
    const { id, op, client } = request;
    try {
        say({ id, ok: (await operations[op](request, clients.get(client))) ?? {} });
    } catch (error) {
        say({ id, error: error.code ?? "invalid", detail: error.stack });
    }
}

for await (const line of createInterface({ input: process.stdin })) {
    void serve(JSON.parse(line, (_, value) => value ?? undefined));
}
process.exit();
