import * as http from "node:http";
import { urlToHttpOptions } from "node:url";
import { agentFor, closeIdleConnections } from "./pool.js";
import { now } from "./time.js";
export class Untrusted extends Error {
}
export class Server {
    healthyAt = -Infinity;
    #address;
    #ca;
    #known;
    group;
    constructor(address, ca, group) {
        this.group = group;
        this.#address = address;
        this.#ca = ca;
    }
    get origin() {
        return (this.#known ?? this.#address).origin;
    }
    closeIdleConnections() {
        closeIdleConnections(this.#known ?? this.#address);
    }
    send(outgoing) {
        if (this.#known)
            return this.#sendTo(this.#known, outgoing);
        const { fallback, isLowered } = this.#address;
        let current = this.#sendTo(this.#address, outgoing);
        let isAbandoned = false;
        const answer = current.answer.catch((first) => {
            const isWrongPort = isNotHttp(first) || (isLowered && isRefused(first));
            if (isAbandoned || !fallback || !isWrongPort)
                throw first;
            current = this.#sendTo(Object.assign(new URL(this.#address), { port: String(fallback) }), outgoing);
            return current.answer.catch((second) => {
                throw isNotHttp(second) || isRefused(second) ? first : second;
            });
        });
        const close = () => {
            isAbandoned = true;
            current.close();
        };
        return { answer, written: current.written, isConnecting: () => current.isConnecting(), close };
    }
    #sendTo(url, { method, path, headers, body, background, needsNewConnection = false }) {
        const { protocol, hostname, port, auth } = urlToHttpOptions(url);
        const options = {
            protocol,
            hostname,
            port,
            auth,
            agent: agentFor(url, needsNewConnection),
            ca: this.#ca(),
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            headers: body === undefined ? headers : { ...headers, "content-length": Buffer.byteLength(body) },
        };
        const request = http.request(options);
        if (background)
            request.once("socket", (socket) => socket.unref());
        const written = new Promise((resolve) => request.once("finish", resolve).once("close", resolve));
        let isComplete = false;
        const answer = answerTo(request.end(body)).then((incoming) => {
            isComplete = true;
            this.healthyAt = incoming.status < 500 ? now() : -Infinity;
            if (incoming.headers["lock-index"] !== undefined)
                this.#known = url;
            return incoming;
        });
        const isConnecting = () => request.socket?.connecting ?? false;
        return { answer, written, isConnecting, close: () => void (isComplete || request.destroy()) };
    }
}
function answerTo(request) {
    return new Promise((resolve, reject) => {
        request.on("error", (error) => {
            const distrust = request.socket?.authorizationError;
            if (!distrust)
                return reject(error);
            const reason = String(distrust);
            const isForOtherHost = reason === "ERR_TLS_CERT_ALTNAME_INVALID";
            const advice = isForOtherHost ? `use a host that it names. ${error.message}` : "check ca or TENURE_CA";
            reject(new Untrusted(`its certificate is not trusted (${reason}): ${advice}`));
        });
        request.on("response", (response) => {
            const { statusCode: status = 0, headers } = response;
            const chunks = [];
            response.on("data", (chunk) => chunks.push(chunk)).on("error", reject);
            response.on("end", () => resolve({ status, headers, bytes: Buffer.concat(chunks) }));
        });
    });
}
function isNotHttp(error) {
    return error.code === "HPE_INVALID_CONSTANT";
}
export function isRefused(error) {
    return error.code === "ECONNREFUSED";
}
