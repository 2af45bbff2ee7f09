// "End a lease" of docs/RETRIES.md.
import { CLEANUP_MS, waitForCleanup } from "./abort.js";
import { TenureError } from "./errors.js";
import type { Lease } from "./lease.js";
import type { ReleasedBody } from "./openapi.js";
import { now } from "./time.js";
import { type Key, newKey } from "./transport.js";

export type Verb = "release" | "done" | "fail";

/** Ends one lease. A call can be repeated after an error. */
export class Ending {
    readonly #lease: Lease;
    /** The last call, and the key of its requests. */
    #last: { verb: Verb; key: Key } | undefined;
    #hasSucceeded = false;
    /** Calls run one after the other, so that each knows the outcome of the earlier ones. */
    #pending: { verb: Verb; result: Promise<void> } | undefined;
    /** The `Lock` objects that share the lease by re-entry, and have not been released. */
    entries = 0;

    constructor(lease: Lease) {
        this.#lease = lease;
    }

    /** The call with which the program has ended the lease, or tried to. */
    get verb(): Verb | undefined {
        return this.#pending?.verb ?? this.#last?.verb;
    }

    async end(verb: Verb): Promise<void> {
        while (this.#pending) {
            if (this.#pending.verb === verb) return this.#pending.result;
            await this.#pending.result.catch(() => {});
        }
        const result = this.#end(verb).finally(() => (this.#pending = undefined));
        this.#pending = { verb, result };
        return result;
    }

    async #end(verb: Verb): Promise<void> {
        const lease = this.#lease;
        const earlier = this.#last?.verb;
        if (verb === "done" && earlier && earlier !== verb)
            throw new TenureError("not-held", `done() is not possible after ${earlier}(): the attempt has ended`);
        if (this.#hasSucceeded) return; // so `fail` and `release` can be in a `finally`
        lease.holds();
        lease.stop();
        if (lease.signal.aborted && !(verb === "release" && lease.isIntact)) {
            await waitForCleanup(this.#abandon());
            if (verb === "done") throw lease.signal.reason;
            return;
        }
        const last = this.#last;
        const key = last?.verb === verb && now() < last.key.expires ? last.key : newKey();
        this.#last = { verb, key };
        await (verb === "release" ? this.#release(key, last === undefined) : this.#report(verb, key));
        this.#hasSucceeded = true;
    }

    async #release(key: Key, isFirstCall: boolean): Promise<void> {
        const lease = this.#lease;
        // When the lease is over, a release has nothing left to do.
        const patience = Math.min(lease.patience, Math.max(lease.left, CLEANUP_MS));
        const { body } = await lease.send<ReleasedBody>("", { method: "DELETE", key, patience, isCleanup: true });
        if (body.already && isFirstCall && lease.left > 0) lease.lose("it had ended before its release");
    }

    async #report(verb: Verb, key: Key): Promise<void> {
        try {
            await this.#lease.send(`:${verb}`, { method: "POST", key, isCleanup: true });
        } catch (error) {
            throw this.#lease.explain(error);
        }
    }

    /** Gives back what may be left of a lost lock. A release would skip a lock delay, so such a lock expires. */
    async #abandon(): Promise<void> {
        const lease = this.#lease;
        const cleanup = { key: newKey(), isCleanup: true, background: true };
        if (lease.grant.item) await lease.send(":fail", { method: "POST", ...cleanup });
        else if (!lease.terms.mayHaveDelay) await lease.send("", { method: "DELETE", ...cleanup });
    }
}
