import type { Failure } from "./outcome.js";
import { now } from "../time.js";

export const TIMEOUT_MS = { first: 2000, most: 20_000 };
const PAUSE_MS = { first: 50, most: 500 };

export interface Limits {
    /** The timeout of the first attempt. */
    timeout: number;
    /** How long attempts may fail. */
    patience: number;
    /** The time at which the request fails in any case. */
    deadline: number;
}

/** The timeouts and pauses of one request, and the time that it has left. */
export class Schedule {
    readonly #limits: Limits;
    #timeout: number;
    #end: number;
    #pause = PAUSE_MS.first;
    /** The failures since the last pause. */
    #round: Failure[] = [];

    constructor(limits: Limits) {
        this.#limits = limits;
        this.#timeout = limits.timeout;
        this.#end = limits.deadline;
    }

    get timeout(): number {
        return this.#timeout;
    }

    get left(): number {
        return this.#end - now();
    }

    /** A server has the waiting claim, so earlier failures use up no patience. */
    onServerHealthy(): void {
        this.#end = this.#limits.deadline;
    }

    /** A failure starts the patience of a request that has waited. */
    startPatience(): void {
        this.#end = Math.min(this.#end, now() + this.#limits.patience);
    }

    /** Returns the pause before the next attempt. It is 0 except after a round through all `servers`. */
    onFailure(failure: Failure, servers: number): number {
        this.startPatience();
        if (this.#round.push(failure) < servers) return 0;
        // Not after each attempt: a lease must outlast several dead servers in a row.
        if (this.#round.some(({ kind }) => kind === "timeout"))
            this.#timeout = Math.min(this.#timeout * 2, TIMEOUT_MS.most);
        const requested = Math.max(...this.#round.map(({ retryAfter = 0 }) => retryAfter));
        const pause = Math.max(this.#pause * (0.5 + Math.random() / 2), Math.min(requested, this.#timeout));
        this.#pause = Math.min(this.#pause * 2, PAUSE_MS.most);
        this.#round = [];
        return Math.min(pause, this.left);
    }
}
