"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Ending = void 0;
// "End a lease" of docs/internals/retries.md.
const node_util_1 = require("node:util");
const abort_js_1 = require("./abort.js");
const errors_js_1 = require("./errors.js");
const time_js_1 = require("./time.js");
const request_js_1 = require("./net/request.js");
/** The servers keep so much of the reason for a failed item. */
const REASON_BYTES = 255;
/** The text of a reason or an exception, cut to what the servers keep. */
function reasonText(reason) {
    if (reason === undefined || reason === null)
        return undefined;
    const bytes = Buffer.alloc(REASON_BYTES);
    return bytes.toString("utf8", 0, new TextEncoder().encodeInto(textOf(reason), bytes).written) || undefined;
}
function textOf(reason) {
    try {
        // A `DOMException` is not a native error, and an error of another realm is not an `Error`.
        const isError = reason instanceof Error || node_util_1.types.isNativeError(reason);
        return isError || typeof reason === "string" ? String(reason) : (0, node_util_1.inspect)(reason);
    }
    catch {
        return ""; // the attempt must end even so
    }
}
/** Ends one lease. A call can be repeated after an error. */
class Ending {
    #lease;
    #last;
    #hasSucceeded = false;
    /** Calls run one after the other, so that each knows the outcome of the earlier ones. */
    #pending;
    /** The `Lock` objects that share the lease by re-entry, and have not been released. */
    entries = 0;
    constructor(lease) {
        this.#lease = lease;
    }
    /** The call with which the program has ended the lease, or tried to. */
    get verb() {
        return this.#pending?.verb ?? this.#last?.verb;
    }
    async end(verb, reason) {
        while (this.#pending) {
            if (this.#pending.verb === verb)
                return this.#pending.result;
            await this.#pending.result.catch(() => { });
        }
        const result = this.#end(verb, reasonText(reason)).finally(() => (this.#pending = undefined));
        this.#pending = { verb, result };
        return result;
    }
    async #end(verb, reason) {
        const lease = this.#lease;
        const earlier = this.#last?.verb;
        if (verb === "done" && earlier && earlier !== verb)
            throw new errors_js_1.TenureError("not-held", `done() is not possible after ${earlier}(): the attempt has ended`);
        if (this.#hasSucceeded)
            return; // so `fail` and `release` can be in a `finally`
        lease.holds();
        lease.stop();
        if (lease.isLost && !(verb === "release" && lease.isIntact)) {
            await (0, abort_js_1.within)(abort_js_1.CLEANUP_MS, [this.#abandon(reason).catch(() => { })]); // it then goes on in the background
            if (verb === "done")
                throw lease.signal.reason;
            return;
        }
        const last = this.#last;
        const call = last?.verb === verb && (0, time_js_1.now)() < last.key.expires ? last : { verb, key: (0, request_js_1.newKey)(), reason };
        this.#last = call;
        await (verb === "release" ? this.#release(call.key, last === undefined) : this.#report(call));
        this.#hasSucceeded = true;
    }
    async #release(key, isFirstCall) {
        const lease = this.#lease;
        // When the lease is over, a release has nothing left to do.
        const patience = Math.min(lease.transport.patience, Math.max(lease.left, abort_js_1.CLEANUP_MS));
        // The program's wait for it keeps the process alive.
        const cleanup = { key, patience, isCleanup: true, background: true };
        const released = await this.#sendRelease(cleanup);
        if (released?.already && isFirstCall && lease.left > 0)
            lease.lose("it had ended before its release, which freed nothing");
    }
    /**
     * Sends a release, with the lease's minimum time. Servers of version 0.2 refuse that time.
     * Until it has passed, the lease is then left to run out: its ttl is no shorter.
     */
    async #sendRelease(options) {
        const lease = this.#lease;
        const { atLeast } = lease.terms;
        const send = async (body) => (await lease.send("", { method: "DELETE", body, ...options })).body;
        if (!atLeast)
            return send();
        try {
            return await send({ at_least: (0, time_js_1.span)(atLeast) });
        }
        catch (error) {
            if (!(0, errors_js_1.hasCode)(error, "unknown-field", "invalid"))
                throw error;
        }
        if (lease.age >= atLeast)
            return send();
        const why = "a release with a minimum time needs version 0.3 on all servers";
        lease.log.write("warn", `the lock ${lease.grant.lock} stays until its ttl ends: ${why}`);
        return undefined;
    }
    async #report({ verb, key, reason }) {
        try {
            await this.#lease.send(`:${verb}`, {
                method: "POST",
                body: reason ? { reason } : undefined,
                key,
                isCleanup: true,
            });
        }
        catch (error) {
            throw this.#lease.explain(error);
        }
    }
    /** Gives back what may be left of a lost lock. A release would skip a lock delay, so such a lock expires. */
    async #abandon(reason) {
        const lease = this.#lease;
        const cleanup = { key: (0, request_js_1.newKey)(), isCleanup: true, background: true };
        if (lease.grant.item)
            await lease.send(":fail", { method: "POST", body: { reason }, ...cleanup });
        else if (!lease.terms.mayHaveDelay)
            await this.#sendRelease(cleanup);
    }
}
exports.Ending = Ending;
