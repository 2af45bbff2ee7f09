// Owners, exclusive adoption and the minimum time, against the server of TENURE_URLS and mocks of older ones.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { Client, LockLost, Owned } from "tenure";
import { GRANT, mock, problem, recorder, runProgram, suspender } from "./mock.js";

assert(process.env["TENURE_URLS"], "TENURE_URLS names the server of these tests");
const client = new Client({ logger: recorder() });

test("a program ends after a booking, and a try with its owner is refused", async () => {
    const name = randomUUID();
    await runProgram(`await new tenure.Client().lock("${name}", { owner: "ann", ttl: "1h", renew: false });`);
    await assert.rejects(client.tryLock(name, { owner: "ann" }), Owned);
    assert.equal(await client.tryLock(name, { owner: "bob" }), null);
});

test("an exclusive adoption whose grant has ended is a loss", async (t) => {
    const { urls } = await mock(t, () => problem(409, "over"));
    await assert.rejects(new Client({ urls }).adopt("a", "t", { exclusive: true }), LockLost);
});

test("an old server is named as the reason for a refused adoption", async (t) => {
    const { urls, seen } = await mock(t, () => [400, { ...problem(400, "unknown-field")[1], field: "adopt" }]);
    await assert.rejects(new Client({ urls }).adopt("a", "t", { exclusive: true }), /version 0.3/);
    assert.equal(seen.length, 1);
});

test("a static lock has no minimum time", async () => {
    await assert.rejects(client.lock(randomUUID(), { ttl: "none", atLeast: "1m" }), TypeError);
});

test("old servers get a release only after the minimum time", async (t) => {
    const suspend = suspender(t);
    for (const code of ["unknown-field", "invalid"]) {
        for (const hasPassed of [false, true]) {
            const { urls, seen } = await mock(t, ({ body }) => (body["at_least"] ? problem(400, code) : GRANT));
            const logger = recorder();
            const lock = await new Client({ urls, logger }).lock("a", { ttl: "1h", atLeast: "10m", renew: false });
            if (hasPassed) suspend(660_000);
            await lock.release({ confirm: true });
            const releases = seen.filter(({ method }) => method === "DELETE").map(({ body }) => body);
            assert.deepEqual(releases, [{ at_least: "600000ms" }, ...(hasPassed ? [{}] : [])]);
            assert.equal(logger.warnings.join().includes("version 0.3"), !hasPassed);
        }
    }
});

test("the release of a lost lock keeps its minimum time", async (t) => {
    const suspend = suspender(t);
    const lock = await client.lock(randomUUID(), { atLeast: "1h", renew: false });
    suspend(3_600_000);
    assert(!lock.held);
    await lock.release();
    for await (const { state } of client.watch(lock.name)) if (state !== "held") return assert.equal(state, "delayed");
});
