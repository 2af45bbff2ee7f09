import { within } from "./abort.js";
import { closeIdleConnections } from "./pool.js";
import { type Incoming, Server } from "./server.js";
import { Address, type Settings, isLoopback } from "./settings.js";
import { now } from "./time.js";

const MOST = { servers: 9, group: 256, address: 260 };
const ADDRESS = /^(\[[\da-f:.]{2,45}\]|([\w-]{1,63}\.)*[\w-]{1,63}\.?):0*[1-9]\d*$/i;
/** The time to connect is short, because Node.js cannot exit while a socket connects, not even after `unref`. */
const CHECK_MS = { connect: 1000, answer: 4000 };
/** The least time between two checks. `recovery` applies after a failure, if the owner has served. */
const INTERVAL_MS = { usual: 60_000, recovery: 1000 };

/** The group that a forwarded answer has named. */
interface Hint {
    group: string;
    addresses: Address[];
    /** It came with a status from 500, so the group may not have started yet. */
    isTentative: boolean;
    /** A server of the group has served a request of this client. */
    hasServed: boolean;
    /** When the last check began. */
    checked: number;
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
    followHint(from: Server, { status, headers }: Incoming): void {
        const { "tenure-owner": text, "tenure-group": group } = headers;
        if (typeof text !== "string" || typeof group !== "string" || !group || group.length > MOST.group) return;
        const isTentative = status >= 500;
        const known = this.#hint?.group === group ? this.#hint : undefined;
        if (known) {
            const isDue = now() >= known.checked + INTERVAL_MS.usual;
            if (known.server || !(isDue || (known.isTentative && !isTentative))) return;
        }
        const addresses = addressesOf(text, new URL(from.origin).protocol);
        if (!addresses) return;
        this.#hint = { group, addresses, isTentative, hasServed: known?.hasServed ?? false, checked: now() };
        this.#checkAll(this.#hint);
    }

    onServed(server: Server): void {
        if (this.#hint?.server === server) this.#hint.hasServed = true;
    }

    /** Stops using the owner's server if that has failed, and looks for one if there is none. */
    onFailure(server: Server): void {
        const hint = this.#hint;
        if (hint?.server === server) hint.server = undefined;
        if (!hint || hint.server) return;
        if (now() >= hint.checked + (hint.hasServed ? INTERVAL_MS.recovery : INTERVAL_MS.usual)) this.#checkAll(hint);
    }

    closeIdleConnections(): void {
        for (const address of this.#hint?.addresses ?? []) closeIdleConnections(address);
    }

    #checkAll(hint: Hint): void {
        hint.checked = now();
        for (const address of hint.addresses) {
            const server = new Server(address, this.#settings.ca, hint.group);
            this.#check(server, hint.group).then(
                () => (hint.server ??= server),
                (error) => this.#settings.log.write("debug", `GET /readyz failed at ${server.origin}: ${error}`),
            );
        }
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
