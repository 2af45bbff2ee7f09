"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Exchange = void 0;
const http = require("node:http");
const https = require("node:https");
const node_net_1 = require("node:net");
const node_url_1 = require("node:url");
const address_js_1 = require("../settings/address.js");
const authority_js_1 = require("./authority.js");
const pool_js_1 = require("./pool.js");
const ports_js_1 = require("./ports.js");
const tunnel_js_1 = require("./tunnel.js");
/** The codes with which OpenSSL and Node.js refuse a certificate. */
const CERTIFICATE_CODE = /^(?!ERR_SSL).*CERT|^UNABLE_TO_VERIFY/;
const CANNOT_TUNNEL = "this runtime or HTTP mock cannot use a proxy: set TENURE_PROXY=none";
/** One HTTP request that is under way. It may try several routes to its server, one after the other. */
class Exchange {
    answer;
    #outgoing;
    /** The request on the present route, until its answer is complete. */
    #request;
    /** The connection to a proxy, until that has answered. */
    #toProxy;
    #portRace;
    #hasWritten = false;
    #isClosed = false;
    constructor(outgoing, deliver) {
        this.#outgoing = outgoing;
        this.answer = deliver((route) => this.#transmit(route), this);
    }
    get isConnecting() {
        return (this.#toProxy ?? this.#request?.socket)?.connecting ?? this.#portRace !== undefined;
    }
    /** Closes the connection, unless the answer is complete. */
    close() {
        this.#isClosed = true;
        this.#request?.destroy();
        this.#toProxy?.destroy();
        this.#portRace?.abort();
    }
    async needsLowerPort(ip, port) {
        if (this.#isClosed)
            return false;
        this.#portRace = new AbortController();
        const options = { signals: [this.#portRace.signal], background: this.#outgoing.background };
        return (0, ports_js_1.isOnlyLowerPortOpen)(ip, port, options).finally(() => (this.#portRace = undefined));
    }
    #tunnel({ url, ip, proxy }) {
        const socket = (this.#toProxy = (0, node_net_1.connect)({ host: ip, port: (0, address_js_1.portOf)(proxy.url), noDelay: true }));
        if (this.#outgoing.background)
            socket.unref();
        return (0, tunnel_js_1.openTunnel)(socket, proxy, url).finally(() => (this.#toProxy = undefined));
    }
    async #transmit(route) {
        if (this.#isClosed)
            throw new Error("the attempt was given up");
        const { method, path, headers, body, background, isReserved = false, bypassesPool = false, onWrite, } = this.#outgoing;
        const tunnel = route.proxy && (() => this.#tunnel(route));
        const { url } = route;
        // Node.js copies the options several times, so each one costs, even if it is undefined.
        const options = Object.assign((0, pool_js_1.connectionFor)(route, { isReserved, bypassesPool, tunnel }), {
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            // Node.js adds no length to the body of a GET or DELETE.
            headers: { host: url.host, ...headers, ...(body && { "content-length": Buffer.byteLength(body) }) },
        });
        if (url.username || url.password)
            options.auth = (0, node_url_1.urlToHttpOptions)(url).auth;
        const request = (url.protocol === "https:" ? https : http).request(options);
        if (bypassesPool)
            request.setHeader("connection", "close");
        this.#request = request;
        let isTrusted = false;
        request.once("socket", (socket) => {
            if ((route.authority ?? tunnel) && (0, pool_js_1.skipsCheck)(socket)) {
                request.emit("error", new authority_js_1.Untrusted(tunnel ? CANNOT_TUNNEL : authority_js_1.CANNOT_CHECK));
                return request.destroy();
            }
            if (background)
                socket.unref();
            (0, pool_js_1.whenReady)(socket, () => {
                isTrusted = true;
                if (request.destroyed)
                    return;
                if (!this.#hasWritten)
                    onWrite?.();
                this.#hasWritten = true;
                request.end(body);
            });
        });
        const incoming = await answerTo(request).catch((error) => {
            if (error instanceof tunnel_js_1.ProxyFailure)
                throw error;
            const isOfHandshake = !isTrusted && !this.#isClosed && error.syscall !== "connect";
            throw isOfHandshake || CERTIFICATE_CODE.test(error.code ?? "")
                ? explained(error, route, request.socket)
                : error;
        });
        this.#request = undefined;
        return incoming;
    }
}
exports.Exchange = Exchange;
function answerTo(request) {
    return new Promise((resolve, reject) => {
        request.on("error", reject).on("response", (response) => {
            const { statusCode: status = 0, headers } = response;
            const chunks = [];
            response.on("data", (chunk) => chunks.push(chunk)).on("error", reject);
            response.on("end", () => resolve({ status, headers, bytes: Buffer.concat(chunks) }));
        });
    });
}
/** The error for a failed handshake. It is an `Untrusted` if the client has refused the certificate. */
function explained(error, { authority }, socket) {
    if (error instanceof authority_js_1.Untrusted)
        return error;
    const isRefused = CERTIFICATE_CODE.test(error.code ?? ""); // only Node.js sets `authorizationError`
    if (authority && isRefused)
        return new authority_js_1.Untrusted(authority_js_1.CANNOT_CHECK);
    if (authority || !(isRefused || socket?.authorizationError))
        return new authority_js_1.HandshakeFailure(error.message);
    const reason = String(socket?.authorizationError ?? error.code);
    const isForOtherHost = reason === "ERR_TLS_CERT_ALTNAME_INVALID";
    const advice = isForOtherHost
        ? `use a host that it names. ${error.message}`
        : "check the API key, or ca or TENURE_CA";
    return new authority_js_1.Untrusted(`its certificate is not trusted (${reason}): ${advice}`);
}
