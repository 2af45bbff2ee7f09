// How a client chooses among its configured servers by their round trips.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { type TestContext, test } from "node:test";
import { Client } from "tenure";
import { mock, problem, suspender } from "./mock.js";

/** The servers a and b advance the clock by their round trips, which dwarf the real ones. */
async function cluster(t: TestContext) {
    const pass = suspender(t);
    const events = new EventEmitter();
    const add = async (name: string, trip: number, group = "Perth") => {
        const does = { trip, group, fails: false, isQuorumOnly: false, sockets: new Set<unknown>() };
        const { urls } = await mock(t, ({ url, response }) => {
            response.setHeader("tenure-members", JSON.stringify({ version: "1", group, addresses: [] }));
            response.setHeader("tenure-group", does.group);
            if (url === "/readyz") pass(does.trip);
            does.sockets.add(response.socket);
            return does.fails || (does.isQuorumOnly && url !== "/readyz")
                ? problem(503, "not-ready")
                : [200, { item: name }];
        });
        return Object.assign(does, { urls });
    };
    // The failed check of the last server marks the end of a measurement.
    const [a, b, last] = [await add("a", 100_000), await add("b", 0), await add("last", 0)];
    last.fails = true;
    const logger = { warn() {}, debug: (text: string) => text.includes(last.urls) && events.emit("measured") };
    const client = new Client({ urls: [a.urls, b.urls, last.urls], logger });
    t.after(() => client.close());
    const used = () => client.push("q", "x");
    const usedAfter = async (...pauses: number[]) => {
        let names = "";
        for (const pause of pauses) {
            pass(pause);
            await Promise.all([once(events, "measured"), used()]);
            names += await used();
        }
        return names;
    };
    return { a, b, used, usedAfter };
}

test("a client moves after two wins, and stays until that server fails", async (t) => {
    const { a, b, used, usedAfter } = await cluster(t);
    assert.equal(await usedAfter(11_000, 11_000), "ab");
    assert.equal(a.sockets.size, 3, "the requests share one connection, and each measurement has its own");
    b.fails = true;
    assert.equal(await used(), "a");
    b.fails = false;
    assert.equal(await used(), "a");
    assert.equal(await usedAfter(11_000, 11_000), "ab");
});

test("a ready server that serves nothing is chosen once", async (t) => {
    const { b, usedAfter } = await cluster(t);
    b.isQuorumOnly = true;
    assert.equal(await usedAfter(301_000, 301_000), "aa");
    b.isQuorumOnly = false;
    assert.equal(await usedAfter(301_000, 301_000), "aa");
});

test("a small gain, a single win and another group do not count", async (t) => {
    const { b, usedAfter } = await cluster(t);
    for (b.trip of [90_000, 90_000, 0, 90_000, 0]) assert.equal(await usedAfter(301_000), "a");
    b.group = "Oslo";
    assert.equal(await usedAfter(301_000), "a");
});
