"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Witness = void 0;
// The connection of an attachment. Its server takes a FIN or TLS's close_notify for the end of this process.
const node_events_1 = require("node:events");
const node_http_1 = require("node:http");
const node_net_1 = require("node:net");
const consumers_1 = require("node:stream/consumers");
const node_tls_1 = require("node:tls");
const node_url_1 = require("node:url");
const abort_js_1 = require("../abort.js");
const errors_js_1 = require("../errors.js");
const address_js_1 = require("../settings/address.js");
const authority_js_1 = require("./authority.js");
const readiness_js_1 = require("./readiness.js");
const KEEPALIVE_MS = 10_000;
/** Sends one request whose response stays open. Only the end of the process closes its connection without a reset. */
class Witness {
    /** Resolves when the open response has ended, in any way. */
    ended;
    #fields;
    #tcp;
    #isReset = false;
    constructor(fields) {
        this.#fields = fields;
    }
    reset() {
        this.#isReset = true;
        this.#tcp?.destroy();
    }
    /** Returns a refusal with its body, and an open response without. */
    async transmit(route, { method, path, headers }) {
        const { url } = route;
        const socket = await this.#connect(route);
        const request = (0, node_http_1.request)({
            createConnection: () => socket,
            method,
            path: url.pathname.replace(/\/+$/, "") + path,
            auth: (0, node_url_1.urlToHttpOptions)(url).auth,
            headers: { host: url.host, connection: "keep-alive", "content-type": "application/json", ...headers },
        }).on("error", () => { }); // a later error ends the response too
        if ((await (0, node_events_1.once)(request, "socket"))[0] !== socket) {
            request.destroy();
            throw new errors_js_1.TenureError("unsupported", "an HTTP mock or agent has replaced its connection");
        }
        request.end(JSON.stringify({ ...this.#fields, client_address: localAddressOf(socket) }));
        const [response] = (await (0, node_events_1.once)(request, "response"));
        const head = { status: response.statusCode ?? 0, headers: response.headers };
        if (head.status !== 200)
            return { ...head, bytes: await (0, consumers_1.buffer)(response) };
        // With unread data, the kernel would reset the connection at the end of the process.
        this.ended = new Promise((resolve) => response.resume().once("close", resolve));
        return { ...head, bytes: Buffer.alloc(0) };
    }
    async #connect(route) {
        if (this.#isReset)
            throw new Error("the attempt was given up");
        this.#tcp?.destroy();
        const tcp = (this.#tcp = new node_net_1.Socket().setKeepAlive(true, KEEPALIVE_MS).setNoDelay());
        tcp.on("error", () => { }); // the present step reports it
        const connected = (0, node_events_1.once)(tcp.connect((0, address_js_1.portOf)(route.url), route.ip).unref(), "connect");
        if (!(await (0, abort_js_1.within)(readiness_js_1.CHECK_MS.connect, [connected], { background: true })))
            throw new Error("no connection");
        // The HTTP client and TLS destroy the socket at an error, and end it after the server's FIN.
        const destroy = tcp.destroy.bind(tcp);
        tcp.destroy = () => Object.assign(tcp, { destroy }).resetAndDestroy();
        const socket = route.url.protocol === "https:" ? await startTls(tcp, route) : tcp;
        socket._final = () => tcp.destroy();
        return socket;
    }
}
exports.Witness = Witness;
/** The agents of the pool hide their TCP sockets, and only such a socket can be reset. */
async function startTls(tcp, { url, ca, authority }) {
    const host = (0, address_js_1.hostOf)(url);
    const trust = authority
        ? { servername: authority_js_1.CLUSTER_NAME, ca: [], rejectUnauthorized: false }
        : { servername: (0, node_net_1.isIP)(host) ? undefined : host, ca };
    const socket = (0, node_tls_1.connect)({ socket: tcp, host, ...trust });
    await (0, node_events_1.once)(socket, "secureConnect").catch(({ message }) => Promise.reject(new authority_js_1.HandshakeFailure(message)));
    if (authority && !(0, authority_js_1.isCertifiedBy)(authority, socket.getPeerCertificate(true)))
        throw new authority_js_1.Untrusted("its certificate is not from the API key's cluster");
    return socket;
}
function localAddressOf({ localAddress = "", localPort }) {
    return `${(0, node_net_1.isIPv6)(localAddress) ? `[${localAddress.replace(/%.*/, "")}]` : localAddress}:${localPort}`;
}
