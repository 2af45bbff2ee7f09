import { type WaitOptions } from "../abort.js";
import { type Attempt, type Failure, type Outcome } from "./outcome.js";
import type { Schedule } from "./schedule.js";
/** After so much silence the client checks the server. */
export declare function checkInterval(patience: number): number;
/** What a waiting claim can do at one server. */
export interface Target {
    send(needsNewConnection: boolean): Attempt;
    /** Resolves with a failure if the server is not ready. */
    check(): Promise<Failure | undefined>;
    patience: number;
}
/** Keeps a claim open at one server, until that answers or fails its check. */
export declare function waitAt(target: Target, schedule: Schedule, options: WaitOptions): Promise<Outcome>;
