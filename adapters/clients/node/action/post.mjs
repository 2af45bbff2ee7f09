// The post step: ends the job's hold on the lock, unless an earlier step has.
import { existsSync } from "node:fs";
import { endRenewer, finish, isCancelled } from "./finish.mjs";
import { Work } from "./processes.mjs";
import { failStep } from "./runner.mjs";
import { terminate } from "./stop.mjs";

/** @param {import("./grant.mjs").State} state */
async function post(state) {
    if (existsSync(state.doneFile)) return;
    await finish(state);
    if (!isCancelled() || state.worker) return;
    // Without a worker, nothing else is sure to end the renewer, or the processes that it protects.
    await endRenewer(state);
    if (!state.renewer || state.stop === "never") return;
    const work = new Work(state.renewer, state.worker);
    await terminate(work, work.find().processes, 0);
}

// The runner also starts this step if the main one has failed (ActionRunner.cs).
const saved = process.env["STATE_lock"];
if (saved) await post(JSON.parse(saved)).catch(failStep);
