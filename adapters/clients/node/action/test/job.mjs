// Plays the runner's part for one use of the action: its variables, files and processes.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** @typedef {Record<string, string | undefined>} Values */

/** @type {(name: string) => string} */
export const pathOf = (name) => fileURLToPath(new URL(`../${name}`, import.meta.url));
/** @type {(text: string, pattern: RegExp) => Values} */
export const pairs = (text, pattern) =>
    Object.fromEntries([...text.matchAll(pattern)].map(({ groups }) => [groups?.name, groups?.value ?? ""]));

export const FILE_COMMAND = /^(?<name>\w+)<<(.+)\r?\n(?<value>[^]*?)\r?\n\2$/gm;
/** @type {(path: string) => Values} */
export const readPairs = (path) => pairs(readFileSync(path, "utf8"), FILE_COMMAND);

const MANIFEST = readFileSync(pathOf("action.yml"), "utf8").split(/^(?:outputs|runs):$/m);
const DECLARATION = /^ {4}(?<name>[\w-]+):\n.*(\n +default: (?<value>.*))?/gm;
const SETTING = /(?<name>[\w-]+): (?<value>.*)/g;
export const INPUTS = pairs(MANIFEST[0] ?? "", DECLARATION);
const OUTPUTS = pairs(MANIFEST[1] ?? "", DECLARATION);
const RUNS = pairs(MANIFEST[2] ?? "", SETTING);

/** A parent for a step. It has the name that it is given, and lives until its input ends. */
const PARENT = `process.title = process.argv[1];
    const { status } = child_process.spawnSync(process.execPath, [process.argv[2]], { stdio: ["ignore", 1, 2] });
    process.send(status);
    process.stdin.resume();`;

process.title = "Runner.Worker"; // so the renewers end with the tests

/** The inputs of a step in the manual.
 * @type {(index: number, context?: Values) => Values} */
export function example(index, context = {}) {
    const steps = readFileSync(pathOf("README.md"), "utf8").match(/(?<=with:\n)( {10}.*\n)+/g);
    assert.equal(steps?.length, 3);
    const step = steps[index]?.replace(/\$\{\{ (\S+) }}/g, (_, name) => context[name] ?? assert.fail(name));
    return pairs(step ?? "", SETTING);
}

export class Job {
    log = "";
    #folder;
    #variables;
    #inputs;
    /** @type {import("node:child_process").ChildProcess | undefined} */
    #child;

    /** @param {string} root
     * @param {Values} variables
     * @param {Values} inputs */
    constructor(root, variables, inputs) {
        for (const name of Object.keys(inputs)) assert.ok(name in INPUTS, name);
        this.#folder = mkdtempSync(join(root, "job "));
        this.#inputs = { ...INPUTS, ...inputs };
        this.#variables = {
            GITHUB_SERVER_URL: "https://github.example",
            GITHUB_REPOSITORY: "shop/web",
            GITHUB_RUN_ID: "7",
            GITHUB_OUTPUT: join(this.#folder, "output"),
            GITHUB_STATE: join(this.#folder, "state"),
            RUNNER_TEMP: this.#folder,
            ...variables,
        };
        for (const name of ["output", "state"]) writeFileSync(join(this.#folder, name), "");
    }

    get outputs() {
        const outputs = this.#read("output");
        for (const name of Object.keys(outputs)) assert.ok(name in OUTPUTS, name);
        return outputs;
    }

    get state() {
        return this.#read("state");
    }

    /** Runs the main step. It must fail with `error` if that is given, and pass otherwise.
     * @param {{ error?: RegExp, parent?: string }} options */
    main({ error, parent } = {}) {
        return this.#run("main", "success", error, parent);
    }

    /** @param {{ error?: RegExp, status?: string }} options */
    post({ error, status = "success" } = {}) {
        return this.#run("post", status, error);
    }

    /** Changes what the post step gets, as later steps can.
     * @param {Values} variables
     * @param {Values} inputs */
    change(variables, inputs) {
        Object.assign(this.#variables, variables);
        Object.assign(this.#inputs, inputs);
    }

    /** Signals the step, or its `parent`.
     * @param {NodeJS.Signals} signal */
    kill(signal) {
        // On Windows, `kill` ends a process at once, whatever the signal.
        if (process.platform === "win32" && signal === "SIGINT")
            execFileSync(process.env["ACTION_CTRL_C"] ?? assert.fail("set ACTION_CTRL_C"), [String(this.#child?.pid)]);
        else assert.ok(this.#child?.kill(signal));
    }

    /** @param {string} file */
    #read(file) {
        return readPairs(join(this.#folder, file));
    }

    /** @type {(step: string, status: string, error?: RegExp, parent?: string) => Promise<Job>} */
    async #run(step, status, error, parent) {
        /** @type {Values} */
        const env = { ...this.#variables };
        for (const [name, value] of Object.entries(this.#inputs))
            env[`INPUT_${name.toUpperCase()}`] = value?.replace("${{ job.status }}", status);
        for (const [name, value] of Object.entries(this.state)) env[`STATE_${name}`] = value;
        const words = [...(parent ? ["-e", PARENT, parent] : []), pathOf(RUNS[step] ?? "")];
        const child = spawn(process.execPath, words, {
            env,
            stdio: parent ? ["pipe", "pipe", "pipe", "ipc"] : "pipe",
            windowsHide: true, // gives it a console of its own
        });
        this.#child = child;
        for (const stream of [child.stdout, child.stderr])
            stream?.setEncoding("utf8").on("data", (text) => (this.log += text));
        const [code] = await once(child, parent ? "message" : "close"); // the renewer must not keep the streams open
        assert.equal(code, error ? 1 : 0, this.log);
        if (error) assert.match(/^::error::.*/m.exec(this.log)?.[0] ?? "", error);
        return this;
    }
}

/** Renames the folder first, since a renewer that has yet to end may add a file to it.
 * @param {string} folder */
export function removeJobs(folder) {
    renameSync(folder, `${folder}.ended`);
    rmSync(`${folder}.ended`, { recursive: true });
}
