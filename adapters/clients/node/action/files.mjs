// The files that the steps and renewers of a job share.
// The runner empties RUNNER_TEMP before and after each job (TempDirectoryManager.cs).
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { variable } from "./runner.mjs";

/** @import { Grant, State } from "./grant.mjs" */
/** @typedef {ReturnType<typeof newFiles>} Files */

/** @param {Grant} grant */
export function newFiles({ fence }) {
    const stem = join(variable("RUNNER_TEMP"), `tenure-${fence}-${randomUUID()}`);
    return {
        stateFile: `${stem}.state`, // for steps that verify or release
        logFile: `${stem}.log`, // the renewer's errors
        stopFile: `${stem}.stop`, // the renewer ends when it appears
        lossFile: `${stem}.loss`, // why the renewer has stopped the work
        doneFile: `${stem}.done`, // a step has done the post step's part
    };
}

/** @param {RegExp} pattern */
function find(pattern) {
    const folder = variable("RUNNER_TEMP");
    const names = existsSync(folder) ? readdirSync(folder) : [];
    return names.flatMap((name) => (pattern.test(name) ? [join(folder, name)] : []));
}

/** @type {(holder: { fence: number }) => boolean} */
export const isThisJob = ({ fence }) => find(new RegExp(`^tenure-${fence}-`)).length > 0;

/** Whether the loss of any lock has stopped this job's work. */
export const wasStopped = () => find(/^tenure-\d+-.*\.loss$/).length > 0;

/** The states of the earlier steps that hold this lock.
 * @param {string} name */
export function statesOf(name) {
    /** @type {State[]} */
    const all = find(/^tenure-\d+-.*\.state$/).map((path) => JSON.parse(readFileSync(path, "utf8")));
    const states = all.filter(({ names, doneFile }) => names.includes(name) && !existsSync(doneFile));
    if (states.length > 0) return states;
    throw new Error(`no earlier step holds ${name}: give that step's output lock, and keep its files in RUNNER_TEMP`);
}
