import { type Attempt, type Final } from "./outcome.js";
import type { Server } from "./server.js";
/** Up to two attempts of a renewal that have timed out. They stay open, because their servers may only be slow. */
export declare class Overdue {
    #private;
    /** Each resolves if its attempt ends the request. */
    get answers(): Promise<Final>[];
    /** The oldest stays until its server times out again: on a slow network, the others must first connect. */
    keep(attempt: Attempt, server: Server): void;
    close(): void;
}
