"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Unavailable = exports.LockLost = exports.Owned = exports.NotAcquired = exports.TenureError = void 0;
exports.refusal = refusal;
exports.hasCode = hasCode;
/** A request failed. `problem` is the server's whole answer, if there is one. */
class TenureError extends Error {
    name = "TenureError";
    code;
    problem;
    constructor(code, message, options) {
        super(message, options);
        this.code = code;
        this.problem = options?.problem;
    }
}
exports.TenureError = TenureError;
/** The lock is held, a limit has no room, or no item is ready: at once, or until the wait ended. */
class NotAcquired extends TenureError {
    name = "NotAcquired";
    /** The names of the holders that were in the way. */
    get holders() {
        return holdersOf(this.problem);
    }
}
exports.NotAcquired = NotAcquired;
/** The `owner` of a claim already holds the lock, or has a waiting booking for it. */
class Owned extends TenureError {
    name = "Owned";
}
exports.Owned = Owned;
/** The holder must not rely on its lock any more. */
class LockLost extends TenureError {
    name = "LockLost";
    constructor(message, options) {
        super("lost", message, options);
    }
}
exports.LockLost = LockLost;
/** No server answered in time. The request may have been executed. */
class Unavailable extends TenureError {
    name = "Unavailable";
    constructor(message) {
        super("unavailable", message);
    }
}
exports.Unavailable = Unavailable;
/** The most holders in a message. */
const NAMED_HOLDERS = 3;
const API_KEY_ADVICE = "give the client a key of this cluster, by apiKey, TENURE_API_KEY or `tenure login`";
const ID_TOKEN_ADVICE = "this library does not exchange TENURE_ID_TOKEN: run `tenure login --key-file FILE`, and set TENURE_API_KEY=@FILE";
function holdersOf(problem) {
    return [...new Set(problem?.holders?.map(({ holder }) => holder))];
}
/** The error for a server's refusal. */
function refusal(problem) {
    const isBusy = ["held", "limited", "wait-timeout", "no-item", "cancelled"].includes(problem.code);
    const field = problem.field ? `${problem.field}: ` : "";
    const holders = holdersOf(problem);
    const more = holders.length > NAMED_HOLDERS ? " and others" : "";
    const heldBy = holders.length > 0 ? `; held by ${holders.slice(0, NAMED_HOLDERS).join(", ")}${more}` : "";
    const message = `${field}${problem.detail} (${problem.code})${heldBy}${adviceFor(problem)}`;
    const kind = isBusy ? NotAcquired : problem.code === "owned" ? Owned : TenureError;
    return new kind(problem.code, message, { problem });
}
function adviceFor({ code, field }) {
    if (code === "unauthenticated")
        return `; ${process.env["TENURE_ID_TOKEN"] ? ID_TOKEN_ADVICE : API_KEY_ADVICE}`;
    if (code !== "unknown-field")
        return "";
    if (field === "detached" || field === "shorten")
        return "; waiting bookings and shortening need version 0.5 on all servers";
    const isOld = field === "owner" || field === "adopt";
    return isOld ? "; owners and exclusive adoption need version 0.3 on all servers" : "";
}
/** Whether `error` has one of these codes. */
function hasCode(error, ...codes) {
    return error instanceof TenureError && codes.includes(error.code);
}
