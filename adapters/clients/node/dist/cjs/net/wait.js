"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkInterval = checkInterval;
exports.waitAt = waitAt;
// The rules of docs/RETRIES.md that replace the timeout while a claim waits.
const abort_js_1 = require("../abort.js");
const outcome_js_1 = require("./outcome.js");
const time_js_1 = require("../time.js");
const CHECK_MS = { least: 50, most: 2000 };
/** After this time a claim gets a new connection, since a proxy may have lost the old one. */
const REPLACE_MS = { first: 5000, most: 20_000 };
/** The time for the server to read the new request, before the old connection closes. */
const OVERLAP_MS = 250;
/** After so much silence the client checks the server. */
function checkInterval(patience) {
    return Math.max(CHECK_MS.least, Math.min(patience / 3, CHECK_MS.most));
}
/** Keeps a claim open at one server, until that answers or fails its check. */
async function waitAt(target, schedule, options) {
    let attempt = target.send(false);
    let lifetime = REPLACE_MS.first;
    let replaceAt = (0, time_js_1.now)() + lifetime;
    try {
        while (schedule.left > 0) {
            // With little patience left, the check comes early enough to restore it.
            const silence = Math.min(checkInterval(target.patience), schedule.left / 2, replaceAt - (0, time_js_1.now)());
            const outcome = (await (0, abort_js_1.within)(silence, [attempt.outcome], options)) ??
                (await (0, abort_js_1.within)(schedule.left, [attempt.outcome, check(target, schedule)], options));
            if (outcome)
                return outcome;
            if ((0, time_js_1.now)() < replaceAt)
                continue;
            attempt = replace(attempt, target.send(true));
            lifetime = Math.min(lifetime * 2, REPLACE_MS.most);
            replaceAt = (0, time_js_1.now)() + lifetime;
        }
        return outcome_js_1.TIMEOUT;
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
/** Closes `old` soon after `next` has been sent. Until then either may bring the answer. */
function replace(old, next) {
    void next.written.then(() => setTimeout(() => old.close(), OVERLAP_MS).unref());
    const ofOld = old.outcome.then((outcome) => ((0, outcome_js_1.isFinal)(outcome) ? outcome : next.outcome));
    return { ...next, outcome: Promise.race([next.outcome, ofOld]) };
}
