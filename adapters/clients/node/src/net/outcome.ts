// The table of outcomes in docs/internals/retries.md.
import { refusal } from "../errors.js";
import type { ProblemBody, TicketBody } from "../openapi.js";
import { Untrusted } from "./authority.js";
import type { Incoming } from "./exchange.js";
import { isRefused } from "./server.js";
import { ProxyRejection } from "./tunnel.js";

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
export type Final = { kind: "success"; answer: Answer<unknown> } | { kind: "refusal"; problem: ProblemBody };

export type Outcome = Final | Failure;

/** One try of a request, at one server. */
export interface Attempt {
    /** It never rejects. */
    outcome: Promise<Outcome>;
    close(): void;
}

export const TIMEOUT: Failure = { kind: "timeout", message: "no answer" };
export const WAITING: Failure = { kind: "waiting", message: "the claim waits" };

export function isFinal(outcome: Outcome): outcome is Final {
    return outcome.kind === "success" || outcome.kind === "refusal";
}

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

export function outcomeOf({ status, headers, bytes }: Incoming, sent: number, accepted: Accepted): Outcome {
    const type = headers["content-type"] ?? "";
    if (status === 202 && accepted.asksAgain && type.startsWith("application/json")) return waiting(bytes);
    if (status === 202 && !accepted.acceptsTicket) return { kind: "failed", message: "no majority has ended the wait" };
    const index = headers["lock-index"];
    const success = (body: unknown): Outcome => ({ kind: "success", answer: { body, sent, index: String(index) } });
    const json = (): unknown => JSON.parse(bytes.toString());
    try {
        if (type.startsWith("application/problem+json")) return outcomeOfProblem(json() as ProblemBody, accepted);
        if (status < 300 && type.startsWith("application/json")) return success(json());
        if (status < 300 && accepted.acceptsBytes && headers["request-id"]) return success(bytes);
    } catch {
        // It is not from a server of Tenure, like an answer of another type.
    }
    // A proxy would refuse the same credentials or the same size again.
    const kind = [401, 403, 413].includes(status) ? "rejected" : "failed";
    // Such as that of a port with TLS to a request without.
    const text = type.startsWith("text/plain")
        ? /^[ -~]{1,100}/.exec(bytes.toString("latin1", 0, 100))?.[0]
        : undefined;
    return { kind, message: `status ${status}${text ? `: ${text}` : ", and not an answer of Tenure"}` };
}

function waiting(ticket: Buffer): Failure {
    try {
        const { ask_again_ms } = JSON.parse(ticket.toString()) as TicketBody;
        return Number.isInteger(ask_again_ms) ? { ...WAITING, askAgain: ask_again_ms! } : WAITING;
    } catch {
        return WAITING;
    }
}

function outcomeOfProblem(problem: ProblemBody, { isNewForm }: Accepted): Outcome {
    const { code, field, status, retry_after_ms } = problem;
    if (typeof code !== "string") throw new TypeError("a problem of Tenure has a code");
    const failure = { message: refusal(problem).message, isNotApplied: problem.outcome === "not_applied" };
    const isOld = isNewForm && code === "unknown-field" && (field === "name" || field === "ask_again");
    if (isOld) return { ...failure, kind: "old", isNotApplied: true };
    if (code === "late") return { ...failure, kind: "late" };
    if (code === "unauthenticated") return { ...failure, kind: "rejected", problem };
    // A key keeps its `quota` for a minute.
    const isLasting = code === "quota" || code === "unsupported";
    if (isLasting || (status !== 429 && status < 500)) return { kind: "refusal", problem };
    return { ...failure, kind: status === 429 ? "busy" : "failed", retryAfter: retry_after_ms ?? undefined };
}

/** The outcome of an attempt whose connection failed. */
export function failureOf(error: NodeJS.ErrnoException): Failure {
    const isRejected = error instanceof Untrusted || error instanceof ProxyRejection;
    const kind = isRejected ? "rejected" : isRefused(error) ? "not-listening" : "failed";
    return { kind, message: error.message.trim(), mistake: isMistake(error) ? error : undefined };
}

/** Its class may be of another realm, as under Jest. */
function isMistake(error: Error): error is TypeError {
    return error.name === "TypeError";
}
