import { isMainThread } from "node:worker_threads";
import { onAbort, within } from "./abort.js";
import { TenureError, hasCode, refusal } from "./errors.js";
import { lockPath } from "./names.js";
import { outcomeOf } from "./net/outcome.js";
import { withNamesInQuery } from "./net/paths.js";
import { CHECK_MS, checkReady } from "./net/readiness.js";
import { Witness } from "./net/witness.js";
import { now, span } from "./time.js";
const PAUSE_MS = { least: 250, most: 5000 };
const SERVER_ADVICE = "connect directly to servers of version 0.6 or later, without a proxy or NAT";
const warned = new WeakSet();
export class Attachment {
    isOpen = false;
    firstAttempt;
    #lease;
    #stopper = new AbortController();
    #waitOptions = { signals: [this.#stopper.signal], background: true };
    #refusals = new Map();
    #witness;
    #endFirstAttempt;
    constructor(lease) {
        this.#lease = lease;
        this.firstAttempt = new Promise((resolve) => (this.#endFirstAttempt = resolve));
        const unregister = onAbort(lease.transport.closed, () => this.stop());
        void this.#keepAttached()
            .catch(() => { })
            .finally(unregister)
            .finally(this.#endFirstAttempt);
    }
    stop() {
        this.isOpen = false;
        this.#stopper.abort();
        this.#witness?.reset();
    }
    async #keepAttached() {
        if (!isMainThread || "deno" in process.versions || "bun" in process.versions)
            return this.#warn("a worker thread, Deno or Bun may close its connection", "use Node.js's main thread");
        const { directory } = this.#lease.transport;
        let wasOpen = false;
        for (let pause = PAUSE_MS.least;; pause = Math.min(2 * pause, PAUSE_MS.most)) {
            const began = now();
            const servers = directory.all;
            for (const server of servers)
                if (!this.#refusals.has(server) && (await this.#tryAt(server)))
                    wasOpen = true;
            const hasTriedAll = directory.all.every((server) => servers.includes(server));
            const haveAllRefused = directory.all.every((server) => this.#refusals.has(server));
            const [cause] = this.#refusals.values();
            if (cause && (haveAllRefused || (hasTriedAll && !wasOpen)))
                this.#warn(cause, SERVER_ADVICE);
            this.#endFirstAttempt();
            if (haveAllRefused)
                return;
            if (now() - began > PAUSE_MS.most)
                pause = PAUSE_MS.least;
            await within(pause * (0.5 + Math.random() / 2), [], this.#waitOptions);
        }
    }
    async #tryAt(server) {
        try {
            await this.#stayAttachedTo(server);
            this.#refusals.clear();
            return true;
        }
        catch (error) {
            if (hasCode(error, "not-held"))
                this.stop();
            this.#stopper.signal.throwIfAborted();
            const failure = `the attachment failed at ${server.label}: ${error.message}`;
            this.#lease.log.write("debug", failure);
            if (error instanceof TenureError)
                this.#refusals.set(server, failure);
            return false;
        }
    }
    async #stayAttachedTo(server) {
        const { grant, terms, transport } = this.#lease;
        if (server.isProxied)
            throw new TenureError("unsupported", "a forward proxy is in the way");
        if (server.place.group)
            await checkReady(server, server.place.group, this.#stopper.signal);
        const path = transport.pathOf(withNamesInQuery(`${lockPath(grant.lock)}:attach`));
        const witness = (this.#witness = new Witness(terms.atLeast ? { at_least: span(terms.atLeast) } : {}));
        const exchange = server.send({ method: "POST", path, headers: { "lock-token": grant.token }, background: true }, (route, outgoing) => witness.transmit(route, outgoing));
        exchange.answer.catch(() => { });
        try {
            const incoming = await within(CHECK_MS.answer, [exchange.answer], this.#waitOptions);
            if (!incoming)
                throw new Error("no answer");
            transport.directory.onAnswer(server, incoming, {});
            if (!witness.ended) {
                const outcome = outcomeOf(incoming, now(), {});
                throw outcome.kind === "refusal" ? refusal(outcome.problem) : new Error(`status ${incoming.status}`);
            }
            this.isOpen = !this.#stopper.signal.aborted;
            this.#endFirstAttempt();
            await within(Infinity, [witness.ended], this.#waitOptions);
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
