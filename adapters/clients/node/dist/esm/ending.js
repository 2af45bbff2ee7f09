import { inspect, types } from "node:util";
import { CLEANUP_MS, within } from "./abort.js";
import { TenureError, hasCode } from "./errors.js";
import { now, span } from "./time.js";
import { newKey } from "./net/request.js";
const REASON_BYTES = 255;
function reasonText(reason) {
    if (reason === undefined || reason === null)
        return undefined;
    const bytes = Buffer.alloc(REASON_BYTES);
    return bytes.toString("utf8", 0, new TextEncoder().encodeInto(textOf(reason), bytes).written) || undefined;
}
function textOf(reason) {
    try {
        const isError = reason instanceof Error || types.isNativeError(reason);
        return isError || typeof reason === "string" ? String(reason) : inspect(reason);
    }
    catch {
        return "";
    }
}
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
            throw new TenureError("not-held", `done() is not possible after ${earlier}(): the attempt has ended`);
        if (this.#hasSucceeded)
            return;
        lease.holds();
        lease.stop();
        if (lease.isLost && !(verb === "release" && lease.isIntact)) {
            await within(CLEANUP_MS, [this.#abandon(reason).catch(() => { })]);
            if (verb === "done")
                throw lease.signal.reason;
            return;
        }
        const last = this.#last;
        const call = last?.verb === verb && now() < last.key.expires ? last : { verb, key: newKey(), reason };
        this.#last = call;
        await (verb === "release" ? this.#release(call.key, last === undefined) : this.#report(call));
        this.#hasSucceeded = true;
    }
    async #release(key, isFirstCall) {
        const lease = this.#lease;
        const patience = Math.min(lease.transport.patience, Math.max(lease.left, CLEANUP_MS));
        const cleanup = { key, patience, isCleanup: true, background: true };
        const released = await this.#sendRelease(cleanup);
        if (released?.already && isFirstCall && lease.left > 0)
            lease.lose("it had ended before its release, which freed nothing");
    }
    async #sendRelease(options) {
        const lease = this.#lease;
        const { atLeast } = lease.terms;
        const send = async (body) => (await lease.send("", { method: "DELETE", body, ...options })).body;
        if (!atLeast)
            return send();
        try {
            return await send({ at_least: span(atLeast) });
        }
        catch (error) {
            if (!hasCode(error, "unknown-field", "invalid"))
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
    async #abandon(reason) {
        const lease = this.#lease;
        const cleanup = { key: newKey(), isCleanup: true, background: true };
        if (lease.grant.item)
            await lease.send(":fail", { method: "POST", body: { reason }, ...cleanup });
        else if (!lease.terms.mayHaveDelay)
            await this.#sendRelease(cleanup);
    }
}
