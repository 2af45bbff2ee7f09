// The main step: takes the lock, and leaves a process behind that renews it. Or it verifies or releases a lock.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { hasCode } from "../dist/cjs/errors.js";
import { directories } from "../dist/cjs/net/directory.js";
import { Outdated, claim, passGate } from "./claim.mjs";
import { newFiles, statesOf } from "./files.mjs";
import { finish, verify } from "./finish.mjs";
import { release, renew } from "./grant.mjs";
import { clientVariables, connect, hasApiKey, readInputs, refuseConflicts } from "./inputs.mjs";
import { findProcess } from "./processes.mjs";
import { cancellation, command, failStep, findWorker, input, log, messageOf, save } from "./runner.mjs";
import { keepSignedIn, signIn } from "./sign-in.mjs";

/** @import { Client } from "../dist/cjs/index.js" */
/** @import { Inputs } from "./inputs.mjs" */

const worker = findWorker();

const CANNOT_STOP =
    "if the lock is lost, a running step cannot be stopped on this system: " +
    "let the protected system check the fencing token, or use a Linux runner with /proc";

/**
 * Returns its ID after the first renewal. It has none of the step's streams, or the runner would wait 5 s and kill
 * the step's process tree (ProcessInvoker.cs). It is detached, or on Windows it would end with this process.
 * It inherits RUNNER_TRACKING_ID, by which the runner kills it after the job on all systems (JobExtension.cs).
 * @type {(state: import("./grant.mjs").State, signal: AbortSignal) => Promise<number>}
 */
async function startRenewer(state, signal) {
    const errors = openSync(state.logFile, "ax", 0o600);
    const child = spawn(process.execPath, [join(dirname(fileURLToPath(import.meta.url)), "renewer.mjs")], {
        env: { ...process.env, STATE_lock: JSON.stringify(state) },
        stdio: ["ignore", "ignore", errors, "ipc"],
        detached: true,
        windowsHide: true,
    });
    closeSync(errors);
    try {
        const [event] = await Promise.race([once(child, "message", { signal }), once(child, "exit")]);
        if (event !== "renewed")
            throw new Error(`cannot renew the lock: ${readFileSync(state.logFile, "utf8").trim()}`);
        log(`the process ${child.pid} renews the lock`);
        return Number(child.pid);
    } finally {
        if (child.connected) child.disconnect();
        child.unref();
    }
}

/** @type {(client: Client, inputs: Inputs, signal: AbortSignal, login?: import("./sign-in.mjs").Login) => Promise<void>} */
async function hold(client, inputs, signal, login) {
    const { locks = [], ...grant } = await claim(client, inputs, signal);
    const state = {
        grant,
        names: [inputs.lock ?? grant.lock, ...locks],
        stop: inputs.stop,
        isMatrix: inputs.isMatrix,
        ttl: inputs.ttl,
        keep: inputs.keep,
        worker,
        login,
        variables: clientVariables(),
        members: directories.get(client)?.savedMembers,
        ...newFiles(grant),
    };
    // On a busy machine the renewer is slow to start. Its first renewal reports any failure.
    const renewals = setInterval(() => renew(client, grant, state.ttl, signal).catch(() => {}), state.ttl / 3);
    try {
        if (inputs.newest) await passGate(client, inputs.newest, signal);
        const renewer = findProcess(await startRenewer(state, signal));
        if (!renewer && state.stop !== "never") command("warning", CANNOT_STOP);
        const saved = JSON.stringify({ ...state, renewer });
        writeFileSync(state.stateFile, saved, { mode: 0o600 });
        save("GITHUB_STATE", "lock", saved);
    } catch (error) {
        // No work has begun under a new grant. Other jobs may rely on a continued one.
        try {
            writeFileSync(state.stopFile, ""); // first, or the renewer could take the release for a loss
        } finally {
            if (grant.token) await release(client, grant).catch((cause) => command("warning", messageOf(cause)));
        }
        throw error;
    } finally {
        clearInterval(renewals);
    }
    save("GITHUB_OUTPUT", "lock", grant.lock);
    save("GITHUB_OUTPUT", "fence", String(grant.fence));
    if (inputs.count) save("GITHUB_OUTPUT", "locks", locks.join("\n"));
    if (inputs.owner) save("GITHUB_OUTPUT", "owner", inputs.owner);
    save("GITHUB_OUTPUT", "acquired", "true");
    log(`holding ${grant.lock} with the fencing token ${grant.fence}`);
}

/** @type {(anonymous: Client, inputs: Inputs, signal: AbortSignal) => Promise<void>} */
async function signInAndHold(anonymous, inputs, signal) {
    const login = await signIn(anonymous, signal);
    const client = connect();
    const controller = new AbortController();
    void keepSignedIn(client, login, controller.signal);
    try {
        await hold(client, inputs, signal, login);
    } finally {
        controller.abort();
        await client.close();
    }
}

async function acquire() {
    const client = connect();
    save("GITHUB_OUTPUT", "acquired", "false");
    const inputs = readInputs();
    const signal = cancellation(worker);
    try {
        // A job may have `id-token: write` for another purpose, and a cluster or proxy that needs no key.
        await hold(client, inputs, signal).catch((error) => {
            if (!hasCode(error, "unauthenticated") || hasApiKey()) throw error;
            return signInAndHold(client, inputs, signal);
        });
    } catch (error) {
        if (hasCode(error, "owned")) {
            const advice = "give each attempt and each job of a matrix its own owner, or continue the grant with fence";
            throw new Error(`the owner ${inputs.owner} holds the lock already: ${advice}`, { cause: error });
        }
        if (!(error instanceof Outdated && inputs.skipsOutdated)) throw error;
        log(error.message);
    } finally {
        await client.close(); // waits until a cancelled claim is withdrawn
    }
}

async function main() {
    refuseConflicts();
    const name = input("verify") ?? input("release");
    if (!name) return acquire();
    const states = statesOf(name);
    if (input("verify")) {
        for (const state of states) await verify(state, { unlessRevoked: true });
        return log(`still holding ${name}`);
    }
    if (states.length > 1) throw new Error(`several steps hold ${name}: leave the release to the end of the job`);
    for (const state of states) await finish(state);
}

await main().catch(failStep);
