// How many requests are under way without spare files, and in which order the others follow.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import fs from "node:fs";
import { type TestContext, test } from "node:test";
import { Client } from "tenure";
import { GRANT, WAITING, mock, problem, suspender } from "./mock.js";

const { readFileSync } = fs;
test.mock.method(fs, "readFileSync", (...all: Parameters<typeof readFileSync>) =>
    all[0] === "/proc/self/limits" ? "Max open files 0" : readFileSync(...all),
);

const TURNS = 32;
const times = <T>(length: number, call: () => Promise<T>) => Promise.all(Array.from({ length }, call));

/** A client that holds a lock, and whose turns are all taken until `answer` is called. */
async function crowded(t: TestContext) {
    const [events, suspend] = [new EventEmitter(), suspender(t)];
    const held: (() => void)[] = [];
    const { urls, seen } = await mock(t, async ({ url }, count) => {
        if (url.endsWith("/slow") && count === TURNS + 2) {
            suspend(120_000);
            return problem(503, "no-quorum");
        }
        if (count === 1) suspend(10_000); // a slow answer gives later attempts the longest timeout
        if (url.includes("/crowd/")) await new Promise<void>((go) => events.emit(`held ${held.push(go)}`));
        return GRANT;
    });
    const client = new Client({ urls });
    t.after(() => client.close());
    const lock = await client.lock("own", { ttl: "1h", wait: 0, renew: false });
    times(TURNS, () => client.push("crowd", "x")).catch(() => {});
    await once(events, `held ${TURNS}`);
    const later = () => seen.slice(1 + TURNS).map(({ method }) => method);
    return { urls, client, lock, suspend, later, answer: () => held.pop()!() };
}

test("a renewal passes a crowd, and a release gets the next turn, before the request of any client", async (t) => {
    const { urls, lock, later, answer } = await crowded(t);
    const push = new Client({ urls }).push("q", "x");
    await lock.renew();
    const release = lock.release();
    answer();
    await Promise.all([push, release]);
    assert.deepEqual(later(), ["PATCH", "DELETE", "POST"]);
});

test("while servers answer, the time before a turn uses up no patience, key or lease", async (t) => {
    const { client, suspend, later, answer } = await crowded(t);
    const calls = Promise.all([client.lock("a", { wait: 0, renew: false }), client.push("q", "x")]);
    await new Promise(setImmediate);
    suspend(60_000);
    answer();
    assert((await calls)[0].held);
    assert.deepEqual(later(), ["POST", "POST"]);
});

test("a signal, a timeout or the patience ends the wait for a turn, and the turn goes to the next", async (t) => {
    const { urls, client, later, answer } = await crowded(t);
    await assert.rejects(client.lock("a", { signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
    await assert.rejects(client.lock("a", { wait: 0, timeout: 100 }), { code: "unavailable" });
    await assert.rejects(new Client({ urls, patience: 10 }).lock("a"), /behind earlier ones/);
    answer();
    await client.push("q", "x");
    assert.deepEqual(later(), ["POST"]);
});

for (const kind of ["claims", "claims at an older server", "watches"]) {
    test(`waiting ${kind} do not use up the turns`, { timeout: 60_000 }, async (t) => {
        const events = new EventEmitter();
        let open = 0;
        const { urls } = await mock(t, ({ url, body, response }) => {
            if (url.endsWith(":withdraw")) return [200, {}];
            if (body["ask_again"] && kind !== "claims")
                return [400, { ...problem(400, "unknown-field")[1], field: "name" }];
            if (body["ask_again"] === "50ms") return WAITING;
            response.on("close", () => (open -= 1));
            return void events.emit(`open ${++open}`);
        });
        await using client = new Client({ urls });
        const wait = () => (kind === "watches" ? client.request("GET", "events", { wait: "1m" }) : client.lock("a"));
        await Promise.race([times(2 * TURNS, wait), once(events, `open ${2 * TURNS}`)]);
    });
}

test("a request that has queued uses up no patience while it waits at its server", async (t) => {
    const { urls, answer } = await crowded(t);
    const client = new Client({ urls, patience: "1m" });
    const poll = client.request("GET", "slow", { wait: "1h" });
    await new Promise(setImmediate);
    answer();
    assert.deepEqual(await poll, GRANT[1]);
});

test("renewals of long leases that get no answer leave a turn for a shorter lease", async (t) => {
    const [events, suspend] = [new EventEmitter(), suspender(t)];
    let silent = 0;
    const { urls } = await mock(t, ({ method, url }) => {
        if (url.includes("/slow/")) suspend(10_000); // so the attempts below outlast the shorter lease
        if (method === "PATCH" && url.endsWith("/long")) return void events.emit(`silent ${++silent}`);
        return [200, { ...GRANT[1], lock: url.split("/").pop() }];
    });
    await using client = new Client({ urls });
    const locks = await times(TURNS, () => client.lock("long", { ttl: "1h", renew: false }));
    await client.push("slow", "x");
    for (const lock of locks) lock.renew().catch(() => {});
    await once(events, `silent ${TURNS}`);
    await (await client.lock("short", { ttl: "11s", renew: false })).renew();
    assert.equal(silent, TURNS);
});
