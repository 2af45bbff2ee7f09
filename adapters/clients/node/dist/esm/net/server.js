import { hostOf, portOf } from "../settings/address.js";
import { authorityIn } from "../settings/credentials.js";
import { now } from "../time.js";
import { HandshakeFailure, Untrusted } from "./authority.js";
import { Exchange } from "./exchange.js";
import { closeIdleConnections } from "./pool.js";
import { HostName } from "./resolver.js";
import { ProxyFailure, ProxyRejection } from "./tunnel.js";
const clusterOrigins = new Set();
export class Host {
    place;
    proxy;
    name;
    settings;
    #servers = [new Server(this)];
    constructor(place, settings) {
        this.place = place;
        this.proxy = settings.proxyFor(place.address);
        this.name = HostName.of(this.proxy?.url ?? place.address);
        this.settings = settings;
    }
    get servers() {
        const { ips } = this.name;
        if (ips.length === 0)
            return this.#servers;
        const kept = this.#servers.filter(({ ip }) => ips.includes(ip));
        const added = ips.filter((ip) => !kept.some((server) => server.ip === ip));
        return (this.#servers = [...kept, ...added.map((ip) => new Server(this, ip))]);
    }
    closeIdleConnections() {
        for (const server of this.servers)
            server.closeIdleConnections();
    }
}
export class Server {
    #cancelledAt;
    #host;
    #ip;
    #known;
    constructor(host, ip) {
        this.#host = host;
        this.#ip = ip;
    }
    get place() {
        return this.#host.place;
    }
    get name() {
        return this.#host.name;
    }
    get ip() {
        return (this.#ip ??= this.name.ips[0]);
    }
    get isProxied() {
        return this.#host.proxy !== undefined;
    }
    get hasAnswered() {
        return this.#known !== undefined;
    }
    get label() {
        const { origin, hostname } = this.#known ?? this.place.address;
        if (this.#host.proxy)
            return `${origin} through the proxy ${this.#host.proxy.url.host}`;
        return this.#ip === undefined || hostname.includes(this.#ip) ? origin : `${origin} (${this.#ip})`;
    }
    closeIdleConnections() {
        const host = this.#host.proxy ? hostOf(this.place.address) : this.ip;
        if (host)
            closeIdleConnections(host, portOf(this.#known ?? this.place.address));
    }
    onFailure() {
        this.#cancelledAt = undefined;
        this.closeIdleConnections();
        this.name.onFailure();
    }
    onCancelled() {
        return now() - (this.#cancelledAt ??= now());
    }
    send(outgoing, transmitAlone) {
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
            const transmit = transmitAlone ? (route) => transmitAlone(route, complete) : transmitPooled;
            if (!this.ip)
                await this.name.resolved();
            return this.#sendToEitherPort(exchange, async (url) => {
                const route = { url, ip: this.ip, proxy: this.#host.proxy, ca, authority };
                const incoming = await this.#sendWithEitherTrust(route, transmit);
                this.#cancelledAt = undefined;
                if (incoming.headers["lock-index"] !== undefined)
                    this.#known = url;
                return incoming;
            });
        });
    }
    async #sendToEitherPort(exchange, sendTo) {
        if (this.#known)
            return sendTo(this.#known);
        const { address } = this.place;
        const other = () => Object.assign(new URL(address), { port: String(address.fallback) });
        if (address.mayBeIngress && !this.#host.proxy && (await exchange.needsLowerPort(this.ip, portOf(address))))
            return sendTo(other());
        return sendTo(address).catch(async (first) => {
            const isWrongPort = isNotHttp(first) || (address.isLowered && isClosed(first));
            if (!address.fallback || !isWrongPort)
                throw first;
            return sendTo(other()).catch((second) => {
                throw isNotHttp(second) || isClosed(second) ? first : second;
            });
        });
    }
    async #sendWithEitherTrust(route, transmit) {
        if (!route.authority || this.place.address.needsProof)
            return transmit(route);
        const { origin } = route.url;
        const bySystem = { ...route, authority: undefined };
        const isOfCluster = clusterOrigins.has(origin);
        return transmit(isOfCluster ? route : bySystem).catch((first) => {
            if (!(first instanceof HandshakeFailure))
                throw first;
            if (isOfCluster)
                clusterOrigins.delete(origin);
            else
                clusterOrigins.add(origin);
            return transmit(isOfCluster ? bySystem : route).catch((second) => {
                throw second instanceof Untrusted && (isOfCluster || !(first instanceof Untrusted)) ? first : second;
            });
        });
    }
}
function isNotHttp(error) {
    return error.code === "HPE_INVALID_CONSTANT";
}
function isClosed(error) {
    return isRefused(error) || (error instanceof ProxyFailure && !(error instanceof ProxyRejection));
}
export function isRefused(error) {
    return ["ECONNREFUSED", "EADDRNOTAVAIL"].includes(error.code ?? "");
}
