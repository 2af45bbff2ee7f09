// The files that the steps and renewers of a job share.
// The runner empties RUNNER_TEMP before and after each job (TempDirectoryManager.cs).
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { variable } from "./runner.mjs";

/** @import { Grant, State } from "./grant.mjs" */
/**
 * @typedef {object} Files
 * @property {string} stateFile The state, for steps that verify or release.
 * @property {string} logFile The renewer's errors.
 * @property {string} stopFile The renewer ends when this file appears.
 * @property {string} lossFile Why the renewer has stopped the work.
 * @property {string} doneFile A step has done the post step's part.
 */

/** @type {(grant: Grant) => Files} */
export function newFiles({ fence }) {
    const stem = join(variable("RUNNER_TEMP"), `tenure-${fence}-${randomUUID()}`);
    return {
        stateFile: `${stem}.state`,
        logFile: `${stem}.log`,
        stopFile: `${stem}.stop`,
        lossFile: `${stem}.loss`,
        doneFile: `${stem}.done`,
    };
}

/** @param {RegExp} pattern */
function find(pattern) {
    const folder = variable("RUNNER_TEMP");
    return readdirSync(folder).flatMap((name) => (pattern.test(name) ? [join(folder, name)] : []));
}

/** @type {(holder: { fence: number }) => boolean} */
export const isThisJob = ({ fence }) => find(new RegExp(`^tenure-${fence}-`)).length > 0;

/** @type {() => State[]} */
const allStates = () => find(/^tenure-\d+-.*\.state$/).map((path) => JSON.parse(readFileSync(path, "utf8")));

/** Whether the loss of any lock has stopped this job's work. */
export const wasStopped = () => allStates().some(({ lossFile }) => existsSync(lossFile));

/** The states of the earlier steps that hold this lock.
 * @param {string} name */
export function statesOf(name) {
    const states = allStates().filter(({ names, doneFile }) => names.includes(name) && !existsSync(doneFile));
    if (states.length > 0) return states;
    throw new Error(`no earlier step holds ${name}: give that step's output lock, and keep its files in RUNNER_TEMP`);
}
