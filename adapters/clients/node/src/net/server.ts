import { type Address, hostOf, portOf } from "../settings/address.js";
import { authorityIn } from "../settings/credentials.js";
import type { ForwardProxy } from "../settings/proxy.js";
import type { Settings } from "../settings/settings.js";
import { now } from "../time.js";
import { HandshakeFailure, Untrusted } from "./authority.js";
import { Exchange, type Incoming, type Outgoing, type Transmit } from "./exchange.js";
import { type Route, closeIdleConnections } from "./pool.js";
import { HostName } from "./resolver.js";
import { ProxyFailure, ProxyRejection } from "./tunnel.js";

/** How a client knows an address. */
export interface Place {
    address: Address;
    role: "configured" | "member" | "owner";
    /** The group that it must be in, unless it is configured. */
    group?: string;
}

/** The origins at which the system's authorities have failed last. All clients of a process try them second there. */
const clusterOrigins = new Set<string>();

/** One address, and a server for each IP address of its name. */
export class Host {
    readonly place: Place;
    readonly proxy: ForwardProxy | undefined;
    /** With a proxy, this is the proxy's name. Only the proxy resolves that of the address. */
    readonly name: HostName;
    readonly settings: Settings;
    /** Until the name is resolved, one server stands for its first IP address. */
    #servers = [new Server(this)];

    constructor(place: Place, settings: Settings) {
        this.place = place;
        this.proxy = settings.proxyFor(place.address);
        this.name = HostName.of(this.proxy?.url ?? place.address);
        this.settings = settings;
    }

    /** Never empty. They keep their order if the resolver rotates its answers. */
    get servers(): Server[] {
        const { ips } = this.name;
        if (ips.length === 0) return this.#servers;
        const kept = this.#servers.filter(({ ip }) => ips.includes(ip!));
        const added = ips.filter((ip) => !kept.some((server) => server.ip === ip));
        return (this.#servers = [...kept, ...added.map((ip) => new Server(this, ip))]);
    }

    closeIdleConnections(): void {
        for (const server of this.servers) server.closeIdleConnections();
    }
}

/** One IP address of a host, as one client knows it. It is the unit of failover. */
export class Server {
    /** When a program first cancelled an attempt here, since the last answer or failure. */
    #cancelledAt: number | undefined;
    readonly #host: Host;
    #ip: string | undefined;
    /** The address with the port that has answered. */
    #known: URL | undefined;

    constructor(host: Host, ip?: string) {
        this.#host = host;
        this.#ip = ip;
    }

    get place(): Place {
        return this.#host.place;
    }

    get name(): HostName {
        return this.#host.name;
    }

    get ip(): string | undefined {
        return (this.#ip ??= this.name.ips[0]);
    }

    get isProxied(): boolean {
        return this.#host.proxy !== undefined;
    }

    get hasAnswered(): boolean {
        return this.#known !== undefined;
    }

    /** Its name in messages. */
    get label(): string {
        const { origin, hostname } = this.#known ?? this.place.address;
        if (this.#host.proxy) return `${origin} through the proxy ${this.#host.proxy.url.host}`;
        return this.#ip === undefined || hostname.includes(this.#ip) ? origin : `${origin} (${this.#ip})`;
    }

    closeIdleConnections(): void {
        const host = this.#host.proxy ? hostOf(this.place.address) : this.ip;
        if (host) closeIdleConnections(host, portOf(this.#known ?? this.place.address));
    }

    /** A balancer chooses a server only for a new connection, and the name may have other addresses by now. */
    onFailure(): void {
        this.#cancelledAt = undefined;
        this.closeIdleConnections();
        this.name.onFailure();
    }

    /** Takes note of a cancelled attempt. Returns the time for which the server has got such, and answered nothing. */
    onCancelled(): number {
        return now() - (this.#cancelledAt ??= now());
    }

    /** Sends one request, with the API key if the server may have it. `transmitAlone` replaces the pool. */
    send(outgoing: Outgoing, transmitAlone?: (route: Route, outgoing: Outgoing) => Promise<Incoming>): Exchange {
        const { address, group } = this.place;
        const apiKey = this.#host.settings.apiKey();
        const ca = this.#host.settings.ca();
        const authority = ca === undefined && address.protocol === "https:" ? authorityIn(apiKey) : undefined;
        const mayHaveKey = !outgoing.isAnonymous && (!address.needsProof || (ca ?? authority) !== undefined);
        const headers = {
            ...(apiKey && mayHaveKey && { authorization: `Bearer ${apiKey}` }),
            ...(group && !outgoing.isAnonymous && { "tenure-group": group }),
            ...outgoing.headers,
        };
        const complete = { ...outgoing, headers };
        return new Exchange(complete, async (transmitPooled, exchange) => {
            const transmit: Transmit = transmitAlone ? (route) => transmitAlone(route, complete) : transmitPooled;
            if (!this.ip) await this.name.resolved();
            return this.#sendToEitherPort(exchange, async (url) => {
                const route = { url, ip: this.ip!, proxy: this.#host.proxy, ca, authority };
                const incoming = await this.#sendWithEitherTrust(route, transmit);
                this.#cancelledAt = undefined;
                if (incoming.headers["lock-index"] !== undefined) this.#known = url;
                return incoming;
            });
        });
    }

    /** Until a port has answered, either may be the HTTP port. */
    async #sendToEitherPort(exchange: Exchange, sendTo: (url: URL) => Promise<Incoming>): Promise<Incoming> {
        if (this.#known) return sendTo(this.#known);
        const { address } = this.place;
        const other = () => Object.assign(new URL(address), { port: String(address.fallback) });
        if (address.mayBeIngress && !this.#host.proxy && (await exchange.needsLowerPort(this.ip!, portOf(address))))
            return sendTo(other());
        return sendTo(address).catch(async (first: unknown) => {
            const isWrongPort = isNotHttp(first) || (address.isLowered && isClosed(first));
            if (!address.fallback || !isWrongPort) throw first;
            return sendTo(other()).catch((second: unknown) => {
                throw isNotHttp(second) || isClosed(second) ? first : second;
            });
        });
    }

    /** A proxy has a certificate from the system's authorities, and a server one from that of the API key. */
    async #sendWithEitherTrust(route: Route, transmit: Transmit): Promise<Incoming> {
        if (!route.authority || this.place.address.needsProof) return transmit(route);
        const { origin } = route.url;
        const bySystem = { ...route, authority: undefined };
        const isOfCluster = clusterOrigins.has(origin);
        return transmit(isOfCluster ? route : bySystem).catch((first: unknown) => {
            if (!(first instanceof HandshakeFailure)) throw first;
            // Before the answer, since many requests at once may all time out for their two handshakes.
            if (isOfCluster) clusterOrigins.delete(origin);
            else clusterOrigins.add(origin);
            return transmit(isOfCluster ? bySystem : route).catch((second: unknown) => {
                // A server is untrusted only if both have refused it. The error for the API key says more.
                throw second instanceof Untrusted && (isOfCluster || !(first instanceof Untrusted)) ? first : second;
            });
        });
    }
}

/** Whether the port speaks another protocol, as the native port does. */
function isNotHttp(error: unknown): boolean {
    return (error as NodeJS.ErrnoException).code === "HPE_INVALID_CONSTANT";
}

/** Whether neither the client nor its proxy can connect to the port. */
function isClosed(error: unknown): boolean {
    return isRefused(error) || (error instanceof ProxyFailure && !(error instanceof ProxyRejection));
}

/** Whether nothing listens. A machine without IPv6 has the second code for ::1. */
export function isRefused(error: unknown): boolean {
    return ["ECONNREFUSED", "EADDRNOTAVAIL"].includes((error as NodeJS.ErrnoException).code ?? "");
}
