// The forms in which users write addresses and durations.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { type TestContext, test } from "node:test";
import { Client } from "tenure";
import { GRANT, mock, variablesOf } from "./mock.js";

/** An HTTP port, with another protocol on the port above it and nothing on the port below it. */
async function ports(t: TestContext) {
    for (;;) {
        const { urls } = await mock(t, ({ response }) => {
            response.setHeader("lock-index", 1);
            return [200, { item: "1" }];
        });
        const http = Number(urls.split(":")[1]);
        const below = createServer();
        const native = createServer((socket) =>
            socket
                .on("error", () => {})
                .resume()
                .end("not HTTP"),
        );
        t.after(() => native.close());
        try {
            await once(below.listen(http - 1, "127.0.0.1"), "listening");
            await once(below.close(), "close");
            await once(native.listen(http + 1, "127.0.0.1"), "listening");
        } catch (error) {
            if ((error as NodeJS.ErrnoException).code === "EADDRINUSE") continue;
            throw error;
        }
        const found = { http, strays: 0 };
        native.on("connection", () => (found.strays += 1));
        return found;
    }
}

test("either port serves in either variable, and the client remembers the right one", async (t) => {
    const server = await ports(t);
    const setVariables = variablesOf(t);
    for (const [name, scheme, above, strays] of [
        ["TENURE_URLS", "", 0, 0],
        ["TENURE_URLS", "", 1, 1],
        ["TENURE_URLS", "http://", 1, 1],
        ["TENURE_ENDPOINTS", "", 0, 0],
        ["TENURE_ENDPOINTS", "", 1, 0],
        ["TENURE_ENDPOINTS", "http://", 0, 0],
        ["TENURE_ENDPOINTS", "http://", 1, 1],
    ] as const) {
        setVariables({ [name]: `${scheme}127.0.0.1:${server.http + above}` });
        server.strays = 0;
        const client = new Client({ patience: "5s" });
        assert.deepEqual([await client.push("q", "a"), await client.push("q", "b")], ["1", "1"]);
        assert.equal(server.strays, strays, JSON.stringify(process.env));
    }
});

test("durations have the units that the servers read", async (t) => {
    const { urls, seen } = await mock(t, () => GRANT);
    const client = new Client({ urls });
    for (const [ttl, sent] of [
        ["9 min", "540000ms"],
        [" 1m 30 S\n", "90000ms"],
        ["90000MS", "90000ms"],
        ["1y 1W 2 days 24hrs", `${375 * 86_400_000}ms`],
    ] as const) {
        await client.lock("a", { ttl, renew: false });
        assert.equal(seen.at(-1)?.body["ttl"], sent);
    }
    assert.doesNotThrow(() => new Client({ urls, patience: " 1M 30s" }));
    for (const patience of ["1 month", "30"]) assert.throws(() => new Client({ urls, patience }), /with units/);
});

test("a wait and the patience may be endless, but not a ttl", async (t) => {
    const { urls, seen } = await mock(t, () => GRANT);
    for (const word of ["forever", " Unlimited\n"]) {
        const client = new Client({ urls, patience: word });
        await client.lock("a", { wait: word, renew: false });
        assert.ok(parseInt(String(seen.at(-1)?.body["wait"])) > 86_000_000);
        await assert.rejects(client.lock("a", { ttl: word }), RangeError);
    }
});

test("the warnings of every answer become process warnings, each once", async (t) => {
    const { urls } = await mock(t, ({ method }) =>
        method === "POST" ? [200, { ...GRANT[1], warnings: ["a mistake"] }] : [200, { warnings: ["another"] }],
    );
    const emitWarning = t.mock.method(process, "emitWarning", () => {});
    const client = new Client({ urls });
    await client.limits("rpo=web", { renew: false });
    await new Client({ urls }).limits("rpo=web", { renew: false });
    await client.setLimit("per-repo/web", "rpo=web", 1);
    assert.deepEqual(
        emitWarning.mock.calls.map((call) => call.arguments),
        [
            ["a: a mistake", "TenureWarning"],
            ["another", "TenureWarning"],
        ],
    );
});
