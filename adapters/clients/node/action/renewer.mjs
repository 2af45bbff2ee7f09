// The background process: keeps a grant until the job is done with it, and stops the work if the grant ends sooner.
import { existsSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { DAY_MS, now, timerMillis } from "../dist/cjs/time.js";
import { wasStopped } from "./files.mjs";
import { Work, findProcess } from "./processes.mjs";
import { Renewals } from "./renewals.mjs";
import { CHECK_MS, cancellation, failRunningStep, isAlive, messageOf, variable } from "./runner.mjs";
import { stopWork } from "./stop.mjs";

/** The longest job, by GitHub's "Usage limits for self-hosted runners". */
const JOB_MS_MAX = 5 * DAY_MS;
/** The time between SIGTERM and SIGKILL for an abandoned job. */
const GRACE_MS = 500;

/** @type {import("./grant.mjs").State} */
const state = JSON.parse(variable("STATE_lock"));
const cancelled = cancellation(state.worker);
const latestEnd = now() + JOB_MS_MAX;
const isAbandoned = () => cancelled.aborted || now() >= latestEnd || !existsSync(variable("RUNNER_TEMP"));
const isOver = () => existsSync(state.stopFile) || isAbandoned();

/** @type {(renewals: Renewals) => Promise<import("./renewals.mjs").Loss | undefined>} */
async function waitForLoss(renewals) {
    let wasOverdue = false;
    while (!existsSync(state.stopFile)) {
        const { loss, isOverdue } = renewals;
        if (now() >= loss.stopAt) return loss;
        if (isAbandoned()) {
            // While the worker lives, the job may still end within the lease.
            const mustStop = state.stop === "before-expiry" || (state.worker && !isAlive(state.worker));
            return mustStop ? { reason: "its renewals ended", stopAt: 0, killAt: now() + GRACE_MS } : undefined;
        }
        if (isOverdue && !wasOverdue) console.error("no server renewed it within its ttl");
        wasOverdue = isOverdue;
        await setTimeout(Math.min(CHECK_MS, timerMillis(loss.stopAt - now())));
    }
    return undefined;
}

/** A full disk must not keep the work running.
 * @param {string} reason */
function recordLoss(reason) {
    try {
        writeFileSync(state.lossFile, reason);
    } catch (error) {
        console.error(messageOf(error));
    }
}

async function guard() {
    const controller = new AbortController();
    const renewals = new Renewals(state, AbortSignal.any([cancelled, controller.signal]));
    const isForCleanUp = wasStopped();
    await renewals.start();
    process.send?.("renewed");
    const loss = await waitForLoss(renewals);
    controller.abort();
    if (!loss || state.stop === "never") return;
    const job = { killAt: loss.killAt, hasFailed: wasStopped() && !isForCleanUp, isOver };
    recordLoss(loss.reason);
    const renewer = findProcess(process.pid);
    const stopping = renewer ? stopWork(new Work(renewer, state.worker), job) : failRunningStep();
    do {
        await setTimeout(CHECK_MS);
        if (!isAbandoned() && !existsSync(state.lossFile)) recordLoss(loss.reason); // a step has cleaned up
    } while (!isOver());
    await stopping;
}

// Jobs often end their test servers by the name "node". Only on Linux does the title replace that name.
if (process.platform === "linux") process.title = "tenure-renewer";
process.stderr.on("error", () => {}); // its disk may be full

await guard().catch((error) => {
    console.error(messageOf(error));
    process.exitCode = 1;
});
process.exit();
