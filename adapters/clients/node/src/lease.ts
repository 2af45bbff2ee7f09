// "Renew a lease" of docs/internals/retries.md.
import { LazyAbort, onAbort } from "./abort.js";
import { Attachment } from "./attachment.js";
import { LockLost, TenureError, hasCode } from "./errors.js";
import type { Log } from "./log.js";
import { lockPath } from "./names.js";
import type { GrantBody, RenewedBody } from "./openapi.js";
import type { Answer } from "./net/outcome.js";
import { now, onResume, span, timerMillis } from "./time.js";
import type { Request } from "./net/request.js";
import type { Transport } from "./net/transport.js";

/** The cluster's clock may run fast by 0.05 %, and the client's slow by as much. */
const TRUSTED = 0.999;
/** The work gets a quarter of the ttl to stop, and at most this. */
const STOP_MS = 4000;

export type Grant = Pick<GrantBody, "lock" | "token" | "fence" | "all" | "item" | "remaining_ms">;

export interface LeaseTerms {
    /** `Infinity` for a static lock. */
    ttl: number;
    renews: boolean;
    /** Whether the grant may have a lock delay. */
    mayHaveDelay: boolean;
    /** The `timeout` of its claim. */
    timeout?: number;
    /** The minimum time, which its release names. */
    atLeast?: number;
}

/** How long a lease lasts at least after a renewal. */
export function lengthOf({ ttl_ms, revoked_ms }: RenewedBody): number {
    return Math.min(ttl_ms, revoked_ms ?? Infinity);
}

/** Renews one grant, and decides how long its holder may rely on it. */
export class Lease {
    readonly grant: Grant;
    readonly terms: LeaseTerms;
    readonly transport: Transport;
    readonly #lost = new LazyAbort();
    readonly #work = new LazyAbort();
    readonly #stopped = new LazyAbort();
    readonly #received = now();
    /** When the client sent the request from which the lease counts. */
    #sent: number;
    #length: number;
    #isRevoked = false;
    /** The number of the last renewal, if the servers count them. */
    #number: number | undefined = 0;
    /** The ttl that the program has set. Each renewal names it, since a late copy may have set an earlier one. */
    #chosenTtl: string | undefined;
    /** Resolves when the renewal under way has ended. If two overlapped, the older answer might come last. */
    #renewal: Promise<void> | undefined;
    #isClosed = false;
    #timer: NodeJS.Timeout | undefined;
    #registrations: (() => void)[] = [];
    #attachment: Attachment | undefined;

    /** `sent` is when the client first sent the claim. */
    constructor(transport: Transport, grant: Grant, terms: LeaseTerms, sent: number) {
        this.transport = transport;
        this.grant = grant;
        this.terms = terms;
        this.#sent = sent;
        this.#length = Math.min(terms.ttl, grant.remaining_ms ?? Infinity);
    }

    get log(): Log {
        return this.transport.log;
    }

    /** Aborts at the loss. */
    get signal(): AbortSignal {
        return this.#lost.signal;
    }

    /** Aborts at the loss, or when the program gives the lock up. */
    get workSignal(): AbortSignal {
        return this.#work.signal;
    }

    get isLost(): boolean {
        return this.#lost.isAborted;
    }

    get isRevoked(): boolean {
        return this.#isRevoked;
    }

    get isAttached(): boolean {
        return this.#attachment?.isOpen ?? false;
    }

    /** It counts as lost only because its client was closed. */
    get isIntact(): boolean {
        return this.#isClosed && this.untilLoss > 0;
    }

    /** The time until another client may get the lock. */
    get left(): number {
        return this.#sent + this.#length * TRUSTED - now();
    }

    get untilLoss(): number {
        return this.left - Math.min(this.terms.ttl / 4, STOP_MS);
    }

    /** How long ago the lock was granted, at least. */
    get age(): number {
        return (now() - this.#received) * TRUSTED;
    }

    get untilRenewal(): number {
        return this.#sent + this.terms.ttl / 3 - now();
    }

    /** Whether the holder may rely on the lease. It reads the clock, since a timer may be overdue. */
    holds(): boolean {
        if (!this.#stopped.isAborted && this.untilLoss <= 0) {
            this.lose(this.#isRevoked ? "an operator revoked it" : "it was not renewed in time");
        }
        return !this.#stopped.isAborted;
    }

    throwIfLost(): void {
        if (this.isLost) throw this.signal.reason;
    }

    /** Begins to renew the lease, and to watch for its end. */
    start(): void {
        const { closed } = this.transport;
        closed.throwIfAborted();
        if (this.#length === Infinity) return;
        this.#registrations = [onResume(() => this.#tick()), this.transport.followMembers()];
        if (this.terms.renews) this.#registrations.push(onAbort(closed, () => this.#onClosed()));
        this.#tick();
    }

    /** Lets the grant end with this process. Resolves after the first attempt. */
    attach(): Promise<void> {
        this.#attachment = new Attachment(this);
        return this.#attachment.firstAttempt;
    }

    /** Ends the renewals and the attachment. */
    stop(): void {
        this.#attachment?.stop();
        clearTimeout(this.#timer);
        for (const unregister of this.#registrations.splice(0)) unregister();
        this.#stopped.abort(() => "stopped");
    }

    /** Stops the work under the lock, before a release lets another client have it. */
    giveUp(): void {
        this.holds();
        this.stop();
        this.#work.abort(() => new TenureError("released", `the lock ${this.grant.lock} was released`));
    }

    lose(why: string, cause?: unknown): void {
        if (this.isLost) return;
        this.stop();
        const loss = new LockLost(`the lock ${this.grant.lock} is lost: ${why}`, cause ? { cause } : {});
        const isExpected = !this.terms.renews && this.untilLoss <= 0;
        this.#lost.abort(() => loss);
        this.#work.abort(() => loss); // first, since a logger may block
        this.log.write(isExpected ? "debug" : "warn", loss.message);
    }

    /** Sends a request with the grant's token. `verb` follows the lock's path. */
    send<Body>(verb: string, request: Omit<Request, "path" | "token">): Promise<Answer<Body>> {
        const { lock, token } = this.grant;
        const answer = this.transport.send<Body>({ ...request, path: lockPath(lock) + verb, token });
        if (request.isCleanup) this.transport.cleanups.add(answer);
        return answer;
    }

    /** Takes a refusal that says that the grant has ended for a loss. Returns the error to throw. */
    explain(error: unknown): unknown {
        if (!hasCode(error, "not-held")) return error;
        this.lose("the servers answered that it is not held", error);
        return this.signal.reason;
    }

    async renew(options: Pick<Request, "signal" | "patience" | "deadline" | "background" | "body">): Promise<void> {
        const timeout = this.terms.ttl / 6;
        const body = this.#chosenTtl ? { ttl: this.#chosenTtl } : undefined;
        this.onRenewed(await this.send("", { method: "PATCH", isRenewal: true, timeout, body, ...options }));
    }

    /** Renews at the program's request. Returns how long the lease lasts. */
    async renewByHand(ttl: number | undefined): Promise<number> {
        while (this.#renewal) await this.#renewal;
        const { signal } = this.#stopped;
        const renewal = ttl === undefined ? this.renew({ signal }) : this.#changeTtl(ttl, signal);
        this.#track(renewal);
        this.#tick();
        await renewal;
        return this.#length;
    }

    async #changeTtl(given: number, signal: AbortSignal): Promise<void> {
        signal.throwIfAborted();
        const ttl = Math.max(given, this.terms.atLeast ?? 0);
        // A shorter ttl may take effect without an answer. The servers refuse one for a static lock.
        if (this.#length < Infinity) {
            if (ttl * TRUSTED < this.left) [this.#sent, this.#length] = [now(), ttl];
            this.terms.ttl = Math.min(this.terms.ttl, ttl);
        }
        await this.renew({ signal, body: { ttl: span(ttl), follows: this.#number } });
        this.terms.ttl = ttl;
        this.#chosenTtl = span(ttl);
    }

    #track(renewal: Promise<void>): void {
        const onEnded = () => {
            this.#renewal = undefined;
            this.#tick();
        };
        this.#renewal = renewal.then(onEnded, onEnded);
    }

    onRenewed({ body, sent }: Answer<RenewedBody>): void {
        this.#sent = sent;
        this.#length = lengthOf(body);
        this.#number = body.renewal ?? undefined;
        this.#isRevoked ||= typeof body.revoked_ms === "number";
    }

    #onClosed(): void {
        this.#isClosed = true;
        this.lose("its client was closed");
    }

    /** Does what is due, and sets the timer for the next renewal or the loss. */
    #tick(): void {
        clearTimeout(this.#timer);
        if (!this.holds()) return;
        const { renews } = this.terms;
        if (renews && !this.#renewal && this.untilRenewal <= 0) this.#track(this.#renewInBackground());
        const untilRenewal = renews && !this.#renewal ? this.untilRenewal : Infinity;
        this.#timer = setTimeout(() => this.#tick(), timerMillis(Math.min(untilRenewal, this.untilLoss)));
        if (!renews) this.#timer.unref();
    }

    async #renewInBackground(): Promise<void> {
        try {
            const { signal } = this.#stopped;
            await this.renew({ signal, patience: Infinity, background: true });
        } catch (error) {
            if (this.holds()) this.lose(`its renewal failed: ${(error as Error).message}`, error);
        }
    }
}
