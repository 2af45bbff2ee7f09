import { within } from "./abort.js";
import type { Log } from "./log.js";

/** How long `close()` and the end of the process wait for cleanups. */
const SETTLE_MS = 5000;

/** Those that are not empty. */
const busy = new Set<Cleanups>();
const settleAll = () => busy.forEach((cleanups) => void cleanups.settle());

/** The withdrawals and endings of one client that are under way. */
export class Cleanups {
    readonly #log: Log;
    readonly #pending = new Set<Promise<unknown>>();

    constructor(log: Log) {
        this.#log = log;
    }

    add(cleanup: Promise<unknown>): void {
        if (busy.size === 0) process.on("beforeExit", settleAll);
        busy.add(this);
        this.#pending.add(cleanup);
        const remove = () => this.#remove(cleanup);
        cleanup.then(remove, remove);
    }

    /** Waits for them, and reports what is left. That goes on in the background, but is not waited for again. */
    async settle(): Promise<void> {
        const awaited = [...this.#pending];
        await within(SETTLE_MS, [Promise.allSettled(awaited)]);
        const left = awaited.filter((cleanup) => this.#remove(cleanup)).length;
        if (left === 0) return;
        const outcome = "their locks may stay held until the ttl ends, and static ones until `tenure force-unlock`";
        this.#log.write("warn", `no server has confirmed ${left} of the client's withdrawals and releases: ${outcome}`);
    }

    #remove(cleanup: Promise<unknown>): boolean {
        const wasPending = this.#pending.delete(cleanup);
        if (this.#pending.size === 0) busy.delete(this);
        if (busy.size === 0) process.off("beforeExit", settleAll);
        return wasPending;
    }
}
