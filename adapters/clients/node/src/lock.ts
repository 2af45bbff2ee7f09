import { LockLost, hasCode } from "./errors.js";
import type { Lease } from "./lease.js";
import type { ItemBody, ReleasedBody, WriteOnLockRequest } from "./openapi.js";
import { briefly } from "./time.js";

/** A lock that this program holds. While the client renews it, it keeps the process alive. */
export class Lock implements AsyncDisposable {
    readonly #lease: Lease;
    #ended: Promise<void> | undefined;

    /** @internal */
    constructor(lease: Lease) {
        this.#lease = lease;
    }

    get name(): string {
        return this.#lease.grant.lock;
    }

    /** The number to send to your storage with each write. It is greater than all earlier ones. */
    get fence(): number {
        return this.#lease.grant.fence;
    }

    /** The secret that renews and releases the lock. */
    get token(): string {
        return this.#lease.grant.token;
    }

    /** Aborts with a `LockLost` when the work must stop. A release does not abort it. */
    get signal(): AbortSignal {
        this.#lease.holds();
        return this.#lease.signal;
    }

    /** Whether the program may rely on the lock. It reads the clock, so it is right in a blocked event loop. */
    get held(): boolean {
        return this.#lease.holds();
    }

    /** Whether an operator wants the lock back. The signal aborts before the operator's time is over. */
    get revoked(): boolean {
        return this.#lease.isRevoked;
    }

    /** Throws a `LockLost` unless the lock is held. */
    check(): void {
        this.signal.throwIfAborted();
        if (!this.held) throw new LockLost(`the lock ${this.name} was released`);
    }

    /** Releases the lock. If no server answers, the lock ends with its ttl. */
    async release(): Promise<void> {
        await this.end(() => this.#release());
    }

    /** Calls `work`, and then gives the lock back. Rejects with a `LockLost` if it was lost meanwhile. */
    async run<T>(work: (lock: this) => T | PromiseLike<T>): Promise<T> {
        let result: T;
        try {
            this.check();
            result = await work(this);
        } catch (cause) {
            const loss: unknown = this.signal.reason;
            await this.leave(false).catch(() => {}); // the work's error says more
            throw loss instanceof LockLost && loss !== cause ? new LockLost(loss.message, { cause }) : cause;
        }
        await this.leave(true);
        this.signal.throwIfAborted();
        return result;
    }

    /** Rejects with a `LockLost` if the lock was lost. If the block threw too, both are in a `SuppressedError`. */
    async [Symbol.asyncDispose](): Promise<void> {
        await this.leave(false);
        this.signal.throwIfAborted();
    }

    /** Gives the lock back after a block, which is known to have succeeded or not. */
    protected async leave(_hasSucceeded: boolean): Promise<void> {
        await this.release();
    }

    /** Gives the lock back by `how`, or repeats the outcome of an earlier call. */
    protected async end(how: () => Promise<void>): Promise<void> {
        if (this.#ended) return this.#ended;
        const wasHeld = this.held;
        this.#lease.stop();
        this.#ended = wasHeld ? how() : briefly(this.abandon());
        return this.#ended;
    }

    /** Gives back what may be left of a lost lock. */
    protected async abandon(): Promise<void> {
        await this.#lease.send("", { method: "DELETE", background: true });
    }

    async #release(): Promise<void> {
        const lease = this.#lease;
        try {
            const { body } = await lease.send<ReleasedBody>("", { method: "DELETE", patience: lease.patience });
            if (body.already && lease.left > 0) lease.lose("it had ended before its release");
        } catch (error) {
            if (!hasCode(error, "unavailable")) throw error;
        }
    }
}

/** An item of a work queue, with the lock of its channel. `release()` puts it back, and counts no attempt. */
export class Item extends Lock {
    readonly #lease: Lease;
    readonly #item: ItemBody;

    /** @internal */
    constructor(lease: Lease, item: ItemBody) {
        super(lease);
        this.#lease = lease;
        this.#item = item;
    }

    get id(): string {
        return this.#item.item;
    }

    /** The pairs of its channel, if that has any. */
    get channel(): string | undefined {
        return this.#item.channel ?? undefined;
    }

    /** The data as text. */
    get data(): string {
        return this.#item.data ?? this.bytes.toString();
    }

    get bytes(): Buffer {
        const { data, data_hex } = this.#item;
        return data_hex ? Buffer.from(data_hex, "hex") : Buffer.from(data ?? "");
    }

    /** The number of this attempt. The first is 1. */
    get attempt(): number {
        return this.#item.attempts;
    }

    /** Removes the item from its queue. Rejects with a `LockLost` if a worker will get it again. */
    async done(): Promise<void> {
        await this.end(() => this.#report(":done"));
        this.signal.throwIfAborted();
    }

    /** Reports a failed attempt. So does the end of `await using` without `done()`. */
    async fail(): Promise<void> {
        await this.end(() => this.#report(":fail"));
    }

    protected override async leave(hasSucceeded: boolean): Promise<void> {
        await (hasSucceeded ? this.done() : this.fail());
    }

    protected override async abandon(): Promise<void> {
        await this.#lease.send(":fail", { method: "POST", background: true });
    }

    async #report(verb: ":done" | ":fail"): Promise<void> {
        await this.#lease.send(verb, { method: "POST" }).catch((error) => Promise.reject(this.#lease.explain(error)));
    }
}

/** The lock of an election's leader. */
export class Leadership extends Lock {
    readonly #lease: Lease;

    /** @internal */
    constructor(lease: Lease) {
        super(lease);
        this.#lease = lease;
    }

    /** Publishes a value of at most 4 KiB, such as the leader's address. */
    async proclaim(value: string, options: { signal?: AbortSignal } = {}): Promise<void> {
        this.check();
        const request = {
            method: "POST",
            body: { value } satisfies WriteOnLockRequest,
            signal: options.signal,
        } as const;
        await this.#lease.send(":write", request).catch((error) => Promise.reject(this.#lease.explain(error)));
    }

    /** Gives up the lead. */
    async resign(): Promise<void> {
        await this.release();
    }
}
