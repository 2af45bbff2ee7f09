// Renews a grant in the background, until it ends, the job ends, or the post step stops it.
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { hasCode } from "../dist/cjs/errors.js";
import { renew } from "./grant.mjs";
import { connect } from "./inputs.mjs";
import { cancellation, messageOf, variable } from "./runner.mjs";

const RETRY_MS = 1000;

/** @param {import("./grant.mjs").State} state */
async function keepRenewing({ grant, ttl, worker, members, stopFile }) {
    const client = connect(members);
    const signal = cancellation(worker);
    await renew(client, grant, ttl, signal);
    process.send?.("renewed");
    let pause = ttl / 3;
    for (;;) {
        await setTimeout(pause, undefined, { signal });
        if (existsSync(stopFile) || !existsSync(variable("RUNNER_TEMP"))) return;
        try {
            await renew(client, grant, ttl, signal);
            pause = ttl / 3;
        } catch (error) {
            if (hasCode(error, "not-held")) return;
            console.error(messageOf(error));
            pause = RETRY_MS;
        }
    }
}

// Jobs often end their test servers by the name "node". Only on Linux does the title replace that name.
if (process.platform === "linux") process.title = "tenure-renewer";

await keepRenewing(JSON.parse(variable("STATE_lock"))).catch((error) => {
    console.error(messageOf(error));
    process.exit(1);
});
