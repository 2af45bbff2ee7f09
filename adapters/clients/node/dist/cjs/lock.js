"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Leadership = exports.Item = exports.Lock = void 0;
const abort_js_1 = require("./abort.js");
const blocks_js_1 = require("./blocks.js");
const ending_js_1 = require("./ending.js");
const errors_js_1 = require("./errors.js");
const request_js_1 = require("./net/request.js");
const time_js_1 = require("./time.js");
const TTL_MS_MIN = 500;
const LOSS_ADVICE = "another client may have had it, so stop the work when `signal` aborts";
const EXIT_ADVICE = "which may stay held until its ttl ends: await the release. It aborts `signal`, so to exit at a loss use `lossSignal`";
/**
 * Warns about a lock that the program cannot release any more. The renewals go on, because the work may:
 * a `main` that starts a service returns, and optimized code drops a variable that is still in scope.
 */
const forgotten = new FinalizationRegistry((lease) => {
    if (!lease.holds())
        return;
    const advice = "keep a reference and release it, or use withLock";
    lease.log.write("warn", `the lock ${lease.grant.lock} has no reference, and is renewed until the exit: ${advice}`);
});
/** A lock that this program holds. While the client renews it, it keeps the process alive. */
class Lock {
    #lease;
    #wanted;
    #ending;
    /** It has been released, while other entries of the same grant go on. */
    #hasLeft = false;
    /** @internal */
    constructor(lease, wanted, ending = new ending_js_1.Ending(lease)) {
        this.#lease = lease;
        this.#wanted = wanted && (0, blocks_js_1.granted)(wanted, lease.grant);
        this.#ending = ending;
        ending.entries += 1;
        if (lease.terms.renews)
            forgotten.register(this, lease, this);
    }
    /** The name as the servers write it. Of several locks, it is the one that sorts first; with `any`, the one that was granted. */
    get name() {
        return this.#lease.grant.lock;
    }
    /** The names of all its locks. An adoption without `exclusive` learns only one. */
    get names() {
        return this.#lease.grant.all?.map(({ lock }) => lock) ?? [this.name];
    }
    /** The number to send to your storage with each write. It is greater than all earlier ones. */
    get fence() {
        return this.#lease.grant.fence;
    }
    /** The secret that renews and releases the lock. Another process can `adopt` the lock with it. */
    get token() {
        return this.#lease.grant.token;
    }
    /** Aborts with a `LockLost` when the work must stop, and with the code `released` at `release()` or `resign()`. */
    get signal() {
        this.#lease.holds();
        return this.#lease.workSignal;
    }
    /** Aborts only with a `LockLost`. Use it for a listener that must not run at a release, such as one that exits. */
    get lossSignal() {
        this.#lease.holds();
        return this.#lease.signal;
    }
    /** Whether the program may rely on the lock. It reads the clock, so it is right in a blocked event loop. */
    get held() {
        return !this.#hasLeft && this.#lease.holds();
    }
    /** Whether a server would see the end of this process right now: see `releaseOnExit`. Otherwise it is a plain lease. */
    get attached() {
        return this.held && this.#lease.isAttached;
    }
    /** Whether an operator wants the lock back. The signal aborts before the operator's time is over. */
    get revoked() {
        return this.#lease.isRevoked;
    }
    /** Throws a `LockLost` unless the lock is held. */
    check() {
        if (this.held)
            return;
        this.#lease.throwIfLost();
        throw new errors_js_1.LockLost(`the lock ${this.name} was released`);
    }
    /**
     * Restarts the lease, with a new ttl if one is given. With `renew: false`, call it after each step, so that a job
     * that hangs loses its lock. Returns how many milliseconds the lease lasts. Rejects with a `LockLost` unless the
     * lock is held. A `signal` ends only the wait for the answer.
     */
    async renew(options = {}) {
        const { ttl, signal } = typeof options === "object" ? options : { ttl: options };
        const ms = ttl === undefined ? undefined : (0, time_js_1.millis)("ttl", ttl);
        // It would end the lease here before the servers could refuse it.
        if (ms !== undefined && ms < TTL_MS_MIN)
            throw new RangeError(`ttl is ${ms} ms: give at least ${TTL_MS_MIN} ms`);
        signal?.throwIfAborted();
        this.check();
        const renewal = this.#lease.renewByHand(ms).catch((error) => {
            throw this.#lease.explain(error);
        });
        await (0, abort_js_1.within)(Infinity, [renewal], { signals: signal ? [signal] : [] }).finally(() => this.check());
        return renewal;
    }
    async release(options) {
        if (this.#hasLeft || this.#ending.entries > 1)
            return this.#release(options);
        const { log } = this.#lease;
        this.#lease.holds();
        if (this.#lease.isLost && !this.#lease.isIntact && !this.#ending.verb)
            log.warnOnce(`the lock ${this.name} (fence ${this.fence}) was lost before its release: ${LOSS_ADVICE}`);
        const cancelWarning = log.warnAtExit(`the process exits during the release of ${this.name}, ${EXIT_ADVICE}`);
        this.#lease.giveUp();
        await this.#release(options).finally(cancelWarning);
    }
    /** Calls `work`, and then gives the lock back. Rejects with a `LockLost` if it was lost meanwhile. */
    async run(work) {
        forgotten.unregister(this); // a block that never ends holds its lock on purpose
        let result;
        try {
            this.check();
            result = await (0, blocks_js_1.runBlock)(this, this.#wanted, () => work(this));
        }
        catch (cause) {
            const loss = this.lossSignal.reason;
            await this.#leave(false, cause).catch((error) => this.#warnOfFailedEnd(error));
            throw loss instanceof errors_js_1.LockLost && loss !== cause ? new errors_js_1.LockLost(loss.message, { cause }) : cause;
        }
        await this.#leave(true);
        this.#lease.throwIfLost();
        return result;
    }
    /** Rejects with a `LockLost` if the lock was lost. If the block threw too, both are in a `SuppressedError`. */
    async [Symbol.asyncDispose]() {
        await this.#leave(false);
        this.#lease.throwIfLost();
    }
    /** @internal Another entry of the same grant, which is released with its last entry. */
    enter() {
        return new Lock(this.#lease, this.#wanted, this.#ending);
    }
    /** @internal */
    async end(verb, reason) {
        forgotten.unregister(this);
        if (this.#hasLeft)
            return;
        if (this.#ending.entries === 1)
            return this.#ending.end(verb, reason);
        this.#ending.entries -= 1;
        this.#hasLeft = true;
    }
    /** Ends a block, which is known to have succeeded or not. A call that the block has made itself counts. */
    async #leave(hasSucceeded, cause) {
        const verb = this.#ending.verb ?? (this.#lease.grant.item ? (hasSucceeded ? "done" : "fail") : "release");
        await (verb === "release" ? this.#release() : this.end(verb, verb === "fail" ? cause : undefined));
    }
    async #release(options) {
        const { left, terms } = this.#lease;
        const confirm = options?.confirm ?? left === Infinity;
        // A release that needs no confirmation holds the program up no longer than its claim could.
        const timeout = confirm ? Infinity : Math.max(terms.timeout ?? Infinity, abort_js_1.CLEANUP_MS);
        const ended = this.end("release").then(() => true);
        ended.catch(() => { }); // the wait may end first
        try {
            if (await (0, abort_js_1.within)(timeout, [ended], { signals: options?.signal ? [options.signal] : [] }))
                return;
            throw new errors_js_1.Unavailable("no server has answered within the timeout of its claim");
        }
        catch (error) {
            if (confirm || !(0, errors_js_1.hasCode)(error, "unavailable"))
                throw error;
            this.#warnOfFailedEnd(error);
        }
    }
    #warnOfFailedEnd(error) {
        if ((0, errors_js_1.hasCode)(error, "lost"))
            return;
        this.#lease.log.write("warn", `the release of ${this.name} is not confirmed: ${error.message}`);
    }
}
exports.Lock = Lock;
/** An item of a work queue, with the lock of its channel. `release()` puts it back, and counts no attempt. */
class Item extends Lock {
    #item;
    /** @internal */
    constructor(lease, item) {
        super(lease);
        this.#item = item;
    }
    get id() {
        return this.#item.item;
    }
    /** The pairs of its channel, if that has any. */
    get channel() {
        return this.#item.channel ?? undefined;
    }
    /** The data as text. */
    get data() {
        return this.#item.data ?? this.bytes.toString();
    }
    get bytes() {
        const { data, data_hex } = this.#item;
        return data_hex ? Buffer.from(data_hex, "hex") : Buffer.from(data ?? "");
    }
    /** The number of this attempt. The first is 1. */
    get attempt() {
        return this.#item.attempts;
    }
    /**
     * Removes the item from its queue. Rejects with a `LockLost` if a worker may get it again.
     * After an `Unavailable` it can be called again.
     */
    async done() {
        await this.end("done");
    }
    /** Reports a failed attempt, with a text or an error as its reason. So does `await using` without `done()`. */
    async fail(reason) {
        await this.end("fail", reason);
    }
}
exports.Item = Item;
/** The lock of an election's leader. */
class Leadership extends Lock {
    #lease;
    /** @internal */
    constructor(lease, wanted) {
        super(lease, wanted);
        this.#lease = lease;
    }
    /** Publishes a value of at most 4 KiB, such as the leader's address. */
    async proclaim(value, { signal } = {}) {
        this.check();
        const body = { value };
        try {
            await this.#lease.send(":write", { method: "POST", body, key: (0, request_js_1.newKey)(), signal });
        }
        catch (error) {
            throw this.#lease.explain(error);
        }
    }
    async resign(options) {
        await this.release(options);
    }
}
exports.Leadership = Leadership;
