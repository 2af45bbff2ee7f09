import type { Lease } from "./lease.js";
export type Verb = "release" | "done" | "fail";
/** Ends one lease. A call can be repeated after an error. */
export declare class Ending {
    #private;
    /** The `Lock` objects that share the lease by re-entry, and have not been released. */
    entries: number;
    constructor(lease: Lease);
    /** The call with which the program has ended the lease, or tried to. */
    get verb(): Verb | undefined;
    end(verb: Verb, reason?: unknown): Promise<void>;
}
