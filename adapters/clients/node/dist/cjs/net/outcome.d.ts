import type { ProblemBody } from "../openapi.js";
import type { Incoming } from "./exchange.js";
export interface Answer<Body> {
    body: Body;
    /** When the client sent the attempt that was answered. */
    sent: number;
    /** The position of the answer in the log. */
    index: string;
}
/** An attempt that leaves the outcome of its request open. */
export interface Failure {
    /** After `rejected`, another attempt at the same server would fail in the same way. After `old`, in the same form. */
    kind: "waiting" | "old" | "late" | "busy" | "timeout" | "rejected" | "not-listening" | "failed";
    message: string;
    retryAfter?: number;
    /** What the server suggests to a claim that waits. */
    askAgain?: number;
    /** The server says that this attempt had no effect. */
    isNotApplied?: boolean;
    /** Node.js refuses to send the request, because of a mistake of the program. */
    mistake?: TypeError;
    /** A refusal of the API key. It is not final, because a server that lags may not know a new key. */
    problem?: ProblemBody;
}
/** An answer that ends a request. */
export type Final = {
    kind: "success";
    answer: Answer<unknown>;
} | {
    kind: "refusal";
    problem: ProblemBody;
};
export type Outcome = Final | Failure;
/** One try of a request, at one server. */
export interface Attempt {
    /** It never rejects. */
    outcome: Promise<Outcome>;
    close(): void;
}
export declare const TIMEOUT: Failure;
export declare const WAITING: Failure;
export declare function isFinal(outcome: Outcome): outcome is Final;
/** The unusual answers that a request expects. */
export interface Accepted {
    /** The status 202. */
    acceptsTicket?: boolean;
    /** A body that is not JSON. */
    acceptsBytes?: boolean;
    /** The refusal of an older server. */
    isNewForm?: boolean;
    /** The status 202, while the claim waits. */
    asksAgain?: boolean;
}
export declare function outcomeOf({ status, headers, bytes }: Incoming, sent: number, accepted: Accepted): Outcome;
/** The outcome of an attempt whose connection failed. */
export declare function failureOf(error: NodeJS.ErrnoException): Failure;
