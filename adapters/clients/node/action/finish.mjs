// Checks and ends a job's hold on a grant, for the post step and the inputs verify and release.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { now } from "../dist/cjs/time.js";
import { wasStopped } from "./files.mjs";
import { release, renew } from "./grant.mjs";
import { connect, restoreClientVariables } from "./inputs.mjs";
import { isRunning } from "./processes.mjs";
import { CHECK_MS, command, input, log, messageOf } from "./runner.mjs";
import { repeatWarning, restoreKey, withSignIn } from "./sign-in.mjs";

/** @import { State } from "./grant.mjs" */

const RENEWER_EXIT_MS = 10_000;

export const isCancelled = () => !["success", "failure"].includes(input("job-status") ?? "");

/** Fails unless the job has held the lock throughout, since a grant never returns. Returns the grant's client.
 * @param {State} state */
export async function verify({ grant, variables, members, lossFile, login }, { unlessRevoked = false } = {}) {
    const { lock, fence } = grant;
    if (login) repeatWarning(login);
    const history = `See \`tenure history ${lock}\``;
    if (existsSync(lossFile))
        throw new Error(
            `the lock ${lock} was lost, so the job was stopped: ${readFileSync(lossFile, "utf8")}. ${history}`,
        );
    restoreClientVariables(variables);
    if (login) await restoreKey(login);
    const client = connect(members);
    const advice = `another job may have had it. ${history}`;
    const check = () => client.verify(lock, fence, { unlessRevoked });
    const isHeld = await withSignIn(client, login, check).catch((error) => {
        throw new Error(`cannot verify the lock ${lock} (${messageOf(error)}): ${advice}`);
    });
    if (isHeld) return client;
    throw new Error(`the lock ${lock} was lost ${unlessRevoked ? "or revoked " : ""}during the job: ${advice}`);
}

/** Waits for a renewer that can stop work: it may be doing so, or could take the release for a loss.
 * @param {State} state */
export async function endRenewer({ grant, stop, renewer, stopFile, logFile, lossFile }) {
    writeFileSync(stopFile, "");
    const deadline = now() + RENEWER_EXIT_MS;
    while (renewer && isRunning(renewer) && now() < deadline) await setTimeout(CHECK_MS);
    const lastError = existsSync(logFile) && readFileSync(logFile, "utf8").trim().split("\n").at(-1);
    const wentOn = stop === "when-lost" && !existsSync(lossFile);
    const advice = wentOn ? ". To stop the job before its lock can expire, set `stop: before-expiry`" : "";
    if (lastError) command("warning", `${grant.lock}: ${lastError}${advice}`);
}

/** Fails if the lock was lost, and releases or keeps it.
 * @param {State} state */
export async function finish(state) {
    const { grant, keep, isMatrix } = state;
    const { lock } = grant;
    // On Linux and macOS a cancellation ends only a step's first process (ProcessInvoker.cs). The runner kills the
    // others, and the renewer, after all post steps (JobExtension.cs). A release would let the next job run beside them.
    if (isCancelled()) return log(`${lock} is left to expire, since processes of a cancelled job may still run`);

    await endRenewer(state);
    const client = await verify(state);
    // Jobs that continue a grant may run side by side, so the failure of one must not end it.
    if (keep && (!grant.token || (input("job-status") === "success" && !wasStopped()))) {
        await renew(client, grant, keep);
        log(`keeping ${lock} for the next job`);
    } else if (wasStopped()) {
        log(`${lock} is left to expire, since requests of the stopped work may still arrive`);
    } else if (isMatrix && !grant.token) {
        command("warning", `${lock} is left to the other jobs of the matrix: set keep, and release it in a later job`);
    } else {
        await release(client, grant).then(
            () => log(`released ${lock}`),
            (error) => command("warning", `${lock} is left to expire, since its release failed: ${messageOf(error)}`),
        );
    }
    writeFileSync(state.doneFile, "");
}
