// A program that was written with the TypeScript client of 67d7e9d2. It calls every method.
// It needs a server at `TENURE_URLS`.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { Client, LockLost, NotAcquired, TenureError, Unavailable } from "tenure";
import type { ClientOptions, Code, Duration, Item, Leader, Leadership, Lock } from "tenure";
import type { Cancellable, ClaimOptions, LimitsOptions, LockOptions, PushOptions, TakeOptions } from "tenure";

const name = `n${randomBytes(16).toString("hex")}`;
const minute: Duration = "1m";
const cancellable: Cancellable = { signal: new AbortController().signal };
const patient: ClaimOptions = { ...cancellable, ttl: minute, wait: 60_000, renew: true };
const options: ClientOptions = { urls: process.env.TENURE_URLS, zone: "default", holder: "ann", patience: minute };
const client = new Client({ ...options, apiKey: undefined, ca: undefined });

function isRefused(claim: Promise<Lock>, code: Code): Promise<void> {
    return assert.rejects(claim, (error) => error instanceof NotAcquired && error.code === code);
}

async function takesLocks(): Promise<void> {
    const fence: number = await client.withLock(name, patient, async (lock) => {
        lock.check();
        assert.ok(lock.name === name && lock.token && lock.held && !lock.revoked && !lock.signal.aborted);
        await isRefused(client.lock(name, { wait: 0 }), "held");
        await isRefused(client.lock(name, { wait: "10ms" }), "wait-timeout");
        await assert.rejects(client.lock(name, { signal: AbortSignal.abort() }));
        return lock.fence;
    });
    const one = await client.lock(name, { shared: true });
    const other = await client.lock(name, { shared: true });
    assert.ok(fence < one.fence && one.fence < other.fence);
    await one[Symbol.asyncDispose]();
    assert.equal(await other.run((lock) => lock.held), true);
    const two: LockOptions = { permits: 2, capacity: 3, wait: 0 };
    const permits = await client.lock(`${name}/pool`, two);
    await isRefused(client.lock(`${name}/pool`, two), "held");
    await permits.release();
    assert.ok(!permits.held && !one.held && !other.held);
}

async function renewsAndLoses(): Promise<void> {
    const renewed = await client.lock(`${name}/renewed`, { ttl: "6s" });
    const lost = client.withLock(`${name}/lost`, { ttl: "6s", renew: false }, (lock) => once(lock.signal, "abort"));
    await assert.rejects(lost, LockLost);
    await client.withLock(`${name}/lost`, () => {});
    assert.ok(renewed.held);
    await isRefused(client.lock(renewed.name, { wait: 0 }), "held");
    await renewed.release();
}

async function countsInLimits(): Promise<void> {
    const web = `${name}="web"`;
    const two: LimitsOptions = { permits: 2 };
    await client.setLimit(name, name, 3, cancellable);
    await client.withLimits(web, two, () =>
        client.withLock(name, { limits: web }, () => isRefused(client.limits(web, { wait: 0 }), "limited")),
    );
    await client.removeLimit(name, cancellable);
}

async function worksOnItems(): Promise<void> {
    const channel = 'name="cart"';
    const replacing: PushOptions = { channel, replace: true, priority: 7, retry: "back", attempts: 3 };
    await client.push(name, "v1", { channel });
    const pushed: string = await client.push(name, Buffer.from("v2"), replacing);
    await client.push(name, "later", { delay: "1h" });
    const selecting: TakeOptions = { selector: channel, order: "priority" };
    const item: Item = await client.take(name, selecting);
    assert.deepEqual([item.id, item.channel, item.data, item.attempt], [pushed, `{${channel}}`, "v2", 1]);
    await item.fail();
    await client.withItem(name, patient, async (again) => {
        assert.deepEqual([again.bytes, again.attempt], [Buffer.from("v2"), 2]);
        await again.done();
    });
    await isRefused(client.take(name, { wait: 0 }), "no-item");
}

async function elects(): Promise<void> {
    const lead: Leadership = await client.campaign(name, "first", patient);
    await lead.proclaim("second", cancellable);
    const wanted: Leader = { fence: lead.fence, holder: "ann", value: "second" };
    for await (const leader of client.observe(name, cancellable)) {
        assert.deepEqual([leader?.fence, leader?.holder, leader?.value], Object.values(wanted));
        break;
    }
    assert.equal((await client.leader(name))?.fence, lead.fence);
    await lead.resign();
    assert.equal(await client.leader(name, cancellable), undefined);
}

assert.ok(client.urls.length > 0 && Unavailable.prototype instanceof TenureError);
for (const part of [takesLocks, renewsAndLoses, countsInLimits, worksOnItems, elects]) {
    await part();
}
