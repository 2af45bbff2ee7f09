// How a client learns and uses the members of its cluster. owner.test.ts has more on their checks.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import type { ServerResponse } from "node:http";
import { type TestContext, test } from "node:test";
import { Client, type ClientOptions } from "tenure";
import { GRANT, type Reply, mock, problem, suspender, variablesOf } from "./mock.js";

const NOT_READY = problem(503, "not-ready");

/** Servers that share one list of members. The client is configured with the first, which is not on the list. */
async function cluster(t: TestContext, options: ClientOptions = {}) {
    const list = { version: "1", group: "Perth", addresses: [] as unknown[] };
    const events = new EventEmitter();
    const add = async (group = "Perth") => {
        const does: { reply: Reply | undefined } = { reply: GRANT };
        const made = await mock(t, ({ url, headers, response }) => {
            events.emit(url);
            if (url === "/readyz") response.setHeader("tenure-group", group);
            else if (headers["tenure-members"] !== list.version)
                response.setHeader("tenure-members", JSON.stringify(list));
            return does.reply;
        });
        return { ...made, does, requests: () => made.seen.filter(({ url }) => url !== "/readyz") };
    };
    const [home, member] = [await add(), await add()];
    list.addresses = [member.urls];
    const client = new Client({ urls: home.urls, apiKey: "tnr_key", logger: { warn() {} }, ...options });
    t.after(() => client.close());
    return { list, events, add, home, member, client };
}

test("a member is checked only after a failure, gets the key only then, and stays in use", async (t) => {
    const { list, add, home, member, client } = await cluster(t);
    const foreign = await add("Oslo");
    list.addresses.unshift(foreign.urls);
    for (let count = 0; count < 2; count += 1) await client.push("q", "x");
    assert.deepEqual(
        home.seen.map(({ headers }) => headers["tenure-members"]),
        ["0", "1"],
    );
    assert.equal(member.seen.length, 0);
    home.does.reply = NOT_READY;
    await client.push("q", "x");
    home.does.reply = GRANT;
    await client.request("GET", "/v1/config");
    assert.deepEqual(member.seen.map(({ headers }) => [headers.authorization, headers["tenure-group"]]).slice(-3), [
        [undefined, undefined],
        ["Bearer tnr_key", "Perth"],
        ["Bearer tnr_key", "Perth"],
    ]);
    assert(foreign.seen.every(({ url, headers }) => url === "/readyz" && !headers.authorization));
});

test("a client outlasts the replacement of all servers", async (t) => {
    const { list, add, home, member, client } = await cluster(t);
    await client.push("q", "x");
    home.does.reply = NOT_READY;
    const next = await add();
    Object.assign(list, { version: "2", addresses: [member.urls, next.urls] });
    next.does.reply = NOT_READY;
    await client.push("q", "x");
    [member.does.reply, next.does.reply] = [NOT_READY, GRANT];
    await client.push("q", "x");
    assert.equal(next.requests().length, 1);
});

test("a member that passes its check after the configured server has recovered is not used", async (t) => {
    const { list, home, client } = await cluster(t);
    const events = new EventEmitter();
    const slow = await mock(t, async ({ response }) => {
        await recovered;
        response.setHeader("tenure-group", "Perth").once("close", () => events.emit("checked"));
        return GRANT;
    });
    const recovered = once(events, "recovered");
    list.addresses = [slow.urls];
    await client.push("q", "x");
    home.does.reply = NOT_READY;
    const pushed = client.push("q", "x");
    await once(slow.server, "request");
    home.does.reply = GRANT;
    await pushed;
    events.emit("recovered");
    await once(events, "checked");
    for (let count = 0; count < 5; count += 1) await client.push("q", "x");
    assert(slow.seen.every(({ url }) => url === "/readyz"));
});

test("a renewal goes to a member if a stranger has the configured address", async (t) => {
    const suspend = suspender(t);
    const { events, home, client } = await cluster(t);
    const lock = await client.lock("a", { ttl: "1h" });
    home.server
        .removeAllListeners("request")
        .on("request", (_, response: ServerResponse) => response.writeHead(403).end());
    suspend(1_300_000);
    await once(events, "/v1/locks/a", { signal: lock.signal });
    assert(lock.held);
});

test("a client that is being closed finds a member for its withdrawals", async (t) => {
    const { events, home, member, client } = await cluster(t);
    await client.push("q", "x");
    home.does.reply = undefined;
    const claim = assert.rejects(client.lock("a"), { code: "closed" });
    await once(home.server, "request");
    home.does.reply = NOT_READY;
    await Promise.all([client.close(), claim]);
    while (!member.requests().some(({ url }) => url === "/v1/claims:withdraw"))
        await once(events, "/v1/claims:withdraw", { signal: AbortSignal.timeout(20_000) });
});

test("no member is used without discovery, or from a malformed list", async (t) => {
    const setVariables = variablesOf(t);
    for (const [TENURE_DISCOVERY, further] of [
        ["Off", []],
        ["on", [7]],
        ["on", Array(64).fill("127.0.0.1:1")],
    ] as const) {
        setVariables({ TENURE_DISCOVERY });
        const { list, home, member, client } = await cluster(t, { patience: 1000 });
        list.addresses.push(...(further as unknown[]));
        await client.push("q", "x");
        home.does.reply = NOT_READY;
        await assert.rejects(client.push("q", "x"), /not-ready/);
        assert.deepEqual(member.seen, []);
    }
});

test("a client asks for the members after a minute of silence, but only while it holds a lease", async (t) => {
    const { setInterval } = globalThis;
    t.mock.method(globalThis, "setInterval", (callback: () => void, ms: number) =>
        setInterval(callback, ms === 60_000 ? 50 : ms),
    );
    const stopped = t.mock.method(globalThis, "clearInterval");
    const { events, home, client } = await cluster(t);
    const lock = await client.lock("a", { ttl: "1h", wait: 0 });
    await once(events, "/v1/me", { signal: AbortSignal.timeout(20_000) });
    assert.equal(home.seen.at(-1)!.headers["tenure-members"], "1");
    await lock.release();
    assert.equal(stopped.mock.callCount(), 2); // the other timer looks for a suspend
});

test("the request for the members leaves the index of raw requests alone", async (t) => {
    const { setInterval } = globalThis;
    t.mock.method(globalThis, "setInterval", (callback: () => void, ms: number) =>
        setInterval(callback, ms === 60_000 ? 50 : ms),
    );
    const events = new EventEmitter();
    const { urls, seen } = await mock(t, ({ url, headers, response }) => {
        // Only a client that has read an answer sends this version.
        if (url === "/v1/me") response.setHeader("tenure-members", '{"version":"1","group":"Perth","addresses":[]}');
        if (headers["tenure-members"] === "1") events.emit("has read the members");
        response.setHeader("lock-index", url === "/v1/me" ? "491" : "17");
        return GRANT;
    });
    const client = new Client({ urls, logger: { warn() {} } });
    t.after(() => client.close());
    await client.request("GET", "/v1/zones/far/locks");
    await client.lock("a", { ttl: "1h", wait: 0 });
    await once(events, "has read the members");
    await client.request("POST", "/v1/zones/far/locks/b");
    assert.equal(seen.findLast(({ method }) => method === "POST")!.headers["sent-after"], "17");
});
