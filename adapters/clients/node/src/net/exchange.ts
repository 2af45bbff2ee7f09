import * as http from "node:http";
import * as https from "node:https";
import { type Socket, connect } from "node:net";
import type { TLSSocket } from "node:tls";
import { urlToHttpOptions } from "node:url";
import { portOf } from "../settings/address.js";
import { CANNOT_CHECK, HandshakeFailure, Untrusted } from "./authority.js";
import { type Route, connectionFor, skipsCheck, whenReady } from "./pool.js";
import { isOnlyLowerPortOpen } from "./ports.js";
import { ProxyFailure, openTunnel } from "./tunnel.js";

/** The codes with which OpenSSL and Node.js refuse a certificate. */
const CERTIFICATE_CODE = /^(?!ERR_SSL).*CERT|^UNABLE_TO_VERIFY/;
const CANNOT_TUNNEL = "this runtime or HTTP mock cannot use a proxy: set TENURE_PROXY=none";

export interface Outgoing {
    method: string;
    path: string;
    headers?: Record<string, string>;
    body?: string;
    /** The request has no API key. */
    isAnonymous?: boolean;
    /** The request keeps no process alive. */
    background?: boolean;
    /** Its TLS connection is kept for renewals. A crowd would take it, and slow down the next handshake. */
    isReserved?: boolean;
    /** It gets a new connection, which then closes. */
    bypassesPool?: boolean;
    /** Called once, before the first byte of the request is written. */
    onWrite?: () => void;
}

export interface Incoming {
    status: number;
    headers: http.IncomingHttpHeaders;
    bytes: Buffer;
}

/** Sends the request on one route, and reads its whole answer. */
export type Transmit = (route: Route) => Promise<Incoming>;

/** One HTTP request that is under way. It may try several routes to its server, one after the other. */
export class Exchange {
    readonly answer: Promise<Incoming>;
    readonly #outgoing: Outgoing;
    /** The request on the present route, until its answer is complete. */
    #request: http.ClientRequest | undefined;
    /** The connection to a proxy, until that has answered. */
    #toProxy: Socket | undefined;
    #portRace: AbortController | undefined;
    #hasWritten = false;
    #isClosed = false;

    constructor(outgoing: Outgoing, deliver: (transmit: Transmit, exchange: Exchange) => Promise<Incoming>) {
        this.#outgoing = outgoing;
        this.answer = deliver((route) => this.#transmit(route), this);
    }

    get isConnecting(): boolean {
        return (this.#toProxy ?? this.#request?.socket)?.connecting ?? this.#portRace !== undefined;
    }

    /** Closes the connection, unless the answer is complete. */
    close(): void {
        this.#isClosed = true;
        this.#request?.destroy();
        this.#toProxy?.destroy();
        this.#portRace?.abort();
    }

    async needsLowerPort(ip: string, port: number): Promise<boolean> {
        if (this.#isClosed) return false;
        this.#portRace = new AbortController();
        const options = { signals: [this.#portRace.signal], background: this.#outgoing.background };
        return isOnlyLowerPortOpen(ip, port, options).finally(() => (this.#portRace = undefined));
    }

    #tunnel({ url, ip, proxy }: Route): Promise<Socket> {
        const socket = (this.#toProxy = connect({ host: ip, port: portOf(proxy!.url), noDelay: true }));
        if (this.#outgoing.background) socket.unref();
        return openTunnel(socket, proxy!, url).finally(() => (this.#toProxy = undefined));
    }

    async #transmit(route: Route): Promise<Incoming> {
        if (this.#isClosed) throw new Error("the attempt was given up");
        const {
            method,
            path,
            headers,
            body,
            background,
            isReserved = false,
            bypassesPool = false,
            onWrite,
        } = this.#outgoing;
        const tunnel = route.proxy && (() => this.#tunnel(route));
        const { url } = route;
        // Node.js copies the options several times, so each one costs, even if it is undefined.
        const options = Object.assign(connectionFor(route, { isReserved, bypassesPool, tunnel }), {
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            // Node.js adds no length to the body of a GET or DELETE.
            headers: { host: url.host, ...headers, ...(body && { "content-length": Buffer.byteLength(body) }) },
        });
        if (url.username || url.password) options.auth = urlToHttpOptions(url).auth;
        const request = (url.protocol === "https:" ? https : http).request(options);
        if (bypassesPool) request.setHeader("connection", "close");
        this.#request = request;
        let isTrusted = false;
        request.once("socket", (socket) => {
            if ((route.authority ?? tunnel) && skipsCheck(socket)) {
                request.emit("error", new Untrusted(tunnel ? CANNOT_TUNNEL : CANNOT_CHECK));
                return request.destroy();
            }
            if (background) socket.unref();
            whenReady(socket, () => {
                isTrusted = true;
                if (request.destroyed) return;
                if (!this.#hasWritten) onWrite?.();
                this.#hasWritten = true;
                request.end(body);
            });
        });
        const incoming = await answerTo(request).catch((error: NodeJS.ErrnoException) => {
            if (error instanceof ProxyFailure) throw error;
            const isOfHandshake = !isTrusted && !this.#isClosed && error.syscall !== "connect";
            throw isOfHandshake || CERTIFICATE_CODE.test(error.code ?? "")
                ? explained(error, route, request.socket as TLSSocket | null)
                : error;
        });
        this.#request = undefined;
        return incoming;
    }
}

function answerTo(request: http.ClientRequest): Promise<Incoming> {
    return new Promise((resolve, reject) => {
        request.on("error", reject).on("response", (response) => {
            const { statusCode: status = 0, headers } = response;
            const chunks: Buffer[] = [];
            response.on("data", (chunk: Buffer) => chunks.push(chunk)).on("error", reject);
            response.on("end", () => resolve({ status, headers, bytes: Buffer.concat(chunks) }));
        });
    });
}

/** The error for a failed handshake. It is an `Untrusted` if the client has refused the certificate. */
function explained(error: NodeJS.ErrnoException, { authority }: Route, socket: TLSSocket | null): HandshakeFailure {
    if (error instanceof Untrusted) return error;
    const isRefused = CERTIFICATE_CODE.test(error.code ?? ""); // only Node.js sets `authorizationError`
    if (authority && isRefused) return new Untrusted(CANNOT_CHECK);
    if (authority || !(isRefused || socket?.authorizationError)) return new HandshakeFailure(error.message);
    const reason = String(socket?.authorizationError ?? error.code);
    const isForOtherHost = reason === "ERR_TLS_CERT_ALTNAME_INVALID";
    const advice = isForOtherHost
        ? `use a host that it names. ${error.message}`
        : "check the API key, or ca or TENURE_CA";
    return new Untrusted(`its certificate is not trusted (${reason}): ${advice}`);
}
