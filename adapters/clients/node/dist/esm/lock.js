import { CLEANUP_MS, within } from "./abort.js";
import { granted, runBlock } from "./blocks.js";
import { Ending } from "./ending.js";
import { LockLost, Unavailable, hasCode } from "./errors.js";
import { newKey } from "./net/request.js";
import { millis } from "./time.js";
const TTL_MS_MIN = 500;
const LOSS_ADVICE = "another client may have had it, so stop the work when `signal` aborts";
const EXIT_ADVICE = "which may stay held until its ttl ends: await the release. It aborts `signal`, so to exit at a loss use `lossSignal`";
const forgotten = new FinalizationRegistry((lease) => {
    if (!lease.holds())
        return;
    const advice = "keep a reference and release it, or use withLock";
    lease.log.write("warn", `the lock ${lease.grant.lock} has no reference, and is renewed until the exit: ${advice}`);
});
export class Lock {
    #lease;
    #wanted;
    #ending;
    #hasLeft = false;
    constructor(lease, wanted, ending = new Ending(lease)) {
        this.#lease = lease;
        this.#wanted = wanted && granted(wanted, lease.grant);
        this.#ending = ending;
        ending.entries += 1;
        if (lease.terms.renews)
            forgotten.register(this, lease, this);
    }
    get name() {
        return this.#lease.grant.lock;
    }
    get names() {
        return this.#lease.grant.all?.map(({ lock }) => lock) ?? [this.name];
    }
    get fence() {
        return this.#lease.grant.fence;
    }
    get token() {
        return this.#lease.grant.token;
    }
    get signal() {
        this.#lease.holds();
        return this.#lease.workSignal;
    }
    get lossSignal() {
        this.#lease.holds();
        return this.#lease.signal;
    }
    get held() {
        return !this.#hasLeft && this.#lease.holds();
    }
    get attached() {
        return this.held && this.#lease.isAttached;
    }
    get revoked() {
        return this.#lease.isRevoked;
    }
    check() {
        if (this.held)
            return;
        this.#lease.throwIfLost();
        throw new LockLost(`the lock ${this.name} was released`);
    }
    async renew(options = {}) {
        const { ttl, signal } = typeof options === "object" ? options : { ttl: options };
        const ms = ttl === undefined ? undefined : millis("ttl", ttl);
        if (ms !== undefined && ms < TTL_MS_MIN)
            throw new RangeError(`ttl is ${ms} ms: give at least ${TTL_MS_MIN} ms`);
        signal?.throwIfAborted();
        this.check();
        const renewal = this.#lease.renewByHand(ms).catch((error) => {
            throw this.#lease.explain(error);
        });
        await within(Infinity, [renewal], { signals: signal ? [signal] : [] }).finally(() => this.check());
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
    async run(work) {
        forgotten.unregister(this);
        let result;
        try {
            this.check();
            result = await runBlock(this, this.#wanted, () => work(this));
        }
        catch (cause) {
            const loss = this.lossSignal.reason;
            await this.#leave(false, cause).catch((error) => this.#warnOfFailedEnd(error));
            throw loss instanceof LockLost && loss !== cause ? new LockLost(loss.message, { cause }) : cause;
        }
        await this.#leave(true);
        this.#lease.throwIfLost();
        return result;
    }
    async [Symbol.asyncDispose]() {
        await this.#leave(false);
        this.#lease.throwIfLost();
    }
    enter() {
        return new Lock(this.#lease, this.#wanted, this.#ending);
    }
    async end(verb, reason) {
        forgotten.unregister(this);
        if (this.#hasLeft)
            return;
        if (this.#ending.entries === 1)
            return this.#ending.end(verb, reason);
        this.#ending.entries -= 1;
        this.#hasLeft = true;
    }
    async #leave(hasSucceeded, cause) {
        const verb = this.#ending.verb ?? (this.#lease.grant.item ? (hasSucceeded ? "done" : "fail") : "release");
        await (verb === "release" ? this.#release() : this.end(verb, verb === "fail" ? cause : undefined));
    }
    async #release(options) {
        const { left, terms } = this.#lease;
        const confirm = options?.confirm ?? left === Infinity;
        const timeout = confirm ? Infinity : Math.max(terms.timeout ?? Infinity, CLEANUP_MS);
        const ended = this.end("release").then(() => true);
        ended.catch(() => { });
        try {
            if (await within(timeout, [ended], { signals: options?.signal ? [options.signal] : [] }))
                return;
            throw new Unavailable("no server has answered within the timeout of its claim");
        }
        catch (error) {
            if (confirm || !hasCode(error, "unavailable"))
                throw error;
            this.#warnOfFailedEnd(error);
        }
    }
    #warnOfFailedEnd(error) {
        if (hasCode(error, "lost"))
            return;
        this.#lease.log.write("warn", `the release of ${this.name} is not confirmed: ${error.message}`);
    }
}
export class Item extends Lock {
    #item;
    constructor(lease, item) {
        super(lease);
        this.#item = item;
    }
    get id() {
        return this.#item.item;
    }
    get channel() {
        return this.#item.channel ?? undefined;
    }
    get data() {
        return this.#item.data ?? this.bytes.toString();
    }
    get bytes() {
        const { data, data_hex } = this.#item;
        return data_hex ? Buffer.from(data_hex, "hex") : Buffer.from(data ?? "");
    }
    get attempt() {
        return this.#item.attempts;
    }
    async done() {
        await this.end("done");
    }
    async fail(reason) {
        await this.end("fail", reason);
    }
}
export class Leadership extends Lock {
    #lease;
    constructor(lease, wanted) {
        super(lease, wanted);
        this.#lease = lease;
    }
    async proclaim(value, { signal } = {}) {
        this.check();
        const body = { value };
        try {
            await this.#lease.send(":write", { method: "POST", body, key: newKey(), signal });
        }
        catch (error) {
            throw this.#lease.explain(error);
        }
    }
    async resign(options) {
        await this.release(options);
    }
}
