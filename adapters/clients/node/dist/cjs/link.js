"use strict";
var _a;
Object.defineProperty(exports, "__esModule", { value: true });
exports.Link = exports.standIns = void 0;
const isolation_js_1 = require("./isolation.js");
const transport_js_1 = require("./net/transport.js");
const settings_js_1 = require("./settings/settings.js");
const withdrawals_js_1 = require("./withdrawals.js");
/** For the URL of each test server, the links that stand in for those of clients. */
exports.standIns = new Map();
/** What a client has under way at one cluster. */
class Link {
    transport;
    withdrawals;
    claims = new Set();
    #settings;
    /** A later client could have named the test server, so its address is a mistake. */
    #precedesTestServers = !(0, isolation_js_1.newestTestServer)();
    constructor(settings, transport = new transport_js_1.Transport(settings)) {
        this.transport = transport;
        this.withdrawals = new withdrawals_js_1.Withdrawals(transport);
        this.#settings = settings;
    }
    /** The link for the next call: in isolated tests, one to a test server. A grant stays with the link that got it. */
    get current() {
        const url = this.#precedesTestServers && (0, isolation_js_1.testServerFor)(this.#settings);
        if (!url || this.transport.closed.aborted)
            return this;
        const links = exports.standIns.get(url) ?? new Map();
        const standIn = links.get(this) ?? this.#standInAt(url);
        exports.standIns.set(url, links.set(this, standIn));
        return standIn;
    }
    async close() {
        this.transport.close();
        await Promise.all([...exports.standIns.values()].map(async (links) => links.get(this)?.close()));
        await Promise.allSettled(this.claims);
        await this.transport.cleanups.settle();
        this.transport.disconnect();
    }
    /** The real cluster's credentials would fail at a test server. */
    #standInAt(urls) {
        const { zoneOption: zone, holder, patience, log, traceparent } = this.#settings;
        const settings = { ...(0, settings_js_1.settingsOf)({ urls, zone }, null), holder, patience, log, traceparent };
        return new _a(settings, new TestTransport(settings));
    }
}
exports.Link = Link;
_a = Link;
/** Creates its zone first, since a test server begins empty. */
class TestTransport extends transport_js_1.Transport {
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
