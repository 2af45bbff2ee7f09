import { within } from "../abort.js";
import { TIMEOUT, isFinal } from "./outcome.js";
import { now } from "../time.js";
const CHECK_MS = { least: 50, most: 2000 };
const REPLACE_MS = { first: 5000, most: 20_000 };
const OVERLAP_MS = 250;
export function checkInterval(patience) {
    return Math.max(CHECK_MS.least, Math.min(patience / 3, CHECK_MS.most));
}
export async function waitAt(target, schedule, options) {
    let attempt = target.send(false);
    let lifetime = REPLACE_MS.first;
    let replaceAt = now() + lifetime;
    try {
        while (schedule.left > 0) {
            const silence = Math.min(checkInterval(target.patience), schedule.left / 2, replaceAt - now());
            const outcome = (await within(silence, [attempt.outcome], options)) ??
                (await within(schedule.left, [attempt.outcome, check(target, schedule)], options));
            if (outcome)
                return outcome;
            if (now() < replaceAt)
                continue;
            attempt = replace(attempt, target.send(true));
            lifetime = Math.min(lifetime * 2, REPLACE_MS.most);
            replaceAt = now() + lifetime;
        }
        return TIMEOUT;
    }
    finally {
        attempt.close();
    }
}
async function check(target, schedule) {
    const failure = await target.check();
    if (!failure)
        schedule.onServerHealthy();
    return failure;
}
function replace(old, next) {
    void next.written.then(() => setTimeout(() => old.close(), OVERLAP_MS).unref());
    const ofOld = old.outcome.then((outcome) => (isFinal(outcome) ? outcome : next.outcome));
    return { ...next, outcome: Promise.race([next.outcome, ofOld]) };
}
