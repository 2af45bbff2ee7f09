import { Address } from "../settings/address.js";
import type { Settings } from "../settings/settings.js";
import { MACHINE_FILE } from "../settings/sources.js";
import type { Incoming } from "./exchange.js";
import { membersIn, ownerIn } from "./hints.js";
import { Learned } from "./learned.js";
import { Quickest } from "./quickest.js";
import { Host, type Server } from "./server.js";

const NOT_CONFIGURED =
    "no cluster is configured, so this client uses the server on 127.0.0.1, whose locks may exclude no other " +
    `machine: set TENURE_ENDPOINTS, or \`endpoints\` in ${MACHINE_FILE}`;

/** What matters about a request for the choice of its server. */
export interface Routed {
    /** The program wrote it. It may concern another zone, so the zone's owner does not get it. */
    isRaw?: boolean;
}

/** The cluster's members, in a form for JSON. */
export interface SavedMembers {
    group: string;
    addresses: { href: string; needsProof: boolean }[];
}

/** The directory of each client. The GitHub Action passes the members from one process to the next. */
export const directories = new WeakMap<object, Directory>();

/** The servers that a client knows, and which of them gets the next attempt. */
export class Directory {
    readonly hosts: readonly Host[];
    readonly members: Learned;
    /** The servers run with `--dev`, by their list of members. */
    isDev = false;
    savedMembers: SavedMembers | undefined;
    readonly #owner: Learned;
    readonly #quickest: Quickest;
    readonly #settings: Settings;
    /** The configured server that answered last, unless it has failed since. */
    #preferred: Server | undefined;
    #membersVersion = "0";
    /** The group of the configured servers. */
    #group: string | undefined;
    /** The client uses loopback by default, and has not warned of that. */
    #owesWarning: boolean;

    constructor(settings: Settings) {
        this.hosts = settings.urls.map((address) => new Host({ address, role: "configured" }, settings));
        this.members = new Learned("member", settings);
        this.#owner = new Learned("owner", settings);
        this.#quickest = new Quickest(settings.log);
        this.#settings = settings;
        this.#owesWarning = !settings.isConfigured;
    }

    get configured(): Server[] {
        const servers: Server[] = [];
        for (const host of this.hosts) servers.push(...host.servers); // `flatMap` is several times slower
        return servers;
    }

    /** Every server, beginning with the one for the next request. A learned one needs a check before it gets the key. */
    get all(): Server[] {
        const first = this.learned({}) ?? this.preferred;
        return [...new Set([first, ...this.#owner.candidates, ...this.configured, ...this.members.candidates])];
    }

    get hasSeveral(): boolean {
        return this.configured.length > 1 || this.#owner.isKnown || this.members.isKnown;
    }

    /** The configured server at which a request begins. */
    get preferred(): Server {
        const servers = this.configured;
        return (
            [this.#quickest.server, this.#preferred].find((server) => server && servers.includes(server)) ?? servers[0]!
        );
    }

    /** Resolves all configured names ahead of a failure, in which the resolver may not answer. */
    resolveNames(): void {
        for (const { name } of this.hosts) name.refresh();
    }

    /** Resolves when the configured names have the results that were asked for. */
    async namesSettled(): Promise<void> {
        await Promise.all(this.hosts.map(({ name }) => name.settled));
    }

    /** Returns the next server. Later requests avoid the failed one too, since this one may have no time left. */
    moveOnFrom(failed: Server): Server {
        const servers = this.configured;
        const next = servers[servers.indexOf(failed) + 1] ?? servers[0]!;
        if (this.preferred === failed) this.#preferred = next;
        this.#quickest.onFailure(failed);
        return next;
    }

    /** The server that gets an attempt before the next configured one, if any. */
    learned(request: Routed): Server | undefined {
        return this.#groupsFor(request).find(({ server }) => server)?.server;
    }

    /** Calls `listener` when `learned` gets a server, or this one's name a new address. Returns a function that ends this. */
    onFound({ name }: Server, request: Routed, listener: () => void): () => void {
        const registrations = this.#groupsFor(request).map((group) => group.onFound(listener));
        registrations.push(name.onNewAddress(listener));
        return () => registrations.forEach((unregister) => unregister());
    }

    /** A new object with the header that asks for the members, if they have changed. */
    headersFor({ place }: Server): Record<string, string> {
        return place.role === "owner" ? {} : { "tenure-members": this.#membersVersion };
    }

    /** Takes note of the servers that an answer names. */
    onAnswer({ place }: Server, incoming: Incoming, { isRaw }: Routed): void {
        const { urls, discovery } = this.#settings;
        const owner = discovery && !isRaw ? ownerIn(incoming, place.address) : undefined;
        if (owner) this.#owner.learn(owner);
        const members = place.role === "owner" ? undefined : membersIn(incoming, place.address);
        if (!members) return;
        this.#membersVersion = members.version;
        this.#group = members.group;
        this.isDev = members.isDev;
        const addresses = members.addresses.filter(({ origin }) => !urls.some((url) => url.origin === origin));
        this.learnMembers({
            group: members.group,
            addresses: addresses.map(({ href, needsProof }) => ({ href, needsProof })),
        });
    }

    learnMembers(saved: SavedMembers): void {
        if (!this.#settings.discovery) return;
        this.savedMembers = saved;
        const addresses = saved.addresses.map(({ href, needsProof }) =>
            Object.assign(new Address(href), { needsProof }),
        );
        this.members.learn({ group: saved.group, addresses });
    }

    /** `isApi`: the request was for a path under /v1, whose answer tells whether the server runs with `--dev`. */
    onServed(server: Server, isApi: boolean): void {
        if (server.place.role === "configured") {
            this.#preferred = server;
            this.#quickest.onServed(server);
            if (this.#group && this.#quickest.isDue)
                void this.#quickest.measure(this.configured, this.preferred, this.#group);
        }
        this.#owner.onServed(server);
        this.members.onServed(server);
        if (!isApi || this.isDev || !this.#owesWarning) return;
        this.#owesWarning = false;
        this.#settings.log.warnOnce(NOT_CONFIGURED);
    }

    onFailure(server: Server): void {
        this.#owner.onFailure(server);
        if (server.place.role !== "owner") this.members.onFailure(server);
    }

    disconnect(): void {
        for (const host of this.hosts) host.closeIdleConnections();
        this.#quickest.close();
        this.#owner.disconnect();
        this.members.disconnect();
    }

    #groupsFor({ isRaw }: Routed): Learned[] {
        return isRaw ? [this.members] : [this.#owner, this.members];
    }
}
