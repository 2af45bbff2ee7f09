"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Pace = void 0;
const time_js_1 = require("../time.js");
const SUGGESTED_MS = { above: 2000, most: 14_000 };
/** How long attempts stay short after a long one has failed, since a proxy may have ended it. */
const DISTRUST_MS = 60_000;
/** Lets a claim that is far from its turn ask as rarely as its server suggests. */
class Pace {
    #suggested;
    #distrustsUntil = -Infinity;
    /** The next `ask_again`, unless it is the usual one. */
    get suggested() {
        return this.#suggested;
    }
    /** Takes the suggestion of a 202, if a silent server would leave time for another before `end`. */
    follow(ms, end) {
        const fits = ms > SUGGESTED_MS.above && ms <= Math.min(SUGGESTED_MS.most, (end - (0, time_js_1.now)()) / 3);
        this.#suggested = fits && (0, time_js_1.now)() >= this.#distrustsUntil ? ms : undefined;
    }
    onFailure({ kind }) {
        if (this.#suggested && kind !== "late")
            this.#distrustsUntil = (0, time_js_1.now)() + DISTRUST_MS;
        this.#suggested = undefined;
    }
}
exports.Pace = Pace;
