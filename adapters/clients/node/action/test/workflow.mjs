// Plays a runner on Linux for a whole job: its worker, the order of its steps, its network, and how it ends.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createConnection, createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";
import { setTimeout } from "node:timers/promises";
import { findProcess } from "../processes.mjs";
import { FILE_COMMAND, INPUTS, pairs, pathOf, readPairs } from "./job.mjs";

/** @import { Values } from "./job.mjs" */
/**
 * @typedef {object} Step
 * @property {string} [run] A script. Without it, the step uses the action.
 * @property {Values} [inputs]
 * @property {"always" | "unless-cancelled"} [condition]
 * @property {boolean} [continuesOnError]
 */

/** Runs each line as a child, and prints its exit code. At the end of its input it kills its own process group. */
const WORKER = 'while IFS= read -r -d "" line; do (eval "$line") </dev/null >>log 2>&1; echo $?; done; kill -9 0';
const WORKER_LOG = "Worker_20260101-000000-utc.log";
/** As the worker logs them. */
const CONDITIONS = { success: "success()", always: "always()", "unless-cancelled": "!cancelled()" };
/** Notes its start. The first program of a job then works until its child ends. */
const PROGRAM = `#!/bin/sh
echo "\${0##*/}" >>begun
[ -e working ] || { sleep 300 & echo $! >working; wait; }
`;

/** @type {(word: string) => string} */
const quote = (word) => `'${word.replaceAll("'", "'\\''")}'`;
/** @type {(name: string) => string} */
export const setting = (name) => process.env[name] ?? assert.fail(`set ${name}, or use \`tests/conformance/run node\``);

/** @param {() => unknown} isReached */
export async function until(isReached) {
    while (!isReached()) await setTimeout(100);
}

export class Workflow {
    #status = "success";
    #folder;
    #variables;
    #worker;
    #codes;
    #isConnected = true;
    /** @type {import("node:net").Socket[]} */
    #sockets = [];
    /** @type {Values[]} */
    #posts = [];

    /** In a container, the action sees neither the worker nor its mark.
     * @param {string} root
     * @param {{ variables?: Values, isContainer?: boolean }} options */
    constructor(root, { variables, isContainer } = {}) {
        this.#folder = mkdtempSync(join(root, "job"));
        this.#variables = {
            PATH: `${this.#folder}:${setting("PATH")}`,
            HOME: this.#folder,
            TENURE_CLIENT_FILE: "/dev/null",
            TENURE_DISCOVERY: "false",
            GITHUB_SERVER_URL: "https://github.example",
            GITHUB_REPOSITORY: "shop/web",
            GITHUB_RUN_ID: "7",
            GITHUB_ENV: this.path("variables"),
            RUNNER_TEMP: this.path("temp"),
            ...(!isContainer && { RUNNER_TRACKING_ID: `github_${randomUUID()}` }),
            ...variables,
        };
        mkdirSync(this.path("temp"));
        symlinkSync(setting("TENURE"), this.path("tenure"));
        for (const name of ["migrate.sh", "deploy.sh", "test.sh", "terraform", "further"])
            writeFileSync(this.path(name), PROGRAM, { mode: 0o755 });
        const shell = this.path(isContainer ? "shim" : "Runner.Worker");
        symlinkSync("/bin/bash", shell);
        const script = `exec 3>>${WORKER_LOG}; ${WORKER}`;
        this.#worker = spawn(shell, ["--norc", "-c", script], { cwd: this.#folder, env: {}, detached: true });
        this.#codes = createInterface(this.#worker.stdout)[Symbol.asyncIterator]();
    }

    /** @param {string} name */
    path(name) {
        return join(this.#folder, name);
    }

    /** @param {string} name */
    read(name) {
        return existsSync(this.path(name)) ? readFileSync(this.path(name), "utf8").trim() : "";
    }

    /** Whether the process runs whose ID is in this file.
     * @param {string} name */
    runs(name) {
        return Boolean(findProcess(this.#pidIn(name)));
    }

    /** @type {(name: string, signal: NodeJS.Signals) => void} */
    signal(name, signal) {
        process.kill(this.#pidIn(name), signal);
    }

    /** Gives the job a link of its own to the server. The action's port is one below that of `tenure`. */
    async connect() {
        const port = Number(setting("ACTION_SERVER").split(":")[1]);
        const endpoints = {
            TENURE_ENDPOINTS: await this.#forward(port),
            INPUT_ENDPOINTS: (await this.#forward(port - 1)) + 1,
        };
        for (const [name, own] of Object.entries(endpoints))
            Object.assign(this.#variables, { [name]: `127.0.0.1:${own}` });
    }

    disconnect() {
        this.#isConnected = false;
        for (const socket of this.#sockets) socket.destroy();
    }

    reconnect() {
        this.#isConnected = true;
    }

    /** Returns the job's status after these steps (StepsRunner.cs).
     * @param {Step[]} steps */
    async play(...steps) {
        for (const { run, inputs, condition, continuesOnError } of steps) {
            const isDue = condition
                ? condition === "always" || this.#status !== "cancelled"
                : this.#status === "success";
            this.trace("StepsRunner", `Evaluating: ${CONDITIONS[condition ?? "success"]}`);
            this.trace("StepsRunner", isDue ? "Starting the step." : "Skipping step due to condition evaluation.");
            if (!isDue) continue;
            if (run) await this.#step(["bash", "-ec", `${run}\n:`], {}, continuesOnError);
            else await this.#action({ ...INPUTS, "job-total": "1", ...inputs });
        }
        return this.#status;
    }

    /** Runs the post steps, and returns the job's status. */
    async post() {
        this.trace("StepsRunner", "Evaluating: always()");
        for (const variables of this.#posts.splice(0))
            await this.#step([process.execPath, pathOf("post.mjs")], variables);
        return this.#status;
    }

    /** Writes to the worker's log (HostTraceListener.cs).
     * @type {(source: string, message: string) => void} */
    trace(source, message) {
        appendFileSync(this.path(WORKER_LOG), `[2026-01-01 00:00:00Z INFO ${source}] ${message}\n`);
    }

    /** Only the first process of the step gets a signal. */
    cancel() {
        this.#status = "cancelled";
        this.signal("step", "SIGTERM");
    }

    killWorker() {
        this.#status = "abandoned";
        this.#worker.kill("SIGKILL");
    }

    /** Kills the worker and what the job has left in its process group. */
    end() {
        this.#status = "abandoned";
        if (findProcess(Number(this.#worker.pid))) process.kill(-Number(this.#worker.pid), "SIGKILL");
    }

    /** @param {string} name */
    #pidIn(name) {
        return Number(this.read(name)) || assert.fail(`no process ID in ${name}: ${this.read("log")}`);
    }

    /** @param {number} port */
    async #forward(port) {
        const proxy = createServer((socket) => {
            this.#sockets.push(socket);
            if (this.#isConnected) pipeline(socket, createConnection(port, "127.0.0.1"), socket, () => {});
            else socket.destroy();
        });
        await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
        return /** @type {import("node:net").AddressInfo} */ (proxy.address()).port;
    }

    /** @param {Values} inputs */
    async #action(inputs) {
        assert.deepEqual(Object.keys(inputs), Object.keys(INPUTS));
        const variables = Object.fromEntries(
            Object.entries(inputs).map(([name, it]) => [`INPUT_${name.toUpperCase()}`, it]),
        );
        const GITHUB_STATE = this.path("state");
        writeFileSync(GITHUB_STATE, "");
        await this.#step([process.execPath, pathOf("main.mjs")], { ...variables, GITHUB_STATE });
        this.#posts.unshift({ ...variables, STATE_lock: readPairs(GITHUB_STATE).lock ?? "" });
    }

    /** @type {(words: string[], own: Values, continuesOnError?: boolean) => Promise<void>} */
    async #step(words, own, continuesOnError) {
        if (this.#status === "abandoned") return;
        const output = `temp/set_output_${randomUUID()}`;
        writeFileSync(this.path(output), "");
        const variables = Object.entries({
            ...own,
            ...this.#variables,
            ...((own["INPUT_VERIFY"] || own["INPUT_RELEASE"]) && { INPUT_ENDPOINTS: "" }),
            ...pairs(this.read("variables"), /^(?<name>\w+)=(?<value>.*)/gm),
            "INPUT_JOB-STATUS": this.#status,
            GITHUB_OUTPUT: this.path(output),
        });
        const line = [...variables.map((it) => it.join("=")), ...words].map(quote).join(" ");
        this.#worker.stdin.write(`echo $BASHPID >step; exec env ${line}\0`);
        const { value: code } = await this.#codes.next();
        const hasFailed = code !== "0" || this.read(output).replace(FILE_COMMAND, "").trim() !== "";
        if (hasFailed && !continuesOnError && this.#status === "success") this.#status = "failure";
    }
}
