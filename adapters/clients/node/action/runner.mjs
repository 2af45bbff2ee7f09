// How a step talks to GitHub's runner. The files *.cs are those of actions/runner 2.336.0.
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync, readFileSync, readdirSync } from "node:fs";
import { EOL } from "node:os";
import { basename, dirname, join } from "node:path";

const WORKER_CHECK_MS = 500;
/** How often the action looks at files and processes that it waits for. */
export const CHECK_MS = 100;

/** Hyphens stay in the variable's name (Handler.cs), and an absent input is empty.
 * @type {(name: string) => string | undefined} */
export const input = (name) => process.env[`INPUT_${name.toUpperCase()}`]?.trim() || undefined;

/** @param {string} name */
export function variable(name) {
    const value = process.env[name];
    if (!value) throw new Error(`${name} is not set: run this action as a step of a GitHub workflow`);
    return value;
}

/** Writes a workflow command, with the escapes of ActionCommand.cs.
 * @param {"add-mask" | "warning" | "error"} name
 * @param {string} text */
export function command(name, text) {
    console.log(`::${name}::${text.replace(/[%\r\n]/g, encodeURIComponent).replace(/\p{Cc}/gu, " ")}`);
}

/** The runner reads `::` at the start of a line as a command, and `##[` anywhere in it (ActionCommand.cs).
 * @param {string} text */
export function log(text) {
    console.log(`tenure: ${text.replace(/\p{Cc}/gu, " ").replaceAll("##[", "## [")}`);
}

/** Sets an output, or the variable `STATE_name` of the post step (FileCommandManager.cs).
 * @param {"GITHUB_OUTPUT" | "GITHUB_STATE"} file
 * @param {string} name
 * @param {string} value */
export function save(file, name, value) {
    const delimiter = randomUUID();
    appendFileSync(variable(file), [`${name}<<${delimiter}`, value, delimiter, ""].join(EOL));
}

/** @type {(error: unknown) => string} */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {unknown} error */
export function failStep(error) {
    command("error", messageOf(error));
    process.exitCode = 1;
}

/**
 * Makes the running step fail, even if it exits with 0. The runner fails a step whose GITHUB_OUTPUT has a line that
 * sets nothing, and prints that line. It never reads the file of an earlier step again (FileCommandManager.cs).
 * @param {string} [outputFile] That of one step. Without it, all running steps fail.
 */
export function failRunningStep(outputFile = "set_output_") {
    try {
        const own = variable("GITHUB_OUTPUT");
        if (!existsSync(own)) return; // the folder may have passed to the runner's next job
        const folder = dirname(own);
        for (const name of readdirSync(folder).filter((it) => it.startsWith(basename(outputFile))))
            appendFileSync(join(folder, name), `${EOL}Tenure fails this step, because the job has lost a lock${EOL}`);
    } catch (error) {
        console.error(`cannot fail the running step: ${messageOf(error)}`);
    }
}

/**
 * The ID of the runner's worker process, which lasts for one job and starts its steps. A container, which only
 * Linux has, cannot see it (StepHost.cs), and another parent may end with the step.
 * @returns {number | undefined}
 */
export function findWorker() {
    if (process.platform !== "linux") return process.ppid;
    try {
        return readFileSync(`/proc/${process.ppid}/comm`, "utf8") === "Runner.Worker\n" ? process.ppid : undefined;
    } catch {
        return undefined;
    }
}

/**
 * Aborts when the worker ends, or cancels this step. It cancels by SIGINT or Ctrl-C, after 7.5 s by SIGTERM or
 * Ctrl-Break, and kills after 2.5 s more (GitHub's "Workflow cancellation reference"; ProcessInvoker.cs).
 * @param {number | undefined} worker
 */
export function cancellation(worker) {
    const controller = new AbortController();
    const cancel = () => controller.abort(new Error("the job was cancelled"));
    for (const name of ["SIGINT", "SIGTERM", "SIGBREAK"]) process.on(name, cancel);
    if (worker) setInterval(() => isAlive(worker) || cancel(), WORKER_CHECK_MS).unref();
    return controller.signal;
}

/** @param {number} pid */
export function isAlive(pid) {
    try {
        return process.kill(pid, 0); // sends nothing, also on Windows
    } catch {
        return false;
    }
}
