"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Attachment = void 0;
// The option `releaseOnExit`: an open request by which a server sees the end of this process.
const node_worker_threads_1 = require("node:worker_threads");
const abort_js_1 = require("./abort.js");
const errors_js_1 = require("./errors.js");
const names_js_1 = require("./names.js");
const outcome_js_1 = require("./net/outcome.js");
const paths_js_1 = require("./net/paths.js");
const readiness_js_1 = require("./net/readiness.js");
const witness_js_1 = require("./net/witness.js");
const time_js_1 = require("./time.js");
/** The pause after all servers have had an attempt. */
const PAUSE_MS = { least: 250, most: 5000 };
const SERVER_ADVICE = "connect directly to servers of version 0.6 or later, without a proxy or NAT";
/** The logs of the clients that have warned. */
const warned = new WeakSet();
/** Keeps a lease attached to one server after another, until it is stopped. */
class Attachment {
    isOpen = false;
    /** Resolves when it has opened, or all servers have had an attempt. */
    firstAttempt;
    #lease;
    #stopper = new AbortController();
    #waitOptions = { signals: [this.#stopper.signal], background: true };
    /** The servers that would refuse again, and why. */
    #refusals = new Map();
    #witness;
    #endFirstAttempt;
    constructor(lease) {
        this.#lease = lease;
        this.firstAttempt = new Promise((resolve) => (this.#endFirstAttempt = resolve));
        const unregister = (0, abort_js_1.onAbort)(lease.transport.closed, () => this.stop());
        void this.#keepAttached()
            .catch(() => { }) // it was stopped
            .finally(unregister)
            .finally(this.#endFirstAttempt);
    }
    stop() {
        this.isOpen = false;
        this.#stopper.abort();
        this.#witness?.reset(); // the process may exit before the wait ends
    }
    async #keepAttached() {
        // The end of a worker closes its sockets, while the other threads go on.
        if (!node_worker_threads_1.isMainThread || "deno" in process.versions || "bun" in process.versions)
            return this.#warn("a worker thread, Deno or Bun may close its connection", "use Node.js's main thread");
        const { directory } = this.#lease.transport;
        let wasOpen = false;
        for (let pause = PAUSE_MS.least;; pause = Math.min(2 * pause, PAUSE_MS.most)) {
            const began = (0, time_js_1.now)();
            const servers = directory.all;
            for (const server of servers)
                if (!this.#refusals.has(server) && (await this.#tryAt(server)))
                    wasOpen = true;
            // A refusal may have named the zone's owner.
            const hasTriedAll = directory.all.every((server) => servers.includes(server));
            const haveAllRefused = directory.all.every((server) => this.#refusals.has(server));
            const [cause] = this.#refusals.values();
            if (cause && (haveAllRefused || (hasTriedAll && !wasOpen)))
                this.#warn(cause, SERVER_ADVICE);
            this.#endFirstAttempt();
            if (haveAllRefused)
                return;
            if ((0, time_js_1.now)() - began > PAUSE_MS.most)
                pause = PAUSE_MS.least;
            await (0, abort_js_1.within)(pause * (0.5 + Math.random() / 2), [], this.#waitOptions);
        }
    }
    /** Returns whether it was open there, once that has ended. */
    async #tryAt(server) {
        try {
            await this.#stayAttachedTo(server);
            this.#refusals.clear(); // the zone may have moved to a server that has refused
            return true;
        }
        catch (error) {
            if ((0, errors_js_1.hasCode)(error, "not-held"))
                this.stop();
            this.#stopper.signal.throwIfAborted();
            const failure = `the attachment failed at ${server.label}: ${error.message}`;
            this.#lease.log.write("debug", failure);
            if (error instanceof errors_js_1.TenureError)
                this.#refusals.set(server, failure);
            return false;
        }
    }
    /** Rejects with a `TenureError` if the refusal is lasting. */
    async #stayAttachedTo(server) {
        const { grant, terms, transport } = this.#lease;
        if (server.isProxied)
            throw new errors_js_1.TenureError("unsupported", "a forward proxy is in the way");
        if (server.place.group)
            await (0, readiness_js_1.checkReady)(server, server.place.group, this.#stopper.signal);
        const path = transport.pathOf((0, paths_js_1.withNamesInQuery)(`${(0, names_js_1.lockPath)(grant.lock)}:attach`));
        const witness = (this.#witness = new witness_js_1.Witness(terms.atLeast ? { at_least: (0, time_js_1.span)(terms.atLeast) } : {}));
        const exchange = server.send({ method: "POST", path, headers: { "lock-token": grant.token }, background: true }, (route, outgoing) => witness.transmit(route, outgoing));
        exchange.answer.catch(() => { }); // the wait may end first
        try {
            const incoming = await (0, abort_js_1.within)(readiness_js_1.CHECK_MS.answer, [exchange.answer], this.#waitOptions);
            if (!incoming)
                throw new Error("no answer");
            transport.directory.onAnswer(server, incoming, {});
            if (!witness.ended) {
                const outcome = (0, outcome_js_1.outcomeOf)(incoming, (0, time_js_1.now)(), {});
                throw outcome.kind === "refusal" ? (0, errors_js_1.refusal)(outcome.problem) : new Error(`status ${incoming.status}`);
            }
            this.isOpen = !this.#stopper.signal.aborted;
            this.#endFirstAttempt();
            await (0, abort_js_1.within)(Infinity, [witness.ended], this.#waitOptions);
        }
        finally {
            this.isOpen = false;
            witness.reset();
            exchange.close();
        }
    }
    #warn(cause, advice) {
        const { log, grant } = this.#lease;
        if (warned.has(log))
            return;
        warned.add(log);
        const effect = `releaseOnExit has no effect, so the lock ${grant.lock} is a plain lease`;
        log.write("warn", `${effect} (${cause}): ${advice}, or leave the option out`);
    }
}
exports.Attachment = Attachment;
