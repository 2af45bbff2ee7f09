import { newestTestServer, testServerFor } from "./isolation.js";
import type { Lease } from "./lease.js";
import type { Answer } from "./net/outcome.js";
import type { Request } from "./net/request.js";
import { Transport } from "./net/transport.js";
import { type Settings, settingsOf } from "./settings/settings.js";
import { Withdrawals } from "./withdrawals.js";

/** For the URL of each test server, the links that stand in for those of clients. */
export const standIns = new Map<string, Map<Link, Link>>();

/** What a client has under way at one cluster. */
export class Link {
    readonly transport: Transport;
    readonly withdrawals: Withdrawals;
    readonly claims = new Set<Promise<Lease>>();
    readonly #settings: Settings;
    /** A later client could have named the test server, so its address is a mistake. */
    readonly #precedesTestServers = !newestTestServer();

    constructor(settings: Settings, transport = new Transport(settings)) {
        this.transport = transport;
        this.withdrawals = new Withdrawals(transport);
        this.#settings = settings;
    }

    /** The link for the next call: in isolated tests, one to a test server. A grant stays with the link that got it. */
    get current(): Link {
        const url = this.#precedesTestServers && testServerFor(this.#settings);
        if (!url || this.transport.closed.aborted) return this;
        const links = standIns.get(url) ?? new Map<Link, Link>();
        const standIn = links.get(this) ?? this.#standInAt(url);
        standIns.set(url, links.set(this, standIn));
        return standIn;
    }

    async close(): Promise<void> {
        this.transport.close();
        await Promise.all([...standIns.values()].map(async (links) => links.get(this)?.close()));
        await Promise.allSettled(this.claims);
        await this.transport.cleanups.settle();
        this.transport.disconnect();
    }

    /** The real cluster's credentials would fail at a test server. */
    #standInAt(urls: string): Link {
        const { zoneOption: zone, holder, patience, log, traceparent } = this.#settings;
        const settings = { ...settingsOf({ urls, zone }, null), holder, patience, log, traceparent };
        return new Link(settings, new TestTransport(settings));
    }
}

/** Creates its zone first, since a test server begins empty. */
class TestTransport extends Transport {
    readonly #zone: string;
    #creation: Promise<unknown> | undefined;

    constructor(settings: Settings) {
        super(settings);
        this.#zone = settings.zone ?? "default";
    }

    override async send<Body>(request: Request): Promise<Answer<Body>> {
        const path = `/v1/zones/${encodeURIComponent(this.#zone)}`;
        if (this.#zone !== "default") await (this.#creation ??= super.send({ method: "PUT", path, isRaw: true }));
        return super.send(request);
    }
}
