// The rules of docs/RETRIES.md that replace the timeout while a claim waits.
import { type WaitOptions, within } from "../abort.js";
import { type Attempt, type Failure, type Outcome, TIMEOUT, isFinal } from "./outcome.js";
import type { Schedule } from "./schedule.js";
import { now } from "../time.js";

const CHECK_MS = { least: 50, most: 2000 };
/** After this time a claim gets a new connection, since a proxy may have lost the old one. */
const REPLACE_MS = { first: 5000, most: 20_000 };
/** The time for the server to read the new request, before the old connection closes. */
const OVERLAP_MS = 250;

/** After so much silence the client checks the server. */
export function checkInterval(patience: number): number {
    return Math.max(CHECK_MS.least, Math.min(patience / 3, CHECK_MS.most));
}

/** What a waiting claim can do at one server. */
export interface Target {
    send(needsNewConnection: boolean): Attempt;
    /** Resolves with a failure if the server is not ready. */
    check(): Promise<Failure | undefined>;
    patience: number;
}

/** Keeps a claim open at one server, until that answers or fails its check. */
export async function waitAt(target: Target, schedule: Schedule, options: WaitOptions): Promise<Outcome> {
    let attempt = target.send(false);
    let lifetime = REPLACE_MS.first;
    let replaceAt = now() + lifetime;
    try {
        while (schedule.left > 0) {
            // With little patience left, the check comes early enough to restore it.
            const silence = Math.min(checkInterval(target.patience), schedule.left / 2, replaceAt - now());
            const outcome =
                (await within(silence, [attempt.outcome], options)) ??
                (await within(schedule.left, [attempt.outcome, check(target, schedule)], options));
            if (outcome) return outcome;
            if (now() < replaceAt) continue;
            attempt = replace(attempt, target.send(true));
            lifetime = Math.min(lifetime * 2, REPLACE_MS.most);
            replaceAt = now() + lifetime;
        }
        return TIMEOUT;
    } finally {
        attempt.close();
    }
}

async function check(target: Target, schedule: Schedule): Promise<Outcome | undefined> {
    const failure = await target.check();
    if (!failure) schedule.onServerHealthy();
    return failure;
}

/** Closes `old` soon after `next` has been sent. Until then either may bring the answer. */
function replace(old: Attempt, next: Attempt): Attempt {
    void next.written.then(() => setTimeout(() => old.close(), OVERLAP_MS).unref());
    const ofOld = old.outcome.then((outcome) => (isFinal(outcome) ? outcome : next.outcome));
    return { ...next, outcome: Promise.race([next.outcome, ofOld]) };
}
