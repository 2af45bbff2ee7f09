import { hasCode } from "./errors.js";
import { now } from "./time.js";
const ENTRIES_MAX = 10_000;
const WITHDRAW_MS = 60_000;
const BATCH = 16;
export class Withdrawals {
    #transport;
    #entries = new Set();
    #isSending = false;
    constructor(transport) {
        this.#transport = transport;
    }
    async add(key, isStatic) {
        if (key.uncertain === 0)
            return;
        if (this.#entries.size >= ENTRIES_MAX)
            return this.#warn(`${ENTRIES_MAX} others wait for that`);
        const expires = isStatic ? Infinity : now() + WITHDRAW_MS;
        const ended = new Promise((onEnded) => this.#entries.add({ key: key.value, expires, onEnded }));
        this.#transport.cleanups.add(ended);
        if (!this.#isSending)
            void this.#sendAll();
        await ended;
    }
    async #sendAll() {
        this.#isSending = true;
        let isHealthy = false;
        while (this.#entries.size > 0) {
            const batch = [...this.#entries].slice(0, isHealthy ? BATCH : 1);
            const answered = await Promise.all(batch.map((entry) => this.#send(entry, batch.length > 1)));
            isHealthy = answered.every(Boolean);
            const time = now();
            for (const entry of this.#entries)
                if (entry.expires <= time)
                    this.#end(entry, "no server answered");
        }
        this.#isSending = false;
    }
    async #send(entry, isSingle) {
        const headers = { "idempotency-key": entry.key };
        const deadline = Math.min(entry.expires, now() + WITHDRAW_MS);
        const cleanup = { isCleanup: true, background: true, patience: WITHDRAW_MS, deadline, isSingle };
        try {
            await this.#transport.send({
                method: "POST",
                path: "claims:withdraw",
                headers,
                ...cleanup,
                isPersistent: true,
            });
            this.#end(entry);
        }
        catch (error) {
            if (hasCode(error, "unavailable"))
                return false;
            const isOld = hasCode(error, "not-found", "method-not-allowed", "unsupported");
            this.#end(entry, isOld ? "that needs version 0.3 on all servers" : error.message);
        }
        return true;
    }
    #end(entry, failure) {
        this.#entries.delete(entry);
        entry.onEnded();
        if (failure)
            this.#warn(failure);
    }
    #warn(why) {
        const outcome = "it may hold its lock until the ttl ends, or a static one until `tenure force-unlock`";
        this.#transport.log.warnOnce(`a cancelled claim is not withdrawn (${why}): ${outcome}`);
    }
}
