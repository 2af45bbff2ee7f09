// The post step: fails the job if the lock was lost, and releases or keeps it.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { release, renew } from "./grant.mjs";
import { connect, restoreClientVariables } from "./inputs.mjs";
import { command, failStep, input, log, messageOf } from "./runner.mjs";

/** @param {import("./grant.mjs").State} state */
async function finish({ grant, keep, variables, members, logFile, stopFile }) {
    const { lock, fence } = grant;
    const status = input("job-status");
    // On Linux and macOS a cancellation ends only a step's first process (ProcessInvoker.cs). The runner kills the
    // others, and the renewer, after all post steps (JobExtension.cs). A release would let the next job run beside them.
    if (status !== "success" && status !== "failure")
        return log(`${lock} is left to expire, since processes of a cancelled job may still run`);

    const lastError = existsSync(logFile) && readFileSync(logFile, "utf8").trim().split("\n").at(-1);
    if (lastError) command("warning", `a renewal of ${lock} failed: ${lastError}`);
    writeFileSync(stopFile, "");
    restoreClientVariables(variables);
    const client = connect(members);
    const advice = `another job may have had it. See \`tenure history ${lock}\``;
    // A grant never returns, so one that holds has held throughout the job.
    const isHeld = await client.verify(lock, fence).catch((error) => {
        throw new Error(`cannot verify the lock ${lock} (${messageOf(error)}): ${advice}`);
    });
    if (!isHeld) throw new Error(`the lock ${lock} was lost during the job: ${advice}`);
    // Jobs that continue a grant may run side by side, so the failure of one must not end it.
    if (keep && (status === "success" || !grant.token)) {
        await renew(client, grant, keep);
        return log(`keeping ${lock} for the next job`);
    }
    await release(client, grant).then(
        () => log(`released ${lock}`),
        (error) => command("warning", `${lock} is left to expire, since its release failed: ${messageOf(error)}`),
    );
}

// The runner also starts this step if the main one has failed (ActionRunner.cs).
const saved = process.env["STATE_lock"];
if (saved) await finish(JSON.parse(saved)).catch(failStep);
