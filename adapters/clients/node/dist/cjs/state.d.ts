import { type Name } from "./names.js";
import type { LockBody } from "./openapi.js";
import type { Transport } from "./net/transport.js";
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
export declare function stateOf({ state, holders, waiting }: LockBody): LockState;
/** Of several holders of a shared lock, the one that wrote the value leads, or else the first. */
export declare function leaderOf({ holders, written }: LockBody): Leader | undefined;
export declare function read(transport: Transport, name: Name, signal: AbortSignal | undefined): Promise<import("./net/outcome.js").Answer<{
    lock: string;
    state: "free" | "kept" | "delayed" | "held";
    holders: import("./openapi.js").components["schemas"]["HolderBody"][];
    lost?: import("./openapi.js").components["schemas"]["BlockerBody"][];
    waiters: import("./openapi.js").components["schemas"]["WaiterBody"][];
    waiting: number;
    written?: import("./openapi.js").components["schemas"]["CardBody"] | null;
    gate?: number | null;
    tainted_prefix?: import("./openapi.js").components["schemas"]["TaintedPrefixBody"] | null;
}>>;
/** Yields a view of the lock, and then each change of that view. */
export declare function follow<View>(transport: Transport, name: Name, viewOf: (lock: LockBody) => View, signal: AbortSignal | undefined): AsyncGenerator<View, never>;
