import { within } from "./abort.js";
import { closeIdleConnections } from "./pool.js";
import { TIMEOUT_MS } from "./schedule.js";
import { Server } from "./server.js";
import { Address, isLoopback } from "./settings.js";
import { now } from "./time.js";
const MOST = { servers: 9, group: 256, address: 260 };
const ADDRESS = /^(\[[\da-f:.]{2,45}\]|([\w-]{1,63}\.)*[\w-]{1,63}\.?):0*[1-9]\d*$/i;
const CHECK_MS = { connect: 1000, answer: 4000 };
const INTERVAL_MS = { usual: 60_000, recovery: 1000, repetition: CHECK_MS.connect + 250 };
export class Owner {
    #settings;
    #closed;
    #listeners = new Set();
    #hint;
    constructor(settings, closed) {
        this.#settings = settings;
        this.#closed = closed;
    }
    get isKnown() {
        return this.#hint !== undefined;
    }
    get server() {
        return this.#hint?.server;
    }
    followHint(from, { headers }) {
        const { "tenure-owner": text, "tenure-group": group } = headers;
        if (typeof text !== "string" || typeof group !== "string" || !group || group.length > MOST.group)
            return;
        const known = this.#hint?.group === group ? this.#hint : undefined;
        if (known && (known.server || now() < known.checked + INTERVAL_MS.usual))
            return;
        const addresses = addressesOf(text, new URL(from.origin).protocol);
        if (!addresses)
            return;
        this.#hint = { group, addresses, hasServed: known?.hasServed ?? false, checked: now(), urgentUntil: 0 };
        this.#checkAll(this.#hint);
    }
    onFound(listener) {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }
    onServed(server) {
        const hint = this.#hint;
        if (!hint)
            return;
        hint.hasServed ||= hint.server === server;
        hint.urgentUntil = Math.min(hint.urgentUntil, now());
    }
    onFailure(server) {
        const hint = this.#hint;
        if (!hint)
            return;
        if (hint.server === server)
            hint.server = undefined;
        const isUrgent = hint.hasServed || server.group === undefined;
        if (isUrgent)
            hint.urgentUntil = now() + TIMEOUT_MS.most;
        const interval = isUrgent ? INTERVAL_MS.recovery : INTERVAL_MS.usual;
        if (!hint.server && now() >= hint.checked + interval)
            this.#checkAll(hint);
    }
    closeIdleConnections() {
        for (const address of this.#hint?.addresses ?? [])
            closeIdleConnections(address);
    }
    #checkAll(hint) {
        hint.checked = now();
        for (const address of hint.addresses) {
            const server = new Server(address, this.#settings.ca, hint.group);
            this.#check(server, hint.group).then(() => this.#onCheckPassed(hint, server), (error) => this.#settings.log.write("debug", `GET /readyz failed at ${server.origin}: ${error}`));
        }
        setTimeout(this.#repeatIfUrgent.bind(this, hint, hint.checked), INTERVAL_MS.repetition).unref();
    }
    #onCheckPassed(hint, server) {
        if (hint.server)
            return;
        hint.server = server;
        for (const listener of this.#listeners)
            listener();
    }
    #repeatIfUrgent(hint, checked) {
        const isLatest = this.#hint === hint && hint.checked === checked;
        if (isLatest && !hint.server && checked < hint.urgentUntil && !this.#closed.aborted)
            this.#checkAll(hint);
    }
    async #check(server, group) {
        this.#closed.throwIfAborted();
        const options = { signals: [this.#closed], background: true };
        const exchange = server.send({ method: "GET", path: "/readyz", headers: {}, background: true });
        try {
            let answer = await within(CHECK_MS.connect, [exchange.answer], options);
            if (!exchange.isConnecting())
                answer ??= await within(CHECK_MS.answer, [exchange.answer], options);
            if (answer?.status !== 200 || answer.headers["tenure-group"] !== group)
                throw new Error("it is not a ready server of the zone's group");
        }
        finally {
            exchange.close();
        }
    }
}
function addressesOf(hint, protocol) {
    const words = hint.split(",").map((word) => word.trim());
    const isValid = (word) => word.length <= MOST.address && ADDRESS.test(word) && URL.canParse(`${protocol}//${word}`);
    if (words.length > MOST.servers || !words.every(isValid))
        return undefined;
    return words
        .map((word) => new Address(`${protocol}//${word}`))
        .filter((url) => protocol === "https:" || isLoopback(url));
}
