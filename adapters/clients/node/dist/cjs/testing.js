"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.startServer = startServer;
exports.isolate = isolate;
/// <reference lib="esnext.disposable" preserve="true" />
const node_child_process_1 = require("node:child_process");
const node_events_1 = require("node:events");
const node_fs_1 = require("node:fs");
const node_module_1 = require("node:module");
const node_net_1 = require("node:net");
const node_os_1 = require("node:os");
const node_path_1 = require("node:path");
const node_vm_1 = require("node:vm");
const abort_js_1 = require("./abort.js");
const client_js_1 = require("./client.js");
const isolation_js_1 = require("./isolation.js");
const link_js_1 = require("./link.js");
const sources_js_1 = require("./settings/sources.js");
const START_MS = 30_000;
/** How often the server is started if its ports are in use. */
const STARTS = 10;
/** The highest `--port` that the server accepts. */
const PORT_MAX = 65_000;
/** Starts `tenure serve --dev` on a free port, with empty data, and waits until it is ready. */
async function startServer({ program = process.env["TENURE"] || installedProgram(), } = {}) {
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
/**
 * Keeps this thread, and its later workers and children, away from real clusters. A client of a running test server then
 * ignores other variables and files. One that was made while no test server ran, as at an import, uses the newest one.
 * Every other client without `ignoreIsolation` fails with `forbidden`.
 */
function isolate() {
    isolation_js_1.tests.isIsolated = true;
    exportVariable("TENURE_CLIENT_FILE", isolation_js_1.BLOCKED + ((0, sources_js_1.clientFile)(process.env) ?? ""));
    exportServers();
}
function exportServers() {
    if (isolation_js_1.tests.isIsolated)
        exportVariable("TENURE_TEST_SERVERS", [...isolation_js_1.tests.urls].join(" ") || "none");
}
/** Jest gives a test a copy of `process`, but children inherit from the original. */
function exportVariable(name, value) {
    for (const { env } of [process, (0, node_vm_1.runInThisContext)("process")])
        env[name] = value;
}
function installedProgram() {
    // An ES bundle has no `__filename`.
    for (const base of [(0, node_path_1.resolve)("package.json"), ...(typeof __filename === "string" ? [(0, node_path_1.resolve)(__filename)] : [])]) {
        const load = (0, node_module_1.createRequire)(base);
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
/** The server also needs the next two ports. Only its start shows whether it gets all three. */
async function freePort() {
    const probe = (0, node_net_1.createServer)();
    await (0, node_events_1.once)(probe.listen(0, "127.0.0.1"), "listening");
    const { port } = probe.address();
    await (0, node_events_1.once)(probe.close(), "close");
    return port > PORT_MAX ? port - 1000 : port;
}
/** A signal ends this process without the event `exit`. A shell then sees its input end, and cleans up. */
function endWithThisProcess(server, folder) {
    const words = ["-c", 'read -r line; kill -9 "$1"; rm -rf "$2"', "sh", String(server.pid), folder];
    const shell = (0, node_child_process_1.spawn)("/bin/sh", words, { detached: true, stdio: ["pipe", "ignore", "ignore"] });
    shell.on("error", () => { }); // without a shell, only `exit` cleans up
    shell.unref();
    shell.stdin.unref();
    server.once("exit", () => shell.kill("SIGKILL")); // another process may get the server's id
}
const running = new Set();
process.once("exit", () => running.forEach((server) => server.kill()));
class DevServer {
    url;
    #folder = (0, node_fs_1.mkdtempSync)((0, node_path_1.join)((0, node_os_1.tmpdir)(), "tenure-test-"));
    #child;
    #clients = [];
    /** Resolves with the reason when the process has ended. */
    #ended;
    constructor(program, port) {
        this.url = `http://127.0.0.1:${port}`;
        const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("TENURE_")));
        const words = ["serve", "--dev", "--port", String(port), "--data", (0, node_path_1.join)(this.#folder, "data")];
        const child = (this.#child = (0, node_child_process_1.spawn)(program, words, { env, stdio: ["ignore", "pipe", "pipe"] }));
        running.add(this);
        isolation_js_1.tests.urls.add(this.url);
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
        // It prints its addresses when it has its ports. Before that, another server could answer.
        const isReady = (0, node_events_1.once)(child.stdout, "data").then(() => this.client().request("GET", "/readyz"));
        const failure = await (0, abort_js_1.within)(START_MS, [isReady.then(() => null), this.#ended]);
        if (failure !== null)
            throw failure ?? new Error(`the server was not ready within ${START_MS / 1000} s`);
        for (const handle of this.#handles)
            handle.unref();
    }
    get #handles() {
        return [this.#child, this.#child.stdout, this.#child.stderr];
    }
    client(options = {}) {
        const client = new client_js_1.Client({ urls: this.url, ...options }, null);
        this.#clients.push(client);
        return client;
    }
    async stop() {
        const users = [...this.#clients.splice(0), ...(link_js_1.standIns.get(this.url)?.values() ?? [])];
        await Promise.all(users.map((user) => user.close()));
        for (const handle of this.#handles)
            handle.ref();
        this.#child.kill("SIGKILL");
        await this.#ended;
        this.kill();
    }
    /** Ends the server and removes its data, without waiting. */
    kill() {
        if (running.delete(this)) {
            isolation_js_1.tests.urls.delete(this.url);
            link_js_1.standIns.delete(this.url);
        }
        exportServers();
        this.#child.kill("SIGKILL");
        (0, node_fs_1.rmSync)(this.#folder, { recursive: true, force: true, maxRetries: 3 });
    }
    async [Symbol.asyncDispose]() {
        await this.stop();
    }
}
