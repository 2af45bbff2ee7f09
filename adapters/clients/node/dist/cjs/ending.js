"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Ending = void 0;
// "End a lease" of docs/RETRIES.md.
const abort_js_1 = require("./abort.js");
const errors_js_1 = require("./errors.js");
const time_js_1 = require("./time.js");
const transport_js_1 = require("./transport.js");
/** Ends one lease. A call can be repeated after an error. */
class Ending {
    #lease;
    /** The last call, and the key of its requests. */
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
    async end(verb) {
        while (this.#pending) {
            if (this.#pending.verb === verb)
                return this.#pending.result;
            await this.#pending.result.catch(() => { });
        }
        const result = this.#end(verb).finally(() => (this.#pending = undefined));
        this.#pending = { verb, result };
        return result;
    }
    async #end(verb) {
        const lease = this.#lease;
        const earlier = this.#last?.verb;
        if (verb === "done" && earlier && earlier !== verb)
            throw new errors_js_1.TenureError("not-held", `done() is not possible after ${earlier}(): the attempt has ended`);
        if (this.#hasSucceeded)
            return; // so `fail` and `release` can be in a `finally`
        lease.holds();
        lease.stop();
        if (lease.signal.aborted && !(verb === "release" && lease.isIntact)) {
            await (0, abort_js_1.waitForCleanup)(this.#abandon());
            if (verb === "done")
                throw lease.signal.reason;
            return;
        }
        const last = this.#last;
        const key = last?.verb === verb && (0, time_js_1.now)() < last.key.expires ? last.key : (0, transport_js_1.newKey)();
        this.#last = { verb, key };
        await (verb === "release" ? this.#release(key, last === undefined) : this.#report(verb, key));
        this.#hasSucceeded = true;
    }
    async #release(key, isFirstCall) {
        const lease = this.#lease;
        // When the lease is over, a release has nothing left to do.
        const patience = Math.min(lease.patience, Math.max(lease.left, abort_js_1.CLEANUP_MS));
        const { body } = await lease.send("", { method: "DELETE", key, patience, isCleanup: true });
        if (body.already && isFirstCall && lease.left > 0)
            lease.lose("it had ended before its release");
    }
    async #report(verb, key) {
        try {
            await this.#lease.send(`:${verb}`, { method: "POST", key, isCleanup: true });
        }
        catch (error) {
            throw this.#lease.explain(error);
        }
    }
    /** Gives back what may be left of a lost lock. A release would skip a lock delay, so such a lock expires. */
    async #abandon() {
        const lease = this.#lease;
        const cleanup = { key: (0, transport_js_1.newKey)(), isCleanup: true, background: true };
        if (lease.grant.item)
            await lease.send(":fail", { method: "POST", ...cleanup });
        else if (!lease.terms.mayHaveDelay)
            await lease.send("", { method: "DELETE", ...cleanup });
    }
}
exports.Ending = Ending;
