import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { runInThisContext } from "node:vm";
import { within } from "./abort.js";
import { Client } from "./client.js";
import { BLOCKED, tests } from "./isolation.js";
import { standIns } from "./link.js";
import { clientFile } from "./settings/sources.js";
const START_MS = 30_000;
const STARTS = 10;
const PORT_MAX = 65_000;
export async function startServer({ program = process.env["TENURE"] || installedProgram(), } = {}) {
    for (let starts = 1;; starts += 1) {
        const server = new DevServer(program, await freePort());
        try {
            await server.ready();
            return server;
        }
        catch (error) {
            await server.stop();
            if (starts === STARTS || !/\bin use\b/i.test(error.message))
                throw error;
        }
    }
}
export function isolate() {
    tests.isIsolated = true;
    exportVariable("TENURE_CLIENT_FILE", BLOCKED + (clientFile(process.env) ?? ""));
    exportServers();
}
function exportServers() {
    if (tests.isIsolated)
        exportVariable("TENURE_TEST_SERVERS", [...tests.urls].join(" ") || "none");
}
function exportVariable(name, value) {
    for (const { env } of [process, runInThisContext("process")])
        env[name] = value;
}
function installedProgram() {
    for (const base of [resolve("package.json"), ...(typeof __filename === "string" ? [resolve(__filename)] : [])]) {
        const load = createRequire(base);
        const launcher = fileOf("tenure-bin", load);
        if (launcher)
            return load(launcher).programPath();
        const program = fileOf(`tenure-bin-${process.platform}-${process.arch}/bin/tenure`, load);
        if (program)
            return program;
    }
    return "tenure";
}
function fileOf(name, load) {
    try {
        return load.resolve(name);
    }
    catch (error) {
        if (error.code !== "MODULE_NOT_FOUND")
            throw error;
        return undefined;
    }
}
async function freePort() {
    const probe = createServer();
    await once(probe.listen(0, "127.0.0.1"), "listening");
    const { port } = probe.address();
    await once(probe.close(), "close");
    return port > PORT_MAX ? port - 1000 : port;
}
function endWithThisProcess(server, folder) {
    const words = ["-c", 'read -r line; kill -9 "$1"; rm -rf "$2"', "sh", String(server.pid), folder];
    const shell = spawn("/bin/sh", words, { detached: true, stdio: ["pipe", "ignore", "ignore"] });
    shell.on("error", () => { });
    shell.unref();
    shell.stdin.unref();
    server.once("exit", () => shell.kill("SIGKILL"));
}
const running = new Set();
process.once("exit", () => running.forEach((server) => server.kill()));
class DevServer {
    url;
    #folder = mkdtempSync(join(tmpdir(), "tenure-test-"));
    #child;
    #clients = [];
    #ended;
    constructor(program, port) {
        this.url = `http://127.0.0.1:${port}`;
        const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("TENURE_")));
        const words = ["serve", "--dev", "--port", String(port), "--data", join(this.#folder, "data")];
        const child = (this.#child = spawn(program, words, { env, stdio: ["ignore", "pipe", "pipe"] }));
        running.add(this);
        tests.urls.add(this.url);
        exportServers();
        if (child.pid !== undefined)
            endWithThisProcess(child, this.#folder);
        let log = "";
        child.stderr.setEncoding("utf8").on("data", (text) => (log = (log + text).slice(-4000)));
        this.#ended = new Promise((resolve) => {
            const advice = "install Tenure, and put it in the PATH or set TENURE. Each release has it as npm packages, tenure-bin-*.tgz";
            child.on("error", (cause) => resolve(new Error(`cannot run ${program}: ${advice}`, { cause })));
            child.on("close", () => resolve(new Error(`${program} serve has ended: ${log.trim()}`)));
        });
    }
    async ready() {
        const child = this.#child;
        const isReady = once(child.stdout, "data").then(() => this.client().request("GET", "/readyz"));
        const failure = await within(START_MS, [isReady.then(() => null), this.#ended]);
        if (failure !== null)
            throw failure ?? new Error(`the server was not ready within ${START_MS / 1000} s`);
        for (const handle of this.#handles)
            handle.unref();
    }
    get #handles() {
        return [this.#child, this.#child.stdout, this.#child.stderr];
    }
    client(options = {}) {
        const client = new Client({ urls: this.url, ...options }, null);
        this.#clients.push(client);
        return client;
    }
    async stop() {
        const users = [...this.#clients.splice(0), ...(standIns.get(this.url)?.values() ?? [])];
        await Promise.all(users.map((user) => user.close()));
        for (const handle of this.#handles)
            handle.ref();
        this.#child.kill("SIGKILL");
        await this.#ended;
        this.kill();
    }
    kill() {
        if (running.delete(this)) {
            tests.urls.delete(this.url);
            standIns.delete(this.url);
        }
        exportServers();
        this.#child.kill("SIGKILL");
        rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 });
    }
    async [Symbol.asyncDispose]() {
        await this.stop();
    }
}
