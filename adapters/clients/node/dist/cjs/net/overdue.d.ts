import { type Attempt, type Final } from "./outcome.js";
/** The last attempt of a renewal that has timed out. It stays open, because its server may only be slow. */
export declare class Overdue {
    #private;
    /** Empty, or a promise that resolves if that attempt ends the request. */
    answers: Promise<Final>[];
    /** Keeps this attempt, and closes the one before it. */
    keep(attempt: Attempt): void;
    close(): void;
}
