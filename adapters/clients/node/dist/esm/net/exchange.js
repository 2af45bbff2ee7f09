import * as http from "node:http";
import * as https from "node:https";
import { connect } from "node:net";
import { urlToHttpOptions } from "node:url";
import { portOf } from "../settings/address.js";
import { CANNOT_CHECK, HandshakeFailure, Untrusted } from "./authority.js";
import { connectionFor, skipsCheck, whenReady } from "./pool.js";
import { isOnlyLowerPortOpen } from "./ports.js";
import { ProxyFailure, openTunnel } from "./tunnel.js";
const CERTIFICATE_CODE = /^(?!ERR_SSL).*CERT|^UNABLE_TO_VERIFY/;
const CANNOT_TUNNEL = "this runtime or HTTP mock cannot use a proxy: set TENURE_PROXY=none";
export class Exchange {
    answer;
    #outgoing;
    #request;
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
        return isOnlyLowerPortOpen(ip, port, options).finally(() => (this.#portRace = undefined));
    }
    #tunnel({ url, ip, proxy }) {
        const socket = (this.#toProxy = connect({ host: ip, port: portOf(proxy.url), noDelay: true }));
        if (this.#outgoing.background)
            socket.unref();
        return openTunnel(socket, proxy, url).finally(() => (this.#toProxy = undefined));
    }
    async #transmit(route) {
        if (this.#isClosed)
            throw new Error("the attempt was given up");
        const { method, path, headers, body, background, isReserved = false, bypassesPool = false, onWrite, } = this.#outgoing;
        const tunnel = route.proxy && (() => this.#tunnel(route));
        const { url } = route;
        const options = Object.assign(connectionFor(route, { isReserved, bypassesPool, tunnel }), {
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            headers: { host: url.host, ...headers, ...(body && { "content-length": Buffer.byteLength(body) }) },
        });
        if (url.username || url.password)
            options.auth = urlToHttpOptions(url).auth;
        const request = (url.protocol === "https:" ? https : http).request(options);
        if (bypassesPool)
            request.setHeader("connection", "close");
        this.#request = request;
        let isTrusted = false;
        request.once("socket", (socket) => {
            if ((route.authority ?? tunnel) && skipsCheck(socket)) {
                request.emit("error", new Untrusted(tunnel ? CANNOT_TUNNEL : CANNOT_CHECK));
                return request.destroy();
            }
            if (background)
                socket.unref();
            whenReady(socket, () => {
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
            if (error instanceof ProxyFailure)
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
function explained(error, { authority }, socket) {
    if (error instanceof Untrusted)
        return error;
    const isRefused = CERTIFICATE_CODE.test(error.code ?? "");
    if (authority && isRefused)
        return new Untrusted(CANNOT_CHECK);
    if (authority || !(isRefused || socket?.authorizationError))
        return new HandshakeFailure(error.message);
    const reason = String(socket?.authorizationError ?? error.code);
    const isForOtherHost = reason === "ERR_TLS_CERT_ALTNAME_INVALID";
    const advice = isForOtherHost
        ? `use a host that it names. ${error.message}`
        : "check the API key, or ca or TENURE_CA";
    return new Untrusted(`its certificate is not trusted (${reason}): ${advice}`);
}
