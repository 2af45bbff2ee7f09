import { within } from "../abort.js";
import type { Log } from "../log.js";
import { now } from "../time.js";
import { checkReady } from "./readiness.js";
import type { Server } from "./server.js";

/** `early` precedes the first measurement, and one that may confirm a gain. */
const INTERVAL_MS = { usual: 300_000, early: 10_000 };
/** In this pause before each check, the process can exit. */
const PAUSE_MS = 20;
/** A smaller gain does not count, so that clients stay spread over the servers of one site. */
const GAIN = { ms: 2, share: 0.2 };

/** Finds a configured server that answers clearly sooner. Answers start the measurements, so an idle client sends nothing. */
export class Quickest {
    readonly #log: Log;
    readonly #closer = new AbortController();
    #due = now() + INTERVAL_MS.early;
    #chosen: Server | undefined;
    /** The servers that were quicker in the last measurement. */
    #winners: Server[] = [];
    /** Those that were chosen, and have not served since. A quorum-only server is ready, too. */
    readonly #unproven = new WeakSet<Server>();

    constructor(log: Log) {
        this.#log = log;
    }

    /** The one that has won twice in a row, unless it has failed since. */
    get server(): Server | undefined {
        return this.#chosen;
    }

    get isDue(): boolean {
        return now() >= this.#due;
    }

    onServed(server: Server): void {
        this.#unproven.delete(server);
    }

    onFailure(server: Server): void {
        this.#winners = [];
        if (this.#chosen !== server) return;
        this.#chosen = undefined;
        this.#due = now() + INTERVAL_MS.early;
    }

    close(): void {
        this.#closer.abort();
    }

    /** Asks one at a time, or the handshake with one would count against another. It never rejects. */
    async measure(servers: Server[], own: Server, group: string): Promise<void> {
        this.#due = now() + INTERVAL_MS.usual;
        if (servers.length < 2) return;
        const { signal } = this.#closer;
        const times = new Map<Server, number>();
        for (const server of servers) {
            try {
                await within(PAUSE_MS, [], { signals: [signal], background: true });
                times.set(server, await checkReady(server, group, signal));
            } catch (error) {
                if (signal.aborted) return;
                this.#log.write("debug", `GET /readyz failed at ${server.label}: ${String(error)}`);
            }
        }
        this.#compare(times.get(own) ?? 0, times);
    }

    #compare(own: number, times: Map<Server, number>): void {
        const limit = own - Math.max(GAIN.ms, own * GAIN.share);
        const ranking = [...times]
            .filter(([server]) => !this.#unproven.has(server))
            .sort(([, one], [, other]) => one - other);
        const winners = ranking.filter(([, time]) => time <= limit).map(([server]) => server);
        const proved = winners.find((server) => this.#winners.includes(server));
        if (proved) this.#unproven.add((this.#chosen = proved));
        this.#winners = proved ? [] : winners;
        if (this.#winners.length > 0) this.#due = now() + INTERVAL_MS.early;
    }
}
