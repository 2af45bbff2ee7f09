"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Server = exports.Untrusted = void 0;
exports.isRefused = isRefused;
const http = require("node:http");
const node_url_1 = require("node:url");
const pool_js_1 = require("./pool.js");
const time_js_1 = require("./time.js");
/** The server's certificate is not from a trusted authority, or not for its host. */
class Untrusted extends Error {
}
exports.Untrusted = Untrusted;
/** One server, as one client knows it. */
class Server {
    /** When it last answered with a status below 500, unless it has since answered with another. */
    healthyAt = -Infinity;
    #address;
    #ca;
    /** The address with the port that has answered. */
    #known;
    /** The group that it must be in, if it comes from a hint. */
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
        (0, pool_js_1.closeIdleConnections)(this.#known ?? this.#address);
    }
    /** Sends one request, and reads its whole answer. Until a port has answered, either may be the HTTP port. */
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
        // With all these options, Node.js 20.5 would take them for a URL, and ignore the path.
        const { protocol, hostname, port, auth } = (0, node_url_1.urlToHttpOptions)(url);
        const options = {
            protocol,
            hostname,
            port,
            auth,
            agent: (0, pool_js_1.agentFor)(url, needsNewConnection),
            ca: this.#ca(),
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            // Node.js adds no length to the body of a GET or DELETE.
            headers: body === undefined ? headers : { ...headers, "content-length": Buffer.byteLength(body) },
        };
        const request = http.request(options);
        if (background)
            request.once("socket", (socket) => socket.unref());
        const written = new Promise((resolve) => request.once("finish", resolve).once("close", resolve));
        let isComplete = false;
        const answer = answerTo(request.end(body)).then((incoming) => {
            isComplete = true;
            this.healthyAt = incoming.status < 500 ? (0, time_js_1.now)() : -Infinity;
            if (incoming.headers["lock-index"] !== undefined)
                this.#known = url;
            return incoming;
        });
        const isConnecting = () => request.socket?.connecting ?? false;
        return { answer, written, isConnecting, close: () => void (isComplete || request.destroy()) };
    }
}
exports.Server = Server;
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
/** Whether the port speaks another protocol, as the native port does. */
function isNotHttp(error) {
    return error.code === "HPE_INVALID_CONSTANT";
}
function isRefused(error) {
    return error.code === "ECONNREFUSED";
}
