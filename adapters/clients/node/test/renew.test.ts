// Renewals by the program. The conformance suite has those that need a real server.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, LockLost } from "tenure";
import { GRANT, mock, problem, recorder, suspender } from "./mock.js";

test("each renewal follows the last, keeps the minimum time, and sets the ttl of later ones", async (t) => {
    const { urls, seen } = await mock(t, ({ body }, count) => [
        200,
        { ...GRANT[1], ttl_ms: parseInt(String(body["ttl"])), renewal: count - 1 },
    ]);
    const lock = await new Client({ urls }).lock("a", { atLeast: "1m", renew: false });
    assert.deepEqual(
        await Promise.all([lock.renew(" 2 Min"), lock.renew({ ttl: 1000 }), lock.renew()]),
        [120_000, 60_000, 60_000],
    );
    assert.deepEqual(
        seen.slice(1).map(({ body }) => body),
        [{ ttl: "120000ms", follows: 0 }, { ttl: "60000ms", follows: 1 }, { ttl: "60000ms" }],
    );
});

test("a renewal that is a mistake costs no lock", async (t) => {
    const suspend = suspender(t);
    const { urls } = await mock(t, ({ method }) => (method === "PATCH" ? problem(409, "not-leased") : GRANT));
    const lock = await new Client({ urls }).lock("a", { ttl: "none" });
    await assert.rejects(lock.renew(30), /30 ms: give at least 500 ms/);
    await assert.rejects(lock.renew("1s"), { code: "not-leased" });
    suspend(2000);
    assert(lock.held);
});

test("a renewal reports a grant that has ended, and a release meanwhile", async (t) => {
    const { urls } = await mock(t, ({ method }) => (method === "PATCH" ? problem(409, "not-held") : GRANT));
    const take = () => new Client({ urls, logger: recorder() }).lock("a", { renew: false });
    const [lost, released] = [await take(), await take()];
    await assert.rejects(lost.renew(), LockLost);
    assert(lost.lossSignal.aborted);
    await Promise.all([assert.rejects(released.renew(), /was released/), released.release()]);
});
