// What the conformance suite does not reach: blocks and options, against the server of TENURE_URLS.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { Client, LockLost, NotAcquired } from "tenure";
import { PEM, variablesOf } from "./mock.js";

assert(process.env["TENURE_URLS"], "TENURE_URLS names the server of these tests");
const client = new Client();

function ask(method: "GET" | "POST", path: string) {
    return client.request<{ state: string; items: { state: string; attempts: number }[] }>(method, path);
}

test("a block holds its lock, and gives it back however it ends", async () => {
    const name = randomUUID();
    const fence = await client.withLock(name, { ttl: " 1m 30S" }, async (lock) => {
        await assert.rejects(client.lock(name, { wait: "0" }), NotAcquired);
        return lock.fence;
    });
    assert(Number.isSafeInteger(fence));
    await assert.rejects(
        client.withLock(name, () => Promise.reject(new URIError())),
        URIError,
    );
    let released;
    {
        await using lock = await client.lock(name, { wait: 0 });
        assert(lock.fence > fence && lock.held);
        released = lock;
    }
    assert.equal((await ask("GET", `locks/${name}`)).state, "free");
    assert(!released.held && !released.signal.aborted);
    assert.throws(() => released.check(), /was released/);
});

test("a block fails if its lock was taken, even if no renewal has told it", async () => {
    const name = randomUUID();
    const taken = client.withLock(name, { ttl: "1h" }, ({ fence }) =>
        ask("POST", `locks/${name}:force-unlock?fence=${fence}&hard=true&reason=x`),
    );
    await assert.rejects(taken, LockLost);
});

test("an item is done only if its block is known to have succeeded", async () => {
    const [queue, bytes] = [randomUUID(), Buffer.from([0, 255])];
    const states = async () => (await ask("GET", `queues/${queue}/items`)).items.map((item) => item.state);
    for (let count = 0; count < 3; count += 1) await client.push(queue, bytes, { attempts: 1, delay: 0 });
    await assert.rejects(
        client.withItem(queue, () => Promise.reject(new URIError())),
        URIError,
    );
    {
        await using item = await client.take(queue);
        assert.deepEqual(item.bytes, bytes);
    }
    await client.withItem(queue, () => {});
    assert.deepEqual(await states(), ["failed", "failed"]);
});

test("an override counts instead of its limit", async () => {
    const name = `n${randomUUID()}`;
    await client.setLimit(name, name, Infinity);
    await client.setLimit(`${name}/web`, `${name}="web"`, 1);
    await client.withLimits(`${name}="web"`, async () => {
        await assert.rejects(client.limits(`${name}="web"`, { wait: 0 }), { name: "NotAcquired", code: "limited" });
    });
});

test("a cancelled call rejects with the reason of its signal", async () => {
    const name = randomUUID();
    await using _ = await client.lock(name);
    await assert.rejects(client.lock(name, { signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
    await assert.rejects(client.leader(name, { signal: AbortSignal.abort(new URIError()) }), URIError);
});

test("dots are a name, and a capacity alone takes one permit", async () => {
    // Not "..", which the tests of the Python client lock at the same server.
    await client.withLock(".", { capacity: 2 }, () => client.withLock(".", { capacity: 2, wait: 0 }, () => {}));
});

test("a mistake in the options is named", async () => {
    await assert.rejects(client.lock("a", { ttl: "30" }), /ttl is "30".*units/);
    await assert.rejects(client.lock("a", { wait: -1 }), /wait is "-1"/);
    await assert.rejects(client.lock("a", { ttl: 30 }), /ttl.*500/);
    await assert.rejects(client.lock("a", { tiemout: 1 } as object), /tiemout/);
    await assert.rejects(client.lock(""), /name/);
    assert.throws(() => new Client({ url: "a" } as object), /no option "url"/);
    assert.throws(() => new Client({ urls: "ftp://a" }), /not the address/);
    assert.throws(() => new Client({ apiKey: "secret" }), /tnr_/);
    assert.throws(() => new Client({ ca: Buffer.from("text") }), /no PEM/);
    assert.throws(() => new Client({ urls: "http://a", ca: PEM }), /has no TLS/);
});

test("addresses come from the options, the environment, or the development servers", (t) => {
    const setVariables = variablesOf(t);
    const urls = (variables: Record<string, string>, options = {}) => {
        setVariables(variables);
        return new Client(options).urls.join(" ");
    };
    assert.equal(urls({}, { ca: "" }), "http://127.0.0.1:7600/ http://127.0.0.1:7610/ http://127.0.0.1:7620/");
    assert.equal(urls({ TENURE_ENDPOINTS: '"one:7601, [::1]:7611"\r' }), "https://one:7600/ http://[::1]:7610/");
    assert.equal(
        urls({ TENURE_ENDPOINTS: "one:7601", TENURE_URLS: "two,HTTP://three/a" }),
        "https://two:7600/ http://three/a",
    );
    assert.equal(urls({ TENURE_URLS: "two" }, { urls: ["localhost:1"], ca: PEM }), "https://localhost:1/");
});
