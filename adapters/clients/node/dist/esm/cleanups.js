import { within } from "./abort.js";
const SETTLE_MS = 5000;
const busy = new Set();
const settleAll = () => busy.forEach((cleanups) => void cleanups.settle());
export class Cleanups {
    #log;
    #pending = new Set();
    constructor(log) {
        this.#log = log;
    }
    add(cleanup) {
        if (busy.size === 0)
            process.on("beforeExit", settleAll);
        busy.add(this);
        this.#pending.add(cleanup);
        const remove = () => this.#remove(cleanup);
        cleanup.then(remove, remove);
    }
    async settle() {
        const awaited = [...this.#pending];
        await within(SETTLE_MS, [Promise.allSettled(awaited)]);
        const left = awaited.filter((cleanup) => this.#remove(cleanup)).length;
        if (left === 0)
            return;
        const outcome = "their locks may stay held until the ttl ends, and static ones until `tenure force-unlock`";
        this.#log.write("warn", `no server has confirmed ${left} of the client's withdrawals and releases: ${outcome}`);
    }
    #remove(cleanup) {
        const wasPending = this.#pending.delete(cleanup);
        if (this.#pending.size === 0)
            busy.delete(this);
        if (busy.size === 0)
            process.off("beforeExit", settleAll);
        return wasPending;
    }
}
