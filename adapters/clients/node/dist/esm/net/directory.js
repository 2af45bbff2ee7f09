import { Address } from "../settings/address.js";
import { MACHINE_FILE } from "../settings/sources.js";
import { membersIn, ownerIn } from "./hints.js";
import { Learned } from "./learned.js";
import { Quickest } from "./quickest.js";
import { Host } from "./server.js";
const NOT_CONFIGURED = "no cluster is configured, so this client uses the server on 127.0.0.1, whose locks may exclude no other " +
    `machine: set TENURE_ENDPOINTS, or \`endpoints\` in ${MACHINE_FILE}`;
export const directories = new WeakMap();
export class Directory {
    hosts;
    members;
    isDev = false;
    savedMembers;
    #owner;
    #quickest;
    #settings;
    #preferred;
    #membersVersion = "0";
    #group;
    #owesWarning;
    constructor(settings) {
        this.hosts = settings.urls.map((address) => new Host({ address, role: "configured" }, settings));
        this.members = new Learned("member", settings);
        this.#owner = new Learned("owner", settings);
        this.#quickest = new Quickest(settings.log);
        this.#settings = settings;
        this.#owesWarning = !settings.isConfigured;
    }
    get configured() {
        const servers = [];
        for (const host of this.hosts)
            servers.push(...host.servers);
        return servers;
    }
    get all() {
        const first = this.learned({}) ?? this.preferred;
        return [...new Set([first, ...this.#owner.candidates, ...this.configured, ...this.members.candidates])];
    }
    get hasSeveral() {
        return this.configured.length > 1 || this.#owner.isKnown || this.members.isKnown;
    }
    get preferred() {
        const servers = this.configured;
        return ([this.#quickest.server, this.#preferred].find((server) => server && servers.includes(server)) ?? servers[0]);
    }
    resolveNames() {
        for (const { name } of this.hosts)
            name.refresh();
    }
    async namesSettled() {
        await Promise.all(this.hosts.map(({ name }) => name.settled));
    }
    moveOnFrom(failed) {
        const servers = this.configured;
        const next = servers[servers.indexOf(failed) + 1] ?? servers[0];
        if (this.preferred === failed)
            this.#preferred = next;
        this.#quickest.onFailure(failed);
        return next;
    }
    learned(request) {
        return this.#groupsFor(request).find(({ server }) => server)?.server;
    }
    onFound({ name }, request, listener) {
        const registrations = this.#groupsFor(request).map((group) => group.onFound(listener));
        registrations.push(name.onNewAddress(listener));
        return () => registrations.forEach((unregister) => unregister());
    }
    headersFor({ place }) {
        return place.role === "owner" ? {} : { "tenure-members": this.#membersVersion };
    }
    onAnswer({ place }, incoming, { isRaw }) {
        const { urls, discovery } = this.#settings;
        const owner = discovery && !isRaw ? ownerIn(incoming, place.address) : undefined;
        if (owner)
            this.#owner.learn(owner);
        const members = place.role === "owner" ? undefined : membersIn(incoming, place.address);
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
        const addresses = saved.addresses.map(({ href, needsProof }) => Object.assign(new Address(href), { needsProof }));
        this.members.learn({ group: saved.group, addresses });
    }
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
