import { now } from "../time.js";
import type { Outcome } from "./outcome.js";

const SUGGESTED_MS = { above: 2000, most: 14_000 };
/** How long attempts stay short after a long one has failed, since a proxy may have ended it. */
const DISTRUST_MS = 60_000;

/** Lets a claim that is far from its turn ask as rarely as its server suggests. */
export class Pace {
    #suggested: number | undefined;
    #distrustsUntil = -Infinity;

    /** The next `ask_again`, unless it is the usual one. */
    get suggested(): number | undefined {
        return this.#suggested;
    }

    /** Takes the suggestion of a 202, if a silent server would leave time for another before `end`. */
    follow(ms: number, end: number): void {
        const fits = ms > SUGGESTED_MS.above && ms <= Math.min(SUGGESTED_MS.most, (end - now()) / 3);
        this.#suggested = fits && now() >= this.#distrustsUntil ? ms : undefined;
    }

    onFailure({ kind }: Outcome): void {
        if (this.#suggested && kind !== "late") this.#distrustsUntil = now() + DISTRUST_MS;
        this.#suggested = undefined;
    }
}
