// Renews a grant, and decides when its work must stop.
import { setTimeout } from "node:timers/promises";
import { hasCode } from "../dist/cjs/errors.js";
import { now, timerMillis } from "../dist/cjs/time.js";
import { renew } from "./grant.mjs";
import { connect } from "./inputs.mjs";
import { messageOf } from "./runner.mjs";
import { keepSignedIn, withSignIn } from "./sign-in.mjs";

/** @typedef {{ reason: string, stopAt: number, killAt: number }} Loss */

const RETRY_MS = 1000;
/** The cluster's clock may run fast by 0.05 %, and the runner's slow by as much. */
const TRUSTED = 0.999;
/** With `before-expiry`, SIGTERM comes so long before the end, and SIGKILL half as long. */
const NOTICE_MS = 4000;

export class Renewals {
    #state;
    #signal;
    #client;
    #renewAt = 0;
    /** The earliest end of the lease. */
    #expiresAt = Infinity;
    /** When a revocation takes effect. */
    #revokedAt = Infinity;
    #isLost = false;
    /** The servers refuse the signed key. Unlike in an outage, the lease is then sure to run out. */
    #isSignedOut = false;

    /** @param {import("./grant.mjs").State} state
     * @param {AbortSignal} signal */
    constructor(state, signal) {
        this.#state = state;
        this.#signal = signal;
        this.#client = connect(state.members);
    }

    /** Renews, and goes on in the background. An answer that took long leaves no time for work. */
    async start() {
        if (this.#state.login) void keepSignedIn(this.#client, this.#state.login, this.#signal);
        do await this.#renew();
        while (now() >= this.loss.stopAt && this.#revokedAt === Infinity);
        void this.#repeat();
    }

    get isOverdue() {
        return now() >= this.#expiresAt && this.#revokedAt === Infinity;
    }

    /** What happens without a further renewal.
     * @returns {Loss} */
    get loss() {
        const { stop: chosen, ttl } = this.#state;
        const stop = this.#isSignedOut && chosen === "when-lost" ? "before-expiry" : chosen;
        if (this.#isLost) return { reason: "a server said that it is not held", stopAt: 0, killAt: 0 };
        const end = { "before-expiry": this.#expiresAt, "when-lost": this.#revokedAt, never: Infinity }[stop];
        const notice = stop === "before-expiry" ? Math.min(ttl / 4, NOTICE_MS) : 0;
        const failure = this.#isSignedOut ? "its sign-in ended" : "no server renewed it in time";
        const reason = this.#revokedAt < Infinity ? "an operator revoked it" : failure;
        return { reason, stopAt: end - notice, killAt: end - notice / 2 };
    }

    async #renew() {
        const { grant, ttl } = this.#state;
        const sent = now();
        const answer = renew(this.#client, grant, ttl, this.#signal);
        const { ttl_ms, remaining_ms, revoked_ms } = await answer.catch((error) => {
            if (this.#state.login && hasCode(error, "unauthenticated")) this.#isSignedOut = true;
            throw error;
        });
        this.#isSignedOut = false;
        this.#renewAt = sent + ttl / 3;
        this.#expiresAt = sent + Math.min(remaining_ms ?? ttl_ms, revoked_ms ?? Infinity) * TRUSTED;
        this.#revokedAt = now() + (revoked_ms ?? Infinity);
    }

    async #repeat() {
        while (!this.#isLost) {
            try {
                await setTimeout(timerMillis(this.#renewAt - now()), undefined, { signal: this.#signal });
                // No key can save a lease that ran out under refusals.
                const login = this.#isSignedOut && this.isOverdue ? undefined : this.#state.login;
                await withSignIn(this.#client, login, () => this.#renew(), this.#signal);
            } catch (error) {
                if (this.#signal.aborted) return;
                this.#isLost = hasCode(error, "not-held", "fence-mismatch");
                if (!this.#isLost) console.error(`a renewal failed: ${messageOf(error)}`);
                this.#renewAt = now() + RETRY_MS;
            }
        }
    }
}
