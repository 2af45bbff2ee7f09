import * as http from "node:http";
import type * as https from "node:https";
import type { TLSSocket } from "node:tls";
import { urlToHttpOptions } from "node:url";
import { agentFor, closeIdleConnections } from "./pool.js";
import type { Address } from "./settings.js";
import { now } from "./time.js";

/** The server's certificate is not from a trusted authority, or not for its host. */
export class Untrusted extends Error {}

export interface Outgoing {
    method: string;
    path: string;
    headers: Record<string, string>;
    body?: string;
    /** The request keeps no process alive. */
    background?: boolean;
    needsNewConnection?: boolean;
}

export interface Incoming {
    status: number;
    headers: http.IncomingHttpHeaders;
    bytes: Buffer;
}

/** One HTTP request that is under way. */
export interface Exchange {
    answer: Promise<Incoming>;
    /** Resolves when the request has been written, or has failed. */
    written: Promise<void>;
    isConnecting(): boolean;
    /** Closes the connection, unless the answer is complete. */
    close(): void;
}

/** One server, as one client knows it. */
export class Server {
    /** When it last answered with a status below 500, unless it has since answered with another. */
    healthyAt = -Infinity;
    readonly #address: Address;
    readonly #ca: () => string | undefined;
    /** The address with the port that has answered. */
    #known: URL | undefined;

    /** The group that it must be in, if it comes from a hint. */
    readonly group: string | undefined;

    constructor(address: Address, ca: () => string | undefined, group?: string) {
        this.group = group;
        this.#address = address;
        this.#ca = ca;
    }

    get origin(): string {
        return (this.#known ?? this.#address).origin;
    }

    closeIdleConnections(): void {
        closeIdleConnections(this.#known ?? this.#address);
    }

    /** Sends one request, and reads its whole answer. Until a port has answered, either may be the HTTP port. */
    send(outgoing: Outgoing): Exchange {
        if (this.#known) return this.#sendTo(this.#known, outgoing);
        const { fallback, isLowered } = this.#address;
        let current = this.#sendTo(this.#address, outgoing);
        let isAbandoned = false;
        const answer = current.answer.catch((first: unknown) => {
            const isWrongPort = isNotHttp(first) || (isLowered && isRefused(first));
            if (isAbandoned || !fallback || !isWrongPort) throw first;
            current = this.#sendTo(Object.assign(new URL(this.#address), { port: String(fallback) }), outgoing);
            return current.answer.catch((second: unknown) => {
                throw isNotHttp(second) || isRefused(second) ? first : second;
            });
        });
        const close = () => {
            isAbandoned = true;
            current.close();
        };
        return { answer, written: current.written, isConnecting: () => current.isConnecting(), close };
    }

    #sendTo(url: URL, { method, path, headers, body, background, needsNewConnection = false }: Outgoing): Exchange {
        // With all these options, Node.js 20.5 would take them for a URL, and ignore the path.
        const { protocol, hostname, port, auth } = urlToHttpOptions(url);
        const options: https.RequestOptions = {
            protocol,
            hostname,
            port,
            auth,
            agent: agentFor(url, needsNewConnection),
            ca: this.#ca(),
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            // Node.js adds no length to the body of a GET or DELETE.
            headers: body === undefined ? headers : { ...headers, "content-length": Buffer.byteLength(body) },
        };
        const request = http.request(options);
        if (background) request.once("socket", (socket) => socket.unref());
        const written = new Promise<void>((resolve) => request.once("finish", resolve).once("close", resolve));
        let isComplete = false;
        const answer = answerTo(request.end(body)).then((incoming) => {
            isComplete = true;
            this.healthyAt = incoming.status < 500 ? now() : -Infinity;
            if (incoming.headers["lock-index"] !== undefined) this.#known = url;
            return incoming;
        });
        const isConnecting = () => request.socket?.connecting ?? false;
        return { answer, written, isConnecting, close: () => void (isComplete || request.destroy()) };
    }
}

function answerTo(request: http.ClientRequest): Promise<Incoming> {
    return new Promise((resolve, reject) => {
        request.on("error", (error) => {
            const distrust = (request.socket as TLSSocket | null)?.authorizationError;
            if (!distrust) return reject(error);
            const reason = String(distrust);
            const isForOtherHost = reason === "ERR_TLS_CERT_ALTNAME_INVALID";
            const advice = isForOtherHost ? `use a host that it names. ${error.message}` : "check ca or TENURE_CA";
            reject(new Untrusted(`its certificate is not trusted (${reason}): ${advice}`));
        });
        request.on("response", (response) => {
            const { statusCode: status = 0, headers } = response;
            const chunks: Buffer[] = [];
            response.on("data", (chunk: Buffer) => chunks.push(chunk)).on("error", reject);
            response.on("end", () => resolve({ status, headers, bytes: Buffer.concat(chunks) }));
        });
    });
}

/** Whether the port speaks another protocol, as the native port does. */
function isNotHttp(error: unknown): boolean {
    return (error as NodeJS.ErrnoException).code === "HPE_INVALID_CONSTANT";
}

export function isRefused(error: unknown): boolean {
    return (error as NodeJS.ErrnoException).code === "ECONNREFUSED";
}
