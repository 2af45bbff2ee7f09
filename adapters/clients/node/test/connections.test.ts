// The pool, timeouts, and what requests carry.
import assert from "node:assert/strict";
import { EventEmitter, getEventListeners, once } from "node:events";
import type { Socket } from "node:net";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Client } from "tenure";
import { GRANT, mock, problem, recorder, runProgram, suspender } from "./mock.js";

test("clients share their connections, and `close` ends the idle ones", async (t) => {
    const { urls, server } = await mock(t, () => [200, { item: "1" }]);
    const sockets: Socket[] = [];
    server.on("connection", (socket: Socket) => sockets.push(socket)).keepAliveTimeout = 0;
    for (let count = 0; count < 20; count += 1) await new Client({ urls }).push("q", "x");
    assert.equal(sockets.length, 1);
    await Promise.all([
        once(sockets[0]!, "close", { signal: AbortSignal.timeout(20_000) }),
        new Client({ urls }).close(),
    ]);
});

test("waiting claims share one listener of their signal, and leave a silent server", async (t) => {
    const cancel = new AbortController();
    const silent = await mock(t, () => {});
    const ready = await mock(t, () => GRANT);
    const client = new Client({ urls: [silent.urls, ready.urls] });
    const options = { signal: cancel.signal, renew: false };
    const claims = Promise.all(Array.from({ length: 20 }, () => client.lock("a", options)));
    await once(silent.server, "request");
    assert.equal(getEventListeners(cancel.signal, "abort").length, 1);
    await claims;
    assert.equal(silent.seen.length, 20);
    assert.equal(ready.seen.length, 20);
});

test("a wait with little patience survives a broken connection", async (t) => {
    const { urls } = await mock(t, async ({ response }, count) => {
        if (count === 1) return void response.destroy();
        return setTimeout(900, GRANT); // which is longer than the patience
    });
    assert.equal((await new Client({ urls, patience: 600 }).lock("a", { renew: false })).fence, 7);
});

test("a silent server leaves enough of a short patience for the next", async (t) => {
    const [silent, ready] = [await mock(t, () => {}), await mock(t, () => GRANT)];
    const claim = (wait: number) =>
        new Client({ urls: [silent.urls, ready.urls], patience: 1500 }).lock("a", { wait, renew: false });
    await Promise.all([claim(0), claim(1)]);
});

test("after a cancelled request has left a silent server, the next begins at another", async (t) => {
    const cancel = new AbortController();
    const silent = await mock(t, () => {});
    const ready = await mock(t, (_, count) => (count === 1 ? cancel.abort() : [200, { item: "1" }]));
    const client = new Client({ urls: [silent.urls, ready.urls], patience: 900 });
    await assert.rejects(client.push("q", "x", { signal: cancel.signal }), { name: "AbortError" });
    assert.equal(await client.push("q", "x"), "1");
    assert.equal(silent.seen.length, 1);
});

test("an attempt of a renewal stays open until the next has timed out too, and its answer counts", async (t) => {
    const suspend = suspender(t);
    const events = new EventEmitter();
    const { urls, seen } = await mock(t, async (_, count) => {
        events.emit(`request ${count}`);
        if (count === 1) suspend(200); // so that the claim ends with a renewal
        if (count === 3) await once(events, "request 4");
        return count === 1 || count === 3 ? GRANT : undefined;
    });
    await new Client({ urls }).lock("a", { ttl: 500, renew: false, signal: AbortSignal.timeout(5000) });
    assert.equal(seen.length, 4);
    for (const { response } of [seen[1]!, seen[3]!]) if (!response.closed) await once(response, "close");
});

test("a watch fails only if it cannot read the lock", async (t) => {
    const suspend = suspender(t);
    const { urls } = await mock(t, ({ url, response }, count) => {
        if (!url.includes("/events")) return [200, { state: "kept", holders: [], waiting: count }];
        suspend(60_000);
        response.destroy();
    });
    const states = new Client({ urls }).watch("a");
    assert.deepEqual([(await states.next()).value.waiting, (await states.next()).value.waiting], [1, 3]);
});

test("a request has the caller's trace context, and a renewal has none", async (t) => {
    const events = new EventEmitter();
    const { urls, seen } = await mock(t, ({ method }) => {
        events.emit(method);
        return GRANT;
    });
    let span = 0;
    const client = new Client({ urls, traceparent: () => `span-${++span}` });
    await client.withLock("a", { ttl: "1500ms" }, () => once(events, "PATCH"));
    assert.deepEqual(
        [seen[0]?.headers["traceparent"], seen.at(-1)?.headers["traceparent"]],
        ["span-1", `span-${span}`],
    );
    assert(seen.some(({ method, headers }) => method === "PATCH" && !headers["traceparent"]));
});

test("a logger that throws costs no lock", async (t) => {
    const { urls } = await mock(t, () => [200, { ...GRANT[1], warnings: ["a mistake"] }]);
    const logger = { ...recorder(), warn: () => assert.fail("a broken logger") };
    assert.equal(await new Client({ urls, logger }).withLock("a", (lock) => lock.fence), 7);
});

test("a trace context that throws prevents no release", async (t) => {
    const [{ urls, seen }, logger] = [await mock(t, () => GRANT), recorder()];
    await new Client({ urls, logger, traceparent: () => assert.fail("no span") }).withLock("a", () => {});
    assert.equal(seen.at(-1)?.method, "DELETE");
    assert.match(logger.warnings.join(), /traceparent failed.*no span/);
});

test("the work learns of a loss before the logger, which may block", async (t) => {
    const order: string[] = [];
    const client = new Client({ urls: (await mock(t, () => GRANT)).urls, logger: { warn: () => order.push("log") } });
    (await client.lock("a")).signal.addEventListener("abort", () => order.push("work"));
    await client.close();
    assert.deepEqual(order, ["work", "log"]);
});

test("a lock without a reference stays held, with a warning", async (t) => {
    const { urls, seen } = await mock(t, ({ method }) => {
        // The program ends with the loss.
        return method === "PATCH" && seen.length > 2 ? problem(409, "not-held") : [200, { ...GRANT[1], ttl_ms: 1500 }];
    });
    const program = `
    async function main() {
        const lock = await new tenure.Client({ urls: "${urls}", logger: { warn: console.log } }).lock("a", { ttl: 1500 });
    }
    await main();
    setInterval(gc, 50).unref();`;
    assert.match(await runProgram(program, "--expose-gc"), /a has no reference.*\n.*its renewal failed/);
});

test("an absolute path that misses the client's zone is sent as it is, with one warning", async (t) => {
    const [{ urls, seen }, logger] = [await mock(t, () => [200, {}]), recorder()];
    const client = new Client({ urls, logger, zone: "prod" });
    for (const path of ["locks", "/v1/cluster", "/v1/zones/default/locks"]) await client.request("GET", path);
    for (const zone of ["", "default"]) await new Client({ urls, logger, zone }).request("GET", "/v1/locks");
    assert.equal(logger.warnings.length, 0);
    for (const path of ["/v1/queues/q/items", "/v1/locks:write"]) await client.request("POST", path);
    assert.match(logger.warnings.join("\n"), /^.*zone default, not prod.*$/);
    assert.equal(seen.at(-1)?.url, "/v1/locks:write");
});

test("the connections of a crowd serve the next one", async (t) => {
    const [size, events, suspend] = [300, new EventEmitter(), suspender(t)];
    events.setMaxListeners(size);
    const { urls, server } = await mock(t, async (_, count) => {
        if (count === 1) suspend(10_000); // a slow answer gives later attempts the longest timeout
        if ((count - 1) % size === 0) events.emit("complete");
        else await once(events, "complete");
        return GRANT;
    });
    let connections = 0;
    server.on("connection", () => (connections += 1)).keepAliveTimeout = 0;
    await using client = new Client({ urls });
    const crowd = () => Promise.all(Array.from({ length: size }, () => client.push("q", "x")));
    await client.push("q", "x");
    await crowd();
    await crowd();
    assert.equal(connections, size);
});
