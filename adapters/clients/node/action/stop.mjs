// Stops the job's work. The runner then skips ordinary steps, and runs those that clean up.
import { setTimeout } from "node:timers/promises";
import { now } from "../dist/cjs/time.js";
import { isRunning } from "./processes.mjs";
import { CHECK_MS, failRunningStep, messageOf } from "./runner.mjs";

/** @import { Entry, Process, Work } from "./processes.mjs" */

/** Returns whether the signal was allowed.
 * @type {(target: Process, signal: NodeJS.Signals) => boolean} */
function send(target, signal) {
    try {
        return !isRunning(target) || process.kill(target.pid, signal);
    } catch (error) {
        if (!isRunning(target)) return true;
        console.error(`cannot stop the process ${target.pid}: ${messageOf(error)}`);
        return false;
    }
}

/** Sends SIGTERM, and SIGKILL from the time `killAt`.
 * @type {(work: Work, processes: Entry[], killAt: number) => Promise<void>} */
export async function terminate(work, processes, killAt) {
    if (now() < killAt) for (const each of processes) send(each, "SIGTERM");
    const known = new Map(processes.map((it) => [it.pid, it]));
    for (;;) {
        let left = work.follow([...known.values()]);
        for (const each of left) known.set(each.pid, each);
        if (now() >= killAt) left = left.filter((it) => send(it, "SIGKILL"));
        if (left.length === 0) return;
        await setTimeout(CHECK_MS);
    }
}

/** Between two steps, it waits for the next one: only a failed step keeps the runner from going on.
 * @type {(work: Work, killAt: number, isOver: () => boolean) => Promise<void>} */
export async function stopWork(work, killAt, isOver) {
    /** @type {Promise<void>[]} */
    const endings = [];
    /** @type {Entry[]} */
    const signalled = [];
    do {
        const { processes, step } = work.find();
        if (step) failRunningStep();
        const hasFailed = step && isRunning(step);
        const fresh = processes.filter(({ pid }) => !signalled.some((it) => it.pid === pid));
        signalled.push(...fresh);
        if (fresh.length > 0) endings.push(terminate(work, fresh, killAt));
        if (hasFailed) break;
        await setTimeout(CHECK_MS);
    } while (!isOver());
    await Promise.all(endings);
}
