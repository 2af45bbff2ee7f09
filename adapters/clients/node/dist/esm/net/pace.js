import { now } from "../time.js";
const SUGGESTED_MS = { above: 2000, most: 14_000 };
const DISTRUST_MS = 60_000;
export class Pace {
    #suggested;
    #distrustsUntil = -Infinity;
    get suggested() {
        return this.#suggested;
    }
    follow(ms, end) {
        const fits = ms > SUGGESTED_MS.above && ms <= Math.min(SUGGESTED_MS.most, (end - now()) / 3);
        this.#suggested = fits && now() >= this.#distrustsUntil ? ms : undefined;
    }
    onFailure({ kind }) {
        if (this.#suggested && kind !== "late")
            this.#distrustsUntil = now() + DISTRUST_MS;
        this.#suggested = undefined;
    }
}
