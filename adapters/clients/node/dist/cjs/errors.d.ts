import type { ProblemBody } from "./openapi.js";
/** The servers' codes, and those that the client adds. */
export type Code = ProblemBody["code"] | "lost" | "unavailable" | "closed" | "released";
/** A request failed. `problem` is the server's whole answer, if there is one. */
export declare class TenureError extends Error {
    readonly name: string;
    readonly code: Code;
    readonly problem: ProblemBody | undefined;
    constructor(code: Code, message: string, options?: {
        problem?: ProblemBody;
        cause?: unknown;
    });
}
/** The lock is held, a limit has no room, or no item is ready: at once, or until the wait ended. */
export declare class NotAcquired extends TenureError {
    readonly name = "NotAcquired";
    /** The names of the holders that were in the way. */
    get holders(): string[];
}
/** The `owner` of a claim already holds the lock, or has a waiting booking for it. */
export declare class Owned extends TenureError {
    readonly name = "Owned";
}
/** The holder must not rely on its lock any more. */
export declare class LockLost extends TenureError {
    readonly name = "LockLost";
    constructor(message: string, options?: {
        cause?: unknown;
    });
}
/** No server answered in time. The request may have been executed. */
export declare class Unavailable extends TenureError {
    readonly name = "Unavailable";
    constructor(message: string);
}
/** The error for a server's refusal. */
export declare function refusal(problem: ProblemBody): TenureError;
/** Whether `error` has one of these codes. */
export declare function hasCode(error: unknown, ...codes: Code[]): boolean;
