"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Directory = exports.directories = void 0;
const address_js_1 = require("../settings/address.js");
const sources_js_1 = require("../settings/sources.js");
const hints_js_1 = require("./hints.js");
const learned_js_1 = require("./learned.js");
const quickest_js_1 = require("./quickest.js");
const server_js_1 = require("./server.js");
const NOT_CONFIGURED = "no cluster is configured, so this client uses the server on 127.0.0.1, whose locks may exclude no other " +
    `machine: set TENURE_ENDPOINTS, or \`endpoints\` in ${sources_js_1.MACHINE_FILE}`;
/** The directory of each client. The GitHub Action passes the members from one process to the next. */
exports.directories = new WeakMap();
/** The servers that a client knows, and which of them gets the next attempt. */
class Directory {
    hosts;
    members;
    /** The servers run with `--dev`, by their list of members. */
    isDev = false;
    savedMembers;
    #owner;
    #quickest;
    #settings;
    /** The configured server that answered last, unless it has failed since. */
    #preferred;
    #membersVersion = "0";
    /** The group of the configured servers. */
    #group;
    /** The client uses loopback by default, and has not warned of that. */
    #owesWarning;
    constructor(settings) {
        this.hosts = settings.urls.map((address) => new server_js_1.Host({ address, role: "configured" }, settings));
        this.members = new learned_js_1.Learned("member", settings);
        this.#owner = new learned_js_1.Learned("owner", settings);
        this.#quickest = new quickest_js_1.Quickest(settings.log);
        this.#settings = settings;
        this.#owesWarning = !settings.isConfigured;
    }
    get configured() {
        const servers = [];
        for (const host of this.hosts)
            servers.push(...host.servers); // `flatMap` is several times slower
        return servers;
    }
    /** Every server, beginning with the one for the next request. A learned one needs a check before it gets the key. */
    get all() {
        const first = this.learned({}) ?? this.preferred;
        return [...new Set([first, ...this.#owner.candidates, ...this.configured, ...this.members.candidates])];
    }
    get hasSeveral() {
        return this.configured.length > 1 || this.#owner.isKnown || this.members.isKnown;
    }
    /** The configured server at which a request begins. */
    get preferred() {
        const servers = this.configured;
        return ([this.#quickest.server, this.#preferred].find((server) => server && servers.includes(server)) ?? servers[0]);
    }
    /** Resolves all configured names ahead of a failure, in which the resolver may not answer. */
    resolveNames() {
        for (const { name } of this.hosts)
            name.refresh();
    }
    /** Resolves when the configured names have the results that were asked for. */
    async namesSettled() {
        await Promise.all(this.hosts.map(({ name }) => name.settled));
    }
    /** Returns the next server. Later requests avoid the failed one too, since this one may have no time left. */
    moveOnFrom(failed) {
        const servers = this.configured;
        const next = servers[servers.indexOf(failed) + 1] ?? servers[0];
        if (this.preferred === failed)
            this.#preferred = next;
        this.#quickest.onFailure(failed);
        return next;
    }
    /** The server that gets an attempt before the next configured one, if any. */
    learned(request) {
        return this.#groupsFor(request).find(({ server }) => server)?.server;
    }
    /** Calls `listener` when `learned` gets a server, or this one's name a new address. Returns a function that ends this. */
    onFound({ name }, request, listener) {
        const registrations = this.#groupsFor(request).map((group) => group.onFound(listener));
        registrations.push(name.onNewAddress(listener));
        return () => registrations.forEach((unregister) => unregister());
    }
    /** A new object with the header that asks for the members, if they have changed. */
    headersFor({ place }) {
        return place.role === "owner" ? {} : { "tenure-members": this.#membersVersion };
    }
    /** Takes note of the servers that an answer names. */
    onAnswer({ place }, incoming, { isRaw }) {
        const { urls, discovery } = this.#settings;
        const owner = discovery && !isRaw ? (0, hints_js_1.ownerIn)(incoming, place.address) : undefined;
        if (owner)
            this.#owner.learn(owner);
        const members = place.role === "owner" ? undefined : (0, hints_js_1.membersIn)(incoming, place.address);
        if (!members)
            return;
        this.#membersVersion = members.version;
        this.#group = members.group;
        this.isDev = members.isDev;
        const addresses = members.addresses.filter(({ origin }) => !urls.some((url) => url.origin === origin));
        this.learnMembers({
            group: members.group,
            addresses: addresses.map(({ href, needsProof }) => ({ href, needsProof })),
        });
    }
    learnMembers(saved) {
        if (!this.#settings.discovery)
            return;
        this.savedMembers = saved;
        const addresses = saved.addresses.map(({ href, needsProof }) => Object.assign(new address_js_1.Address(href), { needsProof }));
        this.members.learn({ group: saved.group, addresses });
    }
    /** `isApi`: the request was for a path under /v1, whose answer tells whether the server runs with `--dev`. */
    onServed(server, isApi) {
        if (server.place.role === "configured") {
            this.#preferred = server;
            this.#quickest.onServed(server);
            if (this.#group && this.#quickest.isDue)
                void this.#quickest.measure(this.configured, this.preferred, this.#group);
        }
        this.#owner.onServed(server);
        this.members.onServed(server);
        if (!isApi || this.isDev || !this.#owesWarning)
            return;
        this.#owesWarning = false;
        this.#settings.log.warnOnce(NOT_CONFIGURED);
    }
    onFailure(server) {
        this.#owner.onFailure(server);
        if (server.place.role !== "owner")
            this.members.onFailure(server);
    }
    disconnect() {
        for (const host of this.hosts)
            host.closeIdleConnections();
        this.#quickest.close();
        this.#owner.disconnect();
        this.members.disconnect();
    }
    #groupsFor({ isRaw }) {
        return isRaw ? [this.members] : [this.#owner, this.members];
    }
}
exports.Directory = Directory;
