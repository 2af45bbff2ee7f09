import { LockLost, hasCode } from "./errors.js";
import { lengthOf } from "./lease.js";
import { newKey } from "./net/request.js";
import { millis, span } from "./time.js";
export class OwnedLock {
    fence;
    #transport;
    #path;
    #owner;
    constructor(transport, path, owner, fence) {
        this.fence = fence;
        this.#transport = transport;
        this.#path = path;
        this.#owner = owner;
    }
    async verify({ signal } = {}) {
        return (await this.#send(":verify", { method: "POST", signal })).held;
    }
    async renew({ ttl, signal } = {}) {
        const body = ttl === undefined ? {} : { ttl: span(millis("ttl", ttl)) };
        return this.#restart({ body, signal });
    }
    async shorten(ttl, { signal } = {}) {
        return this.#restart({ body: { ttl: span(millis("ttl", ttl)), shorten: true }, key: newKey(), signal });
    }
    async #restart(request) {
        try {
            return lengthOf(await this.#send("", { method: "PATCH", ...request }));
        }
        catch (cause) {
            if (!hasCode(cause, "not-held"))
                throw cause;
            throw new LockLost(`the grant ${this.fence} of the owner ${this.#owner} has ended`, { cause });
        }
    }
    async release({ signal } = {}) {
        const { lock, already } = await this.#send("", { method: "DELETE", key: newKey(), signal });
        if (already)
            this.#transport.log.write("warn", `the release of ${lock} freed nothing: the grant had ended`);
    }
    async #send(verb, request) {
        const body = { ...request.body, owner: this.#owner };
        const headers = { "if-match": `"${this.fence}"` };
        return (await this.#transport.send({ ...request, path: this.#path + verb, body, headers })).body;
    }
}
