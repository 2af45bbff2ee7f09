// `release`, `done` and `fail` in an outage.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Client, LockLost, Unavailable } from "tenure";
import { GRANT, type Reply, mock, problem, recorder, suspender } from "./mock.js";

/** A client of a server that grants each claim, and gives `server.reply` to each request with a token. */
async function scene(t: TestContext) {
    const server: { reply: Reply } = { reply: problem(503, "no-quorum") };
    const { urls, seen } = await mock(t, ({ headers, url }) => {
        if (headers["lock-token"]) return server.reply;
        return url.endsWith(":take") ? [200, { ...GRANT[1], item: { item: "1" } }] : GRANT;
    });
    const logger = recorder();
    const ends = () => seen.filter(({ headers }) => headers["lock-token"]);
    const keys = () => new Set(ends().map(({ headers }) => headers["idempotency-key"]));
    return { client: new Client({ urls, patience: 250, logger }), server, logger, ends, keys };
}

test("a repeated call has the same key until that is too old, and then `done` may report a loss", async (t) => {
    const suspend = suspender(t);
    const { client, server, keys } = await scene(t);
    const item = await client.take("q", { ttl: "1h" });
    await assert.rejects(item.done(), Unavailable);
    await assert.rejects(item.done(), Unavailable);
    assert.equal(keys().size, 1);
    suspend(49_000);
    server.reply = problem(409, "not-held");
    await assert.rejects(item.done(), LockLost);
    assert.equal(keys().size, 2);
});

test("a release that finds its own earlier effect is no loss", async (t) => {
    const { client, server } = await scene(t);
    const lock = await client.lock("a");
    await assert.rejects(lock.release(), Unavailable);
    server.reply = [200, { already: true }];
    await lock.release();
    assert(!lock.signal.aborted);
});

test("a call never reports another's outcome, but a block accepts the call that it made", async (t) => {
    const { client, server, ends } = await scene(t);
    server.reply = [200, {}];
    const item = await client.take("q");
    await Promise.all([item.done(), item.done(), assert.rejects(item.fail(), /not possible after done/)]);
    await item.release();
    await client.withItem("q", async (second) => {
        await second.fail();
        await assert.rejects(second.done(), /not possible after fail/);
    });
    assert.deepEqual(
        ends().map(({ url }) => url),
        ["/v1/locks/a:done", "/v1/locks/a:fail"],
    );
});

test("a block fails for an outage at its end only if its lock or item would stay", async (t) => {
    const { client, logger } = await scene(t);
    const [result] = await Promise.all([
        client.withLock("a", () => 5),
        assert.rejects(
            client.withLock("a", { ttl: "none" }, () => {}),
            Unavailable,
        ),
        assert.rejects(
            client.withItem("q", () => {}),
            Unavailable,
        ),
    ]);
    assert.equal(result, 5);
    assert.match(logger.warnings.join(), /the lock a may not be released/);
    assert.match(logger.details.join(), /DELETE locks\/a failed at .*no-quorum/);
});

test("a lost lock with a delay is not released", async (t) => {
    const suspend = suspender(t);
    const { client, ends } = await scene(t);
    await assert.rejects(
        client.withLock("a", { lockDelay: "5s" }, () => suspend(30_000)),
        LockLost,
    );
    assert.deepEqual(ends(), []);
});
