import type { Outcome } from "./outcome.js";
/** Lets a claim that is far from its turn ask as rarely as its server suggests. */
export declare class Pace {
    #private;
    /** The next `ask_again`, unless it is the usual one. */
    get suggested(): number | undefined;
    /** Takes the suggestion of a 202, if a silent server would leave time for another before `end`. */
    follow(ms: number, end: number): void;
    onFailure({ kind }: Outcome): void;
}
