import { hasCode } from "./errors.js";
import { lockPath, nameText } from "./names.js";
import { TIMEOUT_MS } from "./net/schedule.js";
import { span } from "./time.js";
const WATCH_MS = 5000;
export function stateOf({ state, holders, waiting }) {
    return { state, holders: holders.map(({ holder, fence, mode }) => ({ holder, fence, mode })), waiting };
}
export function leaderOf({ holders, written }) {
    const leader = holders.find(({ fence }) => fence === written?.fence) ?? holders[0];
    if (!leader)
        return undefined;
    const value = written?.fence === leader.fence ? written.value : undefined;
    return { fence: leader.fence, holder: leader.holder, value: value || undefined };
}
export async function read(transport, name, signal) {
    return transport.send({ method: "GET", path: lockPath(name), signal });
}
export async function* follow(transport, name, viewOf, signal) {
    let known;
    for (;;) {
        const { body, index } = await read(transport, name, signal);
        const view = viewOf(body);
        const seen = JSON.stringify([view]);
        if (seen !== known)
            yield view;
        known = seen;
        const path = `events?lock=${encodeURIComponent(nameText(name))}&since=${index}&wait=${span(WATCH_MS)}`;
        try {
            await transport.send({ method: "GET", path, silence: WATCH_MS, patience: TIMEOUT_MS.first, signal });
        }
        catch (error) {
            if (!hasCode(error, "unavailable"))
                throw error;
        }
    }
}
