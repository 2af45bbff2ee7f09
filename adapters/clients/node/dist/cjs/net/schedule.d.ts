import type { Failure } from "./outcome.js";
export declare const TIMEOUT_MS: {
    first: number;
    most: number;
};
export interface Limits {
    /** The timeout of the first attempt. */
    timeout: number;
    /** How long attempts may fail. */
    patience: number;
    /** The time at which the request fails in any case. */
    deadline: number;
}
/** The timeouts and pauses of one request, and the time that it has left. */
export declare class Schedule {
    #private;
    constructor(limits: Limits);
    get timeout(): number;
    get left(): number;
    /** A server has the waiting claim, so earlier failures use up no patience. */
    onServerHealthy(): void;
    /** A failure starts the patience of a request that has waited. */
    startPatience(): void;
    /** Returns the pause before the next attempt. It is 0 except after a round through all `servers`. */
    onFailure(failure: Failure, servers: number): number;
}
