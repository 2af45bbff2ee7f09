// A wait is a series of short requests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, NotAcquired, Unavailable } from "tenure";
import { GRANT, type Reply, type Seen, WAITING, mock, problem, recorder, suspender } from "./mock.js";

test("a claim asks again at the same server, with one key and on one connection", async (t) => {
    const first = await mock(t, (_, count) => (count < 4 ? WAITING : GRANT));
    const second = await mock(t, () => GRANT);
    let connections = 0;
    first.server.on("connection", () => (connections += 1));
    await new Client({ urls: [first.urls, second.urls] }).lock("a", { ttl: "none" });
    assert.deepEqual(
        first.seen.map(({ body }) => body["ask_again"]),
        Array(4).fill("2000ms"),
    );
    assert.equal(new Set(first.seen.map(({ headers }) => headers["idempotency-key"])).size, 1);
    assert.deepEqual([connections, second.seen.length], [1, 0]);
});

test("a try does not ask again, and a short timeout leaves time for the next server", async (t) => {
    const silent = await mock(t, () => {});
    const ready = await mock(t, () => GRANT);
    const client = new Client({ urls: [silent.urls, ready.urls] });
    await client.lock("a", { ttl: "none", timeout: "3s" });
    assert(parseInt(String(silent.seen[0]!.body["ask_again"])) < 1300);
    await client.tryLock("a", { ttl: "none" });
    assert.equal(ready.seen.at(-1)!.body["ask_again"], undefined);
});

test("each 202 restores the patience", async (t) => {
    const suspend = suspender(t);
    const { urls } = await mock(t, (_, count) => {
        suspend(20_000);
        return count > 6 ? GRANT : count % 2 === 0 ? WAITING : problem(503, "no-quorum");
    });
    await new Client({ urls }).lock("a", { ttl: "none" });
});

for (const code of ["wait-timeout", "over"]) {
    test(`a process that is paused beyond its wait learns the outcome after ${code}`, async (t) => {
        const suspend = suspender(t);
        const { urls } = await mock(t, (_, count) => {
            if (count > 1) return problem(409, count === 2 ? code : "wait-timeout");
            suspend(600_000);
            return WAITING;
        });
        await assert.rejects(new Client({ urls }).lock("a", { wait: "1m" }), NotAcquired);
    });
}

test("a claim ends although its server never ends the wait", async (t) => {
    const suspend = suspender(t);
    const { urls } = await mock(t, ({ url }) => {
        suspend(2000);
        return url.endsWith(":withdraw") ? [200, {}] : WAITING;
    });
    await using client = new Client({ urls });
    await assert.rejects(client.lock("a", { wait: "1m" }), Unavailable);
});

const suggest = (ms: unknown): Reply => [202, { ticket: "1", ask_again_ms: ms }];
const askedAgain = (seen: Seen[]) => seen.map(({ body }) => parseInt(String(body["ask_again"])));

test("a distant claim asks rarely, except after a failure", async (t) => {
    const suspend = suspender(t);
    const far = suggest(13_999);
    const replies: Reply[] = [far, WAITING, far, [504, {}], far, far, GRANT];
    const { urls, seen } = await mock(t, (_, count) => {
        suspend({ 4: 10_000, 6: 61_000 }[count] ?? 0);
        return replies.shift();
    });
    await new Client({ urls, patience: "9s" }).lock("a", { ttl: "none" });
    assert.deepEqual(askedAgain(seen), [2000, 13_999, 2000, 13_999, 2000, 2000, 13_999]);
});

test("a claim ignores an unfit suggestion", async (t) => {
    const far = suggest(14_000);
    const replies = [...[1, 14_001, "3000", 3000.5].map(suggest), GRANT, far, GRANT, far, GRANT];
    const { urls, seen } = await mock(t, () => replies.shift());
    for (const limit of [{}, { wait: "40s" }, { timeout: "40s" }])
        await new Client({ urls }).lock("a", { ttl: "none", ...limit });
    assert.deepEqual(askedAgain(seen), Array(9).fill(2000));
});

test("cancelled long attempts do not count as silence", async (t) => {
    const suspend = suspender(t);
    const logger = recorder();
    let onHeld = () => {};
    const { urls } = await mock(t, ({ body }) => (body["ask_again"] === "2000ms" ? suggest(14_000) : onHeld()));
    const client = new Client({ urls, logger });
    const claims = [];
    for (const stop of [new AbortController(), new AbortController()]) {
        claims.push({ stop, ended: assert.rejects(client.lock("a", { signal: stop.signal })) });
        await new Promise<void>((resolve) => (onHeld = resolve));
    }
    for (const { stop, ended } of claims) {
        suspend(5000);
        stop.abort();
        await ended;
    }
    assert.doesNotMatch(logger.details.join(), /locks\/a failed/);
});
