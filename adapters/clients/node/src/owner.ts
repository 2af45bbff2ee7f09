import { within } from "./abort.js";
import { closeIdleConnections } from "./pool.js";
import { TIMEOUT_MS } from "./schedule.js";
import { type Incoming, Server } from "./server.js";
import { Address, type Settings, isLoopback } from "./settings.js";
import { now } from "./time.js";

const MOST = { servers: 9, group: 256, address: 260 };
const ADDRESS = /^(\[[\da-f:.]{2,45}\]|([\w-]{1,63}\.)*[\w-]{1,63}\.?):0*[1-9]\d*$/i;
/** The time to connect is short, because Node.js cannot exit while a socket connects, not even after `unref`. */
const CHECK_MS = { connect: 1000, answer: 4000 };
/**
 * The least time between two checks. `recovery` applies while requests fail. `repetition` outlasts the time to
 * connect, so that the process can exit between two checks.
 */
const INTERVAL_MS = { usual: 60_000, recovery: 1000, repetition: CHECK_MS.connect + 250 };

/** The group that a forwarded answer has named. */
interface Hint {
    group: string;
    addresses: Address[];
    /** A server of the group has served a request of this client. */
    hasServed: boolean;
    /** When the last check began. */
    checked: number;
    /** A check that began before this time is repeated, because requests fail. */
    urgentUntil: number;
    /** The first server that passed its check, unless it has failed since. */
    server?: Server;
}

/**
 * Finds a server of the group that owns the client's zone.
 *
 * A forwarded answer names that group and its servers. In the client's network their addresses may be
 * unreachable, or belong to another cluster, which would grant the same lock a second time. So a
 * server gets requests, and the API key, only after it has named the same group.
 */
export class Owner {
    readonly #settings: Settings;
    readonly #closed: AbortSignal;
    readonly #listeners = new Set<() => void>();
    #hint: Hint | undefined;

    constructor(settings: Settings, closed: AbortSignal) {
        this.#settings = settings;
        this.#closed = closed;
    }

    get isKnown(): boolean {
        return this.#hint !== undefined;
    }

    /** The server that gets the next request, if any. */
    get server(): Server | undefined {
        return this.#hint?.server;
    }

    /** Takes note of the owner that an answer of `from` names, if any. */
    followHint(from: Server, { headers }: Incoming): void {
        const { "tenure-owner": text, "tenure-group": group } = headers;
        if (typeof text !== "string" || typeof group !== "string" || !group || group.length > MOST.group) return;
        const known = this.#hint?.group === group ? this.#hint : undefined;
        if (known && (known.server || now() < known.checked + INTERVAL_MS.usual)) return;
        const addresses = addressesOf(text, new URL(from.origin).protocol);
        if (!addresses) return;
        this.#hint = { group, addresses, hasServed: known?.hasServed ?? false, checked: now(), urgentUntil: 0 };
        this.#checkAll(this.#hint);
    }

    /** Calls `listener` when a server has passed its check and there was none. Returns a function that ends this. */
    onFound(listener: () => void): () => void {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    }

    onServed(server: Server): void {
        const hint = this.#hint;
        if (!hint) return;
        hint.hasServed ||= hint.server === server;
        hint.urgentUntil = Math.min(hint.urgentUntil, now());
    }

    /** Stops using the owner's server if that has failed, and looks for one if there is none. */
    onFailure(server: Server): void {
        const hint = this.#hint;
        if (!hint) return;
        if (hint.server === server) hint.server = undefined;
        // An owner that passes its check and fails every request must not cost an attempt each time.
        const isUrgent = hint.hasServed || server.group === undefined;
        if (isUrgent) hint.urgentUntil = now() + TIMEOUT_MS.most; // the next attempt may hang so long
        const interval = isUrgent ? INTERVAL_MS.recovery : INTERVAL_MS.usual;
        if (!hint.server && now() >= hint.checked + interval) this.#checkAll(hint);
    }

    closeIdleConnections(): void {
        for (const address of this.#hint?.addresses ?? []) closeIdleConnections(address);
    }

    #checkAll(hint: Hint): void {
        hint.checked = now();
        for (const address of hint.addresses) {
            const server = new Server(address, this.#settings.ca, hint.group);
            this.#check(server, hint.group).then(
                () => this.#onCheckPassed(hint, server),
                (error) => this.#settings.log.write("debug", `GET /readyz failed at ${server.origin}: ${error}`),
            );
        }
        setTimeout(this.#repeatIfUrgent.bind(this, hint, hint.checked), INTERVAL_MS.repetition).unref();
    }

    #onCheckPassed(hint: Hint, server: Server): void {
        if (hint.server) return;
        hint.server = server;
        for (const listener of this.#listeners) listener();
    }

    #repeatIfUrgent(hint: Hint, checked: number): void {
        const isLatest = this.#hint === hint && hint.checked === checked;
        if (isLatest && !hint.server && checked < hint.urgentUntil && !this.#closed.aborted) this.#checkAll(hint);
    }

    async #check(server: Server, group: string): Promise<void> {
        this.#closed.throwIfAborted();
        const options = { signals: [this.#closed], background: true };
        const exchange = server.send({ method: "GET", path: "/readyz", headers: {}, background: true });
        try {
            let answer = await within(CHECK_MS.connect, [exchange.answer], options);
            if (!exchange.isConnecting()) answer ??= await within(CHECK_MS.answer, [exchange.answer], options);
            if (answer?.status !== 200 || answer.headers["tenure-group"] !== group)
                throw new Error("it is not a ready server of the zone's group");
        } finally {
            exchange.close();
        }
    }
}

/** The addresses that may get an API key, or `undefined` if the hint is malformed. */
function addressesOf(hint: string, protocol: string): Address[] | undefined {
    const words = hint.split(",").map((word) => word.trim());
    const isValid = (word: string) =>
        word.length <= MOST.address && ADDRESS.test(word) && URL.canParse(`${protocol}//${word}`);
    if (words.length > MOST.servers || !words.every(isValid)) return undefined;
    return words
        .map((word) => new Address(`${protocol}//${word}`))
        .filter((url) => protocol === "https:" || isLoopback(url));
}
