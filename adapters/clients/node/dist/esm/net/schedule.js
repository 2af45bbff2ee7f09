import { Pace } from "./pace.js";
import { now } from "../time.js";
export const TIMEOUT_MS = { first: 2000, most: 20_000 };
const PAUSE_MS = { first: 50, most: 500 };
export const ASK_AGAIN_MS = { least: 50, most: 2000, old: 20_000 };
const SHARED_MS_MIN = 1500;
export class Schedule {
    pace = new Pace();
    timeout;
    #usualAskAgain;
    #firstTimeout;
    #oldWait;
    #patience;
    #deadline;
    #key;
    #postponed = 0;
    #waitEnd;
    #patienceEnd = Infinity;
    #pause = PAUSE_MS.first;
    #round = [];
    constructor(request, patience, latency, hasSeveralServers) {
        const { timeout = Infinity, wait = 0, silence = 0, key, deadline = Infinity } = request;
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
    get askAgain() {
        return this.pace.suggested ?? this.#usualAskAgain;
    }
    get left() {
        return Math.min(this.#patienceEnd, this.#end) - now();
    }
    get #end() {
        return Math.min(this.#waitEnd + this.#patience + this.#postponed, this.#deadline, this.#key?.expires ?? Infinity);
    }
    get outlastsOldAttempt() {
        return this.askAgain > 0 && this.#waitEnd - now() > this.#oldWait;
    }
    timeOfAttempt({ wait, silence = 0 }, isOldForm) {
        if (isOldForm && this.outlastsOldAttempt)
            return Math.min(this.#oldWait, this.#end - now());
        const waiting = wait ? Math.min(Math.max(this.#waitEnd - now(), 0), isOldForm ? Infinity : this.askAgain) : 0;
        return Math.min(waiting + Math.min(this.timeout + silence, this.left), this.#end - now());
    }
    onWaiting(sent, { askAgain = 0 }) {
        this.pace.follow(askAgain, Math.min(this.#waitEnd, this.#deadline));
        if (sent < this.#waitEnd)
            this.#waitEnd = Math.max(this.#waitEnd, now());
        this.#patienceEnd = Infinity;
        this.timeout = this.#firstTimeout;
        this.#pause = PAUSE_MS.first;
        this.#round = [];
    }
    postpone(ms) {
        this.#postponed += ms;
        this.#patienceEnd += ms;
        if (this.#key?.uncertain === 0)
            this.#key.expires += ms;
    }
    onFirstTurn() {
        this.#patienceEnd = Infinity;
    }
    startPatience() {
        this.#patienceEnd = Math.min(this.#patienceEnd, now() + this.#patience);
    }
    onFailure(failure, servers) {
        this.startPatience();
        if (this.#round.push(failure) < servers)
            return 0;
        if (this.#round.some(({ kind }) => kind === "timeout"))
            this.timeout = Math.min(this.timeout * 2, TIMEOUT_MS.most);
        const requested = Math.max(...this.#round.map(({ retryAfter = 0 }) => retryAfter));
        const pause = Math.max(this.#pause * (0.5 + Math.random() / 2), Math.min(requested, this.timeout));
        this.#pause = Math.min(this.#pause * 2, PAUSE_MS.most);
        this.#round = [];
        return Math.min(pause, this.left);
    }
}
