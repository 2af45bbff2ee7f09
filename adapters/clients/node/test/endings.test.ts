// `release`, `done` and `fail` in an outage.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Client, LockLost, Unavailable } from "tenure";
import { GRANT, type Reply, mock, problem, recorder, runProgram, suspender } from "./mock.js";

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

test("a release that no server answers only warns, unless the lock is static, and is sent again", async (t) => {
    const { client, server, logger, ends } = await scene(t);
    const [lock, fixed] = [await client.lock("a"), await client.lock("a", { ttl: "none" })];
    const lead = await client.campaign("a", "value");
    await Promise.all([
        Promise.resolve(7).then(lock.release.bind(lock)),
        Promise.resolve(null).then(lead.resign.bind(lead)),
        assert.rejects(lead.resign({ confirm: true }), Unavailable),
        assert.rejects(fixed.release(), Unavailable),
    ]);
    assert.equal(logger.warnings.filter((text) => text.includes("is not confirmed")).length, 2);
    server.reply = [200, {}];
    const before = ends().length;
    await lock.release();
    assert(ends().length > before);
});

test("a release that finds its own earlier effect is no loss", async (t) => {
    const { client, server } = await scene(t);
    const lock = await client.lock("a");
    await assert.rejects(lock.release({ confirm: true }), Unavailable);
    server.reply = [200, { already: true }];
    await lock.release();
    assert(!(lock.signal.reason instanceof LockLost));
    assert.throws(() => lock.check(), /was released/);
});

test("after an ending `fail` and `release` do nothing, and `done` never reports another's outcome", async (t) => {
    const { client, server, ends } = await scene(t);
    server.reply = [200, {}];
    const item = await client.take("q");
    await Promise.all([item.done(), item.done(), item.fail()]);
    await item.release();
    await item.done();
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
    assert.match(logger.warnings.join(), /the release of a is not confirmed/);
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

test("after `close`, a lock with a delay is released while its lease lasts", async (t) => {
    const suspend = suspender(t);
    const { client, server, ends } = await scene(t);
    const [early, late] = [await client.lock("a", { lockDelay: "5s" }), await client.lock("a", { lockDelay: "5s" })];
    server.reply = [200, {}];
    await client.close();
    await early.release();
    assert.equal(ends().length, 1);
    suspend(30_000);
    await late.release();
    assert.equal(ends().length, 1);
});

test("a signal is the same whether it is first read before or after the end of its lock", async (t) => {
    const { client, server } = await scene(t);
    server.reply = [200, { already: true }]; // a loss after the release
    const [early, late] = [await client.lock("a"), await client.lock("b")];
    const { signal, lossSignal } = early;
    await Promise.all([early.release(), late.release()]);
    for (const each of [{ signal, lossSignal }, late]) {
        assert.throws(() => each.signal.throwIfAborted(), { code: "released" });
        assert.throws(() => each.lossSignal.throwIfAborted(), LockLost);
    }
    assert.equal(early.signal, signal);
});

test("`release` and `resign` stop the work before a server hears of them", async (t) => {
    const { client, server, logger, ends } = await scene(t);
    server.reply = [200, {}];
    const [lock, lead] = [await client.lock("a"), await client.campaign("a", "value")];
    const ended = [lock.release(), lead.resign()];
    for (const { signal } of [lock, lead]) assert.throws(() => signal.throwIfAborted(), { code: "released" });
    assert.deepEqual(ends(), []);
    await Promise.all(ended);
    assert(!lock.lossSignal.aborted && !lead.lossSignal.aborted);
    assert.equal(await client.withLock("a", async (own) => (await own.release(), 5)), 5);
    assert.deepEqual(logger.warnings, []);
});

test("a process that exits at the signal of its own release is told of `lossSignal`", async (t) => {
    const { urls } = await mock(t, () => GRANT);
    const program = (signal: string) => `
    console.error = console.log;
    const lead = await new tenure.Client({ urls: "${urls}" }).campaign("a", "value");
    lead.${signal}.addEventListener("abort", () => process.exit());
    await lead.resign();
    console.log("resigned");`;
    assert.match(await runProgram(program("signal")), /^TenureWarning: .* the release of a,.*lossSignal`\n$/);
    assert.equal(await runProgram(program("lossSignal")), "resigned\n");
});

test("the release of a lock that has expired logs one warning", async (t) => {
    const suspend = suspender(t);
    const { client, server, logger } = await scene(t);
    server.reply = [200, { already: true }];
    const lock = await client.lock("a", { renew: false });
    suspend(30_000);
    await lock.release();
    await lock.release();
    assert.equal(logger.warnings.length, 1);
    assert.match(logger.warnings[0]!, /a \(fence 7\) was lost before its release/);
});

test("the release of an entry leaves the signal to the others", async (t) => {
    const { client, server } = await scene(t);
    server.reply = [200, {}];
    await client.withLock("a", async ({ signal }) => {
        await (await client.lock("a", { reentrant: true })).release();
        assert(!signal.aborted);
    });
});

test("a reason is cut between characters, and stays the same while its key does", async (t) => {
    const { client, server, ends } = await scene(t);
    const item = await client.take("q");
    await assert.rejects(item.fail(`\ud800${"😀".repeat(50_000)}`), Unavailable);
    server.reply = [200, {}];
    await item.fail("another");
    assert.deepEqual([...new Set(ends().map(({ body }) => body["reason"]))], [`\ufffd${"😀".repeat(63)}`]);
});

test("an item fails with any exception, and its reason has no stack trace", async (t) => {
    const { client, server, ends } = await scene(t);
    server.reply = [200, {}];
    const unprintable = Object.assign(new Error(), { message: Object.create(null) as unknown });
    for (const error of [new DOMException("too slow", "TimeoutError"), unprintable]) {
        const failed = client.withItem("q", () => Promise.reject(error));
        await assert.rejects(failed, (thrown) => thrown === error);
    }
    assert.deepEqual(
        ends().map(({ body }) => body["reason"]),
        ["TimeoutError: too slow", undefined],
    );
});

test("a signal, or the timeout of the claim, ends the wait for a release, and `close` awaits that", async (t) => {
    const outage = new AbortController();
    const { urls, seen } = await mock(t, ({ method }) =>
        method === "POST" || outage.signal.aborted ? GRANT : problem(503, "no-quorum"),
    );
    const logger = recorder();
    const client = new Client({ urls, logger, patience: "1h" });
    const lock = await client.lock("a", { ttl: "1h" });
    await assert.rejects(lock.release({ signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
    assert.equal(await client.withLock("a", { ttl: "1h", timeout: 1000 }, () => 5), 5);
    assert.match(logger.warnings.join(), /not confirmed: no server has answered within the timeout/);
    outage.abort();
    await client.close();
    assert.equal(seen.filter(({ method, response }) => method === "DELETE" && response.statusCode === 200).length, 2);
});

test("a release that the program no longer awaits keeps it alive only for a while", async (t) => {
    const { urls } = await mock(t, ({ method }) => (method === "POST" ? GRANT : problem(503, "no-quorum")));
    const program = `
    const client = new tenure.Client({ urls: "${urls}", patience: "1h", logger: { warn: console.log } });
    const lock = await client.lock("a", { ttl: "1h" });
    await lock.release({ signal: AbortSignal.timeout(100) }).catch((error) => console.log(error.name));`;
    assert.match(await runProgram(program), /^TimeoutError\nno server has confirmed 1 of/);
});
