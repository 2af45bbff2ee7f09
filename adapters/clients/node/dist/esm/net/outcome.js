import { refusal } from "../errors.js";
import { Untrusted } from "./authority.js";
import { isRefused } from "./server.js";
import { ProxyRejection } from "./tunnel.js";
export const TIMEOUT = { kind: "timeout", message: "no answer" };
export const WAITING = { kind: "waiting", message: "the claim waits" };
export function isFinal(outcome) {
    return outcome.kind === "success" || outcome.kind === "refusal";
}
export function outcomeOf({ status, headers, bytes }, sent, accepted) {
    const type = headers["content-type"] ?? "";
    if (status === 202 && accepted.asksAgain && type.startsWith("application/json"))
        return waiting(bytes);
    if (status === 202 && !accepted.acceptsTicket)
        return { kind: "failed", message: "no majority has ended the wait" };
    const index = headers["lock-index"];
    const success = (body) => ({ kind: "success", answer: { body, sent, index: String(index) } });
    const json = () => JSON.parse(bytes.toString());
    try {
        if (type.startsWith("application/problem+json"))
            return outcomeOfProblem(json(), accepted);
        if (status < 300 && type.startsWith("application/json"))
            return success(json());
        if (status < 300 && accepted.acceptsBytes && headers["request-id"])
            return success(bytes);
    }
    catch {
    }
    const kind = [401, 403, 413].includes(status) ? "rejected" : "failed";
    const text = type.startsWith("text/plain")
        ? /^[ -~]{1,100}/.exec(bytes.toString("latin1", 0, 100))?.[0]
        : undefined;
    return { kind, message: `status ${status}${text ? `: ${text}` : ", and not an answer of Tenure"}` };
}
function waiting(ticket) {
    try {
        const { ask_again_ms } = JSON.parse(ticket.toString());
        return Number.isInteger(ask_again_ms) ? { ...WAITING, askAgain: ask_again_ms } : WAITING;
    }
    catch {
        return WAITING;
    }
}
function outcomeOfProblem(problem, { isNewForm }) {
    const { code, field, status, retry_after_ms } = problem;
    if (typeof code !== "string")
        throw new TypeError("a problem of Tenure has a code");
    const failure = { message: refusal(problem).message, isNotApplied: problem.outcome === "not_applied" };
    const isOld = isNewForm && code === "unknown-field" && (field === "name" || field === "ask_again");
    if (isOld)
        return { ...failure, kind: "old", isNotApplied: true };
    if (code === "late")
        return { ...failure, kind: "late" };
    if (code === "unauthenticated")
        return { ...failure, kind: "rejected", problem };
    const isLasting = code === "quota" || code === "unsupported";
    if (isLasting || (status !== 429 && status < 500))
        return { kind: "refusal", problem };
    return { ...failure, kind: status === 429 ? "busy" : "failed", retryAfter: retry_after_ms ?? undefined };
}
export function failureOf(error) {
    const isRejected = error instanceof Untrusted || error instanceof ProxyRejection;
    const kind = isRejected ? "rejected" : isRefused(error) ? "not-listening" : "failed";
    return { kind, message: error.message.trim(), mistake: isMistake(error) ? error : undefined };
}
function isMistake(error) {
    return error.name === "TypeError";
}
