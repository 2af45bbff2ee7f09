"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Lease = void 0;
exports.lengthOf = lengthOf;
// "Renew a lease" of docs/internals/retries.md.
const abort_js_1 = require("./abort.js");
const attachment_js_1 = require("./attachment.js");
const errors_js_1 = require("./errors.js");
const names_js_1 = require("./names.js");
const time_js_1 = require("./time.js");
/** The cluster's clock may run fast by 0.05 %, and the client's slow by as much. */
const TRUSTED = 0.999;
/** The work gets a quarter of the ttl to stop, and at most this. */
const STOP_MS = 4000;
/** How long a lease lasts at least after a renewal. */
function lengthOf({ ttl_ms, revoked_ms }) {
    return Math.min(ttl_ms, revoked_ms ?? Infinity);
}
/** Renews one grant, and decides how long its holder may rely on it. */
class Lease {
    grant;
    terms;
    transport;
    #lost = new abort_js_1.LazyAbort();
    #work = new abort_js_1.LazyAbort();
    #stopped = new abort_js_1.LazyAbort();
    #received = (0, time_js_1.now)();
    /** When the client sent the request from which the lease counts. */
    #sent;
    #length;
    #isRevoked = false;
    /** The number of the last renewal, if the servers count them. */
    #number = 0;
    /** The ttl that the program has set. Each renewal names it, since a late copy may have set an earlier one. */
    #chosenTtl;
    /** Resolves when the renewal under way has ended. If two overlapped, the older answer might come last. */
    #renewal;
    #isClosed = false;
    #timer;
    #registrations = [];
    #attachment;
    /** `sent` is when the client first sent the claim. */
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
    /** Aborts at the loss. */
    get signal() {
        return this.#lost.signal;
    }
    /** Aborts at the loss, or when the program gives the lock up. */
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
    /** It counts as lost only because its client was closed. */
    get isIntact() {
        return this.#isClosed && this.untilLoss > 0;
    }
    /** The time until another client may get the lock. */
    get left() {
        return this.#sent + this.#length * TRUSTED - (0, time_js_1.now)();
    }
    get untilLoss() {
        return this.left - Math.min(this.terms.ttl / 4, STOP_MS);
    }
    /** How long ago the lock was granted, at least. */
    get age() {
        return ((0, time_js_1.now)() - this.#received) * TRUSTED;
    }
    get untilRenewal() {
        return this.#sent + this.terms.ttl / 3 - (0, time_js_1.now)();
    }
    /** Whether the holder may rely on the lease. It reads the clock, since a timer may be overdue. */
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
    /** Begins to renew the lease, and to watch for its end. */
    start() {
        const { closed } = this.transport;
        closed.throwIfAborted();
        if (this.#length === Infinity)
            return;
        this.#registrations = [(0, time_js_1.onResume)(() => this.#tick()), this.transport.followMembers()];
        if (this.terms.renews)
            this.#registrations.push((0, abort_js_1.onAbort)(closed, () => this.#onClosed()));
        this.#tick();
    }
    /** Lets the grant end with this process. Resolves after the first attempt. */
    attach() {
        this.#attachment = new attachment_js_1.Attachment(this);
        return this.#attachment.firstAttempt;
    }
    /** Ends the renewals and the attachment. */
    stop() {
        this.#attachment?.stop();
        clearTimeout(this.#timer);
        for (const unregister of this.#registrations.splice(0))
            unregister();
        this.#stopped.abort(() => "stopped");
    }
    /** Stops the work under the lock, before a release lets another client have it. */
    giveUp() {
        this.holds();
        this.stop();
        this.#work.abort(() => new errors_js_1.TenureError("released", `the lock ${this.grant.lock} was released`));
    }
    lose(why, cause) {
        if (this.isLost)
            return;
        this.stop();
        const loss = new errors_js_1.LockLost(`the lock ${this.grant.lock} is lost: ${why}`, cause ? { cause } : {});
        const isExpected = !this.terms.renews && this.untilLoss <= 0;
        this.#lost.abort(() => loss);
        this.#work.abort(() => loss); // first, since a logger may block
        this.log.write(isExpected ? "debug" : "warn", loss.message);
    }
    /** Sends a request with the grant's token. `verb` follows the lock's path. */
    send(verb, request) {
        const { lock, token } = this.grant;
        const answer = this.transport.send({ ...request, path: (0, names_js_1.lockPath)(lock) + verb, token });
        if (request.isCleanup)
            this.transport.cleanups.add(answer);
        return answer;
    }
    /** Takes a refusal that says that the grant has ended for a loss. Returns the error to throw. */
    explain(error) {
        if (!(0, errors_js_1.hasCode)(error, "not-held"))
            return error;
        this.lose("the servers answered that it is not held", error);
        return this.signal.reason;
    }
    async renew(options) {
        const timeout = this.terms.ttl / 6;
        const body = this.#chosenTtl ? { ttl: this.#chosenTtl } : undefined;
        this.onRenewed(await this.send("", { method: "PATCH", isRenewal: true, timeout, body, ...options }));
    }
    /** Renews at the program's request. Returns how long the lease lasts. */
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
        // A shorter ttl may take effect without an answer. The servers refuse one for a static lock.
        if (this.#length < Infinity) {
            if (ttl * TRUSTED < this.left)
                [this.#sent, this.#length] = [(0, time_js_1.now)(), ttl];
            this.terms.ttl = Math.min(this.terms.ttl, ttl);
        }
        await this.renew({ signal, body: { ttl: (0, time_js_1.span)(ttl), follows: this.#number } });
        this.terms.ttl = ttl;
        this.#chosenTtl = (0, time_js_1.span)(ttl);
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
    /** Does what is due, and sets the timer for the next renewal or the loss. */
    #tick() {
        clearTimeout(this.#timer);
        if (!this.holds())
            return;
        const { renews } = this.terms;
        if (renews && !this.#renewal && this.untilRenewal <= 0)
            this.#track(this.#renewInBackground());
        const untilRenewal = renews && !this.#renewal ? this.untilRenewal : Infinity;
        this.#timer = setTimeout(() => this.#tick(), (0, time_js_1.timerMillis)(Math.min(untilRenewal, this.untilLoss)));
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
exports.Lease = Lease;
