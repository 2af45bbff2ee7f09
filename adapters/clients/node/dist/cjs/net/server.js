"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Server = exports.Host = void 0;
exports.isRefused = isRefused;
const address_js_1 = require("../settings/address.js");
const credentials_js_1 = require("../settings/credentials.js");
const time_js_1 = require("../time.js");
const authority_js_1 = require("./authority.js");
const exchange_js_1 = require("./exchange.js");
const pool_js_1 = require("./pool.js");
const resolver_js_1 = require("./resolver.js");
const tunnel_js_1 = require("./tunnel.js");
/** The origins at which the system's authorities have failed last. All clients of a process try them second there. */
const clusterOrigins = new Set();
/** One address, and a server for each IP address of its name. */
class Host {
    place;
    proxy;
    /** With a proxy, this is the proxy's name. Only the proxy resolves that of the address. */
    name;
    settings;
    /** Until the name is resolved, one server stands for its first IP address. */
    #servers = [new Server(this)];
    constructor(place, settings) {
        this.place = place;
        this.proxy = settings.proxyFor(place.address);
        this.name = resolver_js_1.HostName.of(this.proxy?.url ?? place.address);
        this.settings = settings;
    }
    /** Never empty. They keep their order if the resolver rotates its answers. */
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
exports.Host = Host;
/** One IP address of a host, as one client knows it. It is the unit of failover. */
class Server {
    /** When a program first cancelled an attempt here, since the last answer or failure. */
    #cancelledAt;
    #host;
    #ip;
    /** The address with the port that has answered. */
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
    /** Its name in messages. */
    get label() {
        const { origin, hostname } = this.#known ?? this.place.address;
        if (this.#host.proxy)
            return `${origin} through the proxy ${this.#host.proxy.url.host}`;
        return this.#ip === undefined || hostname.includes(this.#ip) ? origin : `${origin} (${this.#ip})`;
    }
    closeIdleConnections() {
        const host = this.#host.proxy ? (0, address_js_1.hostOf)(this.place.address) : this.ip;
        if (host)
            (0, pool_js_1.closeIdleConnections)(host, (0, address_js_1.portOf)(this.#known ?? this.place.address));
    }
    /** A balancer chooses a server only for a new connection, and the name may have other addresses by now. */
    onFailure() {
        this.#cancelledAt = undefined;
        this.closeIdleConnections();
        this.name.onFailure();
    }
    /** Takes note of a cancelled attempt. Returns the time for which the server has got such, and answered nothing. */
    onCancelled() {
        return (0, time_js_1.now)() - (this.#cancelledAt ??= (0, time_js_1.now)());
    }
    /** Sends one request, with the API key if the server may have it. `transmitAlone` replaces the pool. */
    send(outgoing, transmitAlone) {
        const { address, group } = this.place;
        const apiKey = this.#host.settings.apiKey();
        const ca = this.#host.settings.ca();
        const authority = ca === undefined && address.protocol === "https:" ? (0, credentials_js_1.authorityIn)(apiKey) : undefined;
        const mayHaveKey = !outgoing.isAnonymous && (!address.needsProof || (ca ?? authority) !== undefined);
        const headers = {
            ...(apiKey && mayHaveKey && { authorization: `Bearer ${apiKey}` }),
            ...(group && !outgoing.isAnonymous && { "tenure-group": group }),
            ...outgoing.headers,
        };
        const complete = { ...outgoing, headers };
        return new exchange_js_1.Exchange(complete, async (transmitPooled, exchange) => {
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
    /** Until a port has answered, either may be the HTTP port. */
    async #sendToEitherPort(exchange, sendTo) {
        if (this.#known)
            return sendTo(this.#known);
        const { address } = this.place;
        const other = () => Object.assign(new URL(address), { port: String(address.fallback) });
        if (address.mayBeIngress && !this.#host.proxy && (await exchange.needsLowerPort(this.ip, (0, address_js_1.portOf)(address))))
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
    /** A proxy has a certificate from the system's authorities, and a server one from that of the API key. */
    async #sendWithEitherTrust(route, transmit) {
        if (!route.authority || this.place.address.needsProof)
            return transmit(route);
        const { origin } = route.url;
        const bySystem = { ...route, authority: undefined };
        const isOfCluster = clusterOrigins.has(origin);
        return transmit(isOfCluster ? route : bySystem).catch((first) => {
            if (!(first instanceof authority_js_1.HandshakeFailure))
                throw first;
            // Before the answer, since many requests at once may all time out for their two handshakes.
            if (isOfCluster)
                clusterOrigins.delete(origin);
            else
                clusterOrigins.add(origin);
            return transmit(isOfCluster ? bySystem : route).catch((second) => {
                // A server is untrusted only if both have refused it. The error for the API key says more.
                throw second instanceof authority_js_1.Untrusted && (isOfCluster || !(first instanceof authority_js_1.Untrusted)) ? first : second;
            });
        });
    }
}
exports.Server = Server;
/** Whether the port speaks another protocol, as the native port does. */
function isNotHttp(error) {
    return error.code === "HPE_INVALID_CONSTANT";
}
/** Whether neither the client nor its proxy can connect to the port. */
function isClosed(error) {
    return isRefused(error) || (error instanceof tunnel_js_1.ProxyFailure && !(error instanceof tunnel_js_1.ProxyRejection));
}
/** Whether nothing listens. A machine without IPv6 has the second code for ::1. */
function isRefused(error) {
    return ["ECONNREFUSED", "EADDRNOTAVAIL"].includes(error.code ?? "");
}
