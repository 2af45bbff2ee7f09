"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Schedule = exports.TIMEOUT_MS = void 0;
const time_js_1 = require("../time.js");
exports.TIMEOUT_MS = { first: 2000, most: 20_000 };
const PAUSE_MS = { first: 50, most: 500 };
/** The timeouts and pauses of one request, and the time that it has left. */
class Schedule {
    #limits;
    #timeout;
    #end;
    #pause = PAUSE_MS.first;
    /** The failures since the last pause. */
    #round = [];
    constructor(limits) {
        this.#limits = limits;
        this.#timeout = limits.timeout;
        this.#end = limits.deadline;
    }
    get timeout() {
        return this.#timeout;
    }
    get left() {
        return this.#end - (0, time_js_1.now)();
    }
    /** A server has the waiting claim, so earlier failures use up no patience. */
    onServerHealthy() {
        this.#end = this.#limits.deadline;
    }
    /** A failure starts the patience of a request that has waited. */
    startPatience() {
        this.#end = Math.min(this.#end, (0, time_js_1.now)() + this.#limits.patience);
    }
    /** Returns the pause before the next attempt. It is 0 except after a round through all `servers`. */
    onFailure(failure, servers) {
        this.startPatience();
        if (this.#round.push(failure) < servers)
            return 0;
        // Not after each attempt: a lease must outlast several dead servers in a row.
        if (this.#round.some(({ kind }) => kind === "timeout"))
            this.#timeout = Math.min(this.#timeout * 2, exports.TIMEOUT_MS.most);
        const requested = Math.max(...this.#round.map(({ retryAfter = 0 }) => retryAfter));
        const pause = Math.max(this.#pause * (0.5 + Math.random() / 2), Math.min(requested, this.#timeout));
        this.#pause = Math.min(this.#pause * 2, PAUSE_MS.most);
        this.#round = [];
        return Math.min(pause, this.left);
    }
}
exports.Schedule = Schedule;
