import { within } from "../abort.js";
import { now } from "../time.js";
import { checkReady } from "./readiness.js";
const INTERVAL_MS = { usual: 300_000, early: 10_000 };
const PAUSE_MS = 20;
const GAIN = { ms: 2, share: 0.2 };
export class Quickest {
    #log;
    #closer = new AbortController();
    #due = now() + INTERVAL_MS.early;
    #chosen;
    #winners = [];
    #unproven = new WeakSet();
    constructor(log) {
        this.#log = log;
    }
    get server() {
        return this.#chosen;
    }
    get isDue() {
        return now() >= this.#due;
    }
    onServed(server) {
        this.#unproven.delete(server);
    }
    onFailure(server) {
        this.#winners = [];
        if (this.#chosen !== server)
            return;
        this.#chosen = undefined;
        this.#due = now() + INTERVAL_MS.early;
    }
    close() {
        this.#closer.abort();
    }
    async measure(servers, own, group) {
        this.#due = now() + INTERVAL_MS.usual;
        if (servers.length < 2)
            return;
        const { signal } = this.#closer;
        const times = new Map();
        for (const server of servers) {
            try {
                await within(PAUSE_MS, [], { signals: [signal], background: true });
                times.set(server, await checkReady(server, group, signal));
            }
            catch (error) {
                if (signal.aborted)
                    return;
                this.#log.write("debug", `GET /readyz failed at ${server.label}: ${String(error)}`);
            }
        }
        this.#compare(times.get(own) ?? 0, times);
    }
    #compare(own, times) {
        const limit = own - Math.max(GAIN.ms, own * GAIN.share);
        const ranking = [...times]
            .filter(([server]) => !this.#unproven.has(server))
            .sort(([, one], [, other]) => one - other);
        const winners = ranking.filter(([, time]) => time <= limit).map(([server]) => server);
        const proved = winners.find((server) => this.#winners.includes(server));
        if (proved)
            this.#unproven.add((this.#chosen = proved));
        this.#winners = proved ? [] : winners;
        if (this.#winners.length > 0)
            this.#due = now() + INTERVAL_MS.early;
    }
}
