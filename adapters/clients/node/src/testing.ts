/// <reference lib="esnext.disposable" preserve="true" />
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { type AddressInfo, type Socket, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { runInThisContext } from "node:vm";
import { within } from "./abort.js";
import { Client } from "./client.js";
import { BLOCKED, tests } from "./isolation.js";
import { standIns } from "./link.js";
import type { ClientOptions } from "./settings/settings.js";
import { clientFile } from "./settings/sources.js";

const START_MS = 30_000;
/** How often the server is started if its ports are in use. */
const STARTS = 10;
/** The highest `--port` that the server accepts. */
const PORT_MAX = 65_000;

export interface TestServerOptions {
    /** The program `tenure`. Default: the variable `TENURE`, else that of `tenure-bin`, else the one in the `PATH`. */
    program?: string;
}

/** A temporary server on loopback. It keeps no process alive, and ends when the process does, even by a signal. */
export interface TestServer extends AsyncDisposable {
    /** The value for `urls` or `TENURE_URLS`. */
    readonly url: string;
    /** Makes a client of this server, which ignores the `TENURE_` variables and client.toml. */
    client(options?: ClientOptions): Client;
    /** Closes these clients, cancels what others do here, ends the server, and removes its data. */
    stop(): Promise<void>;
}

/** Starts `tenure serve --dev` on a free port, with empty data, and waits until it is ready. */
export async function startServer({
    program = process.env["TENURE"] || installedProgram(),
}: TestServerOptions = {}): Promise<TestServer> {
    for (let starts = 1; ; starts += 1) {
        const server = new DevServer(program, await freePort());
        try {
            await server.ready();
            return server;
        } catch (error) {
            await server.stop();
            if (starts === STARTS || !/\bin use\b/i.test((error as Error).message)) throw error;
        }
    }
}

/**
 * Keeps this thread, and its later workers and children, away from real clusters. A client of a running test server then
 * ignores other variables and files. One that was made while no test server ran, as at an import, uses the newest one.
 * Every other client without `ignoreIsolation` fails with `forbidden`.
 */
export function isolate(): void {
    tests.isIsolated = true;
    exportVariable("TENURE_CLIENT_FILE", BLOCKED + (clientFile(process.env) ?? ""));
    exportServers();
}

function exportServers(): void {
    if (tests.isIsolated) exportVariable("TENURE_TEST_SERVERS", [...tests.urls].join(" ") || "none");
}

/** Jest gives a test a copy of `process`, but children inherit from the original. */
function exportVariable(name: string, value: string): void {
    for (const { env } of [process, runInThisContext("process") as NodeJS.Process]) env[name] = value;
}

function installedProgram(): string {
    // An ES bundle has no `__filename`.
    for (const base of [resolve("package.json"), ...(typeof __filename === "string" ? [resolve(__filename)] : [])]) {
        const load = createRequire(base);
        const launcher = fileOf("tenure-bin", load);
        if (launcher) return (load(launcher) as { programPath(): string }).programPath();
        const program = fileOf(`tenure-bin-${process.platform}-${process.arch}/bin/tenure`, load);
        if (program) return program;
    }
    return "tenure";
}

function fileOf(name: string, load: NodeJS.Require): string | undefined {
    try {
        return load.resolve(name);
    } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "MODULE_NOT_FOUND") throw error;
        return undefined;
    }
}

/** The server also needs the next two ports. Only its start shows whether it gets all three. */
async function freePort(): Promise<number> {
    const probe = createServer();
    await once(probe.listen(0, "127.0.0.1"), "listening");
    const { port } = probe.address() as AddressInfo;
    await once(probe.close(), "close");
    return port > PORT_MAX ? port - 1000 : port;
}

/** A signal ends this process without the event `exit`. A shell then sees its input end, and cleans up. */
function endWithThisProcess(server: ChildProcess, folder: string): void {
    const words = ["-c", 'read -r line; kill -9 "$1"; rm -rf "$2"', "sh", String(server.pid), folder];
    const shell = spawn("/bin/sh", words, { detached: true, stdio: ["pipe", "ignore", "ignore"] });
    shell.on("error", () => {}); // without a shell, only `exit` cleans up
    shell.unref();
    (shell.stdin as Socket).unref();
    server.once("exit", () => shell.kill("SIGKILL")); // another process may get the server's id
}

const running = new Set<DevServer>();
process.once("exit", () => running.forEach((server) => server.kill()));

class DevServer implements TestServer {
    readonly url: string;
    readonly #folder = mkdtempSync(join(tmpdir(), "tenure-test-"));
    readonly #child: ChildProcess;
    readonly #clients: Client[] = [];
    /** Resolves with the reason when the process has ended. */
    readonly #ended: Promise<Error>;

    constructor(program: string, port: number) {
        this.url = `http://127.0.0.1:${port}`;
        const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("TENURE_")));
        const words = ["serve", "--dev", "--port", String(port), "--data", join(this.#folder, "data")];
        const child = (this.#child = spawn(program, words, { env, stdio: ["ignore", "pipe", "pipe"] }));
        running.add(this);
        tests.urls.add(this.url);
        exportServers();
        if (child.pid !== undefined) endWithThisProcess(child, this.#folder);
        let log = "";
        child.stderr.setEncoding("utf8").on("data", (text: string) => (log = (log + text).slice(-4000)));
        this.#ended = new Promise((resolve) => {
            const advice =
                "install Tenure, and put it in the PATH or set TENURE. Each release has it as npm packages, tenure-bin-*.tgz";
            child.on("error", (cause) => resolve(new Error(`cannot run ${program}: ${advice}`, { cause })));
            child.on("close", () => resolve(new Error(`${program} serve has ended: ${log.trim()}`)));
        });
    }

    async ready(): Promise<void> {
        const child = this.#child;
        // It prints its addresses when it has its ports. Before that, another server could answer.
        const isReady = once(child.stdout!, "data").then(() => this.client().request("GET", "/readyz"));
        const failure = await within(START_MS, [isReady.then(() => null), this.#ended]);
        if (failure !== null) throw failure ?? new Error(`the server was not ready within ${START_MS / 1000} s`);
        for (const handle of this.#handles) handle.unref();
    }

    get #handles(): (ChildProcess | Socket)[] {
        return [this.#child, this.#child.stdout as Socket, this.#child.stderr as Socket];
    }

    client(options: ClientOptions = {}): Client {
        const client = new Client({ urls: this.url, ...options }, null);
        this.#clients.push(client);
        return client;
    }

    async stop(): Promise<void> {
        const users = [...this.#clients.splice(0), ...(standIns.get(this.url)?.values() ?? [])];
        await Promise.all(users.map((user) => user.close()));
        for (const handle of this.#handles) handle.ref();
        this.#child.kill("SIGKILL");
        await this.#ended;
        this.kill();
    }

    /** Ends the server and removes its data, without waiting. */
    kill(): void {
        if (running.delete(this)) {
            tests.urls.delete(this.url);
            standIns.delete(this.url);
        }
        exportServers();
        this.#child.kill("SIGKILL");
        rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 });
    }

    async [Symbol.asyncDispose](): Promise<void> {
        await this.stop();
    }
}
