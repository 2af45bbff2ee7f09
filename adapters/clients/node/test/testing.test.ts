// How the test helper finds its program, and guards the configured cluster.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { startServer } from "tenure/testing";
import { runProgram } from "./mock.js";

/** Enters an empty project without any program. Returns a function that adds an executable file. */
function enterProject(t: TestContext): (name: string, text: string) => string {
    const { env } = process;
    const before = process.cwd();
    const folder = mkdtempSync(join(tmpdir(), "tenure-"));
    process.env = { ...env, TENURE: "", PATH: join(folder, "bin") };
    process.chdir(folder);
    t.after(() => {
        process.env = env;
        process.chdir(before);
        rmSync(folder, { recursive: true });
    });
    return (name, text) => {
        mkdirSync(dirname(name), { recursive: true });
        writeFileSync(name, text, { mode: 0o755 });
        return join(folder, name);
    };
}

test("the variable goes before the packages, and those before the PATH", async (t) => {
    const add = enterProject(t);
    const saying = (word: string) => `#!/bin/sh\necho ${word} >&2`;
    await assert.rejects(startServer(), /cannot run tenure: .*tenure-bin/);
    add("bin/tenure", saying("path"));
    await assert.rejects(startServer(), /ended: path$/);
    add(`node_modules/tenure-bin-${process.platform}-${process.arch}/bin/tenure`, saying("platform"));
    await assert.rejects(startServer(), /ended: platform$/);
    const nested = JSON.stringify(add("nested", saying("package")));
    add("node_modules/tenure-bin/index.js", `exports.programPath = () => ${nested};`);
    await assert.rejects(startServer(), /ended: package$/);
    process.env["TENURE"] = "/none-such";
    await assert.rejects(startServer(), /cannot run \/none-such/);
});

test("a client of the configured cluster warns beside a test server, and fails after `isolate`", async () => {
    await using cluster = await startServer(); // to the other process, it is the real cluster
    const program = `
    const { isolate, startServer } = await import("tenure/testing");
    const logger = { warn: console.log };
    process.env.TENURE_URLS = "${cluster.url}";
    const global = new tenure.Client({ logger });
    await global.locked("a");
    const server = await startServer();
    process.env.TENURE_URLS = server.url;
    const intended = [new tenure.Client({ logger }), new tenure.Client({ logger, urls: "${cluster.url}" })];
    for (const client of intended) await client.locked("a");
    console.log("silent");
    for (const name of ["a", "b"]) await global.locked(name);
    isolate();
    await intended[0].locked("a");
    await server.stop();
    await global.lock("a", { renew: false }).catch(({ code }) => console.log(code));`;
    assert.match(await runProgram(program), /^silent\n.*not for a test server.*\nforbidden\n$/);
    assert.equal(await cluster.client().locked("a"), null);
});

test("after `isolate`, only deliberate clients reach the cluster, also in workers and children", async () => {
    await using cluster = await startServer();
    await cluster.client().request("PUT", "/v1/zones/prod");
    await cluster.client({ zone: "prod" }).request("POST", "locks/a");
    const program = `
    import { spawnSync } from "node:child_process";
    import { once } from "node:events";
    import { Worker } from "node:worker_threads";
    import { isolate, startServer } from "tenure/testing";
    const probe = \`(async () => {
        const { Client } = await import("${import.meta.resolve("tenure")}");
        const urls = "${cluster.url}";
        const results = [{}, { urls }, { urls, ignoreIsolation: true }].map((options) =>
            new Client(options).locked("a").then((held) => (held ? "real" : "test"), ({ code }) => code));
        (await import("node:fs")).writeSync(1, (await Promise.all(results)) + " ");
    })()\`;
    Object.assign(process.env, { TENURE_URLS: "${cluster.url}", TENURE_ZONE: "prod" });
    isolate();
    await once(new Worker(probe, { eval: true }), "exit");
    process.env.TENURE_URLS = (await startServer()).url;
    spawnSync(process.execPath, ["-e", probe], { stdio: "inherit" });
    process.env.TENURE_API_KEY = "tnr_" + "a".repeat(40);
    await eval(probe);
    delete process.env.TENURE_API_KEY;
    console.log(String(spawnSync(process.env.TENURE || "tenure", ["ls"]).stderr));`;
    const expected = /^forbidden,forbidden,real test,forbidden,real test,forbidden,unauthenticated .*isolated/;
    assert.match(await runProgram(program), expected);
});

test("after `isolate`, a client that was made earlier uses each test server in turn", async () => {
    await using cluster = await startServer();
    const program = `
    import { isolate, startServer } from "tenure/testing";
    Object.assign(process.env, { TENURE_URLS: "${cluster.url}", TENURE_API_KEY: "tnr_" + "a".repeat(40) });
    const client = new tenure.Client({ holder: "app", logger: { warn() {} } });
    const billing = new tenure.Client({ zone: "billing" });
    const other = new tenure.Client({ zone: "billing" });
    isolate();
    for (let count = 0; count < 2; count += 1) {
        const server = await startServer();
        const lock = await client.lock("a", { wait: 0 });
        console.log((await server.client().locked("a")).holder, await billing.locked("a"), await other.locked("a"));
        await server.stop();
        console.log(lock.held, await client.locked("a").catch(({ code }) => code));
    }
    await startServer();
    const lock = await client.lock("a");
    await client.close();
    console.log(lock.held, await client.lock("b").catch(({ code }) => code));`;
    assert.equal(await runProgram(program), "app null null\nfalse forbidden\n".repeat(2) + "false closed\n");
    assert.equal(await cluster.client().locked("a"), null);
});
