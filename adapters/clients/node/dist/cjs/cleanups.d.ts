import type { Log } from "./log.js";
/** The withdrawals and endings of one client that are under way. */
export declare class Cleanups {
    #private;
    constructor(log: Log);
    add(cleanup: Promise<unknown>): void;
    /** Waits for them, and reports what is left. That goes on in the background, but is not waited for again. */
    settle(): Promise<void>;
}
