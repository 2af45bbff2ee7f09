"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Overdue = void 0;
const outcome_js_1 = require("./outcome.js");
/** Up to two attempts of a renewal that have timed out. They stay open, because their servers may only be slow. */
class Overdue {
    #open = [];
    /** Each resolves if its attempt ends the request. */
    get answers() {
        return this.#open.map(({ answer }) => answer);
    }
    /** The oldest stays until its server times out again: on a slow network, the others must first connect. */
    keep(attempt, server) {
        for (const each of this.#open.splice(this.#open[0]?.server === server ? 0 : 1))
            each.attempt.close();
        const answer = new Promise((resolve) => void attempt.outcome.then((it) => (0, outcome_js_1.isFinal)(it) && resolve(it)));
        this.#open.push({ attempt, server, answer });
    }
    close() {
        for (const { attempt } of this.#open)
            attempt.close();
    }
}
exports.Overdue = Overdue;
