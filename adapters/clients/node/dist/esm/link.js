var _a;
import { newestTestServer, testServerFor } from "./isolation.js";
import { Transport } from "./net/transport.js";
import { settingsOf } from "./settings/settings.js";
import { Withdrawals } from "./withdrawals.js";
export const standIns = new Map();
export class Link {
    transport;
    withdrawals;
    claims = new Set();
    #settings;
    #precedesTestServers = !newestTestServer();
    constructor(settings, transport = new Transport(settings)) {
        this.transport = transport;
        this.withdrawals = new Withdrawals(transport);
        this.#settings = settings;
    }
    get current() {
        const url = this.#precedesTestServers && testServerFor(this.#settings);
        if (!url || this.transport.closed.aborted)
            return this;
        const links = standIns.get(url) ?? new Map();
        const standIn = links.get(this) ?? this.#standInAt(url);
        standIns.set(url, links.set(this, standIn));
        return standIn;
    }
    async close() {
        this.transport.close();
        await Promise.all([...standIns.values()].map(async (links) => links.get(this)?.close()));
        await Promise.allSettled(this.claims);
        await this.transport.cleanups.settle();
        this.transport.disconnect();
    }
    #standInAt(urls) {
        const { zoneOption: zone, holder, patience, log, traceparent } = this.#settings;
        const settings = { ...settingsOf({ urls, zone }, null), holder, patience, log, traceparent };
        return new _a(settings, new TestTransport(settings));
    }
}
_a = Link;
class TestTransport extends Transport {
    #zone;
    #creation;
    constructor(settings) {
        super(settings);
        this.#zone = settings.zone ?? "default";
    }
    async send(request) {
        const path = `/v1/zones/${encodeURIComponent(this.#zone)}`;
        if (this.#zone !== "default")
            await (this.#creation ??= super.send({ method: "PUT", path, isRaw: true }));
        return super.send(request);
    }
}
