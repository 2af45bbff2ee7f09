"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Quickest = void 0;
const abort_js_1 = require("../abort.js");
const time_js_1 = require("../time.js");
const readiness_js_1 = require("./readiness.js");
/** `early` precedes the first measurement, and one that may confirm a gain. */
const INTERVAL_MS = { usual: 300_000, early: 10_000 };
/** In this pause before each check, the process can exit. */
const PAUSE_MS = 20;
/** A smaller gain does not count, so that clients stay spread over the servers of one site. */
const GAIN = { ms: 2, share: 0.2 };
/** Finds a configured server that answers clearly sooner. Answers start the measurements, so an idle client sends nothing. */
class Quickest {
    #log;
    #closer = new AbortController();
    #due = (0, time_js_1.now)() + INTERVAL_MS.early;
    #chosen;
    /** The servers that were quicker in the last measurement. */
    #winners = [];
    /** Those that were chosen, and have not served since. A quorum-only server is ready, too. */
    #unproven = new WeakSet();
    constructor(log) {
        this.#log = log;
    }
    /** The one that has won twice in a row, unless it has failed since. */
    get server() {
        return this.#chosen;
    }
    get isDue() {
        return (0, time_js_1.now)() >= this.#due;
    }
    onServed(server) {
        this.#unproven.delete(server);
    }
    onFailure(server) {
        this.#winners = [];
        if (this.#chosen !== server)
            return;
        this.#chosen = undefined;
        this.#due = (0, time_js_1.now)() + INTERVAL_MS.early;
    }
    close() {
        this.#closer.abort();
    }
    /** Asks one at a time, or the handshake with one would count against another. It never rejects. */
    async measure(servers, own, group) {
        this.#due = (0, time_js_1.now)() + INTERVAL_MS.usual;
        if (servers.length < 2)
            return;
        const { signal } = this.#closer;
        const times = new Map();
        for (const server of servers) {
            try {
                await (0, abort_js_1.within)(PAUSE_MS, [], { signals: [signal], background: true });
                times.set(server, await (0, readiness_js_1.checkReady)(server, group, signal));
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
            this.#due = (0, time_js_1.now)() + INTERVAL_MS.early;
    }
}
exports.Quickest = Quickest;
