import type { ProblemBody } from "./openapi.js";

/** The servers' codes, and those that the client adds. */
export type Code = ProblemBody["code"] | "lost" | "unavailable" | "closed" | "released";

/** A request failed. `problem` is the server's whole answer, if there is one. */
export class TenureError extends Error {
    override readonly name: string = "TenureError";
    readonly code: Code;
    readonly problem: ProblemBody | undefined;

    constructor(code: Code, message: string, options?: { problem?: ProblemBody; cause?: unknown }) {
        super(message, options);
        this.code = code;
        this.problem = options?.problem;
    }
}

/** The lock is held, a limit has no room, or no item is ready: at once, or until the wait ended. */
export class NotAcquired extends TenureError {
    override readonly name = "NotAcquired";

    /** The names of the holders that were in the way. */
    get holders(): string[] {
        return holdersOf(this.problem);
    }
}

/** The `owner` of a claim already holds the lock, or has a waiting booking for it. */
export class Owned extends TenureError {
    override readonly name = "Owned";
}

/** The holder must not rely on its lock any more. */
export class LockLost extends TenureError {
    override readonly name = "LockLost";

    constructor(message: string, options?: { cause?: unknown }) {
        super("lost", message, options);
    }
}

/** No server answered in time. The request may have been executed. */
export class Unavailable extends TenureError {
    override readonly name = "Unavailable";

    constructor(message: string) {
        super("unavailable", message);
    }
}

/** The most holders in a message. */
const NAMED_HOLDERS = 3;
const API_KEY_ADVICE = "give the client a key of this cluster, by apiKey, TENURE_API_KEY or `tenure login`";
const ID_TOKEN_ADVICE =
    "this library does not exchange TENURE_ID_TOKEN: run `tenure login --key-file FILE`, and set TENURE_API_KEY=@FILE";

function holdersOf(problem: ProblemBody | undefined): string[] {
    return [...new Set(problem?.holders?.map(({ holder }) => holder))];
}

/** The error for a server's refusal. */
export function refusal(problem: ProblemBody): TenureError {
    const isBusy = ["held", "limited", "wait-timeout", "no-item", "cancelled"].includes(problem.code);
    const field = problem.field ? `${problem.field}: ` : "";
    const holders = holdersOf(problem);
    const more = holders.length > NAMED_HOLDERS ? " and others" : "";
    const heldBy = holders.length > 0 ? `; held by ${holders.slice(0, NAMED_HOLDERS).join(", ")}${more}` : "";
    const message = `${field}${problem.detail} (${problem.code})${heldBy}${adviceFor(problem)}`;
    const kind = isBusy ? NotAcquired : problem.code === "owned" ? Owned : TenureError;
    return new kind(problem.code, message, { problem });
}

function adviceFor({ code, field }: ProblemBody): string {
    if (code === "unauthenticated") return `; ${process.env["TENURE_ID_TOKEN"] ? ID_TOKEN_ADVICE : API_KEY_ADVICE}`;
    if (code !== "unknown-field") return "";
    if (field === "detached" || field === "shorten")
        return "; waiting bookings and shortening need version 0.5 on all servers";
    const isOld = field === "owner" || field === "adopt";
    return isOld ? "; owners and exclusive adoption need version 0.3 on all servers" : "";
}

/** Whether `error` has one of these codes. */
export function hasCode(error: unknown, ...codes: Code[]): boolean {
    return error instanceof TenureError && codes.includes(error.code);
}
