import { hasCode } from "./errors.js";
import type { Key } from "./net/request.js";
import type { Transport } from "./net/transport.js";
import { now } from "./time.js";

const ENTRIES_MAX = 10_000;
/** How long the client tries to withdraw a claim that ends by itself. */
const WITHDRAW_MS = 60_000;
/** The requests at once, while they succeed. */
const BATCH = 16;

interface Entry {
    key: string;
    expires: number;
    onEnded: () => void;
}

/**
 * Withdraws the claims that a client has given up. Hanging up is not enough: a claim with a key keeps its
 * position, and its grant. In an outage only one request is under way, however many claims were cancelled.
 */
export class Withdrawals {
    readonly #transport: Transport;
    readonly #entries = new Set<Entry>();
    #isSending = false;

    constructor(transport: Transport) {
        this.#transport = transport;
    }

    /** Resolves when the claim is withdrawn, or the client has given that up. */
    async add(key: Key, isStatic: boolean): Promise<void> {
        if (key.uncertain === 0) return;
        if (this.#entries.size >= ENTRIES_MAX) return this.#warn(`${ENTRIES_MAX} others wait for that`);
        const expires = isStatic ? Infinity : now() + WITHDRAW_MS;
        const ended = new Promise<void>((onEnded) => this.#entries.add({ key: key.value, expires, onEnded }));
        this.#transport.cleanups.add(ended);
        if (!this.#isSending) void this.#sendAll();
        await ended;
    }

    async #sendAll(): Promise<void> {
        this.#isSending = true;
        let isHealthy = false;
        while (this.#entries.size > 0) {
            const batch: Entry[] = [...this.#entries].slice(0, isHealthy ? BATCH : 1);
            const answered: boolean[] = await Promise.all(batch.map((entry) => this.#send(entry, batch.length > 1)));
            isHealthy = answered.every(Boolean);
            const time = now();
            for (const entry of this.#entries) if (entry.expires <= time) this.#end(entry, "no server answered");
        }
        this.#isSending = false;
    }

    /** Returns whether a server has answered. */
    async #send(entry: Entry, isSingle: boolean): Promise<boolean> {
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
        } catch (error) {
            if (hasCode(error, "unavailable")) return false;
            const isOld = hasCode(error, "not-found", "method-not-allowed", "unsupported");
            this.#end(entry, isOld ? "that needs version 0.3 on all servers" : (error as Error).message);
        }
        return true;
    }

    #end(entry: Entry, failure?: string): void {
        this.#entries.delete(entry);
        entry.onEnded();
        if (failure) this.#warn(failure);
    }

    #warn(why: string): void {
        const outcome = "it may hold its lock until the ttl ends, or a static one until `tenure force-unlock`";
        this.#transport.log.warnOnce(`a cancelled claim is not withdrawn (${why}): ${outcome}`);
    }
}
