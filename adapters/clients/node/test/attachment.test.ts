// `releaseOnExit`. A server takes a FIN for the holder's death, so these tests look at how each connection ends.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { EventEmitter, on } from "node:events";
import { readFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Client } from "tenure";
import { startServer } from "tenure/testing";
import { GRANT, type Reply, type Seen, folderOf, mock, problem, recorder, runProgram } from "./mock.js";

const OPTIONS = { releaseOnExit: true };

/** An attach request, and whether the client has ended its connection by a `close` or a `reset`. */
type Attempt = Seen & { end: Promise<string> };

function endOf(socket: Socket): Promise<string> {
    return new Promise((resolve) => {
        socket.prependOnceListener("end", () => resolve("close"));
        socket.once("error", () => resolve("reset"));
    });
}

function open(response: ServerResponse): void {
    response.writeHead(200, { "content-type": "application/json" }).write("{}\n");
}

function newCertificate(t: TestContext) {
    const [key, cert] = [join(folderOf(t), "key"), join(folderOf(t), "cert")];
    const words = "req -x509 -newkey ed25519 -nodes -subj /CN=mock -addext subjectAltName=IP:127.0.0.1".split(" ");
    execFileSync("openssl", [...words, "-keyout", key, "-out", cert], { stdio: "ignore" });
    return { key: readFileSync(key), cert: readFileSync(cert) };
}

/** Grants every claim, and leaves attach requests to `answer`. */
async function serve(t: TestContext, answer: (response: ServerResponse) => Reply | void, hasTls = false) {
    const events = new EventEmitter();
    const attempts = on(events, "attempt");
    const tls = hasTls ? newCertificate(t) : undefined;
    const reply = (seen: Seen) => {
        if (!seen.url.endsWith(":attach")) return GRANT;
        events.emit("attempt", { ...seen, end: endOf(seen.response.socket!) });
        return answer(seen.response);
    };
    const { urls, seen } = await mock(t, reply, { tls });
    const nextAttempt = async () => ((await attempts.next()).value as [Attempt])[0];
    return { settings: { urls, ca: tls?.cert }, seen, nextAttempt };
}

const SERVER_ENDS: Record<string, (response: ServerResponse) => unknown> = {
    "the end of the response": (response) => response.end(),
    "a half-close": (response) => response.socket!.end(),
    "a malformed response": (response) => response.socket!.write("?\r\n"),
};

for (const hasTls of [false, true]) {
    const kind = hasTls ? "with TLS" : "without TLS";

    for (const [name, end] of Object.entries(SERVER_ENDS))
        test(`after ${name}, the client resets and attaches again, ${kind}`, async (t) => {
            const { settings, nextAttempt } = await serve(t, open, hasTls);
            const lock = await new Client(settings).lock("a", OPTIONS);
            const first = await nextAttempt();
            assert.ok(lock.attached);
            end(first.response);
            assert.equal(await first.end, "reset");
            await nextAttempt();
            await lock.release();
        });

    test(`a release and \`close\` reset the connection, ${kind}`, async (t) => {
        const { settings, nextAttempt } = await serve(t, open, hasTls);
        const client = new Client({ ...settings, zone: "z" });
        const released = await client.lock("a", { ...OPTIONS, atLeast: "1s" });
        const { url, headers, body, response, end } = await nextAttempt();
        assert.deepEqual([url, headers["lock-token"]], ["/v1/zones/z/locks/a:attach", "t"]);
        assert.deepEqual(body, { at_least: "1000ms", client_address: `127.0.0.1:${response.socket!.remotePort}` });
        await released.release();
        assert.deepEqual([released.attached, await end], [false, "reset"]);

        const kept = await client.lock("a", { ...OPTIONS, renew: false });
        await client.close();
        assert.deepEqual([kept.held, kept.attached, await (await nextAttempt()).end], [true, false, "reset"]);
    });

    test(`the attachment keeps no process alive, and its exit closes the connection, ${kind}`, async (t) => {
        const { settings, nextAttempt } = await serve(t, open, hasTls);
        const program = `
        const client = new tenure.Client(${JSON.stringify({ ...settings, ca: settings.ca?.toString() })});
        console.log((await client.lock("a", { releaseOnExit: true, renew: false })).attached);`;
        assert.equal(await runProgram(program), "true\n");
        assert.equal(await (await nextAttempt()).end, "close");
    });

    test(`\`close\` resets the connection even if the process exits at once, ${kind}`, async (t) => {
        const { settings, nextAttempt } = await serve(t, open, hasTls);
        const program = `
        const client = new tenure.Client(${JSON.stringify({ ...settings, ca: settings.ca?.toString() })});
        console.log((await client.lock("a", { releaseOnExit: true })).attached);
        client.close();
        process.exit();`;
        assert.equal(await runProgram(program), "true\n");
        assert.equal(await (await nextAttempt()).end, "reset");
    });
}

test("a silent server does not fail the claim, and a cancelled claim is withdrawn", async (t) => {
    const { settings, seen, nextAttempt } = await serve(t, () => {});
    const client = new Client(settings);
    const cancel = new AbortController();
    const claim = client.lock("a", { ...OPTIONS, signal: cancel.signal });
    const { end } = await nextAttempt();
    cancel.abort();
    await assert.rejects(claim, { name: "AbortError" });
    assert.equal(await end, "reset");
    await using lock = await client.lock("a", OPTIONS);
    assert.deepEqual([lock.held, lock.attached], [true, false]);
    assert.ok(seen.some(({ url }) => url.endsWith("claims:withdraw")));
});

test("the client passes servers that refuse, and warns once if all do", async (t) => {
    const replies = [problem(400, "unsupported"), problem(404, "not-found"), problem(429, "busy")];
    const servers = await Promise.all([...replies.map((reply) => serve(t, () => reply)), serve(t, open)]);
    const urls = servers.map(({ settings }) => settings.urls);
    const logger = recorder();
    await using attached = await new Client({ urls, logger }).lock("a", OPTIONS);
    assert.deepEqual([attached.attached, logger.warnings], [true, []]);
    const client = new Client({ urls: urls.slice(0, 2), logger });
    for (const name of ["a", "b"]) await client.withLock(name, OPTIONS, (lock) => assert.ok(!lock.attached));
    assert.equal(logger.warnings.length, 1);
    assert.match(logger.warnings[0]!, /releaseOnExit .* plain lease .*unsupported/);
});

test("a worker thread gets a plain lease", async (t) => {
    const { settings, seen } = await serve(t, open);
    const work = `import("${import.meta.resolve("tenure")}").then(({ Client }) =>
        new Client({ urls: "${settings.urls}", logger: { warn: console.log } })
            .withLock("a", { releaseOnExit: true }, () => {}))`;
    const program = `new (await import("node:worker_threads")).Worker(${JSON.stringify(work)}, { eval: true });`;
    assert.match(await runProgram(program), /plain lease .*worker thread/);
    assert.equal(seen.length, 2);
});

test("a killed holder's lock is free long before its ttl ends", async () => {
    await using server = await startServer();
    const program = `
    await new tenure.Client({ urls: "${server.url}" }).lock("a/b", { ttl: "1h", releaseOnExit: true });
    process.kill(process.pid, "SIGKILL");`;
    await assert.rejects(runProgram(program), { signal: "SIGKILL" });
    await server.client().withLock("a/b", { wait: "20s" }, () => {});
});
