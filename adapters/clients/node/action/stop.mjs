// Stops the job's work. The runner then skips ordinary steps, and runs those that clean up.
import { execFile } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { now } from "../dist/cjs/time.js";
import { isRunning } from "./processes.mjs";
import { CHECK_MS, failRunningStep } from "./runner.mjs";

/** @import { Entry, Process, Work } from "./processes.mjs" */

/** Each is tried once, since sudo reports refusals to the administrator. */
const sudoCommands = new Set();

/** Work that sudo has started needs sudo to stop. Returns false if nothing is left to try.
 * @type {(target: Process, signal: "TERM" | "KILL") => boolean} */
function send(target, signal) {
    try {
        return !isRunning(target) || process.kill(target.pid, `SIG${signal}`);
    } catch {
        const kill = `kill -s ${signal} ${target.pid}`;
        if (sudoCommands.has(kill) || !isRunning(target)) return false;
        sudoCommands.add(kill);
        execFile("sudo", ["-n", ...kill.split(" ")], (error) => {
            if (error && isRunning(target)) console.error(`cannot stop another user's process: run \`sudo ${kill}\``);
        });
        return true;
    }
}

/** Sends SIGTERM, and SIGKILL from the time `killAt`.
 * @type {(work: Work, processes: Entry[], killAt: number) => Promise<void>} */
export async function terminate(work, processes, killAt) {
    if (now() < killAt) for (const each of processes) send(each, "TERM");
    const known = new Map(processes.map((it) => [it.pid, it]));
    for (let left = processes; left.length > 0; left = work.follow([...known.values()])) {
        for (const each of left) known.set(each.pid, each);
        if (now() >= killAt && left.filter((it) => send(it, "KILL")).length === 0) return;
        await setTimeout(CHECK_MS);
    }
}

/** Includes those of `listed` that have ended since, because `terminate` would follow them to the whole step.
 * @type {(work: Work, step: Entry, listed: Entry[]) => Entry[]} */
function processesOfStep(work, step, listed) {
    return [...work.follow([step]), ...listed.filter((it) => it.outputFile && it.outputFile === step.outputFile)];
}

/**
 * Also stops the ordinary steps that begin later: after `continue-on-error`, beside a stopped background step, or
 * after a loss between two steps. If the runner does not show their kind, all after a failed one count as cleaning up.
 * @param {Work} work
 * @param {{ killAt: number, hasFailed: boolean, isOver: () => boolean }} job Another lock may have failed it.
 */
export async function stopWork(work, { killAt, hasFailed, isOver }) {
    /** @type {Entry[]} */
    let previous = [];
    for (let isFirst = true; isFirst || !isOver(); isFirst = false) {
        const { processes, services } = work.find();
        const steps = work.stepsAmong(processes);
        /** A process shows no variables while it starts or ends, so one without an ID gets a second look.
         * @type {(step: Entry) => boolean} */
        const isKnown = ({ pid, stepId }) => Boolean(stepId) || previous.some((it) => it.pid === pid && !it.stepId);
        /** Steps follow quickly, so the log is only about one that runs before and after it is read.
         * @type {(step: Entry) => boolean} */
        const isDue = (step) => isKnown(step) && (work.isStepOrdinary(step, services) ?? !hasFailed) && isRunning(step);
        const due = isFirst && !hasFailed ? steps : steps.filter(isDue);
        const spared = steps.flatMap((step) => (due.includes(step) ? [] : processesOfStep(work, step, processes)));
        const targets = processes.filter(({ pid }) => !spared.some((it) => it.pid === pid));
        for (const { outputFile } of due) if (outputFile || spared.length === 0) failRunningStep(outputFile);
        if (due.some(isRunning)) hasFailed = true;
        if (isFirst || due.length > 0 || (work.isAnyOrdinary(targets, services) ?? !hasFailed))
            await terminate(work, targets, killAt);
        previous = steps;
        await setTimeout(CHECK_MS);
    }
}
