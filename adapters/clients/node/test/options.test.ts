// Inspection and the options of claims, against the server of TENURE_URLS.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { test } from "node:test";
import { Client, LockLost, type Name, type NotAcquired, quote } from "tenure";
import { recorder } from "./mock.js";

assert(process.env["TENURE_URLS"], "TENURE_URLS names the server of these tests");
const client = new Client({ logger: recorder() });

test("a try returns null, and the holder can be read and watched", async () => {
    const [name, holder] = [randomUUID(), `${hostname()}:${process.pid}`];
    const states = client.watch(name);
    assert.deepEqual((await states.next()).value, { state: "free", holders: [], waiting: 0 });
    const changed = states.next();
    await using lock = await client.tryLock(name);
    const first = { holder, fence: lock?.fence, mode: "exclusive" };
    assert.deepEqual((await changed).value, { state: "held", holders: [first], waiting: 0 });
    assert.deepEqual(await client.locked(name), first);
    assert.equal(await client.tryLock(name, { wait: "1ms" }), null);
    await assert.rejects(client.lock(name, { wait: 0 }), { holders: [holder], message: RegExp(`held by ${holder}`) });
    await assert.rejects(client.tryLock(name, { ttl: 1 }), { code: "bad-value" });
});

test("several locks have the mode or the permits of their claim", async () => {
    for (const [options, mode] of [
        [{ shared: true }, "shared"],
        [{ capacity: 2 }, "permits"],
    ] as const) {
        const names = [randomUUID(), { id: randomUUID() }] as const;
        await using _ = await client.lock([...names, names[0]], options);
        for (const name of names) assert.equal((await client.locked(name))?.mode, mode);
    }
});

test("any text can be a name or the value of a pair", async () => {
    const id = `n${randomUUID()}`;
    const nameOf = (name: Name) => client.withLock(name, (lock) => lock.name);
    assert.equal(await nameOf(`{${id}}:7`), `"{${id}}:7"`);
    assert.equal(await nameOf(`{user:${id}}:cart`), `"{user:${id}}:cart"`);
    assert.equal(await nameOf(`{n=${id}}`), `{n="${id}"}`);
    assert.notEqual(await nameOf(quote(`"${id}"`)), await nameOf(id));
    assert.equal(await nameOf({ "a b": id, n: 5 }), await nameOf(`{n=5, "a b"=${id}}`));
    await client.setLimit(id, { [id]: null, kind: "build" }, 1);
    for (const value of ['o"hara', "a\\b", 'ann", x="1', "5u8", "two\nlines"]) {
        const [pairs, text] = [{ [id]: value, kind: "build" }, `${id}=${quote(value)}, kind=build`];
        assert.equal(await nameOf(pairs), await nameOf(`{${text}}`));
        await client.withLimits(new Map(Object.entries(pairs)), () =>
            assert.rejects(client.limits(text, { wait: 0 }), { code: "limited" }),
        );
        await client.push(id, "other", { channel: { kind: "build" } });
        await client.push(id, value, { channel: pairs });
        assert.equal(await client.withItem(id, { selector: pairs, wait: 0 }, (item) => item.data), value);
    }
    await assert.rejects(client.limits({ user: undefined as unknown as string }), /user is undefined/);
    for (const name of [7, {}, [], { a: null }]) await assert.rejects(client.lock(name as Name), TypeError);
});

test("another client adopts a lease or a static lock by its token", async () => {
    for (const ttl of ["1h", "none"]) {
        const first = await client.lock(randomUUID(), { ttl, renew: false });
        const state = await client.request<{ holders: { remaining_ms: unknown }[] }>("GET", `locks/${first.name}`);
        assert.equal(state.holders[0]?.remaining_ms === null, ttl === "none");
        const second = await new Client().adopt(first.name, first.token);
        assert(second.held && second.fence === first.fence);
        await second.release();
        assert.equal(await client.locked(first.name), null);
        await assert.rejects(client.adopt(first.name, first.token), LockLost);
    }
});

test("a lock with a delay stays closed after its loss", async () => {
    const name = randomUUID();
    const work = client.withLock(name, { lockDelay: "1m" }, ({ fence }) =>
        client.request("POST", `locks/${name}:force-unlock`, { body: { fence, hard: true, reason: "a test" } }),
    );
    await assert.rejects(work, LockLost);
    assert.equal((await client.inspect(name)).state, "delayed");
});

test("a release that frees nothing logs a warning", async () => {
    const logger = recorder();
    const own = new Client({ logger });
    const lock = await own.lock(randomUUID(), { ttl: "1h", owner: "ann" });
    const booking = await own.findOwned(lock.name, "ann");
    const body = { fence: lock.fence, hard: true, reason: "a test" };
    await own.request("POST", `locks/${lock.name}:force-unlock`, { body });
    await lock.release();
    await lock.release();
    await booking!.release();
    assert.equal(logger.warnings.filter((text) => text.includes("freed nothing")).length, 2);
    assert(lock.lossSignal.reason instanceof LockLost);
});

test("a raw request reaches any route", async () => {
    const name = randomUUID();
    await using lock = await client.lock(name);
    const { token } = lock;
    assert((await client.request<{ held: boolean }>("POST", `/v1/locks/${name}:verify`, { token })).held);
    const found = await client.request<{ locks: unknown[] }>("GET", "locks", { body: { prefix: name } });
    assert.equal(found.locks.length, 1);
    const { ticket } = await client.request<{ ticket: string }>("POST", `locks/${name}?wait=1m&async=true`);
    await client.request("DELETE", `tickets/${ticket}`);
    assert.match(String(await client.request<Buffer>("GET", "/metrics")), /^# /);
    await assert.rejects(client.request("GET", "nothing"), { code: "not-found" });
    await assert.rejects(client.request("GET", "a b"), TypeError);
});

test("closing cancels waits and reports locks as lost, but leaves their release to the program", async () => {
    const [name, logger] = [randomUUID(), recorder()];
    const closing = new Client({ logger });
    const lock = await closing.lock(name);
    const cancelled = assert.rejects(closing.lock(name), { code: "closed" });
    for await (const { waiting } of client.watch(name)) if (waiting > 0) break;
    await closing.close();
    await cancelled;
    assert.throws(() => lock.check(), /client was closed/);
    assert.match(logger.warnings.join(), /is lost/);
    for await (const { state, waiting } of client.watch(name)) {
        assert.equal(state, "held");
        if (waiting === 0) break;
    }
    await assert.rejects(closing.locked(name), { code: "closed" });
    await lock.release();
    for await (const { state } of client.watch(name)) if (state === "free") break;
});

test("modes and fields that contradict the claim are refused", async () => {
    await assert.rejects(client.lock(["a", "b"], { mode: ["cr"] }), /one entry for each lock/);
    await assert.rejects(client.lock(["a", "a"], { mode: ["cr", "ex"] }), /a is named with two modes/);
    await assert.rejects(client.lock("a", { mode: "ex", shared: true }), /leave one out/);
    for (const name of ["ttl", "ttl_ms", "wait", "wait_ms", "async", "ask_again"])
        await assert.rejects(client.take("q", { fields: { [name]: 1 } }), RegExp(`fields has ${name},`));
});

test("the grant of a leader has its value, even an empty one", async () => {
    const name = randomUUID();
    for (const value of ["10.0.0.8:9000", ""]) {
        await using lead = await client.campaign(name, value, { priority: 1, fields: { holder: "ann" } });
        assert.deepEqual(await client.leader(name), { fence: lead.fence, holder: "ann", value: value || undefined });
    }
});

test("a failed item keeps what its block threw", async () => {
    const queue = randomUUID();
    for (const thrown of [new RangeError("mailbox\nfull"), { status: 550 }] as Error[]) {
        await client.push(queue, "x", { attempts: 1 });
        await assert.rejects(client.withItem(queue, () => Promise.reject(thrown)));
    }
    type Items = { items: { last_failure: { reason: string } }[] };
    const { items } = await client.request<Items>("GET", `queues/${queue}/items?state=failed`);
    const [first, second] = items.map((item) => item.last_failure.reason);
    assert.match(first!, /^RangeError: mailbox\sfull$/);
    assert.equal(second, "{ status: 550 }");
});

test("a block knows the locks that it got from a pool, and a refusal their owner", async () => {
    const labels = { of: randomUUID() };
    for (const each of [1, 2]) await client.request("POST", `locks/${labels.of}/${each}:write`, { body: { labels } });
    const devices = await client.lockFromPool(labels, { count: 2, owner: "ann" });
    await devices.run(async ({ names, fence }) => {
        assert.equal(await client.withLock(names, { reentrant: true, wait: 0 }, (lock) => lock.fence), fence);
        const namesOwner = ({ problem }: NotAcquired) => problem?.holders?.[0]?.owner === "ann";
        await assert.rejects(client.lockFromPool(labels, { wait: 0 }), namesOwner);
    });
});
