// How the test helper finds its program, and guards the configured cluster.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { Client, Unavailable } from "tenure";
import { startServer } from "tenure/testing";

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

test("the variable goes before the PATH, and that before the packages", async (t) => {
    const add = enterProject(t);
    const saying = (word: string) => `#!/bin/sh\necho ${word} >&2`;
    await assert.rejects(startServer(), /cannot run tenure: .*tenure-bin/);
    add(`node_modules/tenure-bin-${process.platform}-${process.arch}/bin/tenure`, saying("platform"));
    await assert.rejects(startServer(), /ended: platform$/);
    const nested = JSON.stringify(add("nested", saying("package")));
    add("node_modules/tenure-bin/index.js", `exports.programPath = () => ${nested};`);
    await assert.rejects(startServer(), /ended: package$/);
    add("bin/tenure", saying("path"));
    await assert.rejects(startServer(), /ended: path$/);
    process.env["TENURE"] = "/none-such";
    await assert.rejects(startServer(), /cannot run \/none-such/);
});

test("a server ends with its launcher", { timeout: 60_000 }, async (t) => {
    const launcher = `#!/bin/sh\n"${process.env["TENURE"]}" "$@"\nexit`;
    enterProject(t)("bin/tenure", launcher);
    const server = await startServer();
    await using client = new Client({ urls: server.url, patience: 100 });
    await server.stop();
    await assert.rejects(client.locked("a"), Unavailable);
});
