import type { Grant } from "./lease.js";
import type { Lock } from "./lock.js";
import type { Log } from "./log.js";
/** What a claim for named locks asks for. */
export interface Wanted {
    /** The servers, the zone and the holder. Clients that agree in them count as one. */
    scope: string;
    /** The mode of each lock, by its name. */
    modes: ReadonlyMap<string, string>;
    /** One of the locks is enough. */
    isAny: boolean;
    semaphore: {
        permits: number;
        capacity: number;
    } | undefined;
    /** The pairs for limits, as JSON. */
    limits: string | undefined;
    /** In milliseconds. */
    atLeast: number;
    lockDelay: number;
}
/** What a grant gives. A nested claim may use the servers' spelling of a name too. */
export declare function granted(wanted: Wanted, { lock, all }: Grant): Wanted;
/** The lock of the innermost `withLock`, `wrap` or other block in which the caller runs. */
export declare function currentLock(): Lock | undefined;
export declare function runBlock<T>(lock: Lock, wanted: Wanted | undefined, work: () => T | PromiseLike<T>): Promise<T>;
/** Re-enters a lock of the caller's blocks that gives all that is wanted. Permits are never re-entered. */
export declare function reenter(wanted: Wanted, log: Log): Lock | undefined;
/** Refuses a claim that its own block awaits. Listeners and timers inherit the context too, and get a warning. */
export declare function refuseDeadlock(wanted: Wanted, log: Log): Promise<void>;
