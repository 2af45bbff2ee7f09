// Answers and clocks that real servers and machines give too rarely.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { Agent, type RequestOptions } from "node:https";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Client, LockLost } from "tenure";
import { GRANT, PEM, folderOf, mock, problem, runProgram, suspender } from "./mock.js";

test("a suspend counts, and the signal knows it before any timer", async (t) => {
    const suspend = suspender(t);
    const lock = await new Client({ urls: (await mock(t, () => GRANT)).urls }).lock("a", { ttl: "1h" });
    suspend(3_500_000);
    assert(lock.held);
    suspend(93_000); // less 0.1 % for drift, and 4 s to stop
    assert.throws(() => lock.signal.throwIfAborted(), LockLost);
});

/** A lock of one hour, which is granted after an hour. Its renewal takes ten minutes. */
async function lateLock(t: TestContext, renewal: object) {
    const suspend = suspender(t);
    const { urls, seen } = await mock(t, ({ method }, count) => {
        if (count === 1) suspend(3_600_000);
        if (method !== "PATCH") return GRANT;
        if (seen.filter((request) => request.method === "PATCH").length > 1) return;
        suspend(600_000);
        return [200, { ttl_ms: 3_600_000, ...renewal }];
    });
    const lock = await new Client({ urls, patience: "1d" }).lock("a", { ttl: "1h" });
    return { lock, seen, suspend };
}

test("a late grant is renewed first, and a renewal counts from when it was sent", async (t) => {
    const { lock, seen, suspend } = await lateLock(t, {});
    assert(lock.held && !lock.revoked);
    assert.deepEqual([...new Set(seen.map(({ method }) => method))], ["POST", "PATCH"]);
    suspend(3_000_000);
    assert(!lock.held);
});

test("a revoked lock lasts only as long as the operator allows", async (t) => {
    const { lock, suspend } = await lateLock(t, { revoked_ms: 900_000 });
    assert(lock.held && lock.revoked);
    suspend(300_000);
    assert.throws(() => lock.check(), /revoked/);
});

test("a check can refuse a revoked grant", async (t) => {
    for (const revoked_ms of [undefined, 0]) {
        const client = new Client({ urls: (await mock(t, () => [200, { lock: "a", held: true, revoked_ms }])).urls });
        assert(await client.verify("a", 7));
        assert.equal(await client.verify("a", 7, { unlessRevoked: true }), revoked_ms === undefined);
    }
});

test("a lost lock is released only after its block, and its item is not done", async (t) => {
    const suspend = suspender(t);
    const { urls, seen } = await mock(t, () => [200, { ...GRANT[1], item: { item: "1" } }]);
    const client = new Client({ urls });
    const requests = () => new Set(seen.map(({ url }) => url));
    const work = client.withItem("q", { ttl: "1h" }, async ({ signal }) => {
        suspend(3_600_000);
        await once(signal, "abort", { signal: AbortSignal.timeout(20_000) });
        await client.push("q", "x");
        assert.equal(requests().size, 2);
    });
    await assert.rejects(work, (error) => error instanceof LockLost && error.cause === undefined);
    assert(!requests().has("/v1/locks/a:done"));
});

test("a claim is repeated with its key, and after its grant has ended with a new one", async (t) => {
    const answers = [
        problem(429, "busy"),
        problem(503, "no-quorum"),
        [202, { ticket: "1" }],
        problem(409, "over"),
    ] as (typeof GRANT)[];
    const { urls, seen } = await mock(t, ({ headers }, count) => {
        const isFirstKey = headers["idempotency-key"] === seen[0]?.headers["idempotency-key"];
        return isFirstKey ? answers[Math.min(count, answers.length) - 1] : GRANT;
    });
    await new Client({ urls }).withLock("a", () => {});
    const [first, ...others] = seen.map(({ headers }) => headers["idempotency-key"]);
    assert.deepEqual(others.slice(0, 3), [first, first, first]);
});

test("a quota is final", async (t) => {
    const { urls } = await mock(t, () => problem(429, "quota"));
    await assert.rejects(new Client({ urls }).lock("a"), { code: "quota" });
});

test("a wait that an operator ends is not acquired", async (t) => {
    const { urls } = await mock(t, () => problem(409, "cancelled"));
    await assert.rejects(new Client({ urls }).lock("a"), { name: "NotAcquired", code: "cancelled" });
});

test("the time of a wait uses up no patience", async (t) => {
    const suspend = suspender(t);
    const { urls } = await mock(t, ({ response }, count) => {
        if (count > 1) return GRANT;
        suspend(600_000);
        response.destroy();
    });
    assert.equal(await new Client({ urls }).withLock("a", { ttl: "1h" }, (lock) => lock.fence), 7);
});

test("a new API key in the file is used at once, and the last one while there is none", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "tenure-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "key");
    const { urls } = await mock(t, ({ headers }) => [200, { item: headers.authorization }]);
    writeFileSync(file, "tnr_a_1");
    const client = new Client({ urls, apiKey: `@${file}` });
    for (const text of ["\uFEFFtnr_b_1\r\n", ""]) {
        writeFileSync(file, text);
        assert.equal(await client.push("q", "x"), "Bearer tnr_b_1");
    }
});

test("a claim goes on with the new API key if the old one ends while it waits", async (t) => {
    const file = join(folderOf(t), "key");
    writeFileSync(file, "tnr_old");
    const { urls } = await mock(t, ({ headers }) => {
        writeFileSync(file, "tnr_new");
        return headers.authorization === "Bearer tnr_new" ? GRANT : problem(401, "unauthenticated");
    });
    assert.equal(await new Client({ urls, apiKey: `@${file}` }).withLock("a", ({ fence }) => fence), 7);
});

test("a new authority in the file is used at once, and the last one while there is none", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "tenure-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "ca.crt");
    const { urls } = await mock(t, () => [200, { item: "1" }]);
    const trusted = new Set<unknown>();
    t.mock.method(
        Agent.prototype as unknown as { createConnection(options: RequestOptions): Socket },
        "createConnection",
        ({ ca, port }: RequestOptions) => {
            trusted.add(ca);
            return connect(Number(port), "127.0.0.1");
        },
    );
    writeFileSync(file, `${PEM} old`);
    const client = new Client({ urls, ca: file });
    for (const text of [`${PEM} new`, ""]) {
        writeFileSync(file, text);
        await client.push("q", "x");
    }
    assert.deepEqual([...trusted], [`${PEM} new`]);
});

test("a path may begin with ~, and a file in UTF-16 or a truncated one is refused", (t) => {
    const [{ env }, home] = [process, mkdtempSync(join(tmpdir(), "tenure-"))];
    const before = env["HOME"];
    t.after(() => {
        if (before === undefined) delete env["HOME"];
        else env["HOME"] = before;
        rmSync(home, { recursive: true });
    });
    env["HOME"] = home;
    const client = (content: string | Buffer, options: object) => {
        writeFileSync(join(home, "file"), content);
        return new Client({ urls: "https://127.0.0.1", ...options });
    };
    for (const [text, options] of [
        ["tnr_a_1", { apiKey: "@~/file" }],
        [PEM, { ca: "~/file" }],
    ] as const) {
        client(text, options);
        const wide = Buffer.from(`\uFEFF${text}`, "utf16le");
        assert.throws(() => client(wide, options), /save it as UTF-8/);
        assert.throws(() => client(wide.swap16(), options), /save it as UTF-8/);
    }
    for (const text of [PEM.slice(0, 30), PEM.slice(0, -3), `${PEM}\n${PEM.slice(0, 30)}`])
        assert.throws(() => client(text, { ca: "~/file" }), /truncated/);
});

test("locks without renewals keep no program alive, and the withdrawal of a claim only for a while", async (t) => {
    const { urls } = await mock(t, ({ body }) => (body["mode"] ? GRANT : undefined));
    const program = `
    const client = new tenure.Client({ urls: "${urls}" });
    await client.lock("a", { shared: true, ttl: "1h", renew: false });
    await client.lock("s", { shared: true, ttl: "none" });
    await client.lock("b", { signal: AbortSignal.timeout(100) }).catch((error) => console.log(error.name));`;
    assert.equal(await runProgram(program), "TimeoutError\n");
});

test("without a server the error says how to get one", async () => {
    const server = createServer();
    await once(server.listen(0, "127.0.0.1"), "listening");
    const urls = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    await once(server.close(), "close");
    await assert.rejects(new Client({ urls, patience: "1s" }).leader("a"), /serve --dev/);
});

test("a request that a proxy refuses is not repeated", async (t) => {
    const { urls, seen } = await mock(t, ({ response }) => void response.writeHead(413).end("too large"));
    await assert.rejects(new Client({ urls }).push("q", "data"), /status 413/);
    assert.equal(seen.length, 1);
});

test("each attempt of a change names the index of the last answer", async (t) => {
    const { urls, seen } = await mock(t, ({ response }, count) => {
        response.setHeader("lock-index", 40 + count);
        return count === 1 ? problem(412, "late") : [200, { item: "1" }];
    });
    const client = new Client({ urls });
    await client.push("mails", "a");
    await client.push("mails", "b");
    assert.deepEqual(
        seen.map(({ headers }) => headers["sent-after"]),
        ["0", "41", "42"],
    );
    assert.equal(seen[0]?.headers["idempotency-key"], seen[1]?.headers["idempotency-key"]);
});

test("a lease that looks like a connection lock is adopted only if nobody else renews it", async (t) => {
    const { setTimeout } = globalThis;
    const pauses: number[] = [];
    t.mock.method(globalThis, "setTimeout", (callback: () => void, ms: number) =>
        ms === 4000 ? (pauses.push(ms), setTimeout(callback, 1)) : setTimeout(callback, ms),
    );
    const adopt = async (ttl_ms: number, step: number) => {
        const { urls } = await mock(t, (_, count) => [200, { ...GRANT[1], ttl_ms, renewal: count * step, held: true }]);
        return new Client({ urls }).adopt("a", "t", { renew: false });
    };
    await assert.rejects(adopt(10_000, 2), { code: "not-leased", message: /ttl=connection/ });
    assert((await adopt(10_000, 1)).held);
    assert((await adopt(30_000, 2)).held);
    assert.equal(pauses.length, 2);
});

test("a request without TLS or without an API key is told what it lacks", async (t) => {
    const { urls } = await mock(t, ({ method, response }) => {
        if (method === "GET") return problem(401, "unauthenticated");
        response.writeHead(400, { "content-type": "text/plain" }).end("this port uses TLS: use https://\n");
    });
    const client = new Client({ urls, patience: 400 });
    await assert.rejects(client.locked("a"), /TENURE_API_KEY/);
    await assert.rejects(client.push("q", "x"), /status 400: this port uses TLS: use https:\/\/$/);
});

test("a lock is lost for its API key only if all servers refuse that", async (t) => {
    const [unknown, apiKey] = [problem(401, "unauthenticated"), `tnr_${"0".repeat(32)}_${"1".repeat(32)}`];
    const lagging = await mock(t, ({ method }) => (method === "PATCH" ? unknown : GRANT));
    const suspend = suspender(t);
    const current = await mock(t, (_, count) => {
        if (count > 1) return unknown;
        suspend(1_300_000); // so that the next renewal is due at once
        return [200, { ttl_ms: 3_600_000 }];
    });
    const client = new Client({ urls: [lagging.urls, current.urls], apiKey, logger: { warn() {} } });
    const { signal } = await client.lock("a", { ttl: "1h" });
    suspend(1_300_000);
    await once(signal, "abort");
    assert.match(String(signal.reason), /unauthenticated/);
    assert.equal(current.seen.length, 2);
});

test("an attempt that is cut short does not hide the cause", async (t) => {
    const { urls } = await mock(t, (_, count) => (count === 1 ? problem(503, "no_leader") : undefined));
    await assert.rejects(new Client({ urls, patience: "1s" }).lock("a"), /no_leader/);
});
