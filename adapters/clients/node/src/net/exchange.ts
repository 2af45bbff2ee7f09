import * as http from "node:http";
import * as https from "node:https";
import type { TLSSocket } from "node:tls";
import { urlToHttpOptions } from "node:url";
import { CANNOT_CHECK, HandshakeFailure, Untrusted } from "./authority.js";
import { type Route, connectionFor, skipsCheck, whenReady } from "./pool.js";

/** The codes with which OpenSSL and Node.js refuse a certificate. */
const CERTIFICATE_CODE = /^(?!ERR_SSL).*CERT|^UNABLE_TO_VERIFY/;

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
    #hasWritten = false;
    #isClosed = false;

    constructor(outgoing: Outgoing, deliver: (transmit: Transmit) => Promise<Incoming>) {
        this.#outgoing = outgoing;
        this.answer = deliver((route) => this.#transmit(route));
    }

    get isConnecting(): boolean {
        return this.#request?.socket?.connecting ?? false;
    }

    /** Closes the connection, unless the answer is complete. */
    close(): void {
        this.#isClosed = true;
        this.#request?.destroy();
    }

    async #transmit(route: Route): Promise<Incoming> {
        if (this.#isClosed) throw new Error("the attempt was given up");
        const { method, path, headers, body, background, isReserved, onWrite } = this.#outgoing;
        const request = (route.url.protocol === "https:" ? https : http).request({
            ...connectionFor(route, isReserved),
            auth: urlToHttpOptions(route.url).auth,
            method,
            path: route.url.pathname.replace(/\/+$/, "") + path,
            // Node.js adds no length to the body of a GET or DELETE.
            headers: { host: route.url.host, ...headers, ...(body && { "content-length": Buffer.byteLength(body) }) },
        });
        this.#request = request;
        let isTrusted = false;
        request.once("socket", (socket) => {
            if (route.authority && skipsCheck(socket)) {
                request.emit("error", new Untrusted(CANNOT_CHECK));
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
