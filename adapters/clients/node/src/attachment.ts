// The option `releaseOnExit`: an open request by which a server sees the end of this process.
import { isMainThread } from "node:worker_threads";
import { onAbort, within } from "./abort.js";
import { TenureError, hasCode, refusal } from "./errors.js";
import type { Lease } from "./lease.js";
import type { Log } from "./log.js";
import { lockPath } from "./names.js";
import { outcomeOf } from "./net/outcome.js";
import { withNamesInQuery } from "./net/paths.js";
import { CHECK_MS, checkReady } from "./net/readiness.js";
import type { Server } from "./net/server.js";
import { Witness } from "./net/witness.js";
import { now, span } from "./time.js";

/** The pause after all servers have had an attempt. */
const PAUSE_MS = { least: 250, most: 5000 };
const SERVER_ADVICE = "connect directly to servers of version 0.6 or later, without a proxy or NAT";

/** The logs of the clients that have warned. */
const warned = new WeakSet<Log>();

/** Keeps a lease attached to one server after another, until it is stopped. */
export class Attachment {
    isOpen = false;
    /** Resolves when it has opened, or all servers have had an attempt. */
    readonly firstAttempt: Promise<void>;
    readonly #lease: Lease;
    readonly #stopper = new AbortController();
    readonly #waitOptions = { signals: [this.#stopper.signal], background: true };
    /** The servers that would refuse again, and why. */
    readonly #refusals = new Map<Server, string>();
    #witness: Witness | undefined;
    #endFirstAttempt!: () => void;

    constructor(lease: Lease) {
        this.#lease = lease;
        this.firstAttempt = new Promise((resolve) => (this.#endFirstAttempt = resolve));
        const unregister = onAbort(lease.transport.closed, () => this.stop());
        void this.#keepAttached()
            .catch(() => {}) // it was stopped
            .finally(unregister)
            .finally(this.#endFirstAttempt);
    }

    stop(): void {
        this.isOpen = false;
        this.#stopper.abort();
        this.#witness?.reset(); // the process may exit before the wait ends
    }

    async #keepAttached(): Promise<void> {
        // The end of a worker closes its sockets, while the other threads go on.
        if (!isMainThread || "deno" in process.versions || "bun" in process.versions)
            return this.#warn("a worker thread, Deno or Bun may close its connection", "use Node.js's main thread");
        const { directory } = this.#lease.transport;
        let wasOpen = false;
        for (let pause = PAUSE_MS.least; ; pause = Math.min(2 * pause, PAUSE_MS.most)) {
            const began = now();
            const servers = directory.all;
            for (const server of servers)
                if (!this.#refusals.has(server) && (await this.#tryAt(server))) wasOpen = true;
            // A refusal may have named the zone's owner.
            const hasTriedAll = directory.all.every((server) => servers.includes(server));
            const haveAllRefused = directory.all.every((server) => this.#refusals.has(server));
            const [cause] = this.#refusals.values();
            if (cause && (haveAllRefused || (hasTriedAll && !wasOpen))) this.#warn(cause, SERVER_ADVICE);
            this.#endFirstAttempt();
            if (haveAllRefused) return;
            if (now() - began > PAUSE_MS.most) pause = PAUSE_MS.least;
            await within(pause * (0.5 + Math.random() / 2), [], this.#waitOptions);
        }
    }

    /** Returns whether it was open there, once that has ended. */
    async #tryAt(server: Server): Promise<boolean> {
        try {
            await this.#stayAttachedTo(server);
            this.#refusals.clear(); // the zone may have moved to a server that has refused
            return true;
        } catch (error) {
            if (hasCode(error, "not-held")) this.stop();
            this.#stopper.signal.throwIfAborted();
            const failure = `the attachment failed at ${server.label}: ${(error as Error).message}`;
            this.#lease.log.write("debug", failure);
            if (error instanceof TenureError) this.#refusals.set(server, failure);
            return false;
        }
    }

    /** Rejects with a `TenureError` if the refusal is lasting. */
    async #stayAttachedTo(server: Server): Promise<void> {
        const { grant, terms, transport } = this.#lease;
        if (server.isProxied) throw new TenureError("unsupported", "a forward proxy is in the way");
        if (server.place.group) await checkReady(server, server.place.group, this.#stopper.signal);
        const path = transport.pathOf(withNamesInQuery(`${lockPath(grant.lock)}:attach`));
        const witness = (this.#witness = new Witness(terms.atLeast ? { at_least: span(terms.atLeast) } : {}));
        const exchange = server.send(
            { method: "POST", path, headers: { "lock-token": grant.token }, background: true },
            (route, outgoing) => witness.transmit(route, outgoing),
        );
        exchange.answer.catch(() => {}); // the wait may end first
        try {
            const incoming = await within(CHECK_MS.answer, [exchange.answer], this.#waitOptions);
            if (!incoming) throw new Error("no answer");
            transport.directory.onAnswer(server, incoming, {});
            if (!witness.ended) {
                const outcome = outcomeOf(incoming, now(), {});
                throw outcome.kind === "refusal" ? refusal(outcome.problem) : new Error(`status ${incoming.status}`);
            }
            this.isOpen = !this.#stopper.signal.aborted;
            this.#endFirstAttempt();
            await within(Infinity, [witness.ended], this.#waitOptions);
        } finally {
            this.isOpen = false;
            witness.reset();
            exchange.close();
        }
    }

    #warn(cause: string, advice: string): void {
        const { log, grant } = this.#lease;
        if (warned.has(log)) return;
        warned.add(log);
        const effect = `releaseOnExit has no effect, so the lock ${grant.lock} is a plain lease`;
        log.write("warn", `${effect} (${cause}): ${advice}, or leave the option out`);
    }
}
