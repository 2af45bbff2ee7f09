"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.stateOf = stateOf;
exports.leaderOf = leaderOf;
exports.read = read;
exports.follow = follow;
// Reads and watches locks.
const errors_js_1 = require("./errors.js");
const names_js_1 = require("./names.js");
const schedule_js_1 = require("./net/schedule.js");
const time_js_1 = require("./time.js");
/** A watch reads the lock again after this time, since its server may be cut off. */
const WATCH_MS = 5000;
function stateOf({ state, holders, waiting }) {
    return { state, holders: holders.map(({ holder, fence, mode }) => ({ holder, fence, mode })), waiting };
}
/** Of several holders of a shared lock, the one that wrote the value leads, or else the first. */
function leaderOf({ holders, written }) {
    const leader = holders.find(({ fence }) => fence === written?.fence) ?? holders[0];
    if (!leader)
        return undefined;
    const value = written?.fence === leader.fence ? written.value : undefined;
    return { fence: leader.fence, holder: leader.holder, value: value || undefined };
}
async function read(transport, name, signal) {
    return transport.send({ method: "GET", path: (0, names_js_1.lockPath)(name), signal });
}
/** Yields a view of the lock, and then each change of that view. */
async function* follow(transport, name, viewOf, signal) {
    let known;
    for (;;) {
        const { body, index } = await read(transport, name, signal);
        const view = viewOf(body);
        const seen = JSON.stringify([view]);
        if (seen !== known)
            yield view;
        known = seen;
        const path = `events?lock=${encodeURIComponent((0, names_js_1.nameText)(name))}&since=${index}&wait=${(0, time_js_1.span)(WATCH_MS)}`;
        try {
            await transport.send({ method: "GET", path, silence: WATCH_MS, patience: schedule_js_1.TIMEOUT_MS.first, signal });
        }
        catch (error) {
            // Silence is normal here, so only the next read can tell an outage.
            if (!(0, errors_js_1.hasCode)(error, "unavailable"))
                throw error;
        }
    }
}
