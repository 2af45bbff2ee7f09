"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.WAITING = exports.TIMEOUT = void 0;
exports.isFinal = isFinal;
exports.outcomeOf = outcomeOf;
exports.failureOf = failureOf;
// The table of outcomes in docs/internals/retries.md.
const errors_js_1 = require("../errors.js");
const authority_js_1 = require("./authority.js");
const server_js_1 = require("./server.js");
const tunnel_js_1 = require("./tunnel.js");
exports.TIMEOUT = { kind: "timeout", message: "no answer" };
exports.WAITING = { kind: "waiting", message: "the claim waits" };
function isFinal(outcome) {
    return outcome.kind === "success" || outcome.kind === "refusal";
}
function outcomeOf({ status, headers, bytes }, sent, accepted) {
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
function waiting(ticket) {
    try {
        const { ask_again_ms } = JSON.parse(ticket.toString());
        return Number.isInteger(ask_again_ms) ? { ...exports.WAITING, askAgain: ask_again_ms } : exports.WAITING;
    }
    catch {
        return exports.WAITING;
    }
}
function outcomeOfProblem(problem, { isNewForm }) {
    const { code, field, status, retry_after_ms } = problem;
    if (typeof code !== "string")
        throw new TypeError("a problem of Tenure has a code");
    const failure = { message: (0, errors_js_1.refusal)(problem).message, isNotApplied: problem.outcome === "not_applied" };
    const isOld = isNewForm && code === "unknown-field" && (field === "name" || field === "ask_again");
    if (isOld)
        return { ...failure, kind: "old", isNotApplied: true };
    if (code === "late")
        return { ...failure, kind: "late" };
    if (code === "unauthenticated")
        return { ...failure, kind: "rejected", problem };
    // A key keeps its `quota` for a minute.
    const isLasting = code === "quota" || code === "unsupported";
    if (isLasting || (status !== 429 && status < 500))
        return { kind: "refusal", problem };
    return { ...failure, kind: status === 429 ? "busy" : "failed", retryAfter: retry_after_ms ?? undefined };
}
/** The outcome of an attempt whose connection failed. */
function failureOf(error) {
    const isRejected = error instanceof authority_js_1.Untrusted || error instanceof tunnel_js_1.ProxyRejection;
    const kind = isRejected ? "rejected" : (0, server_js_1.isRefused)(error) ? "not-listening" : "failed";
    return { kind, message: error.message.trim(), mistake: isMistake(error) ? error : undefined };
}
/** Its class may be of another realm, as under Jest. */
function isMistake(error) {
    return error.name === "TypeError";
}
