import type { Cancellable, RenewOptions } from "./options.js";
import { type Duration } from "./time.js";
/**
 * A grant that was found by its owner. The client neither renews nor releases it by itself.
 * Its methods never affect a later grant of the owner.
 */
export declare class OwnedLock {
    #private;
    /** The fencing token. */
    readonly fence: number;
    /** Whether the grant still holds the lock. */
    verify({ signal }?: Cancellable): Promise<boolean>;
    /**
     * Restarts the lease. Returns how many milliseconds the lock lasts at least: less than the ttl if an operator
     * has revoked it. Rejects with a `LockLost` if the grant has ended.
     */
    renew({ ttl, signal }?: RenewOptions): Promise<number>;
    /** Like `renew`, but the lease may end earlier than before. */
    shorten(ttl: Duration, { signal }?: Cancellable): Promise<number>;
    /** Frees the lock. If the grant has ended, it logs a warning. */
    release({ signal }?: Cancellable): Promise<void>;
}
