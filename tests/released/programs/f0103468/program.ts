// A program that was written with the TypeScript client of f0103468. It calls what is new in it.
// It needs a server at `TENURE_URLS`.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Client, NotAcquired, TenureError, currentLock, quote } from "tenure";
import type { AdoptOptions, CampaignOptions, Group, Holder, LockState, Logger } from "tenure";
import type { Name, Names, Pairs, ReleaseOptions, RequestOptions } from "tenure";
import { startServer } from "tenure/testing";
import type { TestServer, TestServerOptions } from "tenure/testing";

const name = `n${randomBytes(16).toString("hex")}`;
const logger: Logger = { warn: console.error, debug: () => {} };
const traceparent = () => `00-${randomBytes(16).toString("hex")}-00f067aa0ba902b7-01`;
const client = new Client({ holder: "ann", patience: "forever", logger, traceparent });
const confirmed: ReleaseOptions = { confirm: true };

async function triesAndWraps(): Promise<void> {
    const lock = await client.tryLock(name, { lockDelay: "1s" });
    assert.ok(lock);
    assert.equal(await client.tryLock(name), null);
    const holder: Holder | null = await client.locked(name);
    assert.deepEqual([holder?.holder, holder?.fence, holder?.mode], ["ann", lock.fence, "exclusive"]);
    await assert.rejects(
        client.lock(name, { wait: 0 }),
        (error) => error instanceof NotAcquired && error.holders[0] === "ann" && error.problem?.status === 423,
    );
    await lock.release(confirmed);
    const nameInside = client.wrap(
        (account: number) => `${name}/${account}`,
        { wait: "forever" },
        (account: number) => [account, currentLock()?.name],
    );
    assert.deepEqual(await nameInside(7), [7, `${name}/7`]);
}

async function entersAgain(): Promise<void> {
    await client.withLock(name, async (outer) => {
        const code = await client.lock(name).catch((error: TenureError) => error.code);
        assert.equal(code, "deadlock");
        assert.equal(await client.withLock(name, { reentrant: true }, (inner) => inner.fence), outer.fence);
    });
}

async function namesLocks(): Promise<void> {
    const several: Names = [`${name}/2`, `${name}/1`];
    await client.withLock(several, async () => assert.ok(await client.locked(`${name}/2`)));
    const pairs: Name = { [name]: 5 };
    assert.equal(await client.withLock(pairs, (lock) => lock.name), `{${name}="5"}`);
    assert.equal(await client.withLock(quote(`{${name}=a}`), (lock) => lock.name), `"{${name}=a}"`);
    const group: Group = [name];
    const web: Pairs = new Map([[name, "web"]]);
    await client.setLimit(name, group, 1);
    await client.withLimits(web, () => assert.rejects(client.limits(web, { wait: 0 }), NotAcquired));
    await client.removeLimit(name);
    const pushed = await client.push(name, "data", { channel: web });
    assert.equal(await client.withItem(name, { selector: web }, (item) => item.id), pushed);
}

async function handsOverAndWatches(): Promise<void> {
    const { token } = await client.lock(name, { ttl: "none" });
    const adopting: AdoptOptions = { renew: true };
    const lock = await client.adopt(name, token, adopting);
    const state: LockState = await client.inspect(name);
    assert.deepEqual([state.state, state.holders[0]?.fence, state.waiting], ["held", lock.fence, 0]);
    const writing: RequestOptions = { body: { value: "half" }, token, headers: {} };
    await client.request("POST", `locks/${name}:write`, writing);
    const read = await client.request<{ written: { value: string } }>("GET", `/v1/locks/${name}`);
    assert.equal(read.written.value, "half");
    for await (const { holders } of client.watch(name)) {
        if (holders.length === 0) {
            break;
        }
        await lock.release();
    }
    const delayed: CampaignOptions = { lockDelay: "1s" };
    await (await client.campaign(name, "first", delayed)).resign(confirmed);
}

async function usesATestServer(): Promise<void> {
    const options: TestServerOptions = { program: process.env.TENURE };
    const server: TestServer = await startServer(options);
    const own = server.client({ holder: "bob" });
    assert.deepEqual([own.urls, await own.locked(name)], [[`${server.url}/`], null]);
    await own[Symbol.asyncDispose]();
    await server.stop();
}

for (const part of [triesAndWraps, entersAgain, namesLocks, handsOverAndWatches, usesATestServer]) {
    await part();
}
await client.close();
await assert.rejects(client.lock(name), (error) => error instanceof TenureError && error.code === "closed");
