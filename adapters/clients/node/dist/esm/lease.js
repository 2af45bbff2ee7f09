import { LazyAbort, onAbort } from "./abort.js";
import { Attachment } from "./attachment.js";
import { LockLost, TenureError, hasCode } from "./errors.js";
import { lockPath } from "./names.js";
import { now, onResume, span, timerMillis } from "./time.js";
const TRUSTED = 0.999;
const STOP_MS = 4000;
export function lengthOf({ ttl_ms, revoked_ms }) {
    return Math.min(ttl_ms, revoked_ms ?? Infinity);
}
export class Lease {
    grant;
    terms;
    transport;
    #lost = new LazyAbort();
    #work = new LazyAbort();
    #stopped = new LazyAbort();
    #received = now();
    #sent;
    #length;
    #isRevoked = false;
    #number = 0;
    #chosenTtl;
    #renewal;
    #isClosed = false;
    #timer;
    #registrations = [];
    #attachment;
    constructor(transport, grant, terms, sent) {
        this.transport = transport;
        this.grant = grant;
        this.terms = terms;
        this.#sent = sent;
        this.#length = Math.min(terms.ttl, grant.remaining_ms ?? Infinity);
    }
    get log() {
        return this.transport.log;
    }
    get signal() {
        return this.#lost.signal;
    }
    get workSignal() {
        return this.#work.signal;
    }
    get isLost() {
        return this.#lost.isAborted;
    }
    get isRevoked() {
        return this.#isRevoked;
    }
    get isAttached() {
        return this.#attachment?.isOpen ?? false;
    }
    get isIntact() {
        return this.#isClosed && this.untilLoss > 0;
    }
    get left() {
        return this.#sent + this.#length * TRUSTED - now();
    }
    get untilLoss() {
        return this.left - Math.min(this.terms.ttl / 4, STOP_MS);
    }
    get age() {
        return (now() - this.#received) * TRUSTED;
    }
    get untilRenewal() {
        return this.#sent + this.terms.ttl / 3 - now();
    }
    holds() {
        if (!this.#stopped.isAborted && this.untilLoss <= 0) {
            this.lose(this.#isRevoked ? "an operator revoked it" : "it was not renewed in time");
        }
        return !this.#stopped.isAborted;
    }
    throwIfLost() {
        if (this.isLost)
            throw this.signal.reason;
    }
    start() {
        const { closed } = this.transport;
        closed.throwIfAborted();
        if (this.#length === Infinity)
            return;
        this.#registrations = [onResume(() => this.#tick()), this.transport.followMembers()];
        if (this.terms.renews)
            this.#registrations.push(onAbort(closed, () => this.#onClosed()));
        this.#tick();
    }
    attach() {
        this.#attachment = new Attachment(this);
        return this.#attachment.firstAttempt;
    }
    stop() {
        this.#attachment?.stop();
        clearTimeout(this.#timer);
        for (const unregister of this.#registrations.splice(0))
            unregister();
        this.#stopped.abort(() => "stopped");
    }
    giveUp() {
        this.holds();
        this.stop();
        this.#work.abort(() => new TenureError("released", `the lock ${this.grant.lock} was released`));
    }
    lose(why, cause) {
        if (this.isLost)
            return;
        this.stop();
        const loss = new LockLost(`the lock ${this.grant.lock} is lost: ${why}`, cause ? { cause } : {});
        const isExpected = !this.terms.renews && this.untilLoss <= 0;
        this.#lost.abort(() => loss);
        this.#work.abort(() => loss);
        this.log.write(isExpected ? "debug" : "warn", loss.message);
    }
    send(verb, request) {
        const { lock, token } = this.grant;
        const answer = this.transport.send({ ...request, path: lockPath(lock) + verb, token });
        if (request.isCleanup)
            this.transport.cleanups.add(answer);
        return answer;
    }
    explain(error) {
        if (!hasCode(error, "not-held"))
            return error;
        this.lose("the servers answered that it is not held", error);
        return this.signal.reason;
    }
    async renew(options) {
        const timeout = this.terms.ttl / 6;
        const body = this.#chosenTtl ? { ttl: this.#chosenTtl } : undefined;
        this.onRenewed(await this.send("", { method: "PATCH", isRenewal: true, timeout, body, ...options }));
    }
    async renewByHand(ttl) {
        while (this.#renewal)
            await this.#renewal;
        const { signal } = this.#stopped;
        const renewal = ttl === undefined ? this.renew({ signal }) : this.#changeTtl(ttl, signal);
        this.#track(renewal);
        this.#tick();
        await renewal;
        return this.#length;
    }
    async #changeTtl(given, signal) {
        signal.throwIfAborted();
        const ttl = Math.max(given, this.terms.atLeast ?? 0);
        if (this.#length < Infinity) {
            if (ttl * TRUSTED < this.left)
                [this.#sent, this.#length] = [now(), ttl];
            this.terms.ttl = Math.min(this.terms.ttl, ttl);
        }
        await this.renew({ signal, body: { ttl: span(ttl), follows: this.#number } });
        this.terms.ttl = ttl;
        this.#chosenTtl = span(ttl);
    }
    #track(renewal) {
        const onEnded = () => {
            this.#renewal = undefined;
            this.#tick();
        };
        this.#renewal = renewal.then(onEnded, onEnded);
    }
    onRenewed({ body, sent }) {
        this.#sent = sent;
        this.#length = lengthOf(body);
        this.#number = body.renewal ?? undefined;
        this.#isRevoked ||= typeof body.revoked_ms === "number";
    }
    #onClosed() {
        this.#isClosed = true;
        this.lose("its client was closed");
    }
    #tick() {
        clearTimeout(this.#timer);
        if (!this.holds())
            return;
        const { renews } = this.terms;
        if (renews && !this.#renewal && this.untilRenewal <= 0)
            this.#track(this.#renewInBackground());
        const untilRenewal = renews && !this.#renewal ? this.untilRenewal : Infinity;
        this.#timer = setTimeout(() => this.#tick(), timerMillis(Math.min(untilRenewal, this.untilLoss)));
        if (!renews)
            this.#timer.unref();
    }
    async #renewInBackground() {
        try {
            const { signal } = this.#stopped;
            await this.renew({ signal, patience: Infinity, background: true });
        }
        catch (error) {
            if (this.holds())
                this.lose(`its renewal failed: ${error.message}`, error);
        }
    }
}
