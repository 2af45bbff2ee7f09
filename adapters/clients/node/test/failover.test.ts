// Names with several addresses, and the connections of a server that has failed.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { promises as dns } from "node:dns";
import { EventEmitter, once } from "node:events";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Client } from "tenure";
import { GRANT, type Reply, folderOf, mock, problem, recorder, runProgram, suspender, variablesOf } from "./mock.js";

const PUSHED: Reply = [200, { item: "1" }];

/** A new name. The system's resolver answers with `ips`, or never if there are none. */
function named(t: TestContext, ...ips: string[]) {
    const name = { host: `${randomUUID()}.invalid`, ips };
    const lookup = t.mock.method(dns, "lookup", () =>
        name.ips.length > 0 ? Promise.resolve(name.ips.map((address) => ({ address }))) : new Promise(() => {}),
    );
    const resolve4 = t.mock.method(dns.Resolver.prototype, "resolve4", () => Promise.resolve<string[]>([]));
    t.mock.method(dns.Resolver.prototype, "resolve6", () => Promise.reject(new Error("no data")));
    return Object.assign(name, { lookup: lookup.mock, resolve4: resolve4.mock });
}

test("each address of a name is a server, and the one that answered is asked first", async (t) => {
    const drained = await mock(t, () => problem(503, "not-ready"));
    const { port } = drained;
    const ready = await mock(t, () => PUSHED, { ip: "127.0.0.3", port });
    const { host } = named(t, "127.0.0.1", "127.0.0.2", "127.0.0.3");
    const pauses = t.mock.method(Math, "random");
    const client = new Client({ urls: `http://${host}:${port}` });
    for (let count = 0; count < 3; count += 1) await client.push("q", "x");
    assert.deepEqual([drained.seen.length, ready.seen.length, pauses.mock.callCount()], [1, 3, 0]);
    assert.equal(ready.seen[0]!.headers.host, `${host}:${port}`);
});

test("a name is resolved again after a failure, and its last result serves while the resolver hangs", async (t) => {
    const suspend = suspender(t);
    const old = await mock(t, (_, count) => (count === 1 ? PUSHED : problem(503, "not-ready")));
    const { port } = old;
    await mock(t, (_, count) => (count === 2 ? problem(503, "no-quorum") : PUSHED), { ip: "127.0.0.2", port });
    const name = named(t, "127.0.0.1");
    const client = new Client({ urls: `http://${name.host}:${port}` });
    await client.push("q", "x");
    name.ips = ["127.0.0.2"];
    const began = Date.now();
    await client.push("q", "x");
    assert(name.lookup.callCount() <= 2 + (Date.now() - began) / 1000);
    name.ips = [];
    suspend(1000);
    assert.equal(await client.push("q", "x"), "1");
});

test("an address that its name has lost during a pause gets no further attempt", async (t) => {
    const suspend = suspender(t);
    const name = named(t, "127.0.0.1");
    const old = await mock(t, () => {
        name.ips = ["127.0.0.2"];
        suspend(1000);
        return problem(503, "not-ready");
    });
    await mock(t, () => PUSHED, { ip: "127.0.0.2", port: old.port });
    await new Client({ urls: `http://${name.host}:${old.port}` }).push("q", "x");
    assert.equal(old.seen.length, 1);
});

for (const fate of ["hangs", "belongs to a stranger"]) {
    test(`a slow resolver's result counts at once if the name's old address ${fate}`, async (t) => {
        const suspend = suspender(t);
        const name = named(t, "127.0.0.1");
        const events = new EventEmitter();
        const logger = recorder();
        const old = await mock(t, ({ response }, count) => {
            if (count === 1) return PUSHED;
            if (fate !== "hangs") return void response.writeHead(403).end();
            return count === 2 ? problem(503, "not-ready") : void events.emit("hangs");
        });
        await mock(t, () => PUSHED, { ip: "127.0.0.2", port: old.port });
        const client = new Client({ urls: `http://${name.host}:${old.port}`, logger });
        old.server.prependOnceListener("request", () => suspend(10_000)); // so each attempt may take 20 s
        await client.push("q", "x");
        name.lookup.mockImplementation(async () => {
            await (fate === "hangs" ? once(events, "hangs") : setImmediate());
            return [{ address: "127.0.0.2" }];
        });
        await client.push("q", "x");
        assert.equal(logger.details.length, 1);
    });
}

test("DNS is asked directly if the system's resolver stalls", async (t) => {
    const { port } = await mock(t, () => PUSHED);
    const { host, resolve4 } = named(t);
    resolve4.mockImplementation(() => Promise.resolve(["127.0.0.1"]));
    assert.equal(await new Client({ urls: `http://${host}:${port}` }).push("q", "x"), "1");
});

test("a name is resolved although the program fills the threads of libuv", async (t) => {
    const { port } = await mock(t, () => PUSHED);
    const pipe = join(folderOf(t), "pipe");
    execFileSync("mkfifo", [pipe]);
    variablesOf(t)({ UV_THREADPOOL_SIZE: "1" });
    const program = `
    const fs = await import("node:fs");
    fs.open("${pipe}", "r", () => {});
    console.log(await new tenure.Client({ urls: "localhost:${port}" }).push("q", "x").catch(String));
    fs.openSync("${pipe}", "w");`;
    assert.equal(await runProgram(program), "1\n");
});

test("a name without an address is reported", async (t) => {
    const { host, lookup } = named(t);
    lookup.mockImplementation(() => Promise.reject(new Error("getaddrinfo ENOTFOUND")));
    await assert.rejects(new Client({ urls: host, patience: 300 }).locked("a"), /invalid:7600: getaddrinfo ENOTFOUND/);
});

test("after a status from 500 no idle connection is used, since a balancer would keep its server", async (t) => {
    const events = new EventEmitter();
    const { urls, seen } = await mock(t, async (_, count) => {
        if (count < 3) await once(events, "three are open");
        if (count === 3) events.emit("three are open");
        return count === 4 ? problem(503, "not-ready") : PUSHED;
    });
    const ports: unknown[] = [];
    const client = new Client({ urls });
    await Promise.all([1, 2, 3].map(() => client.push("q", "x")));
    for (const { response } of seen) ports.push(response.req.socket.remotePort);
    await client.push("q", "x");
    assert(!ports.includes(seen[4]!.response.req.socket.remotePort));
});

test("calls that are cancelled before their timeout leave a server that has answered none for 2 s", async (t) => {
    const suspend = suspender(t);
    let cancel: AbortController | undefined;
    const first = await mock(t, () => (cancel ? cancel.abort() : PUSHED));
    const second = await mock(t, () => PUSHED);
    const client = new Client({ urls: [first.urls, second.urls] });
    for (const isCancelled of [true, false, true, true, false]) {
        cancel = isCancelled ? new AbortController() : undefined;
        await client.push("q", "x", { signal: cancel?.signal }).catch(() => {});
        suspend(2000);
    }
    assert.deepEqual([first.seen.length, second.seen.length], [4, 1]);
});

test("the timeout doubles only after a round through all servers", async (t) => {
    const silent = await Promise.all([1, 2, 3, 4].map(() => mock(t, () => {})));
    const ready = await mock(t, () => GRANT);
    // Four timeouts of 2 s fit into the patience, and doubled ones do not.
    const client = new Client({ urls: [...silent, ready].map(({ urls }) => urls), patience: "25s" });
    assert.equal((await client.lock("a", { wait: 0, ttl: "none" })).fence, 7);
});
