"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Overdue = void 0;
const outcome_js_1 = require("./outcome.js");
/** The last attempt of a renewal that has timed out. It stays open, because its server may only be slow. */
class Overdue {
    /** Empty, or a promise that resolves if that attempt ends the request. */
    answers = [];
    #attempt;
    /** Keeps this attempt, and closes the one before it. */
    keep(attempt) {
        this.close();
        this.#attempt = attempt;
        this.answers = [new Promise((resolve) => void attempt.outcome.then((each) => (0, outcome_js_1.isFinal)(each) && resolve(each)))];
    }
    close() {
        this.#attempt?.close();
    }
}
exports.Overdue = Overdue;
