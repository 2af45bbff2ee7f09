import type { Failure } from "./outcome.js";
import { Pace } from "./pace.js";
import type { Request } from "./request.js";
export declare const TIMEOUT_MS: {
    first: number;
    most: number;
};
/** How long one attempt of a claim waits. `old` is for a server that does not know `ask_again`. */
export declare const ASK_AGAIN_MS: {
    least: number;
    most: number;
    old: number;
};
/** The timeouts and pauses of one request, and the time that it has left. */
export declare class Schedule {
    #private;
    readonly pace: Pace;
    timeout: number;
    /** `latency` is how long the last answered attempt took. */
    constructor(request: Request, patience: number, latency: number, hasSeveralServers: boolean);
    /** The `ask_again` of a claim that may wait, else 0. Like the timeout, it leaves time for the next server. */
    get askAgain(): number;
    get left(): number;
    /** Whether the claim waits longer than an attempt at an older server, which is silent meanwhile. */
    get outlastsOldAttempt(): boolean;
    /** How long the next attempt may take. The time for which it asks to wait may exceed the patience. */
    timeOfAttempt({ wait, silence }: Request, isOldForm: boolean): number;
    /** The claim still waits, so earlier failures do not count. `sent` is when its attempt began. */
    onWaiting(sent: number, { askAgain }: Failure): void;
    /** The request has queued for so long while the servers answered others, which costs no patience. */
    postpone(ms: number): void;
    /** A long poll has its first turn. Its wait at a server uses up no patience. */
    onFirstTurn(): void;
    /** A failure starts the patience of a request that has waited. */
    startPatience(): void;
    /** Returns the pause before the next attempt. It is 0 except after a round through all `servers`. */
    onFailure(failure: Failure, servers: number): number;
}
