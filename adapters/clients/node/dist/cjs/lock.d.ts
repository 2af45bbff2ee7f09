import type { ReleaseOptions, RenewOptions } from "./options.js";
import { type Duration } from "./time.js";
/** A lock that this program holds. While the client renews it, it keeps the process alive. */
export declare class Lock implements AsyncDisposable {
    #private;
    /** The name as the servers write it. Of several locks, it is the one that sorts first; with `any`, the one that was granted. */
    get name(): string;
    /** The names of all its locks. An adoption without `exclusive` learns only one. */
    get names(): string[];
    /** The number to send to your storage with each write. It is greater than all earlier ones. */
    get fence(): number;
    /** The secret that renews and releases the lock. Another process can `adopt` the lock with it. */
    get token(): string;
    /** Aborts with a `LockLost` when the work must stop, and with the code `released` at `release()` or `resign()`. */
    get signal(): AbortSignal;
    /** Aborts only with a `LockLost`. Use it for a listener that must not run at a release, such as one that exits. */
    get lossSignal(): AbortSignal;
    /** Whether the program may rely on the lock. It reads the clock, so it is right in a blocked event loop. */
    get held(): boolean;
    /** Whether a server would see the end of this process right now: see `releaseOnExit`. Otherwise it is a plain lease. */
    get attached(): boolean;
    /** Whether an operator wants the lock back. The signal aborts before the operator's time is over. */
    get revoked(): boolean;
    /** Throws a `LockLost` unless the lock is held. */
    check(): void;
    /**
     * Restarts the lease, with a new ttl if one is given. With `renew: false`, call it after each step, so that a job
     * that hangs loses its lock. Returns how many milliseconds the lease lasts. Rejects with a `LockLost` unless the
     * lock is held. A `signal` ends only the wait for the answer.
     */
    renew(options?: Duration | RenewOptions): Promise<number>;
    /** With `confirm`, it rejects with an `Unavailable` if no server answers. */
    release(options: ReleaseOptions | undefined): Promise<void>;
    /**
     * Aborts the signal, and releases the lock. If no server answers, it logs a warning, and the lock ends with
     * its ttl; for a static lock it rejects. A later call sends the release again.
     */
    release(): Promise<void>;
    /** Calls `work`, and then gives the lock back. Rejects with a `LockLost` if it was lost meanwhile. */
    run<T>(work: (lock: this) => T | PromiseLike<T>): Promise<T>;
    /** Rejects with a `LockLost` if the lock was lost. If the block threw too, both are in a `SuppressedError`. */
    [Symbol.asyncDispose](): Promise<void>;
}
/** An item of a work queue, with the lock of its channel. `release()` puts it back, and counts no attempt. */
export declare class Item extends Lock {
    #private;
    get id(): string;
    /** The pairs of its channel, if that has any. */
    get channel(): string | undefined;
    /** The data as text. */
    get data(): string;
    get bytes(): Buffer;
    /** The number of this attempt. The first is 1. */
    get attempt(): number;
    /**
     * Removes the item from its queue. Rejects with a `LockLost` if a worker may get it again.
     * After an `Unavailable` it can be called again.
     */
    done(): Promise<void>;
    /** Reports a failed attempt, with a text or an error as its reason. So does `await using` without `done()`. */
    fail(reason?: unknown): Promise<void>;
}
/** The lock of an election's leader. */
export declare class Leadership extends Lock {
    #private;
    /** Publishes a value of at most 4 KiB, such as the leader's address. */
    proclaim(value: string, { signal }?: {
        signal?: AbortSignal;
    }): Promise<void>;
    /** With `confirm`, it rejects with an `Unavailable` if no server answers. */
    resign(options: ReleaseOptions | undefined): Promise<void>;
    /** Gives up the lead, as `release` does. */
    resign(): Promise<void>;
}
