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
import { runInNewContext } from "node:vm";
import { findProcess } from "../processes.mjs";
import { FILE_COMMAND, INPUTS, pairs, pathOf, readPairs } from "./job.mjs";

/** @import { Values } from "./job.mjs" */
/**
 * @typedef {object} Step
 * @property {string} [run] A script.
 * @property {Values} [inputs] Those of the action, which a step uses if it does nothing else.
 * @property {Step[]} [composite] The steps of a composite action.
 * @property {boolean} [waits] For all background steps, as at the end of a `parallel:` group.
 * @property {string} [post] The script of its post step.
 * @property {string} [id]
 * @property {string} [condition] As the worker logs it.
 * @property {boolean} [continuesOnError]
 * @property {boolean} [isBackground]
 */

/** Runs each line. At the end of its input it kills its own process group. */
const WORKER = 'while IFS= read -r -d "" line; do eval "$line"; done; kill -9 0';
const WORKER_LOG = "Worker_20260101-000000-utc.log";
const BACKGROUND_SLOTS = 10;
/** The worker's log has *** in its place. */
export const SECRET = "hunter2";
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

/** A logged condition is JavaScript, but for its strings and its case.
 * @type {(condition: string, status: string) => boolean} */
function evaluate(condition, status) {
    const script = condition.toLowerCase().replace(/('[^']*')+/g, (text) => JSON.stringify(text.slice(1, -1)));
    const checks = Object.fromEntries(["success", "failure", "cancelled"].map((it) => [it, () => status === it]));
    const contains = (text = "", part = "") => text.includes(part);
    return Boolean(runInNewContext(script, { ...checks, always: () => true, contains, env: { yes: "1", no: "" } }));
}

export class Workflow {
    #status = "success";
    #folder;
    #variables;
    #worker;
    #answers;
    #isConnected = true;
    /** @type {import("node:net").Socket[]} */
    #sockets = [];
    /** @type {{ words: string[], variables: Values }[]} */
    #posts = [];
    /** @type {Promise<boolean>[]} Whether each has passed. */
    #background = [];
    #freeSlots = BACKGROUND_SLOTS;
    /** @type {((value?: unknown) => void)[]} */
    #slotQueue = [];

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
        this.#answers = createInterface(this.#worker.stdout)[Symbol.asyncIterator]();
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
        for (const step of steps) {
            const { id = `__run_${randomUUID()}`, condition = step.waits ? "always()" : "success()" } = step;
            if (!this.#isDue("StepsRunner", condition, this.#status)) continue;
            if (step.isBackground) {
                await this.#queue(step, id);
                continue;
            }
            this.trace("StepsRunner", "Starting the step.");
            this.#finishStep(await (step.waits ? this.#wait() : this.#run(step, id)));
        }
        return this.#status;
    }

    /** Runs the post steps, and returns the job's status. */
    async post() {
        for (const { words, variables } of this.#posts.splice(0)) {
            if (this.#isDue("StepsRunner", "always()", this.#status))
                this.#finishStep(await this.#execute(words, variables));
        }
        return this.#status;
    }

    /** Writes to the worker's log (HostTraceListener.cs).
     * @type {(source: string, message: string) => void} */
    trace(source, message) {
        const masked = message.replaceAll(SECRET, "***");
        appendFileSync(this.path(WORKER_LOG), `[2026-01-01 00:00:00Z INFO ${source}] ${masked}\n`);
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

    /** @type {(source: string, condition: string, status: string) => boolean} */
    #isDue(source, condition, status) {
        const isDue = evaluate(condition, status);
        this.trace(source, `Evaluating: ${condition}`);
        this.trace(source, `Result: ${isDue}`);
        if (!isDue) this.trace(source, "Skipping step due to condition evaluation.");
        return isDue && this.#status !== "abandoned";
    }

    /** @param {boolean} hasPassed */
    #finishStep(hasPassed) {
        this.trace("StepsRunner", `Step result: ${hasPassed ? "" : "Failed"}`);
        if (!hasPassed && this.#status === "success") this.#status = "failure";
    }

    /** The step's failure counts only when another waits for it (BackgroundStepCoordinator.cs).
     * @type {(step: Step, id: string) => Promise<void>} */
    async #queue(step, id) {
        /** @type {(event: string) => void} */
        const trace = (event) => this.trace("BackgroundStepCoordinator", `Background step '${id}' ${event}`);
        const runInSlot = async () => {
            trace("waiting for slot.");
            if (this.#freeSlots-- <= 0) await new Promise((resolve) => this.#slotQueue.push(resolve));
            trace("acquired slot.");
            const hasPassed = await this.#run(step, id);
            this.#freeSlots++;
            this.#slotQueue.shift()?.();
            trace(`completed with result: ${hasPassed ? "Succeeded" : "Failed"}`);
            return hasPassed;
        };
        this.#background.push(runInSlot());
        await this.#ask("echo"); // a step with a slot has started by then
        trace("queued (slot will be acquired asynchronously).");
    }

    async #wait() {
        const count = BACKGROUND_SLOTS - this.#freeSlots;
        if (count > 0) this.trace("BackgroundStepCoordinator", `Waiting for ${count} background step(s)...`);
        return (await Promise.all(this.#background.splice(0))).every(Boolean);
    }

    /** Returns whether it has passed. The steps of a composite action get the ID of the outermost.
     * @type {(step: Step, id: string) => Promise<boolean>} */
    async #run({ run, inputs, composite, post, continuesOnError = false }, id) {
        const variables = { GITHUB_ACTION: id };
        if (post) this.#posts.unshift({ words: ["bash", "-ec", post], variables });
        if (run) return (await this.#execute(["bash", "-ec", `${run}\n:`], variables)) || continuesOnError;
        if (composite) return (await this.#composite(composite, id)) || continuesOnError;
        return this.#action({ ...INPUTS, "job-total": "1", ...inputs }, id);
    }

    /** It has a status of its own (CompositeActionHandler.cs).
     * @type {(steps: Step[], id: string) => Promise<boolean>} */
    async #composite(steps, id) {
        let status = "success";
        for (const step of steps) {
            if (!this.#isDue("CompositeActionHandler", step.condition ?? "success()", status)) continue;
            this.trace("CompositeActionHandler", "Starting: run");
            const hasPassed = await this.#run(step, id);
            this.trace("CompositeActionHandler", `Step result: ${hasPassed ? "" : "Failed"}`);
            if (!hasPassed) status = "failure";
        }
        return status === "success";
    }

    /** @type {(inputs: Values, id: string) => Promise<boolean>} */
    async #action(inputs, id) {
        assert.deepEqual(Object.keys(inputs), Object.keys(INPUTS));
        const variables = Object.fromEntries(
            Object.entries(inputs).map(([name, it]) => [`INPUT_${name.toUpperCase()}`, it]),
        );
        variables["GITHUB_ACTION"] = id;
        const GITHUB_STATE = this.path("state");
        writeFileSync(GITHUB_STATE, "");
        const hasPassed = await this.#execute([process.execPath, pathOf("main.mjs")], { ...variables, GITHUB_STATE });
        variables["STATE_lock"] = readPairs(GITHUB_STATE).lock ?? "";
        this.#posts.unshift({ words: [process.execPath, pathOf("post.mjs")], variables });
        return hasPassed;
    }

    /** Returns the line that the worker prints for this command, or nothing if it has ended.
     * @type {(command: string) => Promise<string | undefined>} */
    async #ask(command) {
        this.#worker.stdin.write(`${command}\0`);
        return (await this.#answers.next()).value;
    }

    /** Returns the exit code, and leaves the worker free to start other steps meanwhile.
     * @param {string} command */
    async #executeBesideOthers(command) {
        const pid = Number(await this.#ask(`${command} & echo $!`));
        await until(() => !findProcess(pid));
        return this.#ask(`wait ${pid}; echo $?`);
    }

    /** Returns whether it has passed.
     * @type {(words: string[], own: Values) => Promise<boolean>} */
    async #execute(words, own) {
        if (this.#status === "abandoned") return false;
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
        const command = `(echo $BASHPID >step; exec env ${line}) </dev/null >>log 2>&1`;
        const isAlone = this.#freeSlots === BACKGROUND_SLOTS;
        const code = await (isAlone ? this.#ask(`${command}; echo $?`) : this.#executeBesideOthers(command));
        return code === "0" && this.read(output).replace(FILE_COMMAND, "").trim() === "";
    }
}
