import type { Verified } from "./claim.js";
import { LockLost, hasCode } from "./errors.js";
import { lengthOf } from "./lease.js";
import { type Request, newKey } from "./net/request.js";
import type { Transport } from "./net/transport.js";
import type { ReleasedBody, RenewedBody } from "./openapi.js";
import type { Cancellable, RenewOptions } from "./options.js";
import { type Duration, millis, span } from "./time.js";

/**
 * A grant that was found by its owner. The client neither renews nor releases it by itself.
 * Its methods never affect a later grant of the owner.
 */
export class OwnedLock {
    /** The fencing token. */
    readonly fence: number;
    readonly #transport: Transport;
    readonly #path: string;
    readonly #owner: string;

    /** @internal */
    constructor(transport: Transport, path: string, owner: string, fence: number) {
        this.fence = fence;
        this.#transport = transport;
        this.#path = path;
        this.#owner = owner;
    }

    /** Whether the grant still holds the lock. */
    async verify({ signal }: Cancellable = {}): Promise<boolean> {
        return (await this.#send<Verified>(":verify", { method: "POST", signal })).held;
    }

    /**
     * Restarts the lease. Returns how many milliseconds the lock lasts at least: less than the ttl if an operator
     * has revoked it. Rejects with a `LockLost` if the grant has ended.
     */
    async renew({ ttl, signal }: RenewOptions = {}): Promise<number> {
        const body = ttl === undefined ? {} : { ttl: span(millis("ttl", ttl)) };
        return this.#restart({ body, signal });
    }

    /** Like `renew`, but the lease may end earlier than before. */
    async shorten(ttl: Duration, { signal }: Cancellable = {}): Promise<number> {
        return this.#restart({ body: { ttl: span(millis("ttl", ttl)), shorten: true }, key: newKey(), signal });
    }

    async #restart(request: Pick<Request, "body" | "key" | "signal">): Promise<number> {
        try {
            return lengthOf(await this.#send<RenewedBody>("", { method: "PATCH", ...request }));
        } catch (cause) {
            if (!hasCode(cause, "not-held")) throw cause;
            throw new LockLost(`the grant ${this.fence} of the owner ${this.#owner} has ended`, { cause });
        }
    }

    /** Frees the lock. If the grant has ended, it logs a warning. */
    async release({ signal }: Cancellable = {}): Promise<void> {
        const { lock, already } = await this.#send<ReleasedBody>("", { method: "DELETE", key: newKey(), signal });
        if (already) this.#transport.log.write("warn", `the release of ${lock} freed nothing: the grant had ended`);
    }

    async #send<Body>(verb: string, request: Omit<Request, "path">): Promise<Body> {
        const body = { ...request.body, owner: this.#owner };
        const headers = { "if-match": `"${this.fence}"` };
        return (await this.#transport.send<Body>({ ...request, path: this.#path + verb, body, headers })).body;
    }
}
