import type { Failure } from "./outcome.js";
import { Pace } from "./pace.js";
import type { Key, Request } from "./request.js";
import { now } from "../time.js";

export const TIMEOUT_MS = { first: 2000, most: 20_000 };
const PAUSE_MS = { first: 50, most: 500 };
/** How long one attempt of a claim waits. `old` is for a server that does not know `ask_again`. */
export const ASK_AGAIN_MS = { least: 50, most: 2000, old: 20_000 };
/** A share of a nearer deadline would be too short for a new connection. */
const SHARED_MS_MIN = 1500;

/** The timeouts and pauses of one request, and the time that it has left. */
export class Schedule {
    readonly pace = new Pace();
    timeout: number;
    readonly #usualAskAgain: number;
    readonly #firstTimeout: number;
    /** How long an attempt waits at an older server. If that hangs, time must be left for another. */
    readonly #oldWait: number;
    readonly #patience: number;
    /** The time at which the request fails in any case. */
    readonly #deadline: number;
    readonly #key: Key | undefined;
    #postponed = 0;
    #waitEnd: number;
    #patienceEnd = Infinity;
    #pause = PAUSE_MS.first;
    /** The failures since the last pause. */
    #round: Failure[] = [];

    /** `latency` is how long the last answered attempt took. */
    constructor(request: Request, patience: number, latency: number, hasSeveralServers: boolean) {
        const { timeout = Infinity, wait = 0, silence = 0, key, deadline = Infinity } = request;
        // A silent server must leave time for the next.
        const share = hasSeveralServers ? Math.min(patience, Math.max(deadline - now(), SHARED_MS_MIN)) / 3 : Infinity;
        this.timeout = Math.min(Math.max(Math.min(timeout, share, TIMEOUT_MS.first), 2 * latency), TIMEOUT_MS.most);
        this.#firstTimeout = this.timeout;
        this.#usualAskAgain = wait > 0 ? Math.min(Math.max(this.timeout, ASK_AGAIN_MS.least), ASK_AGAIN_MS.most) : 0;
        this.#oldWait = Math.min(Math.max(Math.min(wait, deadline - now()) / 3, ASK_AGAIN_MS.most), ASK_AGAIN_MS.old);
        this.#patience = patience;
        this.#deadline = deadline;
        this.#key = key;
        this.#waitEnd = now() + wait + silence;
    }

    /** The `ask_again` of a claim that may wait, else 0. Like the timeout, it leaves time for the next server. */
    get askAgain(): number {
        return this.pace.suggested ?? this.#usualAskAgain;
    }

    get left(): number {
        return Math.min(this.#patienceEnd, this.#end) - now();
    }

    get #end(): number {
        return Math.min(
            this.#waitEnd + this.#patience + this.#postponed,
            this.#deadline,
            this.#key?.expires ?? Infinity,
        );
    }

    /** Whether the claim waits longer than an attempt at an older server, which is silent meanwhile. */
    get outlastsOldAttempt(): boolean {
        return this.askAgain > 0 && this.#waitEnd - now() > this.#oldWait;
    }

    /** How long the next attempt may take. The time for which it asks to wait may exceed the patience. */
    timeOfAttempt({ wait, silence = 0 }: Request, isOldForm: boolean): number {
        if (isOldForm && this.outlastsOldAttempt) return Math.min(this.#oldWait, this.#end - now());
        const waiting = wait ? Math.min(Math.max(this.#waitEnd - now(), 0), isOldForm ? Infinity : this.askAgain) : 0;
        return Math.min(waiting + Math.min(this.timeout + silence, this.left), this.#end - now());
    }

    /** The claim still waits, so earlier failures do not count. `sent` is when its attempt began. */
    onWaiting(sent: number, { askAgain = 0 }: Failure): void {
        this.pace.follow(askAgain, Math.min(this.#waitEnd, this.#deadline));
        // A process that was paused beyond its wait has yet to ask for the outcome.
        if (sent < this.#waitEnd) this.#waitEnd = Math.max(this.#waitEnd, now());
        this.#patienceEnd = Infinity;
        this.timeout = this.#firstTimeout;
        this.#pause = PAUSE_MS.first;
        this.#round = [];
    }

    /** The request has queued for so long while the servers answered others, which costs no patience. */
    postpone(ms: number): void {
        this.#postponed += ms;
        this.#patienceEnd += ms;
        if (this.#key?.uncertain === 0) this.#key.expires += ms;
    }

    /** A long poll has its first turn. Its wait at a server uses up no patience. */
    onFirstTurn(): void {
        this.#patienceEnd = Infinity;
    }

    /** A failure starts the patience of a request that has waited. */
    startPatience(): void {
        this.#patienceEnd = Math.min(this.#patienceEnd, now() + this.#patience);
    }

    /** Returns the pause before the next attempt. It is 0 except after a round through all `servers`. */
    onFailure(failure: Failure, servers: number): number {
        this.startPatience();
        if (this.#round.push(failure) < servers) return 0;
        // Not after each attempt: a lease must outlast several dead servers in a row.
        if (this.#round.some(({ kind }) => kind === "timeout"))
            this.timeout = Math.min(this.timeout * 2, TIMEOUT_MS.most);
        const requested = Math.max(...this.#round.map(({ retryAfter = 0 }) => retryAfter));
        const pause = Math.max(this.#pause * (0.5 + Math.random() / 2), Math.min(requested, this.timeout));
        this.#pause = Math.min(this.#pause * 2, PAUSE_MS.most);
        this.#round = [];
        return Math.min(pause, this.left);
    }
}
