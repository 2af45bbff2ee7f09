/** A request failed. `problem` is the server's whole answer, if there is one. */
export class TenureError extends Error {
    name = "TenureError";
    code;
    problem;
    constructor(code, message, options) {
        super(message, options);
        this.code = code;
        this.problem = options?.problem;
    }
}
/** The lock is held, a limit has no room, or no item is ready: at once, or until the wait ended. */
export class NotAcquired extends TenureError {
    name = "NotAcquired";
}
/** The holder must not rely on its lock any more. */
export class LockLost extends TenureError {
    name = "LockLost";
    constructor(message, options) {
        super("lost", message, options);
    }
}
/** No server answered in time. The request may have been executed. */
export class Unavailable extends TenureError {
    name = "Unavailable";
    constructor(message) {
        super("unavailable", message);
    }
}
/** The error for a server's refusal. */
export function refusal(problem) {
    const isBusy = ["held", "limited", "wait-timeout", "no-item", "cancelled"].includes(problem.code);
    const field = problem.field ? `${problem.field}: ` : "";
    const message = `${field}${problem.detail} (${problem.code})`;
    return new (isBusy ? NotAcquired : TenureError)(problem.code, message, { problem });
}
/** Whether `error` has one of these codes. */
export function hasCode(error, ...codes) {
    return error instanceof TenureError && codes.includes(error.code);
}
