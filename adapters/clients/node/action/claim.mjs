// Gets the grant. Outdated runs follow the rules of `tenure lock --newest`, so both can share a gate.
import { setTimeout } from "node:timers/promises";
import { hasCode } from "../dist/cjs/errors.js";
import { isThisJob } from "./files.mjs";
import { pathOf } from "./grant.mjs";
import { command, log } from "./runner.mjs";

/** @import { Client } from "../dist/cjs/index.js" */
/** @import { Inputs, Run } from "./inputs.mjs" */
/** @typedef {import("./grant.mjs").Grant & { locks?: string[] }} Claimed */

const GATE_CHECK_MS = 5000;
/** A run with one of these refusals may not begin, so it must not overtake others. */
const BARRIERS = ["tainted", "forbidden", "zone-closed"];

export class Outdated extends Error {
    /** @param {Run} run */
    constructor({ gate, number }) {
        super(`this run is outdated: a run of ${gate} with a higher number than ${number} has begun`);
    }
}

/** @type {(client: Client, inputs: Inputs, signal: AbortSignal) => Promise<Claimed>} */
export async function claim(client, inputs, signal) {
    const { lock, labels, limits, owner, fence, newest } = inputs;
    if (lock && owner && fence) {
        if (await client.verify(lock, fence, { signal, unlessRevoked: true })) return { lock, owner, fence };
        throw new Error(`the lock ${lock} has ended or was revoked since the earlier job: run all jobs again`);
    }
    const path = lock ? `${pathOf(lock)}&explain=true` : "locks?explain=true";
    const body = { ...termsOf(inputs), ...(labels && { labels, any: "first" }) };
    const wanted = lock ?? labels ?? limits;
    /** @type {{ code?: string, holders?: { holder: string, fence: number }[] }} */
    const { code = "", holders = [] } = await client.request("POST", path, { body, signal });
    if (code === "held" && inputs.wait === Infinity && holders.length > 0 && holders.every(isThisJob))
        throw new Error(`an earlier step holds ${wanted} until this job ends: take it only once`);
    if (newest && !BARRIERS.includes(code)) await passGate(client, newest, signal);
    if (holders.length > 0) log(`${wanted} is held by ${holders.map(({ holder }) => holder).join(", ")}`);
    if (!newest) return take(client, inputs, signal);

    const controller = new AbortController();
    const waiting = AbortSignal.any([signal, controller.signal]);
    watchGate(client, newest, waiting).catch((error) => controller.abort(error));
    try {
        return await take(client, inputs, waiting);
    } catch (error) {
        if (hasCode(error, "wait-timeout")) await checkGate(client, newest, signal);
        throw error;
    } finally {
        controller.abort();
    }
}

/** @type {(client: Client, inputs: Inputs, signal: AbortSignal) => Promise<Claimed>} */
async function take(client, inputs, signal) {
    const { lock, labels, limits = "", ttl, wait, holder, lockDelay } = inputs;
    const options = { ttl, wait, lockDelay, signal, renew: false, fields: { holder, ...termsOf(inputs) } };
    let held;
    if (lock) held = await client.lock(lock, options);
    else if (labels) held = await client.lockFromPool(labels, options);
    else held = await client.limits(limits, options);
    command("add-mask", held.token);
    return { lock: held.name, fence: held.fence, token: held.token, locks: held.names };
}

/** The fields that a claim and its dry run share.
 * @param {Inputs} inputs */
function termsOf({ owner, capacity, count, limits, tolerates, isShared }) {
    return { owner, capacity, permits: capacity && 1, count, limits, tolerates, mode: isShared ? "shared" : undefined };
}

/** @type {(client: Client, run: Run, signal: AbortSignal) => Promise<void>} */
export async function passGate(client, run, signal) {
    try {
        await client.request("POST", pathOf(run.gate, ":gate"), { body: { fence: run.number }, signal });
    } catch (error) {
        if (hasCode(error, "not-held")) {
            throw new Error("the number of newest is too high: use github.run_number", { cause: error });
        }
        throw hasCode(error, "fence-behind") ? new Outdated(run) : error;
    }
}

/** A failed read is no reason to give up: the run passes the gate again after its grant.
 * @type {(client: Client, run: Run, signal: AbortSignal) => Promise<void>} */
async function checkGate(client, run, signal) {
    /** @type {Promise<{ gate?: number }>} */
    const read = client.request("GET", pathOf(run.gate), { signal });
    const state = await read.catch(() => undefined);
    if (state?.gate && state.gate > run.number) throw new Outdated(run);
}

/** @type {(client: Client, run: Run, signal: AbortSignal) => Promise<never>} */
async function watchGate(client, run, signal) {
    for (;;) {
        await setTimeout(GATE_CHECK_MS, undefined, { signal });
        await checkGate(client, run, signal);
    }
}
