// Claims that the program gives up.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { createRequire } from "node:module";
import { type TestContext, test } from "node:test";
import { Client, Unavailable } from "tenure";
import { type Reply, mock, problem, recorder, runProgram, suspender } from "./mock.js";

const ENDED: Reply = [200, { ended: true }];

/** A client of a server that never answers a claim, and gives `server.reply` to each withdrawal. */
async function scene(t: TestContext, reply: Reply) {
    const server = { reply };
    const events = new EventEmitter();
    const { urls, seen } = await mock(t, ({ url }) => {
        const isWithdrawal = url.endsWith("/claims:withdraw");
        events.emit(isWithdrawal ? "withdrawal" : "claim");
        return isWithdrawal ? server.reply : undefined;
    });
    const logger = recorder();
    const client = new Client({ urls, logger, zone: "shop" });
    /** Cancels a claim when the server has it. */
    const abandon = async (ttl = "30s") => {
        const cancel = new AbortController();
        const cancelled = assert.rejects(client.lock("a", { ttl, signal: cancel.signal }), { name: "AbortError" });
        await once(events, "claim");
        cancel.abort();
        return { cancelled, key: seen.findLast(({ url }) => url.endsWith("/a"))!.headers["idempotency-key"] };
    };
    const withdrawals = () => seen.filter(({ url }) => url === "/v1/zones/shop/claims:withdraw");
    const keys = () => new Set(withdrawals().map(({ headers }) => headers["idempotency-key"]));
    return { client, server, events, logger, abandon, withdrawals, keys };
}

test("in an outage one withdrawal is repeated, and the others follow when it succeeds", async (t) => {
    const { client, server, events, logger, abandon, withdrawals, keys } = await scene(t, problem(503, "no-quorum"));
    const claims = [];
    for (let count = 0; count < 40; count += 1) claims.push(await abandon());
    await Promise.all(claims.map(({ cancelled }) => cancelled));
    await once(events, "withdrawal");
    assert.deepEqual([...keys()], [claims[0]!.key]);
    server.reply = ENDED;
    await client.close();
    assert.deepEqual(keys(), new Set(claims.map(({ key }) => key)));
    assert(withdrawals().every(({ headers }) => !headers["sent-after"] && !headers["content-type"]));
    assert.deepEqual(logger.warnings, []);
});

test("after a minute only the claim for a static lock is still withdrawn", async (t) => {
    const suspend = suspender(t);
    const { client, server, events, logger, abandon, withdrawals } = await scene(t, problem(503, "no-quorum"));
    const [lease, fixed] = [await abandon(), await abandon("none")];
    await Promise.all([lease.cancelled, fixed.cancelled]);
    for (let minutes = 0; minutes < 2; minutes += 1) {
        suspend(61_000);
        do await once(events, "withdrawal");
        while (withdrawals().at(-1)!.headers["idempotency-key"] !== fixed.key);
    }
    server.reply = ENDED;
    await client.close();
    const served = withdrawals().filter(({ response }) => response.statusCode === 200);
    assert.deepEqual(
        served.map(({ headers }) => headers["idempotency-key"]),
        [fixed.key],
    );
    assert.match(logger.warnings.join(), /not withdrawn \(no server answered\)/);
});

for (const reply of [problem(404, "not-found"), problem(405, "method-not-allowed"), problem(501, "unsupported")]) {
    test(`a server that answers a withdrawal with ${reply[0]} causes one warning`, async (t) => {
        const { client, logger, abandon, withdrawals } = await scene(t, reply);
        await Promise.all([(await abandon()).cancelled, (await abandon()).cancelled]);
        await client.close();
        assert.equal(withdrawals().length, 2);
        assert.equal(logger.warnings.length, 1);
        assert.match(logger.warnings[0]!, /needs version 0.3/);
    });
}

test("a claim that cannot have had an effect is not withdrawn", async (t) => {
    const closed = await mock(t, () => {});
    closed.server.close();
    for (const outcome of ["not_applied", "unknown"]) {
        const cancel = new AbortController();
        const { urls, seen } = await mock(t, ({ url }) =>
            url.endsWith(":withdraw") ? ENDED : problem(503, "no-quorum", outcome),
        );
        const logger = { warn() {}, debug: (line: string) => line.includes("no-quorum") && cancel.abort() };
        const client = new Client({ urls: [closed.urls, urls], logger });
        await assert.rejects(client.lock("a", { signal: cancel.signal }), { name: "AbortError" });
        await client.close();
        assert.equal(seen.length, outcome === "unknown" ? 2 : 1);
    }
});

test("the queue of withdrawals is bounded", async () => {
    // So many real claims would take long, so this test uses the queue directly.
    type Queue = new (transport: object) => { add(key: object, isStatic: boolean): Promise<void> };
    const { Withdrawals } = createRequire(import.meta.resolve("tenure"))("./withdrawals.js") as { Withdrawals: Queue };
    const logger = recorder();
    let sent = 0;
    const queue = new Withdrawals({ send: () => (sent += 1), cleanups: new Set(), log: { warnOnce: logger.warn } });
    await Promise.all(Array.from({ length: 10_001 }, (_, value) => queue.add({ value, uncertain: 1 }, false)));
    assert.equal(sent, 10_000);
    assert.match(logger.warnings.join(), /not withdrawn \(10000 others wait/);
});

test("a timeout bounds a claim in an outage, whatever the patience", { timeout: 20_000 }, async (t) => {
    const { urls } = await mock(t, ({ url }) => (url.endsWith(":withdraw") ? ENDED : undefined));
    const client = new Client({ urls, patience: "forever" });
    await assert.rejects(client.lock("a", { timeout: 100 }), Unavailable);
    await assert.rejects(client.tryLock("a", { timeout: 100 }), Unavailable);
});

test("a process that ends waits for its withdrawals, and reports those that are left", async (t) => {
    for (const isMended of [true, false]) {
        let failures = 0;
        const { urls, seen } = await mock(t, ({ url }) =>
            url.endsWith(":withdraw") && isMended && ++failures > 4 ? ENDED : problem(503, "no-quorum"),
        );
        const program = `
        const cancel = new AbortController();
        const client = new tenure.Client({ urls: "${urls}", logger: { warn: console.log, debug: () => cancel.abort() } });
        await client.lock("a", { signal: cancel.signal }).catch(() => {});`;
        assert.match(await runProgram(program), isMended ? /^$/ : /^no server has confirmed 1 of.*\n$/);
        assert.equal(seen.at(-1)!.response.statusCode, isMended ? 200 : 503);
    }
});
