import type { Lease } from "./lease.js";
/** Keeps a lease attached to one server after another, until it is stopped. */
export declare class Attachment {
    #private;
    isOpen: boolean;
    /** Resolves when it has opened, or all servers have had an attempt. */
    readonly firstAttempt: Promise<void>;
    constructor(lease: Lease);
    stop(): void;
}
