// Claims inside blocks, against the server of TENURE_URLS.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { Client, type Lock, currentLock } from "tenure";
import { recorder } from "./mock.js";

assert(process.env["TENURE_URLS"], "TENURE_URLS names the server of these tests");
const client = new Client();
const DEADLOCK = { code: "deadlock", message: /reentrant/ };

async function hasWaiter(name: string): Promise<void> {
    for await (const { waiting } of client.watch(name)) if (waiting > 0) return;
}

test("a claim that could wait forever for its own block fails at once", async () => {
    const [name, other] = [randomUUID(), randomUUID()];
    await client.withLock(name, () =>
        client.withLock(other, { shared: true }, async () => {
            await assert.rejects(client.lock(name), DEADLOCK);
            await assert.rejects(new Client().lock([randomUUID(), name], { shared: true }), DEADLOCK);
            await assert.rejects(client.campaign(name, "value"), DEADLOCK);
            await assert.rejects(client.lock(other, { reentrant: true }), DEADLOCK);
            await assert.rejects(client.lock([name, randomUUID()], { reentrant: true }), DEADLOCK);
            await assert.rejects(client.lock(name, { reentrant: true, limits: "a=b" }), DEADLOCK);
            assert.equal(await client.tryLock(name), null);
        }),
    );
    await client.withLock({ a: name, b: 1 }, () => assert.rejects(client.lock({ b: "1", a: name }), DEADLOCK));
});

test("a claim fails if its block awaits it through other functions and blocks", async () => {
    const name = randomUUID();
    const { stackTraceLimit } = Error;
    const wrapped = client.wrap(name, () => {});
    const descend = async (depth: number): Promise<void> => {
        await (depth > 0 ? descend(depth - 1) : Promise.all([wrapped().then(() => {})]));
    };
    await assert.rejects(
        client.withLock(name, () => client.withLock(randomUUID(), () => descend(30))),
        DEADLOCK,
    );
    assert.deepEqual([Error.stackTraceLimit, typeof new Error().stack], [stackTraceLimit, "string"]);
});

test("a listener that its block does not await waits with a warning, even from a block of its own", async () => {
    const [name, events, logger] = [randomUUID(), new EventEmitter(), recorder()];
    const warned = new Client({ logger });
    let later: Promise<number> | undefined;
    events.on("changed", () => {
        later = warned.withLock(randomUUID(), () => warned.withLock(name, ({ fence }) => fence));
    });
    const first = await warned.withLock(name, async ({ fence }) => {
        events.emit("changed");
        await Promise.any([hasWaiter(name), once(AbortSignal.timeout(5000), "abort")]);
        return fence;
    });
    assert((await later!) > first);
    assert.match(logger.warnings.join(), /waits until that block ends/);
});

test("a block knows its lock by the servers' spelling too", async () => {
    const signal = AbortSignal.timeout(5000);
    await client.withLock({ id: randomUUID() }, async ({ name, fence }) => {
        await assert.rejects(client.lock(name, { signal }), DEADLOCK);
        assert.equal(await client.withLock(name, { reentrant: true, signal }, (inner) => inner.fence), fence);
    });
});

test("a re-entry warns of a longer minimum time or lock delay", async () => {
    const name = randomUUID();
    const logger = recorder();
    const warned = new Client({ logger });
    await warned.withLock(name, { atLeast: "1s", lockDelay: "1s" }, async () => {
        for (const option of ["atLeast", "lockDelay"]) {
            await warned.withLock(name, { reentrant: true, [option]: "1s" }, () => {});
            assert.deepEqual(logger.warnings, []);
            await warned.withLock(name, { reentrant: true, [option]: "2s" }, () => {});
            assert.match(logger.warnings.splice(0).join(), new RegExp(`${name}: .* cannot raise ${option}`));
        }
    });
});

test("only a re-entry accepts an invalid minimum time or lock delay, with a warning", async () => {
    const name = randomUUID();
    const logger = recorder();
    const warned = new Client({ logger });
    for (const option of ["atLeast", "lockDelay"]) {
        const options = { reentrant: true, [option]: "soon" };
        await assert.rejects(warned.lock(name, options), RangeError);
        await warned.withLock(name, () => warned.withLock(name, options, () => {}));
        assert.match(logger.warnings.splice(0).join(), new RegExp(`cannot raise ${option}`));
    }
});

test("shared locks, permits that fit, and a released lock can be taken again", async () => {
    const name = randomUUID();
    await client.withLock(name, { shared: true }, () => client.withLock(name, { shared: true }, () => {}));
    const permit = { capacity: 2 };
    await client.withLock(name, permit, () =>
        client.withLock(name, permit, () => assert.rejects(client.lock(name, permit), DEADLOCK)),
    );
    await client.withLock(name, async (lock) => {
        await lock.release();
        await client.withLock(name, () => {});
    });
});

test("a task that merely contends waits, even if it is reentrant", async () => {
    const [name, events] = [randomUUID(), new EventEmitter()];
    const rival = once(events, "held").then(() => client.withLock(name, { reentrant: true }, ({ fence }) => fence));
    const first = await client.withLock(name, async ({ fence }) => {
        events.emit("held");
        await hasWaiter(name);
        return fence;
    });
    assert((await rival) > first);
});

test("work that a block starts and does not await gets the lock after it", async () => {
    const [name, events] = [randomUUID(), new EventEmitter()];
    const started: Promise<number>[] = [];
    const fenceOf = (lock: Lock) => lock.fence;
    const first = await client.withLock(name, async ({ fence }) => {
        started.push(client.withLock(name, { wait: "forever" }, fenceOf));
        started.push(new Client({ holder: "another" }).withLock(name, fenceOf));
        started.push(once(events, "ended").then(() => client.withLock(name, { reentrant: true }, fenceOf)));
        await hasWaiter(name);
        started.push(client.withLock(name, fenceOf));
        return fence;
    });
    events.emit("ended");
    assert.equal(new Set([first, ...(await Promise.all(started))]).size, 5);
});

test("a re-entered lock is released with its last entry", async () => {
    const name = randomUUID();
    const [outer, inner] = await client.withLock([name, randomUUID()], async (outer) => {
        assert.equal(await client.withLock(name, { reentrant: true, shared: true }, (lock) => lock.fence), outer.fence);
        assert(outer.held);
        return [outer, await client.lock(name, { reentrant: true })];
    });
    await outer.release();
    assert(!outer.held && inner.held);
    assert.equal((await client.locked(name))?.fence, outer.fence);
    await inner.release();
    assert.equal(await client.locked(name), null);
});

test("a wrapped function keeps its arguments and `this`, and finds its lock", async () => {
    const prefix = randomUUID();
    const account = {
        balance: 5,
        add: client.wrap(
            (id) => `${prefix}/${id}`,
            { ttl: "1m" },
            function add(this: { balance: number }, id: number, amount: number) {
                return `${currentLock()?.name}: ${this.balance + amount}`;
            },
        ),
    };
    assert.equal(await account.add(7, 2), `${prefix}/7: 7`);
    assert.deepEqual([account.add.name, currentLock(), await client.locked(`${prefix}/7`)], ["add", undefined, null]);
});

test("a nested claim is judged by the mode of each lock", async () => {
    const [folder, file, free] = [randomUUID(), randomUUID(), randomUUID()];
    await client.withLock([folder, file], { mode: ["cw", "pw"] }, async ({ fence }) => {
        const fenceOf = (lock: Lock) => lock.fence;
        assert((await client.withLock([folder, file], { mode: ["cw", "cr"] }, fenceOf)) > fence);
        await assert.rejects(client.lock(folder, { shared: true, reentrant: true }), DEADLOCK);
        assert.equal(await client.withLock(file, { shared: true, reentrant: true }, fenceOf), fence);
        await assert.rejects(client.lock([folder, file], { any: "first" }), DEADLOCK);
        assert.equal(await client.withLock([folder, free], { any: "first" }, (lock) => lock.name), free);
    });
});

test("a block does not enter a lock that `any` has passed over, or whose mode `fields` chose", async () => {
    const [first, second] = [`a${randomUUID()}`, `b${randomUUID()}`];
    await client.withLock([first, second], { any: "first" }, async ({ fence }) => {
        assert((await client.withLock(second, { reentrant: true }, (lock) => lock.fence)) > fence);
    });
    await client.withLock(first, { fields: { mode: "shared" } }, async () => {
        assert.equal(await client.tryLock(first, { reentrant: true }), null);
    });
});
