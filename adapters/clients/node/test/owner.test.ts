// How a client finds and leaves the servers of the group that owns its zone.
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { EventEmitter, once } from "node:events";
import { Agent, type RequestOptions } from "node:https";
import { connect } from "node:net";
import { type TestContext, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Client, type ClientOptions } from "tenure";
import { GRANT, PEM, type Reply, type Seen, mock, problem, recorder, runProgram, suspender } from "./mock.js";

interface Behaviour {
    /** The `Tenure-Group` of `/readyz`. */
    group?: string;
    ready?: Reply;
    hint?: [owner: string, group: string];
    /** Without one it is silent. */
    reply?: Reply;
}

/** A server whose behaviour a test can change. */
async function member(t: TestContext, given: Behaviour = {}) {
    const does: Behaviour = { group: "Perth", ready: [200, {}], reply: GRANT, ...given };
    const checks: Seen[] = [];
    const requests: Seen[] = [];
    const received = new EventEmitter();
    const made = await mock(t, (request) => {
        const isCheck = request.url === "/readyz";
        (isCheck ? checks : requests).push(request);
        received.emit(isCheck ? "check" : "request");
        const [owner, group] = isCheck ? [undefined, does.group] : (does.hint ?? []);
        if (owner !== undefined) request.response.setHeader("tenure-owner", owner);
        if (group !== undefined) request.response.setHeader("tenure-group", group);
        return isCheck ? does.ready : does.reply;
    });
    return { ...made, does, checks, received, requests };
}
type Member = Awaited<ReturnType<typeof member>>;

/** A client whose configured server forwards to `owners`. */
async function forwarded(t: TestContext, owners: { urls: string }[], options: ClientOptions = {}) {
    const home = await member(t, { hint: [owners.map(({ urls }) => urls).join(", "), "Perth"] });
    const logger = recorder();
    const client = new Client({ urls: home.urls, logger, ...options });
    t.after(() => client.close());
    const failedChecks = () => logger.details.filter((line) => line.startsWith("GET /readyz")).length;
    return { home, client, failedChecks };
}

/** Sends requests until the condition holds. */
async function pushUntil(client: Client, isDone: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(20_000);
    do await client.push("q", "x", { signal });
    while (!isDone());
}

function reach(client: Client, { requests }: Member): Promise<void> {
    const before = requests.length;
    return pushUntil(client, () => requests.length > before);
}

/** Counts the sockets that the process opens. A check opens its own before the request with its hint returns. */
function countSockets(t: TestContext) {
    const counter = t.mock.fn();
    subscribe("net.client.socket", counter);
    t.after(() => unsubscribe("net.client.socket", counter));
    return () => counter.mock.callCount();
}

test("the owner gets the API key only after its check", async (t) => {
    const owner = await member(t);
    const { home, client } = await forwarded(t, [owner], { apiKey: "tnr_key" });
    await reach(client, owner);
    assert.deepEqual(
        owner.seen.map(({ headers }) => headers.authorization),
        [undefined, "Bearer tnr_key"],
    );
    assert.deepEqual([client.urls, home.checks], [[`http://${home.urls}/`], []]);
    assert.equal(owner.requests[0]!.headers["tenure-group"], "Perth");
});

test("the index of a raw answer is not that of the zone", async (t) => {
    const { urls, seen } = await mock(t, ({ response }) => {
        response.setHeader("lock-index", "491");
        return GRANT;
    });
    const client = new Client({ urls });
    t.after(() => client.close());
    await client.request("GET", "/v1/config");
    await client.push("q", "x");
    assert.equal(seen[1]!.headers["sent-after"], "0");
});

test("a server that fails its check is asked again after a minute", async (t) => {
    const suspend = suspender(t);
    const faults: Behaviour[] = [{ group: "perth" }, { group: undefined }, { ready: problem(503, "not-ready") }];
    const wrong = await Promise.all(faults.map((fault) => member(t, fault)));
    const broken = await mock(t, ({ response }) => void response.destroy());
    const { client, failedChecks } = await forwarded(t, [...wrong, broken]);
    await pushUntil(client, () => failedChecks() === 4);
    for (let count = 0; count < 5; count += 1) await client.push("q", "x");
    for (const { seen } of [...wrong, broken]) assert.equal(seen.length, 1);
    wrong[0]!.does.group = "Perth";
    suspend(60_000);
    await reach(client, wrong[0]!);
});

test("a group that was starting is checked again when it serves", async (t) => {
    const owner = await member(t, { ready: problem(503, "not-ready") });
    const { home, client } = await forwarded(t, [owner]);
    home.does.reply = problem(503, "not-ready");
    const pushed = client.push("q", "x");
    const [, response] = (await once(owner.server, "request")) as [unknown, Seen["response"]];
    await once(response, "close");
    [home.does.reply, owner.does.ready] = [GRANT, [200, {}]];
    await pushed;
    await reach(client, owner);
});

test("a check has the scheme and the authorities of the hint's server", async (t) => {
    const [owner, home] = [await member(t), await member(t)];
    home.does.hint = [owner.urls, "Perth"];
    const authorities = new Map<string, unknown>();
    t.mock.method(Agent.prototype, "createConnection", ({ port, ca }: RequestOptions) => {
        authorities.set(`127.0.0.1:${port}`, ca);
        return connect(Number(port), "127.0.0.1");
    });
    await reach(new Client({ urls: home.urls, ca: PEM }), owner);
    assert.equal(authorities.get(owner.urls), PEM);
});

test("without TLS only loopback is checked", async (t) => {
    const owner = await member(t);
    // This address leads to the same server, but is not known as loopback.
    const { client } = await forwarded(t, [{ urls: owner.urls.replace("127.0.0.1", "0.0.0.0") }, owner]);
    const sockets = countSockets(t);
    await client.push("q", "x");
    assert.equal(sockets(), 2);
});

test("a malformed hint is ignored", async (t) => {
    const owner = await member(t);
    const { client } = await forwarded(t, [owner]);
    await reach(client, owner);
    const words = ["", "a", "a:0", "a:65536", "a:1/b", "u@a:1", "http://a:1", "a..b:1", "[1:2]:1", "::1:1"];
    words.push(`${"a.".repeat(130)}a:1`, Array(9).fill("a:1").join());
    const hints = words.map((word): Behaviour["hint"] => [`b:1, ${word}`, "Oslo"]);
    hints.push(["b:1", ""], ["b:1", "g".repeat(257)], undefined);
    for (const hint of hints) {
        owner.does.hint = hint;
        await client.push("q", "x");
    }
    assert.equal(owner.requests.length, 1 + hints.length);
});

for (const reply of [problem(503, "not-ready"), problem(401, "unauthenticated"), undefined]) {
    test(`a server is checked again after ${reply?.[0] ?? "silence"}, and leaves time for the next`, async (t) => {
        const suspend = suspender(t);
        const [first, second] = [await member(t), await member(t, { group: "not yet" })];
        const { home, client, failedChecks } = await forwarded(t, [first, second], { patience: reply ? 30_000 : 2000 });
        await pushUntil(client, () => first.requests.length > 0 && failedChecks() > 0);
        Object.assign(first.does, { reply, group: "Another" });
        second.does.group = "Perth";
        const [direct, indirect] = [first.requests.length, home.requests.length];
        suspend(1000);
        await client.push("q", "x");
        assert.equal(home.requests.length, indirect + 1);
        await reach(client, second);
        assert.equal(first.requests.length, direct + 1);
    });
}

for (const hasServed of [true, false]) {
    test(`an owner that has ${hasServed ? "" : "not "}served is found while the configured server is down`, async (t) => {
        const owner = await member(t, hasServed ? {} : { reply: problem(503, "not-ready") });
        const { home, client } = await forwarded(t, [owner]);
        await reach(client, owner);
        Object.assign(home.does, { reply: problem(503, "not-ready"), hint: undefined });
        owner.does.reply = problem(503, "not-ready");
        home.server.once("request", () => (owner.does.reply = GRANT));
        await client.push("q", "x");
    });
}

test("checks go on after a failure, without another", async (t) => {
    const owner = await member(t, { ready: problem(503, "not-ready") });
    const { home, client } = await forwarded(t, [owner], { patience: 2000 });
    home.does.reply = problem(503, "not-ready");
    await assert.rejects(client.push("q", "x"));
    const [before, signal] = [owner.checks.length, AbortSignal.timeout(20_000)];
    while (owner.checks.length < before + 2) await once(owner.received, "check", { signal });
});

test("a renewal goes from a silent owner to the configured server", async (t) => {
    const suspend = suspender(t);
    const owners = [await member(t), await member(t), await member(t)];
    const { home, client } = await forwarded(t, owners);
    const direct = () => owners.flatMap(({ requests }) => requests);
    await client.lock("a", { ttl: "30s" });
    await pushUntil(client, () => direct().length > 0);
    for (const { does } of owners) does.reply = undefined;
    suspend(10_000);
    const [{ method }] = (await once(home.server, "request")) as [Seen];
    assert.deepEqual([method, direct().filter((each) => each.method === "PATCH").length], ["PATCH", 1]);
});

test("a renewal leaves a hanging server when the owner is found, but only once", async (t) => {
    const suspend = suspender(t);
    const owner = await member(t, { ready: problem(503, "not-ready"), reply: problem(503, "not-ready") });
    const long: Reply = [200, { ...GRANT[1], ttl_ms: 600_000 }];
    const [first, second] = [await member(t, { reply: long, hint: [owner.urls, "Perth"] }), await member(t)];
    const client = new Client({ urls: `${first.urls},${second.urls}`, patience: "10m" });
    t.after(() => client.close());
    first.server.prependOnceListener("request", () => suspend(10_000)); // so each attempt may take 20 s
    await client.lock("a", { ttl: "10m", wait: 0 });
    Object.assign(first.does, { reply: problem(503, "not-ready"), hint: undefined });
    second.does.reply = undefined;
    suspend(200_000);
    await once(second.received, "request");
    [first.does.reply, owner.does.ready] = [undefined, [200, {}]];
    await once(owner.received, "request", { signal: AbortSignal.timeout(10_000) });
    await once(first.received, "request");
    await setTimeout(3000); // the length of a slow answer, in which the owner passes another check
    assert.deepEqual(
        owner.requests.map(({ method }) => method),
        ["PATCH"],
    );
    owner.does.reply = first.does.reply = second.does.reply = GRANT;
});

test("without discovery the owner is not checked", async (t) => {
    const { client } = await forwarded(t, [await member(t)], { discovery: false });
    const sockets = countSockets(t);
    await client.push("q", "x");
    assert.equal(sockets(), 1);
});

test("a second move is followed", async (t) => {
    const [perth, oslo] = [await member(t), await member(t, { group: "Oslo" })];
    const { home, client } = await forwarded(t, [perth]);
    await reach(client, perth);
    home.does.hint = perth.does.hint = [oslo.urls, "Oslo"];
    await reach(client, oslo);
    assert.equal(perth.requests.length, 2);
});

test("a raw request neither gives nor follows a hint", async (t) => {
    const owner = await member(t);
    const { home, client } = await forwarded(t, [owner]);
    await reach(client, owner);
    home.does.hint = [owner.urls, "Oslo"];
    await client.request("GET", "/v1/zones/other/locks");
    await client.push("q", "x");
    assert.deepEqual(
        owner.requests.map(({ method }) => method),
        ["POST", "POST"],
    );
});

test("a check delays no request, and ends with the client", async (t) => {
    const silent = await member(t, { ready: undefined });
    const { client } = await forwarded(t, [silent]);
    const [arrival] = await Promise.all([once(silent.server, "request"), client.push("q", "x")]);
    const closed = once(arrival[1] as Seen["response"], "close", { signal: AbortSignal.timeout(4000) });
    await Promise.all([closed, client.close()]);
});

test("a check soon stops connecting, which would keep the process alive", async (t) => {
    const [owner, home] = [await member(t), await member(t)];
    home.does.hint = [owner.urls, "Perth"];
    const stuck = connect({ host: "localhost", port: 1, lookup: () => {} });
    t.mock.method(Agent.prototype, "createConnection", ({ port }: RequestOptions) =>
        home.urls.endsWith(`:${port}`) ? connect(Number(port), "127.0.0.1") : stuck,
    );
    await new Client({ urls: home.urls, ca: PEM }).push("q", "x");
    await once(stuck, "close", { signal: AbortSignal.timeout(4000) });
});

test("a check keeps no process alive", async (t) => {
    const silent = await member(t, { ready: undefined });
    const { home } = await forwarded(t, [silent]);
    // The failure of the check would be logged.
    const program = `await new tenure.Client({ urls: "${home.urls}", logger: console }).push("q", "x");`;
    assert.equal(await runProgram(program), "");
});
