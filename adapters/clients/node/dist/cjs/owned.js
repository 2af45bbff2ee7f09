"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.OwnedLock = void 0;
const errors_js_1 = require("./errors.js");
const lease_js_1 = require("./lease.js");
const request_js_1 = require("./net/request.js");
const time_js_1 = require("./time.js");
/**
 * A grant that was found by its owner. The client neither renews nor releases it by itself.
 * Its methods never affect a later grant of the owner.
 */
class OwnedLock {
    /** The fencing token. */
    fence;
    #transport;
    #path;
    #owner;
    /** @internal */
    constructor(transport, path, owner, fence) {
        this.fence = fence;
        this.#transport = transport;
        this.#path = path;
        this.#owner = owner;
    }
    /** Whether the grant still holds the lock. */
    async verify({ signal } = {}) {
        return (await this.#send(":verify", { method: "POST", signal })).held;
    }
    /**
     * Restarts the lease. Returns how many milliseconds the lock lasts at least: less than the ttl if an operator
     * has revoked it. Rejects with a `LockLost` if the grant has ended.
     */
    async renew({ ttl, signal } = {}) {
        const body = ttl === undefined ? {} : { ttl: (0, time_js_1.span)((0, time_js_1.millis)("ttl", ttl)) };
        return this.#restart({ body, signal });
    }
    /** Like `renew`, but the lease may end earlier than before. */
    async shorten(ttl, { signal } = {}) {
        return this.#restart({ body: { ttl: (0, time_js_1.span)((0, time_js_1.millis)("ttl", ttl)), shorten: true }, key: (0, request_js_1.newKey)(), signal });
    }
    async #restart(request) {
        try {
            return (0, lease_js_1.lengthOf)(await this.#send("", { method: "PATCH", ...request }));
        }
        catch (cause) {
            if (!(0, errors_js_1.hasCode)(cause, "not-held"))
                throw cause;
            throw new errors_js_1.LockLost(`the grant ${this.fence} of the owner ${this.#owner} has ended`, { cause });
        }
    }
    /** Frees the lock. If the grant has ended, it logs a warning. */
    async release({ signal } = {}) {
        const { lock, already } = await this.#send("", { method: "DELETE", key: (0, request_js_1.newKey)(), signal });
        if (already)
            this.#transport.log.write("warn", `the release of ${lock} freed nothing: the grant had ended`);
    }
    async #send(verb, request) {
        const body = { ...request.body, owner: this.#owner };
        const headers = { "if-match": `"${this.fence}"` };
        return (await this.#transport.send({ ...request, path: this.#path + verb, body, headers })).body;
    }
}
exports.OwnedLock = OwnedLock;
