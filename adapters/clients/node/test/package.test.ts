// The ways to load the package, and its test helper, which needs the program in TENURE.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, watch } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Client, LockLost, Unavailable } from "tenure";
import { startServer } from "tenure/testing";
import { runProgram } from "./mock.js";
import * as required from "./required.cjs";

test("`import` and `require` give the same classes", () => {
    assert.deepEqual([required.Client, required.LockLost, required.startServer], [Client, LockLost, startServer]);
});

test("`require` needs no support for ES modules, which Jest lacks", async () => {
    const program = `
    const require = (await import("node:module")).createRequire(process.cwd() + "/");
    console.log(require("tenure").Client === tenure.Client);`;
    assert.equal(await runProgram(program, "--no-require-module"), "true\n");
});

test("bundlers get ES modules with the same names", async () => {
    const program = `
    console.log(Object.keys(await import("tenure")).join());
    console.log(Object.keys(tenure.default).sort().join());`;
    const [forBundlers, forNode] = (await runProgram(program, "--conditions=module")).split("\n");
    assert.equal(forBundlers, forNode);
});

test("a test server is empty, ignores the environment, and stops", async (t) => {
    const { env } = process;
    t.after(() => void (process.env = env));
    process.env = { ...env, TENURE_ZONE: "none-such", TENURE_CA: "/none-such", TENURE_CLIENT_FILE: "/none-such" };
    await using server = await startServer();
    const client = server.client();
    assert.deepEqual(await client.request("GET", "locks"), { locks: [] });
    const lock = await server.client({ logger: { warn() {} } }).lock("a");
    assert.equal((await client.locked("a"))?.fence, lock.fence);
    await server.stop();
    process.env = env;
    assert(!lock.held);
    await assert.rejects(new Client({ urls: server.url, patience: 100 }).locked("a"), Unavailable);
    await assert.rejects(startServer({ program: "/none-such" }), /cannot run .* set TENURE/);
});

test("a test server that is never stopped ends with its process, and leaves no data", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "tenure-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const program = `
    process.env.TMPDIR = ${JSON.stringify(folder)};
    console.log((await (await import("tenure/testing")).startServer()).url);`;
    const urls = (await runProgram(program)).trim();
    await assert.rejects(new Client({ urls, patience: 100 }).locked("a"), Unavailable);
    assert.deepEqual(readdirSync(folder), []);
});

test("a test server also ends if its process is killed", { timeout: 10_000 }, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "tenure-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const program = `
    process.env.TMPDIR = ${JSON.stringify(folder)};
    const { url } = await (await import("tenure/testing")).startServer();
    process.stdout.write(url, () => process.kill(process.pid, "SIGKILL"));`;
    const url = new URL(await runProgram(program).catch(({ stdout }: { stdout: string }) => stdout));
    const watcher = watch(folder, { signal: t.signal });
    while (readdirSync(folder).length > 0) await once(watcher, "change");
    watcher.close();
    await assert.rejects(new Client({ urls: url.href, patience: 100 }).locked("a"), Unavailable);
});
