"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Owner = void 0;
const abort_js_1 = require("./abort.js");
const pool_js_1 = require("./pool.js");
const schedule_js_1 = require("./schedule.js");
const server_js_1 = require("./server.js");
const settings_js_1 = require("./settings.js");
const time_js_1 = require("./time.js");
const MOST = { servers: 9, group: 256, address: 260 };
const ADDRESS = /^(\[[\da-f:.]{2,45}\]|([\w-]{1,63}\.)*[\w-]{1,63}\.?):0*[1-9]\d*$/i;
/** The time to connect is short, because Node.js cannot exit while a socket connects, not even after `unref`. */
const CHECK_MS = { connect: 1000, answer: 4000 };
/**
 * The least time between two checks. `recovery` applies while requests fail. `repetition` outlasts the time to
 * connect, so that the process can exit between two checks.
 */
const INTERVAL_MS = { usual: 60_000, recovery: 1000, repetition: CHECK_MS.connect + 250 };
/**
 * Finds a server of the group that owns the client's zone.
 *
 * A forwarded answer names that group and its servers. In the client's network their addresses may be
 * unreachable, or belong to another cluster, which would grant the same lock a second time. So a
 * server gets requests, and the API key, only after it has named the same group.
 */
class Owner {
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
    /** The server that gets the next request, if any. */
    get server() {
        return this.#hint?.server;
    }
    /** Takes note of the owner that an answer of `from` names, if any. */
    followHint(from, { headers }) {
        const { "tenure-owner": text, "tenure-group": group } = headers;
        if (typeof text !== "string" || typeof group !== "string" || !group || group.length > MOST.group)
            return;
        const known = this.#hint?.group === group ? this.#hint : undefined;
        if (known && (known.server || (0, time_js_1.now)() < known.checked + INTERVAL_MS.usual))
            return;
        const addresses = addressesOf(text, new URL(from.origin).protocol);
        if (!addresses)
            return;
        this.#hint = { group, addresses, hasServed: known?.hasServed ?? false, checked: (0, time_js_1.now)(), urgentUntil: 0 };
        this.#checkAll(this.#hint);
    }
    /** Calls `listener` when a server has passed its check and there was none. Returns a function that ends this. */
    onFound(listener) {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }
    onServed(server) {
        const hint = this.#hint;
        if (!hint)
            return;
        hint.hasServed ||= hint.server === server;
        hint.urgentUntil = Math.min(hint.urgentUntil, (0, time_js_1.now)());
    }
    /** Stops using the owner's server if that has failed, and looks for one if there is none. */
    onFailure(server) {
        const hint = this.#hint;
        if (!hint)
            return;
        if (hint.server === server)
            hint.server = undefined;
        // An owner that passes its check and fails every request must not cost an attempt each time.
        const isUrgent = hint.hasServed || server.group === undefined;
        if (isUrgent)
            hint.urgentUntil = (0, time_js_1.now)() + schedule_js_1.TIMEOUT_MS.most; // the next attempt may hang so long
        const interval = isUrgent ? INTERVAL_MS.recovery : INTERVAL_MS.usual;
        if (!hint.server && (0, time_js_1.now)() >= hint.checked + interval)
            this.#checkAll(hint);
    }
    closeIdleConnections() {
        for (const address of this.#hint?.addresses ?? [])
            (0, pool_js_1.closeIdleConnections)(address);
    }
    #checkAll(hint) {
        hint.checked = (0, time_js_1.now)();
        for (const address of hint.addresses) {
            const server = new server_js_1.Server(address, this.#settings.ca, hint.group);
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
            let answer = await (0, abort_js_1.within)(CHECK_MS.connect, [exchange.answer], options);
            if (!exchange.isConnecting())
                answer ??= await (0, abort_js_1.within)(CHECK_MS.answer, [exchange.answer], options);
            if (answer?.status !== 200 || answer.headers["tenure-group"] !== group)
                throw new Error("it is not a ready server of the zone's group");
        }
        finally {
            exchange.close();
        }
    }
}
exports.Owner = Owner;
/** The addresses that may get an API key, or `undefined` if the hint is malformed. */
function addressesOf(hint, protocol) {
    const words = hint.split(",").map((word) => word.trim());
    const isValid = (word) => word.length <= MOST.address && ADDRESS.test(word) && URL.canParse(`${protocol}//${word}`);
    if (words.length > MOST.servers || !words.every(isValid))
        return undefined;
    return words
        .map((word) => new settings_js_1.Address(`${protocol}//${word}`))
        .filter((url) => protocol === "https:" || (0, settings_js_1.isLoopback)(url));
}
