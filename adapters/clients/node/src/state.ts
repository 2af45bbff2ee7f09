// Reads and watches locks.
import { hasCode } from "./errors.js";
import { type Name, lockPath, nameText } from "./names.js";
import type { HolderBody, LockBody } from "./openapi.js";
import { TIMEOUT_MS } from "./net/schedule.js";
import { span } from "./time.js";
import type { Transport } from "./net/transport.js";

/** A watch reads the lock again after this time, since its server may be cut off. */
const WATCH_MS = 5000;

export interface Holder {
    /** Its name, for people. */
    holder: string;
    fence: number;
    /** `exclusive`, `shared`, `permits`, or another mode. */
    mode: string;
}

export interface LockState {
    /** `kept`: it has no holder, but clients wait. `delayed`: it is in its lock delay. */
    state: LockBody["state"];
    holders: Holder[];
    /** The number of waiting claims. */
    waiting: number;
}

export interface Leader {
    fence: number;
    holder: string;
    /** What this leader has published, if anything. */
    value: string | undefined;
}

export function stateOf({ state, holders, waiting }: LockBody): LockState {
    return { state, holders: holders.map(({ holder, fence, mode }: HolderBody) => ({ holder, fence, mode })), waiting };
}

/** Of several holders of a shared lock, the one that wrote the value leads, or else the first. */
export function leaderOf({ holders, written }: LockBody): Leader | undefined {
    const leader = holders.find(({ fence }) => fence === written?.fence) ?? holders[0];
    if (!leader) return undefined;
    const value = written?.fence === leader.fence ? written.value : undefined;
    return { fence: leader.fence, holder: leader.holder, value: value || undefined };
}

export async function read(transport: Transport, name: Name, signal: AbortSignal | undefined) {
    return transport.send<LockBody>({ method: "GET", path: lockPath(name), signal });
}

/** Yields a view of the lock, and then each change of that view. */
export async function* follow<View>(
    transport: Transport,
    name: Name,
    viewOf: (lock: LockBody) => View,
    signal: AbortSignal | undefined,
): AsyncGenerator<View, never> {
    let known: string | undefined;
    for (;;) {
        const { body, index } = await read(transport, name, signal);
        const view = viewOf(body);
        const seen = JSON.stringify([view]);
        if (seen !== known) yield view;
        known = seen;
        const path = `events?lock=${encodeURIComponent(nameText(name))}&since=${index}&wait=${span(WATCH_MS)}`;
        try {
            await transport.send({ method: "GET", path, silence: WATCH_MS, patience: TIMEOUT_MS.first, signal });
        } catch (error) {
            // Silence is normal here, so only the next read can tell an outage.
            if (!hasCode(error, "unavailable")) throw error;
        }
    }
}
