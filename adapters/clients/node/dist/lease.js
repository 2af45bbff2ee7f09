import { LockLost, hasCode } from "./errors.js";
import { now } from "./time.js";
import { lockPath } from "./transport.js";
/** The cluster's clock may run fast by 0.05 %, and the client's slow by as much. */
const TRUSTED = 0.999;
/** The work gets a quarter of the ttl to stop, and at most this. */
const STOP_MS = 4000;
/** After a sixth of the ttl, and at most this, a renewal also goes to the next server. */
const SILENCE_MS = 5000;
/** Timers stand still while the machine is suspended, so none is longer. */
const LOOK_MS = 1000;
/** Renews one grant, and decides how long its holder may rely on it. */
export class Lease {
    #transport;
    #grant;
    #ttl;
    #lost = new AbortController();
    #stopped = new AbortController();
    /** When the client sent the request from which the lease counts. */
    #sent;
    #length;
    #isRevoked = false;
    #isRenewing = false;
    #timer;
    /** `sent` is when the client first sent the claim. */
    constructor(transport, grant, ttl, sent) {
        this.#transport = transport;
        this.#grant = grant;
        this.#ttl = ttl;
        this.#sent = sent;
        this.#length = Math.min(ttl, grant.remaining_ms ?? ttl);
    }
    get grant() {
        return this.#grant;
    }
    /** The client's patience, or the rest of the lease if that is shorter. */
    get patience() {
        return Math.min(this.#transport.patience, this.left);
    }
    get signal() {
        return this.#lost.signal;
    }
    get isRevoked() {
        return this.#isRevoked;
    }
    /** The time until another client may get the lock. */
    get left() {
        return this.#sent + this.#length * TRUSTED - now();
    }
    get #untilLoss() {
        return this.left - Math.min(this.#ttl / 4, STOP_MS);
    }
    get #untilRenewal() {
        return this.#sent + this.#ttl / 3 - now();
    }
    /** Whether the holder may rely on the lease. It reads the clock, since a timer may be overdue. */
    holds() {
        if (!this.#stopped.signal.aborted && this.#untilLoss <= 0) {
            this.lose(this.#isRevoked ? "an operator revoked it" : "it was not renewed in time");
        }
        return !this.#stopped.signal.aborted;
    }
    /** Begins to watch the lease. One that is old by the time of its grant is renewed first. */
    async start(renews, signal) {
        if (this.#untilRenewal <= 0)
            await this.#renew({ signal });
        this.#tick(renews);
    }
    /** Ends the renewals. */
    stop() {
        clearTimeout(this.#timer);
        this.#stopped.abort();
    }
    lose(why, cause) {
        this.stop();
        this.#lost.abort(new LockLost(`the lock ${this.#grant.lock} is lost: ${why}`, cause ? { cause } : {}));
    }
    /** Sends a request with the grant's token. `verb` follows the lock's address. */
    async send(verb, request) {
        return this.#transport.send({
            ...request,
            path: lockPath(this.#grant.lock) + verb,
            token: this.#grant.token,
        });
    }
    /** Takes a refusal that says that the grant has ended for a loss. Returns the error to throw. */
    explain(error) {
        if (!hasCode(error, "not-held"))
            return error;
        this.lose("the servers answered that it is not held", error);
        return this.signal.reason;
    }
    async #renew(options) {
        const { body, sent } = await this.send("", {
            method: "PATCH",
            silence: Math.min(this.#ttl / 6, SILENCE_MS),
            ...options,
        });
        this.#sent = sent;
        this.#length = Math.min(body.ttl_ms, body.revoked_ms ?? Infinity);
        this.#isRevoked ||= typeof body.revoked_ms === "number";
    }
    #tick(renews) {
        clearTimeout(this.#timer);
        if (!this.holds())
            return;
        if (renews && !this.#isRenewing && this.#untilRenewal <= 0)
            void this.#renewInBackground();
        const untilRenewal = renews && !this.#isRenewing ? this.#untilRenewal : Infinity;
        this.#timer = setTimeout(() => this.#tick(renews), Math.max(1, Math.min(untilRenewal, this.#untilLoss, LOOK_MS)));
        if (!renews)
            this.#timer.unref();
    }
    async #renewInBackground() {
        this.#isRenewing = true;
        try {
            await this.#renew({ signal: this.#stopped.signal, patience: Infinity });
        }
        catch (error) {
            if (this.holds())
                this.lose(`its renewal failed: ${error.message}`, error);
        }
        this.#isRenewing = false;
        this.#tick(true);
    }
}
