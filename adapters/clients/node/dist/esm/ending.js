import { CLEANUP_MS, waitForCleanup } from "./abort.js";
import { TenureError } from "./errors.js";
import { now } from "./time.js";
import { newKey } from "./transport.js";
export class Ending {
    #lease;
    #last;
    #hasSucceeded = false;
    #pending;
    entries = 0;
    constructor(lease) {
        this.#lease = lease;
    }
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
            throw new TenureError("not-held", `done() is not possible after ${earlier}(): the attempt has ended`);
        if (this.#hasSucceeded)
            return;
        lease.holds();
        lease.stop();
        if (lease.signal.aborted && !(verb === "release" && lease.isIntact)) {
            await waitForCleanup(this.#abandon());
            if (verb === "done")
                throw lease.signal.reason;
            return;
        }
        const last = this.#last;
        const key = last?.verb === verb && now() < last.key.expires ? last.key : newKey();
        this.#last = { verb, key };
        await (verb === "release" ? this.#release(key, last === undefined) : this.#report(verb, key));
        this.#hasSucceeded = true;
    }
    async #release(key, isFirstCall) {
        const lease = this.#lease;
        const patience = Math.min(lease.patience, Math.max(lease.left, CLEANUP_MS));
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
    async #abandon() {
        const lease = this.#lease;
        const cleanup = { key: newKey(), isCleanup: true, background: true };
        if (lease.grant.item)
            await lease.send(":fail", { method: "POST", ...cleanup });
        else if (!lease.terms.mayHaveDelay)
            await lease.send("", { method: "DELETE", ...cleanup });
    }
}
