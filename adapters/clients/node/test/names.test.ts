// Names in the query, and the form for older servers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "tenure";
import { GRANT, type Reply, type Seen, mock, problem, suspender } from "./mock.js";

/** What a server before version 0.4.0 answers to the usual form. */
function refusalOf({ target, body }: Seen): Reply | undefined {
    const field = target.includes("?name=") ? "name" : "ask_again" in body ? "ask_again" : undefined;
    return field && [400, { ...problem(400, "unknown-field")[1], field }];
}

test("names travel in the query, except those of a raw request", async (t) => {
    const { urls, seen } = await mock(t, ({ url }) => [
        200,
        { ...GRANT[1], lock: "s3://a+b", item: url.endsWith(":take") ? { item: "1" } : undefined },
    ]);
    const client = new Client({ urls, zone: "shop" });
    await client.withLock('"s3://a+b"', () => {});
    await client.verify("job:done", 7);
    await client.push("a.b", "x");
    await client.withItem("a.b", () => {});
    await client.setLimit("per-repo/web", "repo=web", 1);
    await client.removeLimit("per-repo");
    await client.request("GET", "locks/a");
    assert.deepEqual(
        seen.map(({ target }) => target.replace("/v1/zones/shop/", "")),
        [
            "locks/-?name=%22s3%3A%2F%2Fa%2Bb%22",
            "locks/-?name=s3%3A%2F%2Fa%2Bb",
            "locks/-:verify?name=job%3Adone",
            "queues/-/items?name=a.b",
            "queues/-:take?name=a.b",
            "locks/-:done?name=s3%3A%2F%2Fa%2Bb",
            "limits/-/overrides/-?name=per-repo&name=web",
            "limits/-?name=per-repo",
            "locks/a",
        ],
    );
});

test("an older server gets each attempt again in its own form", async (t) => {
    const { urls, seen } = await mock(
        t,
        (request, count) => refusalOf(request) ?? (count === 2 ? problem(503, "no-quorum") : GRANT),
    );
    const client = new Client({ urls });
    await client.lock("a", { ttl: "none" });
    await client.limits("repo=web", { ttl: "none" });
    const pair = ["/v1/locks/-?name=a 2000ms", "/v1/locks/a undefined"];
    assert.deepEqual(
        seen.map(({ target, body }) => `${target} ${String(body["ask_again"])}`),
        [...pair, ...pair, "/v1/locks 2000ms", "/v1/locks undefined"],
    );
});

test("the program gets a refusal of its own field `name`", async (t) => {
    const { urls, seen } = await mock(t, () => [400, { ...problem(400, "unknown-field")[1], field: "name" }]);
    const client = new Client({ urls });
    await assert.rejects(client.lock("a", { fields: { name: "b" } }), { code: "unknown-field" });
    await assert.rejects(client.request("GET", "locks/-?name=a"), { code: "unknown-field" });
    assert.equal(seen.length, 3);
});

test("a claim whose name a proxy has changed fails, and is withdrawn", async (t) => {
    const { urls, seen } = await mock(t, (request) => refusalOf(request) ?? [200, { ...GRANT[1], lock: "a/b" }]);
    const client = new Client({ urls });
    await client.lock("a/b", { ttl: "none" });
    await assert.rejects(client.lock("a//b"), /a proxy has changed the name a\/\/b to a\/b/);
    await client.close();
    assert.equal(seen.at(-1)!.url, "/v1/claims:withdraw");
});

test("the silence of an older server is no failure of a waiting claim", async (t) => {
    const suspend = suspender(t);
    const { setTimeout } = globalThis;
    let endAttempt = () => {};
    t.mock.method(globalThis, "setTimeout", (callback: () => void, ms: number) => {
        if (ms === 20_000) endAttempt = callback;
        return setTimeout(callback, ms);
    });
    const { urls, seen } = await mock(t, (request, count) => {
        if (count % 2 === 1 || count === 8) return refusalOf(request) ?? GRANT;
        suspend(20_000);
        endAttempt();
    });
    await new Client({ urls, patience: "10s" }).lock("a", { ttl: "none" });
    assert.equal(seen.length, 8);
});
